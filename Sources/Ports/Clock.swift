import HoldfastBytes

/// Clocks for a node. The modules `Raft` and `Broker` read no clock: their callers pass the time to them.
package protocol Clock: AnyObject {
    /// Monotonic time: it never goes back.
    var now: Instant { get }
    /// Time in milliseconds since 1970-01-01T00:00Z. This clock may jump forwards and back.
    var wallMilliseconds: Int64 { get }
}

/// Source of random bits for seeds of election timeouts, for topic ids, and for salts of log segments.
package protocol Entropy: AnyObject {
    func next() -> UInt64
}
