import HoldfastBytes
import HoldfastCompression
import HoldfastRecords

/// A way in which a copy differs from its source.
package enum Difference: Error, Equatable, CustomStringConvertible {
    case otherRecord(offset: Int64)
    /// The source ends before the copy does.
    case truncated(before: Int64)
    /// The source has removed tombstones that the copy never got, so their keys are alive in the copy.
    case deletedKeys(count: Int, firstOffset: Int64)

    package var description: String {
        let cause = "it may have lost records in an unclean leader election"
        return switch self {
        case .otherRecord(let offset): "the source has other records at offset \(offset) than were copied; \(cause)"
        case .truncated(let offset):
            "the source no longer has the records that were copied before offset \(offset); \(cause)"
        case .deletedKeys(let count, let offset):
            "the source has deleted \(count) of the copied keys, the first at offset \(offset), \(Self.tombstoneCause)"
        }
    }

    private static let tombstoneCause = "and removed their tombstones before they were copied"

    /// Whether a stored failure is about `deletedKeys`.
    static func isAboutDeletedKeys(_ failure: String) -> Bool { failure.hasSuffix(tombstoneCause) }
}

enum Side {
    case source, copy
}

/// Walks through the same offsets in the source and in the copy. Equal batches are not decompressed.
struct RecordComparison {
    private struct Cursor {
        private var batches: ArraySlice<FetchedRecords.Batch>
        private var iterator: RecordIterator?
        /// Next record of the batch that has been opened.
        private(set) var record: Record?

        init(_ batches: [FetchedRecords.Batch]) { self.batches = batches[...] }

        /// Next batch, if no batch is open.
        var batch: FetchedRecords.Batch? { record == nil ? batches.first : nil }
        /// Lowest offset that the next record can have.
        var offset: Int64 { record?.offset ?? batches.first?.header.baseOffset ?? .max }

        /// Key, value and headers of `record`, as they are stored.
        var content: ByteSlice {
            get throws(DecodeError) {
                var reader = ByteReader(iterator?.lastBytes ?? .empty)
                _ = (try reader.varint(), try reader.uint8(), try reader.varint(), try reader.varint())
                return try reader.bytes(reader.remaining)
            }
        }

        mutating func skipBatch() { batches.removeFirst() }

        mutating func openBatch() throws {
            let batch = batches.removeFirst()
            let body = try Compression.records(of: batch.bytes, batch.header, limit: FetchedRecords.maximumBodyBytes)
            iterator = RecordIterator(header: batch.header, body: body, skipsHeaders: true)
            try advance()
        }

        mutating func advance() throws { record = try iterator?.next() }
    }

    private var source: Cursor, copy: Cursor
    private let offsets: Range<Int64>
    private let hasFences: Bool
    /// Offset after the last one that either side has a record or a marker for.
    private var next: Int64
    /// End of the last offsets for which neither side has a record or a marker; nil if there are none.
    private(set) var gapEnd: Int64?

    init(source: FetchedRecords, copy: FetchedRecords, offsets: Range<Int64>, hasFences: Bool) {
        // An empty batch only stands for a gap.
        self.source = Cursor(source.batches.filter { $0.header.recordCount > 0 })
        self.copy = Cursor(copy.batches.filter { !$0.isHidden })
        self.offsets = offsets
        self.hasFences = hasFences
        next = offsets.lowerBound
    }

    /// Throws a `Difference` if the sides have different things at one offset.
    /// - Parameter keys: gets each record that only one side has, and the common ones while it has keys.
    mutating func run(noting keys: inout UnmatchedKeys) throws {
        while case let offset = min(source.offset, copy.offset), offset < offsets.upperBound {
            if let batch = source.batch, source.offset == offset {
                try takeBatchOfSource(batch, hasKeys: !keys.isEmpty)
            } else if copy.batch != nil, copy.offset == offset {
                try copy.openBatch()
            } else {
                try takeRecord(at: offset, &keys)
            }
        }
        account(for: offsets.upperBound..<offsets.upperBound)
    }

    private mutating func takeBatchOfSource(_ batch: FetchedRecords.Batch, hasKeys: Bool) throws {
        let header = batch.header
        if hasFences, header.isTransactional, header.baseOffset - 1 == next { next = header.baseOffset }
        if batch.isHidden {
            if copy.offset <= header.lastOffset { throw Difference.otherRecord(offset: copy.offset) }
        } else {
            guard !hasKeys, let other = copy.batch, batch.hasSameRecords(as: other) else {
                return try source.openBatch()
            }
            copy.skipBatch()
        }
        source.skipBatch()
        account(for: header.baseOffset..<header.lastOffset + 1)
        if !batch.isHidden, header.recordCount <= header.lastOffsetDelta { gapEnd = next }
    }

    private mutating func takeRecord(at offset: Int64, _ keys: inout UnmatchedKeys) throws {
        let original = source.offset == offset ? source.record : nil
        let copied = copy.offset == offset ? copy.record : nil
        if offset >= offsets.lowerBound, let record = original ?? copied {
            let side: Side? = original == nil ? .copy : copied == nil ? .source : nil
            if side == nil, try original?.timestamp != copied?.timestamp || source.content != copy.content {
                throw Difference.otherRecord(offset: offset)
            }
            try keys.note(record, onlyIn: side)
            account(for: offset..<offset + 1)
        }
        if original != nil { try source.advance() }
        if copied != nil { try copy.advance() }
    }

    private mutating func account(for known: Range<Int64>) {
        if known.lowerBound > next { gapEnd = known.lowerBound }
        next = max(next, known.upperBound)
    }
}

extension FetchedRecords.Batch {
    /// The import changes only the producer and the leader epoch of a batch.
    fileprivate func hasSameRecords(as other: Self) -> Bool {
        let one = header
        let two = other.header
        return (one.baseOffset, one.lastOffset, one.recordCount) == (two.baseOffset, two.lastOffset, two.recordCount)
            && (one.baseTimestamp, one.maxTimestamp) == (two.baseTimestamp, two.maxTimestamp)
            && (one.codec, one.usesLogAppendTime) == (two.codec, two.usesLogAppendTime)
            && bytes.dropFirst(RecordBatchHeader.size) == other.bytes.dropFirst(RecordBatchHeader.size)
    }
}
