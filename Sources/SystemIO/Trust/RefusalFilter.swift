/// Decides which refusals are logged, so that neither retries nor strangers fill the log.
///
/// A refusal is logged once, and again only after a minute without it. All refusals together get at most 32 lines in
/// ten seconds.
package struct RefusalFilter {
    private static let quietNanoseconds: UInt64 = 60_000_000_000
    private static let periodNanoseconds: UInt64 = 10_000_000_000
    private static let linesPerPeriod = 32
    private static let capacity = 1024

    /// Number of all refusals, logged or not.
    package private(set) var count: UInt64 = 0
    private var lastSeen: [String: UInt64] = [:]
    private var periodEnd: UInt64 = 0
    private var linesLeft = 0

    package init() {}

    /// Counts a refusal. `now` is in monotonic nanoseconds.
    package mutating func shouldLog(_ refusal: String, now: UInt64) -> Bool {
        count += 1
        if let last = lastSeen[refusal], now - last < Self.quietNanoseconds {
            lastSeen[refusal] = now
            return false
        }
        if now >= periodEnd { (periodEnd, linesLeft) = (now + Self.periodNanoseconds, Self.linesPerPeriod) }
        guard linesLeft > 0 else { return false }
        linesLeft -= 1
        if lastSeen.count >= Self.capacity { lastSeen.removeAll() }
        lastSeen[refusal] = now
        return true
    }
}
