import HoldfastBroker
import HoldfastPorts

/// Compares the leader's clock with the clocks of the other voters. The leader gives each log entry its timestamp. If
/// its clock is behind, records could expire too early (see `ClockCommand`).
struct ClockCheck {
    /// Maximum lag of the leader's clock behind the other clocks, in milliseconds. Their readings arrive only once a
    /// second.
    private static let tolerance: Int64 = 10_000

    /// Largest timestamp of an applied entry when this check last verified the leader's clock; nil if it never did. If
    /// the clock falls behind, all later timestamps are unconfirmed.
    private var lastVerifiedTime: Int64?
    /// Whether the last proposed command has no outcome yet.
    var isProposing = false

    /// Command that tells the broker that the clock has become right or wrong; nil if the broker knows it already.
    mutating func command(_ replica: Replica) -> Command? {
        guard let latest = replica.clusterClock.latestMilliseconds else { return nil }
        let isUnconfirmed = replica.broker.unconfirmedSince != nil
        if replica.context.clock.wallMilliseconds >= latest - Self.tolerance {
            lastVerifiedTime = replica.broker.clock
            return isUnconfirmed && !isProposing ? .clock(.confirm(latest)) : nil
        }
        return isUnconfirmed || isProposing ? nil : .clock(.reportSkew(since: lastVerifiedTime ?? 0))
    }
}
