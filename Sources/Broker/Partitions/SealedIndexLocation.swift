/// Location on disk of the index row (`PartitionIndex`) for the record at `offset`. The row is in the index file of a
/// segment that has some of the log entries `index ... lastIndex`. If there are several such rows, the last one counts:
/// its batches have replaced the others.
package struct SealedIndexLocation: Hashable, Sendable {
    package let index: UInt64
    package let lastIndex: UInt64
    package let offset: Int64

    package init(index: UInt64, lastIndex: UInt64, offset: Int64) {
        self.index = index
        self.lastIndex = lastIndex
        self.offset = offset
    }
}
