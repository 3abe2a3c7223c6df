import HoldfastPorts
import HoldfastRaft

extension Replica {
    /// Longest time for which clients' requests are held while leadership changes.
    private static let handOverMilliseconds = 200

    /// Asks `target` to take over leadership (thesis §3.10).
    @discardableResult package func transferLeadership(to target: NodeID) -> TransferResult {
        desk?.propose(isLast: true)
        sealTurn()
        let result = raft.transferLeadership(to: target.rawValue)
        if result == .started { handOverTicks = 0 }
        drain()
        return result
    }

    /// Whether this node hands over leadership, and no new leader is known yet. Gateways then hold requests back. A
    /// client that got the error "not the leader" at once would look for the new leader too early, and then pause.
    package var isHandingOver: Bool { handOverTicks != nil }

    func handOverProgressed() {
        let isOver = isLeader ? raft.transferTarget == nil : raft.leader != nil
        if isOver { handOverTicks = nil }
    }

    func tickHandOver() {
        guard let ticks = handOverTicks else { return }
        handOverTicks = (ticks + 1) * settings.tickMilliseconds < Self.handOverMilliseconds ? ticks + 1 : nil
        handOverProgressed()
    }
}
