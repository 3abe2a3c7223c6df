import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastQueues

/// Tracks everything on a node that waits to be acknowledged, so that all protocols follow the same rules.
///
/// | waits | in | until |
/// |---|---|---|
/// | records | `WriteTracker` | their `AcknowledgementCondition` is met |
/// | commands | `CommandBatch` | they are committed and applied |
/// | changes of queues | `whenAcknowledged` | they are committed and applied, and no spool holds them back |
/// | `min.insync.replicas` of queues and pending messages | `whenCopied` | enough nodes have them |
/// | commits of transactions and half messages | `whenCommitIsCopied` | enough nodes have them |
/// | ends of transactions | `whenReleased` | they are applied, and no spool holds them back |
package final class Acknowledgements {
    /// A wait with its callback. A tuple would not do: Swift wraps a tuple's closure again each time it enters an
    /// array, so the call after a wait of many turns would overflow the stack.
    private struct CopyWaiter {
        let wait: CopyWait
        let completion: (Int?) -> Void
    }

    let replica: Replica
    private let clock: any Clock
    private let turns: Turns
    /// Trackers with pending writes.
    private var trackers: [WriteTracker] = []
    /// Trackers with writes that wait for more copies than a majority, or for the leader's flush alone.
    private var awaitingFlush: [WriteTracker] = []
    /// Value of `MembershipManager.flushedIndexByCopies` at the last check.
    private var knownFlushes: [UInt64] = []
    private var batches: [CommandBatch] = []
    private var applyWaiters: [(index: UInt64, deadline: Instant, completion: (Bool) -> Void)] = []
    private var copyWaiters: [CopyWaiter] = []
    /// Acknowledgements that a spool (a store-and-forward node) holds back until its cluster has the records; nil on
    /// all other nodes.
    package var hold: AcknowledgementHold?

    package init(replica: Replica, clock: any Clock, turns: Turns) {
        self.replica = replica
        self.clock = clock
        self.turns = turns
    }

    /// Whether a spool holds acknowledgements back now.
    package var areHeld: Bool { hold?.isOn ?? false }

    /// Calls `done` with true when all changes that `queues` has accepted so far may be acknowledged, or with false if
    /// leadership ends first. The queues report the commit themselves, in order with their other replies.
    package func whenAcknowledged(_ queues: QueueManager, _ done: @escaping (Bool) -> Void) {
        guard hold != nil else { return queues.whenStored(done) }
        queues.whenStored { [self] isStored in whenReleased { done(isStored) } }
    }

    /// Calls `send` once everything that is applied now may be acknowledged. Unless this node is a spool that holds
    /// acknowledgements (`AcknowledgementHold`), the call is immediate.
    package func whenReleased(_ send: @escaping () -> Void) { whenReleased(replica.appliedIndex, send) }

    func whenReleased(_ index: UInt64, _ send: @escaping () -> Void) {
        guard let hold, hold.isOn else { return send() }
        hold.add(index, now: clock.now, send)
    }

    /// Notes that the transaction `name` is about to commit, so that a spool knows that a producer awaits its delivery.
    /// Does nothing on other nodes.
    package func willCommit(transaction name: ByteString) {
        guard let hold, let leader = replica.leader else { return }
        for key in replica.broker.transaction(named: name)?.partitions ?? [] { hold.awaited[key] = leader.tailIndex }
    }

    /// Calls `completion` with true when this node has applied the entry at `index`, or with false at `deadline`.
    /// The node need not lead.
    package func whenApplied(_ index: UInt64, deadline: Instant, _ completion: @escaping (Bool) -> Void) {
        if index <= replica.appliedIndex { return completion(true) }
        applyWaiters.append((index, deadline, completion))
    }

    /// Begins a wait until `copies` nodes have all that is applied now.
    package func copyWait(for copies: Int, timeout: Duration = CopyWait.timeout) -> CopyWait {
        CopyWait(copies: copies, term: replica.term, index: replica.appliedIndex, deadline: clock.now + timeout)
    }

    /// Calls `completion` at the end of `wait` with the number of copies, or with nil if leadership ends first. Waits
    /// that end in the same turn of the event loop complete in the order of these calls.
    package func whenCopied(_ wait: CopyWait, _ completion: @escaping (Int?) -> Void) {
        copyWaiters.append(CopyWaiter(wait: wait, completion: completion))
        turns.request?()
    }

    /// Calls `completion` with nil when as many nodes have an applied commit as the strictest of its `topics` requires.
    /// Otherwise it gets `notEnoughReplicasAfterAppend` or `notLeader`. The commit stands in either case.
    package func whenCommitIsCopied(topics: [UInt32], _ completion: @escaping (OperationError?) -> Void) {
        let needed = topics.reduce(0) { max($0, replica.neededCopies(ofCommitTo: $1)) }
        if needed == 0 { return completion(nil) }
        let wait = copyWait(for: needed)
        let finish: (Int?) -> Void = { copies in
            guard let copies else { return completion(.notLeader) }
            completion(copies < needed ? .notEnoughReplicasAfterAppend : nil)
        }
        if case .ended(let copies) = wait.state(replica, now: clock.now) { return finish(copies) }
        whenCopied(wait, finish)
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
        tracker.isListed = false
        tracker.isListedForFlush = false
    }

    // MARK: Events

    /// If leadership has ended, fails the writes that wait for more copies: only a leader tracks which nodes have
    /// copies.
    package func onRoleChange() {
        guard !replica.isLeader else { return }
        for tracker in awaitingFlush { tracker.failCommitted(needingMoreThan: 0, with: .notLeader) }
    }

    package func expireCommands(now: Instant) {
        for batch in batches where batch.deadline <= now { batch.expire() }
        batches.removeAll { $0.isComplete }
    }

    /// Fails the writes whose deadline has passed, and those that need more copies than there are reachable voters.
    package func expireWrites(now: Instant) {
        for tracker in trackers { tracker.expire(now: now) }
        for tracker in awaitingFlush {
            let reachable = replica.membership.activeVoterCount
            tracker.failCommitted(needingMoreThan: reachable, with: .notEnoughReplicasAfterAppend)
        }
        for tracker in trackers { tracker.isListed = tracker.delegate?.hasPendingWrites ?? false }
        trackers.removeAll { !$0.isListed }
    }

    package func endTurn() {
        if !awaitingFlush.isEmpty { checkFlushes() }
        if !applyWaiters.isEmpty { checkApplyWaiters() }
        if !copyWaiters.isEmpty { checkCopyWaiters() }
    }

    package func abandon() {
        for tracker in trackers { tracker.close() }
        awaitingFlush = []
        batches = []
        applyWaiters = []
        copyWaiters = []
    }

    /// Wakes the writes that wait for a flush, if any node has flushed more since the last call.
    private func checkFlushes() {
        for tracker in awaitingFlush { tracker.isListedForFlush = tracker.delegate?.hasWritesAwaitingFlush ?? false }
        awaitingFlush.removeAll { !$0.isListedForFlush }
        let flushes = replica.membership.flushedIndexByCopies
        if flushes == knownFlushes { return }
        knownFlushes = flushes
        for tracker in awaitingFlush { tracker.delegate?.onWriteProgress() }
    }

    private func checkCopyWaiters() {
        let now = clock.now
        var due: [(completion: (Int?) -> Void, copies: Int?)] = []
        for waiter in exchange(&copyWaiters, with: []) {
            switch waiter.wait.state(replica, now: now) {
            case .pending: copyWaiters.append(waiter)
            case .ended(let copies): due.append((waiter.completion, copies))
            case .notLeader: due.append((waiter.completion, nil))
            }
        }
        for (completion, copies) in due { completion(copies) }
    }

    private func checkApplyWaiters() {
        let applied = replica.appliedIndex
        let now = clock.now
        let due = applyWaiters.filter { $0.index <= applied || $0.deadline <= now }
        applyWaiters.removeAll { $0.index <= applied || $0.deadline <= now }
        for waiter in due { waiter.completion(waiter.index <= applied) }
    }
}
