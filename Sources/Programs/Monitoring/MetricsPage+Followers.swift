import HoldfastGatewayCore
import HoldfastNode

extension MetricsPage {
    /// Adds the leader's view of the other members. Other nodes add nothing.
    mutating func addFollowers(_ status: NodeStatus) {
        guard !status.followers.isEmpty else { return }
        func gauges(_ name: String, _ help: String, _ value: (NodeStatus.Follower) -> UInt64?) {
            // A metric is described even while it has no value, because the reference is generated from these lines.
            begin(name, type: "gauge", help)
            for follower in status.followers {
                if let value = value(follower) { gauge(name, help, value, labels: "node=\"\(follower.node)\"") }
            }
        }
        gauges("holdfast_follower_lag_entries", "entries a follower has not fsynced") {
            status.lastIndex - min($0.matchedIndex, status.lastIndex)
        }
        gauges("holdfast_follower_lag_milliseconds", "time since a follower's first missing entry was committed") {
            UInt64($0.lagMilliseconds)
        }
        gauges("holdfast_follower_answers", "1 if a follower has replied to the leader recently") { $0.answers ? 1 : 0 }
        gauges("holdfast_follower_in_sync", "1 if a follower is in sync with the leader") {
            $0.isInSync ? 1 : 0
        }
        gauges("holdfast_follower_log_copied_percent", "log copy progress per node, only during a copy") {
            $0.copy?.percent(of: .log)
        }
        gauges("holdfast_follower_snapshot_copied_percent", "snapshot copy progress per node, only during a copy") {
            $0.copy?.percent(of: .snapshot)
        }
    }
}

extension CopyProgress {
    fileprivate func percent(of wanted: Source) -> UInt64? { source == wanted ? done * 100 / max(total, 1) : nil }
}
