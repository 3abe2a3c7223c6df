import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// Time that decides when records and committed offsets expire. Expired data is gone, so several clocks must agree.
extension Replica {
    /// Sends this follower's time to the leader, at regular intervals.
    func tickClock() {
        if isDue(every: settings.clockMilliseconds) { reportClock() }
    }

    func reportClock() {
        guard let leader, leader != node else { return }
        send(.clock(milliseconds: clock.wallMilliseconds), to: leader)
    }

    /// Time that a majority of the voters' clocks has reached, in milliseconds since 1970; nil if unknown.
    package var agreedMilliseconds: Int64? {
        return knownTimes.map { times, needed in times[times.count - needed] }
    }

    /// The value that `agreedMilliseconds` would have if all unknown clocks were ahead; nil if too few are known.
    package var latestMilliseconds: Int64? {
        knownTimes.map { times, needed in times[raft.membership.voters.count - needed] }
    }

    /// Times that no majority of the voters' clocks contradicts; nil if too few are known. With an even number of
    /// voters, the range ends after `latestMilliseconds`: half of the clocks may be slow.
    package var plausibleMilliseconds: ClosedRange<Int64>? {
        knownTimes.map { times, needed in times[times.count - needed]...times[needed - 1] }
    }

    /// The known times of the voters, ascending, and how many clocks make a majority. Nil if fewer are known.
    private var knownTimes: (times: [Int64], needed: Int)? {
        let now = clock.now
        let voters = raft.membership.voters
        let times = voters.compactMap { voter in
            voter == node.rawValue ? clock.wallMilliseconds : clocks.milliseconds(of: NodeID(voter), now: now)
        }
        let needed = Quorum.size(voters: voters.count)
        return times.count >= needed ? (times.sorted(), needed) : nil
    }
}
