import HoldfastBroker
import HoldfastBytes

/// Builds one `Replacement`: a log entry whose record batches replace stored batches. The entry has one part for each
/// partition.
struct ReplacementStep {
    /// Part of the replacement for one partition, while it is being built.
    struct OpenPart {
        let key: PartitionKey
        let generation: UInt64
        let baseOffset: Int64
        var nextOffset: Int64
        var storedIndex: UInt64 = 0
        var lastRemovedEarly: Int64 = -1
        var rows: [RewrittenRow] = []
        var byteCount = 0

        init(key: PartitionKey, generation: UInt64, baseOffset: Int64) {
            self.key = key
            self.generation = generation
            self.baseOffset = baseOffset
            nextOffset = baseOffset
        }

        /// Whether the part must end now, even if it has few bytes: `ProduceItem` has only 32 bits to count offsets.
        var reachesOffsetLimit: Bool { nextOffset - baseOffset >= RangeReader.maximumSpan }
        var exceedsOffsetLimit: Bool { !canReach(nextOffset) }

        /// Whether the part may grow up to `offset`. If not, the batches before `offset` must begin a new part.
        func canReach(_ offset: Int64) -> Bool { offset - baseOffset <= 3 * RangeReader.maximumSpan }

        mutating func append(_ row: RewrittenRow) {
            byteCount += row.byteCount
            rows.add(row)
        }

        /// Adds the shared batch of `range`. Its row must not cover any other offsets.
        mutating func append(shared batch: ByteSlice, of range: StoredRange, number: UInt32) {
            fill(upTo: range.baseOffset)
            append(
                RewrittenRow(
                    pieces: [batch], byteCount: batch.count, nextOffset: range.nextOffset,
                    maxTimestamp: range.maxTimestamp, sharedNumber: number))
        }

        /// Adds an empty batch if the rows end before `offset`.
        mutating func fill(upTo offset: Int64) {
            if rows.last?.nextOffset ?? baseOffset < offset { append(RewrittenRow(emptyBefore: offset)) }
        }
    }

    private static let maximumParts = 1_000

    private(set) var parts: [Replacement.Part] = []
    private var rows: [ProduceItem] = []
    private var batches: [ByteSlice] = []
    private var sharedBatches: [UInt32: ByteSlice] = [:]
    private(set) var byteCount = 0

    var isEmpty: Bool { parts.isEmpty }
    var isFull: Bool { freeParts <= 0 }
    /// Number of parts that can still be added.
    var freeParts: Int { Self.maximumParts - parts.count }

    /// Adds a finished part. Its last batch must end where the part ends.
    mutating func close(_ part: OpenPart, by purpose: Replacement.Purpose = .move) {
        guard part.rows.last?.nextOffset == part.nextOffset else {
            fatalError("ReplacementStep: \(part.key) to \(part.nextOffset)")
        }
        parts.append(
            Replacement.Part(
                key: part.key, generation: part.generation, baseOffset: part.baseOffset, nextOffset: part.nextOffset,
                rowCount: UInt32(part.rows.count), storedIndex: part.storedIndex, purpose: purpose,
                lastRemovedEarly: part.lastRemovedEarly))
        var base = part.baseOffset
        for row in part.rows {
            rows.append(
                ProduceItem(
                    key: part.key, baseOffset: base, recordCount: UInt32(row.nextOffset - base),
                    position: row.sharedNumber ?? 0, length: UInt32(row.byteCount), maxTimestamp: row.maxTimestamp,
                    flags: row.sharedNumber == nil ? 0 : ProduceItem.sharedFlag, headerChecksum: row.headerChecksum))
            if let number = row.sharedNumber {
                if sharedBatches.updateValue(row.pieces[0], forKey: number) == nil { byteCount += row.byteCount }
            } else {
                byteCount += row.byteCount
                batches += row.pieces
            }
            base = row.nextOffset
        }
    }

    /// Returns the contents of the log entry, and begins a new step.
    mutating func take(at level: ClusterLevel) -> (replacement: Replacement, batches: [ByteSlice]) {
        defer { self = ReplacementStep() }
        let replacement = Replacement(parts: parts, rows: rows, at: level)
        return (replacement, batches + replacement.table.stampPositions(in: sharedBatches))
    }
}
