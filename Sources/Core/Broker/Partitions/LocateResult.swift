/// Result of `Broker.locate`.
package enum LocateResult: Hashable, Sendable {
    /// At least one range was appended to `ranges`.
    case found
    /// Like `found`, but the next batches are in another part of the log. The caller calls `locate` again for more.
    case foundPart
    /// There are no batches: `offset` is the end offset, or not below `limit`.
    case atEnd
    /// Nothing was appended: the offset index for `offset` is not in memory, but on disk.
    case sealed(SealedIndexLocation)
    /// Nothing was appended: `offset` is before the local start, in this remote segment.
    case remote(RemoteSegment)
    case outOfRange(logStart: Int64, end: Int64)
    case unknownPartition
}
