import HoldfastBytes

/// Carries alarms over a failover. A new leader needs time to find some conditions, such as a hung consumer,
/// and must not report that all is well meanwhile.
struct InheritedAlarms {
    /// The newest list of any leader, and the time at which this node learnt it.
    private var latest = (alarms: [Alarm](), at: Instant.zero)
    private var inherited = (alarms: [Alarm](), at: Instant.zero)
    /// Term in which this node has inherited last.
    private var term: UInt64?

    mutating func remember(_ alarms: [Alarm], now: Instant) { latest = (alarms, now) }

    /// Adds the predecessor's alarms to those that the leader of `term` has found itself.
    /// - Parameter lifetime: Time for which an alarm stays without being found again.
    mutating func complete(_ own: [Alarm], term: UInt64, now: Instant, lifetime: (Alarm) -> Duration) -> [Alarm] {
        if term != self.term {
            self.term = term
            inherited = latest
        }
        let age = now - inherited.at
        inherited.alarms.removeAll { old in
            age >= lifetime(old) || own.contains { $0.code == old.code && $0.subject == old.subject }
        }
        return own + inherited.alarms
    }
}
