import HoldfastBroker
import HoldfastPorts

/// Compares the leader's clock with the clocks of the other voters. The leader gives each log entry its timestamp. If
/// its clock is behind, records could expire too early (see `ClockCommand`).
struct ClockCheck {
    /// Maximum tolerated lag of the leader's clock, in milliseconds. It is generous, because the other voters report
    /// their clocks only once a second.
    private static let tolerance: Int64 = 10_000

    /// The broker's time (largest applied timestamp) when the leader's clock was last found correct; nil if it never
    /// was. If the clock later lags, timestamps after this time are reported as unconfirmed.
    private var lastVerifiedTime: Int64?
    /// Whether the last proposed command has no outcome yet.
    var isProposing = false

    /// Command that tells the broker that the clock has become right or wrong; nil if the broker knows it already.
    mutating func command(_ replica: Replica) -> Command? {
        // One slow clock of two has no majority against it, but has one as soon as a third voter joins.
        guard let latest = replica.clusterClock.plausibleMilliseconds?.upperBound else { return nil }
        let isUnconfirmed = replica.broker.unconfirmedSince != nil
        if replica.context.clock.wallMilliseconds >= latest - Self.tolerance {
            lastVerifiedTime = replica.broker.clock
            return isUnconfirmed && !isProposing ? .clock(.confirm(latest)) : nil
        }
        return isUnconfirmed || isProposing ? nil : .clock(.reportSkew(since: lastVerifiedTime ?? 0))
    }
}
