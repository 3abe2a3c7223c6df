import HoldfastBytes
import HoldfastRecords

/// Place in a partition at which imported batches continue.
package enum ImportPosition: Equatable, Sendable {
    /// The partition has never had records, and begins at this offset.
    case start(Int64)
    /// The partition must end at this offset.
    case after(Int64)
}

extension Admission {
    /// Offset that no import passes. Producers can go on for centuries after it.
    private static let maximumImportedOffset: Int64 = 1 << 55

    /// Whether the open entry has batches of the partition.
    package func hasOpenBatches(of key: PartitionKey) -> Bool {
        pendingIndex(of: key).map { !pending[$0].open.isEmpty } ?? false
    }

    /// Adds batches that keep their offsets and timestamps to the open entry, or refuses them all. There may be gaps
    /// before and between the batches. The topic's limits for producers do not apply: the source has accepted them.
    ///
    /// `position` makes the append conditional, so a repeated or overtaking request leaves no duplicate and no gap. If
    /// the partition ends elsewhere, the error is `offsetOutOfRange`.
    package mutating func admitImported(
        _ batches: ByteSlice, to key: PartitionKey, at position: ImportPosition, broker: Broker
    ) -> AdmissionOutcome {
        guard let partition = broker.partition(key) else { return .rejected(.unknownPartition) }
        guard broker.directory.isImporting(key.topic) else { return .rejected(.topicIsNotImporting) }
        if openBytes > Self.maximumEntryBytes - 2 * batches.count { return .rejected(.entryFull) }
        let end = pendingPartition(of: key).flatMap { $0.isCurrent ? $0.endOffset : nil } ?? partition.endOffset
        let base: Int64
        switch position {
        case .start(let offset) where end == 0 && offset >= 0, .after(let offset) where offset == end: base = offset
        default: return .rejected(.offsetOutOfRange(logStart: partition.logStartOffset, end: end))
        }
        if base > Self.maximumImportedOffset { return .rejected(.offsetsExhausted) }
        let headers: [RecordBatchHeader]
        do { headers = try Self.checkImported(batches, from: base) } catch { return .rejected(.invalidBatch(error)) }
        let pendingIndex = makePending(key)
        open(pendingIndex, at: base, isRelaxed: false)
        var rest = batches
        for header in headers {
            let batch = rest.slice(0, header.totalLength)
            rest = rest.dropFirst(batch.count)
            RecordBatch.assign(baseOffset: header.baseOffset, leaderEpoch: leaderEpoch, in: batch)
            // A row also covers the gap before its batch, as after a compaction.
            let offset = pending[pendingIndex].endOffset
            var item = ProduceItem(
                key: key, baseOffset: offset, recordCount: UInt32(header.lastOffset + 1 - offset), position: 0,
                length: UInt32(batch.count), maxTimestamp: header.maxTimestamp,
                headerChecksum: RecordBatch.headerChecksum(of: batch))
            if offset == base, base != end { item.flags |= ProduceItem.startsPartitionFlag }
            if header.recordCount == 0 { item.flags |= ProduceItem.gapFlag }
            add(item, batch, to: pendingIndex)
        }
        return .accepted(baseOffset: base, logAppendTime: -1, logStartOffset: partition.logStartOffset)
    }

    private static func checkImported(_ batches: ByteSlice, from base: Int64) throws(RecordError)
        -> [RecordBatchHeader]
    {
        var headers: [RecordBatchHeader] = []
        var rest = batches
        var next = base
        let limit = base + 2 * RecordBatch.importedSpan
        repeat {
            let header = try RecordBatch.validateImported(rest)
            guard header.baseOffset >= next, header.baseOffset < limit, header.lastOffset < limit else {
                throw .misplaced(baseOffset: header.baseOffset)
            }
            headers.append(header)
            next = header.lastOffset + 1
            rest = rest.dropFirst(header.totalLength)
        } while !rest.isEmpty
        return headers
    }
}
