import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastLogStore
import HoldfastNode
import HoldfastRecords

/// Reads one topic or queue from a verified backup. It holds the offset index and one part or two remote segments in
/// memory.
struct BackupTopic {
    /// A batch to restore, with the offsets that its records had.
    typealias Batch = (bytes: ByteSlice, offsets: OffsetRanges)

    let topic: Topic
    private let point: RestorePoint
    /// Whether the records below the local start are left out.
    private let skipsRemoteSegments: Bool
    private var index: SegmentOffsetIndex
    /// Indexes of the entries with records of the topic, ascending.
    private var entries: [UInt64] = []

    init(_ topic: Topic, at point: RestorePoint, skipsRemoteSegments: Bool = false) throws {
        if !skipsRemoteSegments { try point.requireRemoteSegments(topic.partitions.flatMap(\.remoteSegments)) }
        self.skipsRemoteSegments = skipsRemoteSegments
        self.topic = topic
        self.point = point
        index = SegmentOffsetIndex(first: point.image.first, last: point.last.index, chain: point.last.chain)
        try point.image.forEachEntry { entry in
            guard try hasRecords(entry) else { return }
            entries.append(entry.index)
            try index.add(index: entry.index, payload: entry.payload[0])
        }
    }

    /// Checksum of everything that decides which batches `forEachBatch` yields, and in which order.
    var checksum: UInt32 {
        let text =
            "\(point.cluster) \(point.last.chain) \(topic.number)" + (skipsRemoteSegments ? " without packs" : "")
        return CRC32C.checksum(ByteSlice(utf8: text))
    }

    /// Passes the committed, unsettled records to `body`, in the order of each partition. Moved and compacted records
    /// come after newer ones in the log, so this may take several passes over the entries.
    func forEachBatch(_ body: (_ partition: UInt32, _ batch: Batch) throws -> Void) throws {
        for (number, partition) in topic.partitions.enumerated() where !skipsRemoteSegments {
            try point.forEachRemoteSegment(of: partition.remoteSegments) { segment, batches in
                let start = max(segment.baseOffset, partition.logStartOffset)
                try forEachRestorable(in: batches, of: partition, from: start) { try body(UInt32(number), $0) }
            }
        }
        var cursors = try topic.partitions.enumerated().map { number, state in
            try Cursor(state, index.slices(of: PartitionKey(topic: topic.number, partition: UInt32(number))))
        }
        // The partitions whose next batch is in each entry.
        var waiting: [UInt64: [Int]] = [:]
        for (number, cursor) in cursors.enumerated() {
            if let range = cursor.range { waiting[range.index, default: []].append(number) }
        }
        while !waiting.isEmpty {
            for entry in entries {
                for number in waiting.removeValue(forKey: entry) ?? [] {
                    let payload = try point.entry(at: entry).payload[0]
                    while let range = cursors[number].range, range.index == entry {
                        let batches = range.batches(in: payload.slice(range.position, range.length))
                        try forEachRestorable(in: batches, of: cursors[number].partition, from: cursors[number].offset)
                        {
                            try body(UInt32(number), $0)
                        }
                        try cursors[number].move(to: range.nextOffset)
                    }
                    if let range = cursors[number].range { waiting[range.index, default: []].append(number) }
                }
            }
        }
    }

    private func forEachRestorable(
        in batches: ByteSlice, of partition: PartitionState, from start: Int64, _ body: (Batch) throws -> Void
    ) throws {
        var rest = batches
        while !rest.isEmpty {
            let header = try RecordBatch.framedHeader(rest)
            let batch = try restorable(rest.slice(0, header.totalLength), header, of: partition, from: start)
            if let batch { try body(batch) }
            rest = rest.dropFirst(header.totalLength)
        }
    }

    private struct Cursor {
        let partition: PartitionState
        let slices: OffsetIndexSlices
        private(set) var offset: Int64 = 0
        /// Location of the batches with `offset`; nil at the end of the partition.
        private(set) var range: StoredRange?

        init(_ partition: PartitionState, _ slices: OffsetIndexSlices) throws {
            self.partition = partition
            self.slices = slices
            try move(to: partition.localStartOffset)
        }

        mutating func move(to next: Int64) throws {
            offset = next
            range = nil
            guard next < partition.endOffset else { return }
            var found: [StoredRange] = []
            slices.offsetIndex(holding: next)?.locate(from: next, maximumBytes: 0, into: &found)
            guard let first = found.first else { throw BackupError("the backup has no record at offset \(next)") }
            range = first
        }
    }

    /// Returns the wanted records of a stored batch, without a producer and without gaps; nil if there are none.
    private func restorable(
        _ batch: ByteSlice, _ header: RecordBatchHeader, of partition: PartitionState, from start: Int64
    ) throws -> Batch? {
        let transactions = partition.transactions
        let offsets = header.baseOffset..<header.lastOffset + 1
        let isOpen =
            header.isTransactional
            && transactions.open.contains { $0.producer == header.producerId && $0.firstOffset <= header.baseOffset }
        guard !isOpen, header.recordCount > 0,
            header.isVisible(aborted: transactions.aborted(from: offsets.lowerBound, before: offsets.upperBound))
        else { return nil }
        let settled = topic.queue?.settled ?? OffsetRanges()
        let attributes = header.attributes & ~RecordBatch.transactionalBit
        var kept = OffsetRanges()
        if offsets.lowerBound >= start, offsets.count == header.recordCount, settled.count(in: offsets) == 0 {
            var writer = ByteWriter(capacity: batch.count)
            writer.bytes(batch)
            // The attributes are the first field under the checksum, which `stamp` renews.
            writer.patch(attributes, at: RecordBatchHeader.checksummedFrom)
            let whole = writer.finish()
            RecordBatch.stamp(producer: -1, epoch: -1, baseSequence: -1, in: whole)
            kept.insert(offsets)
            return (whole, kept)
        }
        let body = try Compression.records(of: batch, header, limit: LogEntry.maximumPayload)
        var records = RecordIterator(header: header, body: body, skipsHeaders: true)
        var builder = RecordBatchBuilder(attributes: attributes)
        while let record = try records.next() {
            guard record.offset >= start, !settled.contains(record.offset) else { continue }
            // Copy the bytes after length, attributes, timestamp and offset: names of headers need not be UTF-8.
            var reader = ByteReader(body.slice(records.extent.lowerBound, records.extent.count))
            _ = (try reader.varint(), try reader.uint8(), try reader.varint(), try reader.varint())
            builder.append(content: try reader.bytes(reader.remaining), timestamp: record.timestamp)
            kept.insert(record.offset..<record.offset + 1)
        }
        guard builder.recordCount > 0 else { return nil }
        let plain = builder.finish()
        guard let codec = header.codec, codec != .none else { return (plain, kept) }
        let compressed = RecordBatch.changing(
            plain, body: try Compression.compress(plain.dropFirst(RecordBatchHeader.size), codec), codec,
            recordCount: Int32(builder.recordCount), maxTimestamp: RecordBatchFields(plain).maxTimestamp)
        return (compressed, kept)
    }

    private func hasRecords(_ entry: LogEntry) throws -> Bool {
        guard entry.kind.isCommand else { return false }
        let command = try HoldfastBroker.Command.decode(stored: entry.payload[0])
        if case .records(.replace(let new)) = command { return new.parts.contains { $0.key.topic == topic.number } }
        return command.rows.contains { $0.key.topic == topic.number }
    }
}
