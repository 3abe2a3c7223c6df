/// Summary of a partition's offset index (`PartitionIndex`) for one old log segment. It replaces the rows in memory.
/// The rows stay on disk, in the index files of the segments with the log entries `index ... lastIndex`. These can be
/// several segments: checkpoints are merged when there are many, and a snapshot may come from a node with other
/// segments.
struct IndexCheckpoint: Hashable, Sendable {
    var baseOffset: Int64
    /// Log indexes of the entries with the first and the last batch.
    var index: UInt64
    var lastIndex: UInt64
    var maxTimestamp: Int64
    /// Total size of the batches, in bytes.
    var byteCount: Int64

    init(baseOffset: Int64, index: UInt64, lastIndex: UInt64, maxTimestamp: Int64 = .min, byteCount: Int64 = 0) {
        self.baseOffset = baseOffset
        self.index = index
        self.lastIndex = lastIndex
        self.maxTimestamp = maxTimestamp
        self.byteCount = byteCount
    }

    func location(of offset: Int64) -> SealedIndexLocation {
        SealedIndexLocation(index: index, lastIndex: lastIndex, offset: offset)
    }

    /// Merges the next checkpoint into this one.
    mutating func add(_ next: IndexCheckpoint) {
        lastIndex = next.lastIndex
        maxTimestamp = max(maxTimestamp, next.maxTimestamp)
        byteCount += next.byteCount
    }

    mutating func add(_ items: some Collection<PartitionIndex.Item>) {
        for item in items {
            lastIndex = max(lastIndex, item.index)
            maxTimestamp = max(maxTimestamp, item.maxTimestamp)
            byteCount += Int64(item.length)
        }
    }
}
