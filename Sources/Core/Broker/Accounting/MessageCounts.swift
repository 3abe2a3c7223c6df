import HoldfastBytes

/// The fate of all messages of one queue or one group. Each stored message counts in exactly one figure:
///
///     stored = done + backlog + inFlight + retrying + deadPending + pending + dead + dropped + missed
///         + skipped + unverified + autoAcked
///
/// Refused messages were not stored. The figures of losses are replicated. Only the leader knows which of the
/// unfinished messages are in flight, and what blocks them.
package struct MessageCounts: Equatable, Sendable {
    /// Reason why unfinished messages make no progress.
    package enum Blocker: Equatable, Sendable {
        /// An open Kafka transaction with this transactional id holds back the later records.
        case transaction(ByteString)
        /// Dead letters cannot be stored, for this reason.
        case deadLetters(String)
        /// The queue is at a length limit at which it refuses messages.
        case full
        /// The queue's owner has used up its disk quota.
        case diskQuota
        /// A partition has so many unacknowledged messages that it delivers only retries.
        case unacknowledged
        case noConsumer
    }

    /// Offsets that need no more work and are no loss: acknowledged or committed messages, and offsets that are no
    /// message for this reader, such as transaction markers and the records before a group's start.
    package var done: Int64 = 0
    package var backlog: Int64 = 0
    package var inFlight: Int64 = 0
    package var retrying: Int64 = 0
    /// Messages that wait to become dead letters.
    package var deadPending: Int64 = 0
    /// Confirmed messages for which a full queue has no room yet.
    package var pending: Int64 = 0
    package var dead: Int64 = 0
    /// Number of dropped messages for each reason. Reasons with a count of 0 are left out.
    package var dropped: [DropReason: Int64] = [:]
    /// Offsets that were deleted before the group had committed or acknowledged them.
    package var missed: Int64 = 0
    /// Offsets that the group has jumped over, because its consumer began at the partition's end.
    package var skipped: Int64 = 0
    /// Offsets that the group has either read or skipped. The leader has not seen where its consumer began.
    package var unverified: Int64 = 0
    /// Value of `QueueLosses.autoAcked`.
    package var autoAcked: Int64 = 0
    /// Value of `QueueLosses.refused`.
    package var refused: Int64 = 0
    package var blocker: Blocker?

    package init() {}

    package var droppedCount: Int64 { dropped.count(for: DropReason.allCases) }
    package var unfinished: Int64 { backlog &+ inFlight &+ retrying &+ deadPending &+ pending }
    package var stored: Int64 {
        [done, unfinished, dead, droppedCount, missed, skipped, unverified, autoAcked].reduce(0, &+)
    }

    /// Moves messages from `backlog` to `inFlight` and `deadPending`.
    package mutating func hold(inFlight held: Int64, deadPending dying: Int64) {
        inFlight = min(held, backlog)
        deadPending = min(dying, backlog - inFlight)
        backlog -= inFlight + deadPending
    }

    /// Adds the message counts of another partition of the same group. Groups have no drops and no refusals.
    package mutating func add(partition other: MessageCounts) {
        done &+= other.done
        backlog &+= other.backlog
        inFlight &+= other.inFlight
        retrying &+= other.retrying
        deadPending &+= other.deadPending
        missed &+= other.missed
        skipped &+= other.skipped
        unverified &+= other.unverified
        blocker = blocker ?? other.blocker
    }
}

extension Broker {
    /// Time for which a transaction may be open before it counts as a blocker. Busy producers always have an open one.
    private static let usualTransactionTime = Duration.seconds(2)

    /// Message counts of a queue as every node knows them: all unfinished messages count as backlog. Records of open
    /// transactions are not stored yet. All counts are 0 if there is no such queue.
    package func messageCounts(ofQueue number: UInt32) -> MessageCounts {
        var counts = MessageCounts()
        guard let queue = queue(ofTopic: number), let partition = partition(PartitionKey(queue: number)) else {
            return counts
        }
        let settled = partition.logStartOffset + queue.settled.count
        let lost = queue.losses.dead.saturatingAdding(queue.losses.droppedCount) - queue.losses.passedOn
        let consumed = max(settled - max(lost, 0), 0)
        counts.autoAcked = min(queue.losses.autoAcked, consumed)
        counts.done = consumed - counts.autoAcked
        counts.backlog = max(partition.endOffset - settled - queue.transactions.openCount, 0)
        counts.pending = pendingCount(for: number)
        counts.dead = queue.losses.dead
        counts.dropped = queue.losses.dropped
        counts.refused = queue.losses.refused
        return counts
    }

    /// The open transaction that keeps read-committed consumers from reading past the partition's last stable offset;
    /// nil if there is none, or if it has just started. `now` is in milliseconds since 1970.
    package func blocker(of partition: PartitionState, now: Int64) -> MessageCounts.Blocker? {
        guard let first = partition.transactions.open.first, let transaction = transaction(ofProducer: first.producer),
            transaction.startedAt <= now - Self.usualTransactionTime.wholeMilliseconds
        else { return nil }
        return .transaction(transaction.name)
    }
}
