import HoldfastNode
import HoldfastPorts

extension AdminHandler {
    /// Alarms about nodes whose states differ. Every node knows them, so a new leader has them at once.
    var stateAlarms: [Alarm] { replica.comparison.difference.alarms(leader: replica.leaderID) }
}

extension StateDifference {
    package func alarms(leader: NodeID?) -> [Alarm] {
        var alarms = outvoted.map { Self.alarm(about: $0, isLeader: $0 == leader) }
        guard !disputed.isEmpty else { return alarms }
        let names = disputed.map(\.description).joined(separator: ", ")
        alarms.append(
            Alarm(
                code: .statesDiffer, level: .red,
                text: "The nodes \(names) do not all have the same state after the same log entry. "
                    + "No majority agrees, so it is not known which of them is wrong.",
                advice: "Do not delete any data, and keep the current leader. Start the voters that are down: they can "
                    + "break the tie. If all are running, take a backup, and keep a copy of each data directory."))
        return alarms
    }

    private static func alarm(about node: NodeID, isLeader: Bool) -> Alarm {
        let effect = isLeader ? "It is the leader, so clients may get wrong results." : "It must not become the leader."
        // A node that joins may get the leader's snapshot, and would then differ in the same way.
        let first = isLeader ? "First move leadership to another node with 'holdfast cluster transfer --to NODE'. " : ""
        return Alarm(
            code: .statesDiffer, level: .red, node: node,
            text: "Node \(node) has a different state from the majority after the same log entry. \(effect)",
            advice: first + NodeError.replacementAdvice(for: node))
    }
}
