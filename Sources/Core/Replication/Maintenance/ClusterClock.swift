import HoldfastBytes
import HoldfastPorts
import HoldfastRaft

/// The cluster time: the time by the clocks of a majority of the voters. Every node keeps it, and uses it for all
/// timestamps and all decisions by time. Times are in milliseconds since 1970.
///
/// The cluster time is a range that contains the true time while only a minority of the clocks is wrong. The monotonic
/// clock advances the range. The voters' clocks narrow it, or move it if a majority has left it. Nothing widens it:
///
/// 1. Nodes 1, 2 and 3 agree, so the range is narrow.
/// 2. Node 3 stops, and the clock of node 1 jumps by five hours.
/// 3. The clocks of nodes 1 and 2 allow any time in these five hours. So both nodes keep their narrow range.
package final class ClusterClock {
    /// Difference between two clocks from which one of them counts as wrong.
    package static let tolerance = Duration.seconds(10)
    /// Largest error of this node's clock that can go unnoticed.
    private static let precision = Duration.milliseconds(100)
    /// Interval between two requests while the cluster time is unknown.
    private static let retryInterval = Duration.milliseconds(100)

    private var peers = PeerClocks()
    /// The cluster time, relative to the monotonic clock. Nil until a majority of the voters' clocks is known.
    private var offsets: ClosedRange<ClockOffset>? { didSet { last = nil } }
    /// The last result of `plausibleMilliseconds`, with its inputs. They change only once in a turn of the event loop.
    private var last: (own: Int64, now: Instant, time: ClosedRange<Int64>)?
    /// Offset of this node's clock at the last `update`.
    private var lastOwnOffset = ClockOffset.zero

    private let context: ReplicaContext
    private let consensus: Consensus
    private let machine: any StateMachine

    init(context: ReplicaContext, consensus: Consensus, machine: any StateMachine) {
        self.context = context
        self.consensus = consensus
        self.machine = machine
        update()
    }

    // MARK: Reading

    /// Whether a majority of the voters has told its time since this node's start. Always true for a `RaftLeader`.
    package var isKnown: Bool { offsets != nil }

    /// Range that contains the true time. It is just this node's clock reading if the majority confirms that clock, or
    /// while `isKnown` is false. It is wide only if no majority has agreed since this node's start. Count a time to
    /// live or a delay from the upper bound, so that it never ends early.
    package var plausibleMilliseconds: ClosedRange<Int64> {
        let own = context.clock.wallMilliseconds
        let now = context.clock.inputTime
        if let last, last.own == own, last.now == now { return last.time }
        let time = plausibleMilliseconds(own: own, now: now.sinceStart)
        last = (own, now, time)
        return time
    }

    private func plausibleMilliseconds(own: Int64, now: Duration) -> ClosedRange<Int64> {
        guard let offsets else { return own...own }
        let earliest = offsets.lowerBound + now
        let latest = offsets.upperBound + now
        // The wall clock and the monotonic clock are not read at the same moment, so they may differ by a millisecond.
        let isConfirmed =
            latest - earliest <= Self.precision && own >= earliest.wholeMilliseconds - 1
            && own <= latest.wholeMilliseconds + 1
        return isConfirmed ? own...own : earliest.wholeMilliseconds...latest.wholeMilliseconds
    }

    /// Time that has certainly been reached. Log entries get this time, and data expires by it.
    package var agreedMilliseconds: Int64 { plausibleMilliseconds.lowerBound }

    /// Width of `plausibleMilliseconds`.
    package var uncertaintyMilliseconds: Int64 {
        let time = plausibleMilliseconds
        return time.upperBound - time.lowerBound
    }

    /// Time by which this node's clock is ahead of the cluster time; negative if it is behind.
    package var ownErrorMilliseconds: Int64 {
        let own = context.clock.wallMilliseconds
        let time = plausibleMilliseconds
        return own - min(max(own, time.lowerBound), time.upperBound)
    }

    // MARK: Asking the voters

    func tick() {
        let change = ownOffsets.lowerBound - lastOwnOffset
        let hasJumped = max(change, .zero - change) > Self.precision
        let interval = isKnown ? context.settings.clockInterval : Self.retryInterval
        guard hasJumped || context.isDue(every: interval) else { return }
        // The other clocks may have been set, too. An old reply must not make a majority with this node's new time.
        if hasJumped { peers = PeerClocks() }
        update()
        for voter in consensus.raft.membership.voters where voter != context.node.rawValue { ask(NodeID(voter)) }
    }

    func ask(_ peer: NodeID) { consensus.send(.clockRequest(sentAt: context.clock.inputTime), to: peer) }

    func onRequest(sentAt: Instant, from peer: NodeID) {
        consensus.send(.clock(milliseconds: context.clock.wallMilliseconds, requestedAt: sentAt), to: peer)
    }

    func onReply(_ milliseconds: Int64, requestedAt: Instant, from peer: NodeID) {
        let now = context.clock.inputTime
        guard requestedAt <= now, !consensus.members.isUnknownPeer(peer) else { return }
        peers.record(milliseconds, of: peer, roundTrip: requestedAt...now)
        update()
    }

    /// Narrows or moves the cluster time by the clocks that are known now. Does nothing unless they are a majority.
    func update() {
        let now = context.clock.inputTime
        let own = ownOffsets
        let voters = consensus.raft.membership.voters
        lastOwnOffset = own.lowerBound
        let known = voters.compactMap { $0 == context.node.rawValue ? own : peers.offsets(of: NodeID($0), now: now) }
        let needed = Quorum.size(voters: voters.count)
        guard known.count >= needed else { return }
        // Every majority includes a correct clock. So the true time is not before a time that a majority has reached,
        // and not after a time that a majority has not passed.
        let reached = known.map(\.lowerBound).sorted(by: >)
        let allowed = reached[needed - 1]...known.map(\.upperBound).sorted()[needed - 1]
        let range = offsets?.clamped(to: allowed) ?? allowed
        // A clock that is more than `tolerance` behind the log's newest timestamp counts as wrong. With three voters
        // and one such clock, the other two must be correct, so the later of them gives the lower bound. This only
        // narrows the range and never moves it, because the log's timestamps are ahead if a majority was once wrong.
        let logged = Duration.milliseconds(machine.clock - Self.tolerance.wholeMilliseconds) - now.sinceStart
        let required = needed - known.count { $0.upperBound < logged }
        let earliest = required > 0 ? max(range.lowerBound, reached[required - 1]) : range.lowerBound
        offsets = min(earliest, range.upperBound)...range.upperBound
    }

    private var ownOffsets: ClosedRange<ClockOffset> {
        let now = context.clock.inputTime
        return PeerClocks.offsets(of: context.clock.wallMilliseconds, during: now...now)
    }
}
