import HoldfastBytes

/// Recognises repeated refusals, such as those of a node that retries. A refusal is logged once, and again only after a
/// minute without it.
package struct RefusalLogFilter {
    private static let quietTime = Duration.seconds(60)
    private static let capacity = 1024

    /// Number of all refusals, logged or not.
    package private(set) var count: UInt64 = 0
    private var lastSeen: [String: Instant] = [:]

    package init() {}

    /// Counts a refusal.
    package mutating func shouldLog(_ refusal: String, now: Instant) -> Bool {
        count += 1
        if let last = lastSeen[refusal], now - last < Self.quietTime {
            lastSeen[refusal] = now
            return false
        }
        if lastSeen.count >= Self.capacity { lastSeen.removeAll() }
        lastSeen[refusal] = now
        return true
    }
}
