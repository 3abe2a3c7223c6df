import HoldfastNode
import HoldfastPorts

extension AdminHandler {
    /// Alarms about nodes whose states differ. Every node knows them, so a new leader has them at once.
    var stateAlarms: [Alarm] { replica.comparison.difference.alarms(leader: replica.leaderID) }
}

extension StateDifference {
    package func alarms(leader: NodeID?) -> [Alarm] {
        let isServed = leader.map { !outvoted.contains($0) } ?? false
        var alarms = outvoted.map { Self.alarm(about: $0, isNeeded: !isServed) }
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

    private static func alarm(about node: NodeID, isNeeded: Bool) -> Alarm {
        let keep =
            "Keep its data, because the other running nodes may lack its entries. It passes on entries, but never its "
            + "state. Start the nodes that are down. If they are lost and no node becomes ready, stop the others and "
            + "run 'holdfast recover' on node \(node). That keeps its messages, but also its state."
        return Alarm(
            code: .statesDiffer, level: .red, node: node,
            text: "Node \(node) has a different state from the majority after the same log entry. "
                + "It serves no clients.",
            advice: isNeeded ? keep : NodeError.replacementAdvice(for: node))
    }
}
