import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastReplication

package struct ReplicaView: Equatable, Sendable {
    package let term: UInt64
    package let isLeader: Bool
    package let firstIndex: UInt64
    package let lastIndex: UInt64
    package let writtenIndex: UInt64
    package let flushedIndex: UInt64
    package let commitIndex: UInt64
    /// Number that changes whenever the end of the log is truncated.
    package let logEpoch: UInt64
}

/// The replica as gateways, the server and the simulator see it.
extension Replica {
    package var group: GroupID { context.replication.group }
    package var node: NodeID { context.node }
    package var settings: NodeSettings { _read { yield context.settings } }
    package var callbacks: ReplicaCallbacks { context.replication.callbacks }
    package var brokerCallbacks: BrokerCallbacks { context.callbacks }
    package var metrics: ReplicaMetrics { context.replication.metrics }
    package var brokerMetrics: BrokerMetrics { context.metrics }
    package var comparison: StateComparison { replication.comparison }
    /// Whether the process is about to end. See `Node.beginStop`.
    package var isStopping: Bool { replication.isStopping }
    package var leaderlessTime: Duration { replication.leaderlessTime }
    /// Reason why this replica has stopped; nil while it runs.
    package var fault: NodeError? { context.replication.fault }
    /// Number of ticks since this node has started.
    package var ticks: Int { context.ticks }
    /// Value that `ticks` will have after `time`.
    package func tick(in time: Duration) -> Int { context.tick(in: time) }
    package var raft: Raft { _read { yield consensus.raft } }
    package var log: LogStore { _read { yield storage.log } }
    package var broker: Broker { machine.broker }
    package var hasDiverged: Bool { comparison.hasDiverged }
    package var accessIndex: UInt64 { machine.broker.accessIndex }
    /// `RateQuotaTable.changedAt`. Each request needs it, and this is cheaper than the way through `broker`.
    package var rateQuotasChangedAt: UInt64 { machine.broker.rateQuotasChangedAt }
    /// Largest timestamp of an entry that this node has stored since its start, in milliseconds since 1970.
    package var lastTimestamp: Int64 { appender.lastTimestamp }
    /// Index of the last applied entry. After a snapshot was installed, it may exceed the log's last index until the
    /// leader has sent the entries that the snapshot covers.
    package var appliedIndex: UInt64 { machine.appliedIndex }

    package var term: UInt64 { consensus.raft.term }
    /// Term of the last entry in the log.
    package var lastTerm: UInt64 { consensus.raft.lastPosition.term }
    /// Whether this leader has chosen a successor, and waits for it to take over.
    package var hasTransferTarget: Bool { consensus.raft.transferTarget != nil }
    /// Whether Raft has elected this node. The property `leader` is set later, when the first entry of the term is
    /// applied.
    package var isLeader: Bool { consensus.isLeader }
    /// The leader that this node knows, which may be itself.
    package var leaderID: NodeID? { consensus.leaderID }
    /// Whether this node has lost the state before its log's first entry, and waits for a peer's snapshot.
    package var lacksState: Bool { consensus.raft.lacksState }
    /// Whether this node runs from an older copy of its data. It may have forgotten terms and votes, so it ignores
    /// Raft's messages.
    package var isOldCopy: Bool { consensus.raft.trust == .oldCopy }
    package var savedBootEpochs: BootEpochs { replication.savedBootEpochs }
    /// The newest cluster level in the log, committed or not.
    package var level: ClusterLevel { membership.level }
    /// Memory for the entries that wait for this node's disk, in bytes.
    package var unflushedBytes: Int { appender.unflushedBytes }
    package var diskProblems: [DiskProblem] { replication.diskProblems }
    package var areDiskWritesStalled: Bool { storage.areWritesStalled }
    /// Time for which writes have waited while no entry was committed and applied.
    package var commitWait: Duration { replication.commitWait }
    /// Whether this node leads, and its commits or its disk are behind. Gateways then stop reading.
    package var isCongested: Bool { leader?.isCongested ?? (isLeader && appender.isCongested) }

    /// Whether this node transfers leadership, and no new leader is known yet. Gateways then hold requests back. A
    /// client that got the error "not the leader" at once would look for the new leader too early, and then pause.
    package var isTransferringLeadership: Bool { replication.transfer.isInProgress }

