import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// Time that decides when records and committed offsets expire. Expiry deletes data, so this is the time that the
/// clocks of a majority of the voters have reached.
package final class ClusterClock {
    private var clocks = PeerClocks()

    private let context: ReplicaContext
    private let consensus: Consensus

    init(_ context: ReplicaContext, _ consensus: Consensus) {
        self.context = context
        self.consensus = consensus
    }

    /// Sends this follower's time to the leader, at regular intervals.
    func tick() {
        if context.isDue(every: context.settings.clockMilliseconds) { report() }
    }

    func report() {
        guard let leader = consensus.leaderID, leader != context.node else { return }
        consensus.send(.clock(milliseconds: context.clock.wallMilliseconds), to: leader)
    }

    func onReport(_ milliseconds: Int64, from peer: NodeID) {
        if !consensus.members.isUnknownPeer(peer) {
            clocks.record(milliseconds, of: peer, now: context.clock.inputTime)
        }
    }

    /// Time that a majority of the voters' clocks has reached, in milliseconds since 1970; nil if unknown.
    package var agreedMilliseconds: Int64? {
        return knownTimes.map { times, needed in times[times.count - needed] }
    }

    /// Range that contains the true time if a majority of the voters' clocks is right; nil unless a majority of the
    /// clocks is known. With an even number of voters, it also does if half of the clocks are wrong.
    package var plausibleMilliseconds: ClosedRange<Int64>? {
        knownTimes.map { times, needed in times[times.count - needed]...times[needed - 1] }
    }

    /// Current times of the voters whose clocks are known, ascending, and the size of a majority. Nil unless a majority
    /// of the clocks is known.
    private var knownTimes: (times: [Int64], needed: Int)? {
        let now = context.clock.inputTime
        let voters = consensus.raft.membership.voters
        let times = voters.compactMap { voter in
            voter == context.node.rawValue
                ? context.clock.wallMilliseconds : clocks.milliseconds(of: NodeID(voter), now: now)
        }
        let needed = Quorum.size(voters: voters.count)
        return times.count >= needed ? (times.sorted(), needed) : nil
    }
}
