import HoldfastBytes
import HoldfastPorts

/// Writes zeros after the end of a slowly growing log file, so that the next appends only overwrite existing data. For
/// the log-writer thread only.
///
/// On ext4, the first write to a preallocated block also changes metadata, which makes the sync 1.5 times as slow. If
/// the log grows fast, no zeros are written, because they would double the amount of data.
///
/// The append that triggers the zeros waits for them, so they are few. Their number varies, so that the nodes write
/// theirs at different times, and a majority commits without the node that is waiting.
struct ZeroFiller {
    private static let page: UInt64 = 4096
    /// While the log grows fast, the distance between checks, in bytes.
    private static let checkDistance: UInt64 = 1 << 20
    /// Zeros are written ahead only after an append of at most this many bytes.
    static let maximumAppendSize: UInt64 = 16 << 10
    /// If the log grows by at least this number of bytes per millisecond, no zeros are written.
    static let maximumGrowthRate: UInt64 = 16 << 10

    /// Range of the number of pages of zeros to write at a time.
    var chunkPages: ClosedRange<UInt64> = 32...48

    private var file: DiskFile?
    /// End of the last append to `file`.
    private var end: UInt64 = 0
    /// File offset at which `onWrite` next decides whether to write zeros.
    private var nextCheckOffset: UInt64 = 0
    /// Number of bytes by which the log has grown since `onWrite` last decided whether to write zeros.
    private var growth: UInt64 = 0
    private var lastCheckTime = Instant.zero

    /// Writes zeros after `newEnd`, the end of the last append, if that is useful now. Call this after each append and
    /// before the file's sync, which then includes the zeros.
    mutating func onWrite(
        from offset: UInt64, to newEnd: UInt64, of id: DiskFile, _ open: OpenFile, at now: Instant
    ) throws(DiskError) {
        if file != id {
            file = id
            end = offset
            nextCheckOffset = 0
        }
        if newEnd > end {
            growth += newEnd - end
            end = newEnd
        }
        guard newEnd >= nextCheckOffset, newEnd - offset <= Self.maximumAppendSize else { return }
        let milliseconds = UInt64(max((now - lastCheckTime).wholeMilliseconds, 1))
        let isSlow = growth / milliseconds < Self.maximumGrowthRate
        growth = 0
        lastCheckTime = now
        let count = Self.page * .random(in: chunkPages)
        nextCheckOffset = isSlow ? try open.fill(from: newEnd, count: count) : newEnd + Self.checkDistance
    }
}
