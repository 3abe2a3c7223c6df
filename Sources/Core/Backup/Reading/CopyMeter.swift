import HoldfastBytes

/// Decides whether downloaded parts are worth a copy on the disk, for a command that reads each part twice.
///
/// Downloads go on while a copy is written. So a reader that hardly waits for them has a bucket that is faster than its
/// disk, and a second download costs less than a copy. Either way, the command takes about one download and one write.
package struct CopyMeter {
    /// Copies from this size on are synced, in bytes. Otherwise the page cache would hide the disk's rate.
    static let syncedBytes = 1 << 20

    /// False from the end of the first period in which the disk was the limit.
    private(set) var wantsCopies = true
    let now: () -> Instant
    private let periodBytes: Int
    /// Sums of the current period.
    private var period = (bytes: 0, waiting: Duration.zero, writing: Duration.zero)

    /// A period ends after copies of `periodBytes`. It must span more than the downloads that run together.
    package init(periodBytes: Int = 256 << 20, now: @escaping () -> Instant) {
        self.periodBytes = periodBytes
        self.now = now
    }

    /// Counts a copy. `waiting` is the time for which the reader has waited for its download.
    mutating func add(bytes: Int, waiting: Duration, writing: Duration) {
        period = (period.bytes + bytes, period.waiting + waiting, period.writing + writing)
        guard period.bytes >= periodBytes else { return }
        if period.waiting * 8 < period.writing { wantsCopies = false }
        period = (0, .zero, .zero)
    }
}
