import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Owner of writes that wait for their acknowledgement, usually a session. The owner stores each
/// `AcknowledgementCondition` beside its response, so a write needs no allocation of its own.
package protocol WriteTrackerDelegate: AnyObject {
    var hasPendingWrites: Bool { get }
    /// Whether a pending write has `AcknowledgementCondition.awaitsFlush`.
    var hasWritesAwaitingFlush: Bool { get }
    /// Deadline of the write that is acknowledged next; nil if there is none.
    var nextWriteDeadline: Instant? { get }

    /// Immediately acknowledges the writes whose condition is met.
    func sendReady()
    /// Called when conditions may be met, or writes have failed. The responses should be sent in this turn.
    func onWriteProgress()
    /// Ends the wait of each write for which `error` returns an error.
    func failWrites(_ error: (AcknowledgementCondition) -> OperationError?)
    /// Called when the entry at `index` is applied without some of its batches. The rejected batches must not be
    /// acknowledged.
    func onRejected(_ items: [RejectedItem], at index: UInt64)
}

/// Follows the writes of one producer through the log, and tells when each may be acknowledged or has failed.
package final class WriteTracker: CommitWaiter {
    /// Whether the latest write belongs to a transaction. A spool cannot forward the records of an open transaction. So
    /// it acknowledges such writes without delay, and holds only the acknowledgement of the transaction's end.
    package var isTransactional = false

    private(set) var delegate: (any WriteTrackerDelegate)?
    /// Whether the tracker is in `Acknowledgements.trackers`.
    var isListed = false
    /// Whether the tracker is in `Acknowledgements.awaitingFlush`.
    var isListedForFlush = false

    private let acknowledgements: Acknowledgements
    private let replica: Replica
    /// Log index up to which writes have a known outcome and may be acknowledged. It can be below
    /// `replica.appliedIndex`, because the delegate must first learn whether any batches were rejected when their entry
    /// was applied.
    private var releasedIndex: UInt64 = 0
    /// Last log index for which the leader calls `onCommitOutcome`, or has already called it; 0 if there is none.
    private var awaitedIndex: UInt64 = 0

    package init(_ acknowledgements: Acknowledgements) {
        self.acknowledgements = acknowledgements
        replica = acknowledgements.replica
    }

    /// Sets the delegate. The tracker retains it until `close`.
    package func open(delegate: any WriteTrackerDelegate) { self.delegate = delegate }

    package func close() {
        delegate = nil
        if isListed || isListedForFlush { acknowledgements.remove(self) }
    }

    /// Begins the wait for a write that the delegate has stored.
    package func wait(for condition: AcknowledgementCondition) {
        if !isListed || condition.awaitsFlush && !isListedForFlush {
            acknowledgements.add(self, awaitsFlush: condition.awaitsFlush)
        }
        let entries = condition.entries
        // If the entries are already applied, all batches are duplicates. The write only waits for more copies.
        if entries.upperBound <= replica.appliedIndex { return release(through: replica.appliedIndex) }
        let first = max(entries.lowerBound, replica.appliedIndex + 1, awaitedIndex + 1)
        guard first <= entries.upperBound else { return }
        // Wait for each entry, because each can reject batches when it is applied.
        for index in first...entries.upperBound {
            awaitedIndex = index
            replica.leader?.wait(for: index, waiter: self, ticket: index)
        }
    }

    package func state(of condition: AcknowledgementCondition) -> AcknowledgementCondition.State {
        condition.state(releasedIndex: releasedIndex, replica)
    }

    /// Whether enough nodes have the committed entry at `index` for the `min.insync.replicas` of `topic`. A write to
    /// several topics may satisfy only some of these topics.
    package func hasEnoughCopies(of index: UInt64, topic: UInt32) -> Bool {
        let copies = replica.neededCopies(ofTopic: topic, replica.broker.settings(ofTopic: topic))
        return copies == 0 || replica.leader?.hasCopies(copies, of: index) == true
    }

    package func onCommitOutcome(ticket index: UInt64, _ outcome: CommitOutcome) {
        guard let delegate else { return }
        switch outcome {
        case .applied(let result):
            if case .produced(let rejected) = result, !rejected.isEmpty { delegate.onRejected(rejected, at: index) }
            release(through: index)
        case .unknown:
            delegate.failWrites { [releasedIndex] in $0.lastIndex > releasedIndex ? .notLeader : nil }
            awaitedIndex = 0
        }
        delegate.onWriteProgress()
    }

    private func release(through index: UInt64) {
        if isTransactional || !acknowledgements.areHeld {
            releasedIndex = max(releasedIndex, index)
            return
        }
        acknowledgements.whenReleased(index) { [self] in
            releasedIndex = max(releasedIndex, index)
            delegate?.onWriteProgress()
        }
    }

    // MARK: Failures

    /// Fails the writes whose deadline has passed.
    func expire(now: Instant) {
        guard let delegate, let deadline = delegate.nextWriteDeadline, deadline <= now else { return }
        delegate.failWrites { [releasedIndex] condition in
            guard condition.deadline <= now else { return nil }
            return condition.lastIndex > releasedIndex ? .timedOut : .notEnoughReplicasAfterAppend
        }
        delegate.onWriteProgress()
    }

    /// Fails the committed writes that still wait for more than `copies` copies.
    func failCommitted(needingMoreThan copies: Int, with error: OperationError) {
        guard let delegate else { return }
        // First acknowledge the writes that have enough copies by now.
        delegate.sendReady()
        delegate.failWrites { [releasedIndex] in $0.copies > copies && $0.lastIndex <= releasedIndex ? error : nil }
        delegate.onWriteProgress()
    }
}
