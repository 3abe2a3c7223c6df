import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

extension FetchResponse.Partition {
    /// Checks the fetched batches that end at or after `offset`, and passes them to `body` until it returns false.
    /// A batch is hidden if it has no records for a consumer: it is a marker, it is empty, or it was aborted.
    package func forEachBatch(
        from offset: Int64, _ body: (_ batch: ByteSlice, RecordBatchHeader, _ isHidden: Bool) -> Bool
    ) throws(RecordError) {
        guard case .inline(let bytes) = records else { return }
        // A few bytes must not keep a whole receive buffer.
        var rest = bytes.count < 4096 ? bytes.detached() : bytes
        var upcoming = (abortedTransactions ?? []).sorted { $0.firstOffset > $1.firstOffset }
        var aborting = Set<Int64>()
        var position = offset
        while !rest.isEmpty {
            let header: RecordBatchHeader
            do { header = try RecordBatch.framedHeader(rest) } catch {
                // Brokers cut the last batch at the size limit.
                if case .truncated = error { return }
                throw error
            }
            let stored = rest.slice(0, header.totalLength)
            rest = rest.dropFirst(stored.count)
            try RecordBatch.validateStored(stored)
            guard header.lastOffset >= header.baseOffset, header.lastOffset < .max else {
                throw .badRecordCount(header.recordCount, lastOffsetDelta: header.lastOffsetDelta)
            }
            while upcoming.last?.firstOffset ?? .max <= header.lastOffset {
                aborting.insert(upcoming.removeLast().producerId)
            }
            if header.isControl, try RecordBatch.markerCommits(stored) == false { aborting.remove(header.producerId) }
            guard header.lastOffset >= position else { continue }
            position = header.lastOffset + 1
            let isHidden =
                header.isControl || header.recordCount == 0
                || header.isTransactional && aborting.contains(header.producerId)
            guard body(stored, header, isHidden) else { return }
        }
    }
}
