import HoldfastBroker
import HoldfastBytes
import HoldfastReplication

/// Confirms the timestamps of a new leader, once its cluster time is precise. Until then they may be too early, and
/// nothing expires by them (see `ClockCommand`).
struct ClockCheck {
    /// Whether the last proposed command has no outcome yet.
    var isProposing = false

    /// Command that confirms the timestamps; nil if they are confirmed already, or cannot be confirmed yet.
    func command(_ replica: Replica) -> Command? {
        // After a restore, nothing ages until the first confirmation, even if no client writes.
        guard !isProposing, replica.broker.unconfirmedSince != nil || replica.broker.backups.restoredAt == .max,
            replica.clusterClock.uncertaintyMilliseconds < ClusterClock.tolerance.wholeMilliseconds
        else { return nil }
        return .clock(.confirm(replica.clusterClock.plausibleMilliseconds.upperBound))
    }
}
