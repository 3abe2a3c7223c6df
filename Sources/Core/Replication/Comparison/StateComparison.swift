import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Compares this node's state with the states of the other members. It writes no log entries.
///
/// A *sample* is a digest of the state after one log entry. Nodes choose the same entries without coordination. Under
/// load, they take the first entry whose timestamp falls into a new `period`, for example every 2 seconds. They also
/// take the first entry of each term, so that a new leader is checked at once. When idle, they take the last applied
/// entry. Each node sends its samples to all members and compares them itself, so a new leader already knows the
/// result.
package final class StateComparison {
    /// Maximum average rate of hashing: a state of 1 MB gets a period of about a minute. Large states are sampled
    /// rarely because the state is copy-on-write: while it is being hashed, an entry that changes a table must copy it.
    private static let bytesPerMillisecond = 16

    package private(set) var difference = StateDifference()

    /// Newest samples of this node and of each connected peer, oldest first.
    private var samples: [NodeID: [StateSample]] = [:]
    /// Times at which this node took its samples, by log index.
    private var sampleTimes: [UInt64: Instant] = [:]
    private var verdicts: StateVerdicts
    private var lastAgreement: Instant?
    /// Length of a period: `comparisonInterval` times a power of two. So a longer period always begins
    /// together with a shorter one, and nodes with different periods still have samples in common.
    private var period: Duration
    /// `StateMachine.clock` before the entry that is applied next.
    private var logClock: Int64
    /// Term of the last entry that was applied since the start.
    private var appliedTerm: UInt64?
    /// Applied index at the last check for idleness, and the tick of the next check.
    private var idleCheck: (index: UInt64, nextTick: Int) = (0, 0)
    /// Earliest tick for the next sample. A node that catches up passes many periods of the log in a short time.
    private var nextSampleTick = 0
    private var isHashing = false

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let machine: any StateMachine

    init(context: ReplicaContext, storage: Storage, consensus: Consensus, machine: any StateMachine) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.machine = machine
        period = Self.period(forBytes: 0, context.settings)
        logClock = machine.clock
        verdicts = StateVerdicts(outvoted: storage.log.hasDiverged ? context.node : nil)
        difference = verdicts.difference
    }

    /// Whether this node's state differs from the majority's. A restart does not clear this; only an agreement does.
    package var hasDiverged: Bool { storage.log.hasDiverged }

    /// Age of this node's newest state that a majority of the voters had, too; nil if there was none since the start.
    package var agreementAge: Duration? { lastAgreement.map { context.clock.now - $0 } }

    static func period(forBytes byteCount: Int, _ settings: ReplicationSettings) -> Duration {
        var milliseconds = max(Int(settings.comparisonInterval.wholeMilliseconds), 1)
        while milliseconds < byteCount / bytesPerMillisecond { milliseconds *= 2 }
        return .milliseconds(milliseconds)
    }

    // MARK: Taking samples

    /// Called after each applied entry.
    func onApplied(term: UInt64) {
        let before = logClock
        logClock = machine.clock
        if let previous = exchange(&appliedTerm, with: term), previous != term, term == consensus.raft.term {
            nextSampleTick = 0
            return takeSample()
        }
        guard logClock != before else { return }
        if logClock / period.wholeMilliseconds != before / period.wholeMilliseconds { takeSample() }
    }

    func tick() {
        // A change of the members can end a difference.
        if !difference.isEmpty, context.isDue(every: .milliseconds(100)) { compare() }
        guard context.ticks >= idleCheck.nextTick else { return }
        if machine.appliedIndex == idleCheck.index { takeSample() }
        idleCheck = (machine.appliedIndex, context.tick(in: period))
    }

    private func takeSample() {
        // The states of a migrated cluster become equal only with the entry that raises its level.
        guard !isHashing, context.ticks >= nextSampleTick, machine.appliedIndex > 0, !consensus.raft.lacksState,
            machine.level.rules.servesClients,
            !storage.processRestart.isInProgress, !consensus.otherMembers.isEmpty
        else { return }
        let state = machine.state
        let point = StateSample.Point(index: machine.appliedIndex, format: state.digestFormat)
        let time = context.clock.now
        isHashing = true
        // Use `run` and not `compute`: consumers wait for the jobs of `compute`, and hashing would delay them.
        storage.run({ _ in state.measuredDigest() }, as: .comparison) { [unowned self] result in
            isHashing = false
            guard let checksum = result.value else { return }
            period = Self.period(forBytes: checksum.byteCount, context.settings)
            nextSampleTick = context.tick(in: period / 2)
            add(StateSample(point: point, digest: checksum.digest), takenAt: time)
        }
    }

    private func add(_ sample: StateSample, takenAt time: Instant) {
        let earlier = samples[context.node, default: []].filter { $0.point != sample.point }
        let own = Array((earlier + [sample]).suffix(StateSample.maximumCount))
        samples[context.node] = own
        sampleTimes[sample.point.index] = time
        sampleTimes = sampleTimes.filter { known in own.contains { $0.point.index == known.key } }
        for member in consensus.otherMembers { report(to: member) }
        compare()
    }

    // MARK: Comparing

    func report(to peer: NodeID) {
        if let own = samples[context.node] { consensus.send(.stateSamples(own), to: peer) }
    }

    func onSamples(_ received: [StateSample], from peer: NodeID) {
        guard !consensus.members.isUnknownPeer(peer), consensus.otherMembers.contains(peer) else { return }
        samples[peer] = received
        compare()
    }

    /// Forgets the peer's samples, because the peer may return with another state. Its verdict stays.
    func onDisconnected(_ peer: NodeID) { samples[peer] = nil }

    private func compare() {
        let voters = Set(consensus.raft.membership.voters.map { NodeID($0) })
        let members = voters.union(consensus.raft.membership.learners.map { NodeID($0) })
        let agreed = verdicts.compare(samples, members: members, voters: voters)
        if let index = agreed[context.node], let time = sampleTimes[index] {
            // The newest agreement may be with a peer whose samples are forgotten.
            lastAgreement = max(lastAgreement ?? time, time)
        }
        let found = verdicts.difference
        guard found != difference else { return }
        difference = found
        let isOutvoted = found.outvoted.contains(context.node)
        if isOutvoted != hasDiverged { storage.submit(storage.log.save(hasDiverged: isOutvoted)) }
        context.report(found.isEmpty ? .statesAgree : .statesDiffer(found, index: verdicts.newestIndex))
    }
}
