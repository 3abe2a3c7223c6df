import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Checks I22: no change of members or of the leader stops a working majority.
///
/// A leader cannot know of a fault that has just begun. So a node counts as failed only if, for longer than
/// `RaftSettings.recentTicks`, none of its frames has reached the leader, or its disk has lacked a committed entry.
/// Times are the leader's ticks, because a paused leader learns nothing.
final class MajorityCheck {
    /// State of a leader after one turn of its event loop.
    struct Turn {
        var term: UInt64
        var tick: Int
        var commit: UInt64
        var voters: [MemberID]
        var transferTarget: MemberID?
    }

    private struct Leadership {
        var last: Turn
        /// Commit index at the end of each tick in which it has risen.
        var commits: [(tick: Int, index: UInt64)] = []
    }

    private var leaderships: [MemberID: Leadership] = [:]
    /// For each node, the tick in which it has got the last frame from each other node.
    private var heard: [MemberID: [MemberID: Int]] = [:]
    /// Highest index that each node has ever had on disk. A leader may not know yet that entries were lost.
    private var flushed: [MemberID: UInt64] = [:]

    /// Begins to record the frames that reach a node which has just started.
    func watch(_ node: Node) {
        let id = node.identity.node.rawValue
        let deliver = node.transport.deliver
        heard[id] = nil
        leaderships[id] = nil
        node.transport.deliver = { [unowned self, unowned node] event in
            if case .frame(let peer, _) = event { onFrame(from: peer.rawValue, at: id, tick: node.replica.ticks) }
            deliver?(event)
        }
    }

    func onFrame(from sender: MemberID, at receiver: MemberID, tick: Int) {
        heard[receiver, default: [:]][sender] = tick
    }

    func onFlushed(_ index: UInt64, at node: MemberID) { flushed[node] = max(flushed[node] ?? 0, index) }

    /// Returns the violation, or nil. Call it after each turn of a node.
    func check(_ replica: Replica) -> String? {
        onFlushed(replica.raft.flushedIndex, at: replica.node.rawValue)
        guard replica.isLeader else { return nil }
        let turn = Turn(
            term: replica.term, tick: replica.ticks, commit: replica.raft.commitIndex,
            voters: replica.raft.membership.voters, transferTarget: replica.raft.transferTarget)
        return check(turn, of: replica.node.rawValue, recentTicks: replica.raft.settings.recentTicks)
    }

    func check(_ turn: Turn, of leader: MemberID, recentTicks: Int) -> String? {
        guard let before = leaderships[leader]?.last, before.term == turn.term else {
            leaderships[leader] = Leadership(last: turn)
            return nil
        }
        leaderships[leader]?.last = turn
        if turn.commit > before.commit { leaderships[leader]?.commits.append((turn.tick, turn.commit)) }
        let target = turn.transferTarget == before.transferTarget ? nil : turn.transferTarget
        guard target != nil || turn.voters != before.voters else { return nil }

        // The leader notes a commit in the next tick, and the limit itself is allowed.
        let limit = turn.tick - recentTicks - 2
        let due = leaderships[leader]?.commits.last { $0.tick <= limit }?.index ?? 0
        let failed = turn.voters.filter {
            $0 != leader && (heard[leader]?[$0] ?? .min <= limit || flushed[$0] ?? 0 < due)
        }
        if let chosen = failed.first(where: { $0 == target || !before.voters.contains($0) }) {
            let action = chosen == target ? "hands over to" : "promotes"
            return "I22: node \(leader) \(action) node \(chosen), which is unreachable or behind"
        }
        guard turn.voters.count - failed.count < Quorum.size(voters: turn.voters.count) else { return nil }
        return "I22: node \(leader) relies on the voters \(turn.voters), of which \(failed) are unreachable or behind"
    }
}
