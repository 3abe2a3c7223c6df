import HoldfastBytes
import HoldfastRecords

/// Batches of one partition that directly follow each other in one log entry, or in one row of a remote segment.
package struct StoredRange: Hashable, Sendable {
    /// Index of the log entry; 0 in a remote segment.
    package var index: UInt64
    /// Position and size of the batches in the entry's payload or the remote segment's object, in bytes.
    package var position: Int
    package var length: Int
    /// The batches have offsets `baseOffset ..< nextOffset`.
    package var baseOffset: Int64
    package var nextOffset: Int64
    package var maxTimestamp: Int64
    /// Whether the range is one shared batch. Its stored bytes lack the base offset, which differs between its queues.
    package var isShared = false
    /// See `ProduceItem.headerChecksum`. A remote segment has checksums of its own instead.
    package var headerChecksum: UInt32 = 0
    /// The partition, if the batches are in one of its remote segments. Their offsets tell which segment that is.
    package var remotePartition: PartitionKey?

    /// Whether `stored`, which was read from the log, has exactly the range's batches, undamaged.
    package func matches(_ stored: ByteSlice) -> Bool {
        let found = RecordBatch.verifiedHeaderChecksum(
            length: stored.count, isShared: isShared, bytes: { stored.slice($0.lowerBound, $0.count) },
            checksum: { CRC32C.checksum(stored.slice($0.lowerBound, $0.count)) })
        return stored.count == length && found == headerChecksum
    }

    /// Returns the batches as consumers get them. `stored` has the range's bytes from the log.
    package func batches(in stored: ByteSlice) -> ByteSlice {
        guard isShared else { return stored }
        let batch = stored.detached()
        RecordBatch.assign(baseOffset: baseOffset, in: batch)
        return batch
    }
}

extension StoredRange {
    package init(_ row: RemoteSegmentIndex.Row, of key: PartitionKey) {
        self.init(
            index: 0, position: row.position, length: row.length, baseOffset: row.baseOffset,
            nextOffset: row.nextOffset, maxTimestamp: row.maxTimestamp, remotePartition: key)
    }
}
