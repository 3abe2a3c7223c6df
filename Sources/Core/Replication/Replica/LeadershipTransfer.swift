import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// Transfers leadership, and tracks whether clients should wait for the new leader.
package final class LeadershipTransfer {
    /// Maximum time for which clients' requests are held while leadership changes.
    private static let holdTime = Duration.milliseconds(200)

    /// Appends the owner's open entry, or `all` that it has accepted. Called before leadership is given up.
    var flush: (_ all: Bool) -> Void = { _ in }
    /// Ticks since the transfer began; nil without a transfer.
    private var ticks: Int?

    private let context: ReplicaContext
    private let consensus: Consensus

    init(_ context: ReplicaContext, _ consensus: Consensus) {
        self.context = context
        self.consensus = consensus
    }

    /// Whether this node transfers leadership, and no new leader is known yet.
    package var isInProgress: Bool { ticks != nil }

    /// Asks `target` to take over leadership (thesis §3.10).
    @discardableResult package func begin(to target: NodeID) -> TransferResult {
        flush(true)
        let result = consensus.raft.transferLeadership(to: target.rawValue)
        if result == .started { ticks = 0 }
        consensus.drain()
        return result
    }

    /// Becomes a follower without naming a successor.
    func stepDown() {
        flush(false)
        consensus.raft.stepDown()
        consensus.drain()
    }

    func onRoleChange() {
        let isOver = consensus.isLeader ? consensus.raft.transferTarget == nil : consensus.raft.leader != nil
        if isOver { ticks = nil }
    }

    func tick() {
        guard let passed = ticks else { return }
        ticks = .milliseconds((passed + 1) * context.settings.tickMilliseconds) < Self.holdTime ? passed + 1 : nil
        onRoleChange()
    }
}