    /// Asks `target` to take over leadership (thesis §3.10).
    @discardableResult package func transferLeadership(to target: NodeID) -> TransferResult {
        replication.transfer.begin(to: target)
    }

    /// Like `transferLeadership`; returns only whether the transfer has begun.
    package func beginTransfer(to target: NodeID) -> Bool { replication.transfer.begin(to: target) == .started }

    /// Sends the commit index to the followers at once, if this node leads. Otherwise they learn it with the next entry
    /// or heartbeat. Call this when consumers at other nodes wait for the records that were just applied.
    package func announceCommit() { replication.announceCommit() }

    /// Syncs the entries that were written without a sync.
    package func syncLog() { appender.sync() }
    package func saveFlushedMark() { replication.saveFlushedMark() }
    package func rewriteMissingFiles() { replication.rewriteMissingFiles() }
    package func isForeign(_ peer: NodeID) -> Bool { consensus.isForeign(peer) }
    /// See `Raft.isBehindLeader`.
    package var isBehindLeader: Bool { consensus.raft.isBehindLeader }
    /// See `Raft.stuckTicks`.
    package var timeStuck: Duration { .milliseconds(consensus.raft.stuckTicks * settings.tickMilliseconds) }
    /// See `Consensus.isExcluded`.
    package func isExcluded(_ peer: NodeID) -> Bool { consensus.isExcluded(peer) }
    /// Whether an operator has accepted a loss during or after `term`. See `Generation.began(after:)`.
    package func wasLossAccepted(since term: UInt64) -> Bool { consensus.raft.generation.began(after: term) }
    package func acceptLoss() { replication.acceptLoss() }
    package func onEmptyPeer(_ peer: NodeID) { replication.onEmptyPeer(peer) }

    /// Like `Leader.readBarrier`. `respond` gets false at once if this node has no `leader`.
    package func readBarrier(_ respond: @escaping (Bool) -> Void) {
        guard let leader else { return respond(false) }
        leader.readBarrier(respond)
    }

    /// Upper bound for the number of nodes that must have a topic's records; 0 if a majority is enough. For a queue,
    /// the strictest of all policies counts.
    package func mostNeededCopies(ofTopic number: UInt32) -> Int {
        let settings = broker.settings(ofTopic: number)
        guard settings.isQueue else { return membership.copiesBeyondMajority(settings.minimumInsyncReplicas) }
        let policies = broker.virtualHosts.all.flatMap { $0.policies.compactMap(\.minimumCopies) }
        return membership.copiesBeyondMajority(policies.reduce(broker.configs.minimumInsyncReplicas, max))
    }

    /// Proposes a membership change. `record` has new details of a member, and `level` is a new cluster level; nil
    /// leaves either unchanged. With `isReplacement`, a removed voter is expected back with a new disk. `respond` is
    /// called once, with the outcome.
    package func change(
        _ change: MembershipChange, record: MemberRecord? = nil, level: ClusterLevel? = nil,
        isReplacement: Bool = false,
        _ respond: @escaping (ChangeOutcome) -> Void
    ) {
        membership.change(
            change, record: record, level: level, isReplacement: isReplacement, by: replication.leader, respond)
    }

    /// Runs `work` on another thread. It may compute for long, but not use the disk.
    package func compute<Value: Sendable>(
        in lane: ComputeLane = .general, _ work: @escaping @Sendable () -> Value, _ respond: @escaping (Value) -> Void
    ) {
        storage.compute(in: lane, work, respond)
    }

    package var view: ReplicaView {
        let cursors = raft.cursors
        return ReplicaView(
            term: raft.term, isLeader: raft.role == .leader, firstIndex: log.firstIndex, lastIndex: cursors.accepted,
            writtenIndex: cursors.written, flushedIndex: cursors.flushed, commitIndex: cursors.committed,
            logEpoch: raft.logEpoch)
    }

    /// Whether the entry at `index` may be committed before it is flushed; false if memory no longer holds it.
    package func isRelaxed(_ index: UInt64) -> Bool { storage.cache.entry(index)?.kind == .relaxedCommand }

    /// Chain checksum of all entries through `index`; nil if the log does not hold that entry.
    package func chain(at index: UInt64) -> UInt64? { log.chain(at: index) }
}
