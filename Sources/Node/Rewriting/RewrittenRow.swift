import HoldfastBroker
import HoldfastBytes

/// Consecutive batches that get a common row in the partition's index. `nextOffset` follows their last offset.
struct RewrittenRow: Sendable {
    var pieces: [ByteSlice]
    var byteCount: Int
    var nextOffset: Int64
    var maxTimestamp: Int64

    /// Adds the batches of `next` to this row if the row stays small. Otherwise changes nothing, and returns false.
    mutating func join(_ next: RewrittenRow) -> Bool {
        guard byteCount + next.byteCount <= PartitionIndex.mergedBytes else { return false }
        pieces += next.pieces
        byteCount += next.byteCount
        nextOffset = next.nextOffset
        maxTimestamp = max(maxTimestamp, next.maxTimestamp)
        return true
    }
}

extension [RewrittenRow] {
    /// Adds a row, or joins it to the last one if both are small.
    mutating func add(_ row: RewrittenRow) {
        if isEmpty || !self[count - 1].join(row) { append(row) }
    }
}
