/// Result of a search for the first record with a certain timestamp or a later one.
package enum TimeSearch: Hashable, Sendable {
    /// The first batches that may contain the record. The caller reads them and checks their records.
    case found(StoredRange)
    /// The next part of the offset index is on disk. The caller must read and search that part, then continue after it.
    case sealed(SealedIndexLocation)
    /// The remote segment may have the record. The caller must search it from the given offset on, then continue at its
    /// end.
    case remote(RemoteSegment, from: Int64)
    case none
}
