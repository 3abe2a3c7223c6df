import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Everything on a node that waits for its acknowledgement, in all protocols. No gateway decides that by itself.
///
/// | waits | in | until |
/// |---|---|---|
/// | records | `WriteTracker` | their `AcknowledgementCondition` is met |
/// | commands | `CommandBatch` | they are committed and applied |
/// | confirms of queues, ends of transactions | `whenReleased` | they are applied, and no spool holds them back |
package final class Acknowledgements {
    private unowned let hub: GatewayHub
    /// Trackers with waiting writes.
    private var trackers: [WriteTracker] = []
    /// Trackers with writes that wait for more copies than a majority, or for the leader's flush alone.
    private var awaitingFlush: [WriteTracker] = []
    /// Value of `MembershipManager.flushedIndexByCopies` at the last check.
    private var knownFlushes: [UInt64] = []
    private var batches: [CommandBatch] = []
    private var applyWaiters: [(index: UInt64, deadline: Instant, completion: (Bool) -> Void)] = []

    init(_ hub: GatewayHub) { self.hub = hub }

    /// Calls `send` when everything that is applied now may be acknowledged. On a node of a cluster, that is at once.
    package func whenReleased(_ send: @escaping () -> Void) { whenReleased(hub.replica.appliedIndex, send) }

    func whenReleased(_ index: UInt64, _ send: @escaping () -> Void) {
        guard let hold = hub.hold, hold.isOn else { return send() }
        hold.add(index, now: hub.now, send)
    }

    /// Tells a spool that a producer waits for the delivery of the transaction `name`, which it is about to commit.
    package func willCommit(transaction name: String) {
        guard let hold = hub.hold, let leader = hub.replica.leader else { return }
        for key in hub.broker.transaction(named: name)?.partitions ?? [] { hold.awaited[key] = leader.tailIndex }
    }

    /// Calls `completion` with true when this node has applied the entry at `index`, or with false at `deadline`.
    /// The node need not lead.
    package func whenApplied(_ index: UInt64, deadline: Instant, _ completion: @escaping (Bool) -> Void) {
        if index <= hub.replica.appliedIndex { return completion(true) }
        applyWaiters.append((index, deadline, completion))
    }

    func add(_ batch: CommandBatch) {
        if !batch.isComplete { batches.append(batch) }
    }

    func add(_ tracker: WriteTracker, awaitsFlush: Bool) {
        if !tracker.isListed { trackers.append(tracker) }
        tracker.isListed = true
        guard awaitsFlush, !tracker.isListedForFlush else { return }
        awaitingFlush.append(tracker)
        tracker.isListedForFlush = true
    }

    func remove(_ tracker: WriteTracker) {
        trackers.removeAll { $0 === tracker }
        awaitingFlush.removeAll { $0 === tracker }
        (tracker.isListed, tracker.isListedForFlush) = (false, false)
    }

    // MARK: Events

    /// Only a leader knows which nodes have copies. So the writes that wait for copies fail when leadership ends.
    func onRoleChange() {
        guard !hub.replica.isLeader else { return }
        for tracker in awaitingFlush { tracker.failCommitted(needingMoreThan: 0, with: .notLeader) }
    }

    func expireCommands(now: Instant) {
        for batch in batches where batch.deadline <= now { batch.expire() }
        batches.removeAll { $0.isComplete }
    }

    /// Fails the writes whose deadline has passed, and those that wait for more copies than voters answer.
    func expireWrites(now: Instant) {
        for tracker in trackers { tracker.expire(now: now) }
        for tracker in awaitingFlush {
            let reachable = hub.replica.membership.activeVoterCount
            tracker.failCommitted(needingMoreThan: reachable, with: .notEnoughReplicasAfterAppend)
        }
        for tracker in trackers { tracker.isListed = tracker.delegate?.hasWaitingWrites ?? false }
        trackers.removeAll { !$0.isListed }
    }

    func endTurn() {
        if !awaitingFlush.isEmpty { checkFlushes() }
        if !applyWaiters.isEmpty { checkApplyWaiters() }
    }

    func abandon() {
        for tracker in trackers { tracker.close() }
        awaitingFlush = []
        batches = []
        applyWaiters = []
    }

    /// Wakes the writes that wait for a flush, if any node has flushed more since the last call.
    private func checkFlushes() {
        for tracker in awaitingFlush { tracker.isListedForFlush = tracker.delegate?.hasWritesAwaitingFlush ?? false }
        awaitingFlush.removeAll { !$0.isListedForFlush }
        let flushes = hub.replica.membership.flushedIndexByCopies
        if flushes == knownFlushes { return }
        knownFlushes = flushes
        for tracker in awaitingFlush { tracker.delegate?.onWriteProgress() }
    }

    private func checkApplyWaiters() {
        let (applied, now) = (hub.replica.appliedIndex, hub.now)
        let due = applyWaiters.filter { $0.index <= applied || $0.deadline <= now }
        applyWaiters.removeAll { $0.index <= applied || $0.deadline <= now }
        for waiter in due { waiter.completion(waiter.index <= applied) }
    }
}
