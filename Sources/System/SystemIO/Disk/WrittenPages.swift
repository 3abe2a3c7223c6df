import HoldfastPorts

/// Tracks the pages that appends have put into the page cache, so that a node without readers can free them after the
/// sync. The next append then reuses the same memory, which costs a quarter of the processor time of new pages.
struct WrittenPages {
    /// Size from which pages are freed, in bytes.
    private static let minimumBytes: UInt64 = 256 << 10
    /// The kernel frees only whole folios, of up to 2 MiB. So each range overlaps the last one by that much.
    private static let overlap: UInt64 = 2 << 20
    private static let page: UInt64 = 4096

    private var file: DiskFile?
    /// Offsets of `file` that were written since the last `take`, and the end of their synced part.
    private var written: Range<UInt64> = 0..<0
    private var syncedEnd: UInt64 = 0

    /// Call this for a write through the page cache.
    mutating func onWrite(_ range: Range<UInt64>, of file: DiskFile) {
        if file == self.file, range.upperBound >= written.upperBound {
            written = written.lowerBound..<range.upperBound
        } else if range.upperBound - range.lowerBound > UInt64(DirectAppends.maximumBytes) {
            self.file = file
            written = range
            syncedEnd = range.lowerBound
        }
    }

    mutating func onSync(of file: DiskFile) {
        if file == self.file { syncedEnd = written.upperBound }
    }

    /// Returns the range to free, if it is worth a system call. The first and the last page of the file stay, because
    /// they are written again.
    mutating func take() -> (file: DiskFile, range: Range<UInt64>)? {
        guard let file, syncedEnd >= written.lowerBound + Self.minimumBytes else { return nil }
        let start = max(written.lowerBound, Self.overlap + Self.page) - Self.overlap
        written = syncedEnd..<written.upperBound
        return (file, start..<syncedEnd - Self.page)
    }
}
