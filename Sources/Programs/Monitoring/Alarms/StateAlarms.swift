import HoldfastNode
import HoldfastPorts

extension AdminHandler {
    /// Alarms about nodes whose states differ. Every node knows them, so a new leader has them at once.
    var stateAlarms: [Alarm] { replica.comparison.difference.alarms }
}

extension StateDifference {
    package var alarms: [Alarm] {
        var alarms = outvoted.map { Self.alarm(about: $0) }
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

    private static func alarm(about node: NodeID) -> Alarm {
        Alarm(
            code: .statesDiffer, level: .red, node: node,
            text: "Node \(node) has a different state from the majority after the same log entry. "
                + "It does not lead, and reports itself as not ready.",
            advice: NodeError.replacementAdvice(for: node))
    }
}
