import HoldfastBytes

/// Records what clients publish to queues, receive and settle, and checks the rules Q1 to Q9 of `Testing/Simulator.md`.
/// Message ids count up in the order of publishing. Methods that return a `String?` return the violation, or nil.
final class QueueHistory {
    /// A message in one of the queues that it was routed to. With `isDead`, its dead letter from that queue.
    struct Copy: Hashable {
        let message: Int
        let queue: Int
        var isDead = false
    }

    /// A `basic.consume` or `basic.get`.
    struct Subscription {
        let channel: Int
        /// Logical time at which the client sent the request.
        let since: Int
        /// Whether this is the queue's only consumer, with a prefetch of 1. It then sees the exact order of the queue.
        let isSoleConsumer: Bool
    }

    enum Disposition {
        case ack, reject
        /// The message is requeued. Only `fail` counts towards the delivery limit.
        case requeue, fail
    }

    private struct Message {
        let write: Int
        let channel: Int
        let queues: [Int]
        /// Time of the publication, in microseconds.
        let time: UInt64
    }

    /// Publishes and acks that take effect together or not at all: a transaction, or a single publish.
    private struct AtomicWrite {
        enum Stage { case open, committing, stored, refused }

        let isTransaction: Bool
        var stage: Stage
        var isSeen = false
        var acks: [Copy] = []
        var copies: [Copy] = []
    }

    private struct CopyState {
        /// Logical time of the first delivery; nil before it.
        var seenAt: Int?
        /// Logical time at which the copy was known to have left its queue; nil until then.
        var removedAt: Int?
        var hadFirstDelivery = false
        var isAcked = false
        var isAckCommitted = false
        var isRejected = false
        /// Offset at which a Kafka client has read the copy.
        var offset: Int64?
        /// Channels that have received the copy, with one element for each delivery.
        var receivers: [Int] = []
        /// Channels that have received the copy and have not requeued it.
        var holders: [Int] = []
        /// Channels that have requeued the copy as a failed delivery, with one element for each failure.
        var failures: [Int] = []
        /// Logical times at which failed deliveries were known to be committed.
        var committedFailures: [Int] = []
    }

    /// Path from a publishing channel through a queue to a consuming channel. Each priority has its own path.
    private struct DeliveryPath: Hashable {
        let publisher: Int
        let queue: Int
        let priority: UInt8
        let consumer: Int
    }

    private let queues: [QueueRules]
    private var judges: [FateJudge]
    private var messages: [Message] = []
    private var writes: [AtomicWrite] = []
    private var states: [Copy: CopyState] = [:]
    /// Last message that was delivered in order on each path.
    private var latest: [DeliveryPath: Int] = [:]
    /// Last copy that each channel has requeued. The channel's next delivery removes the entry.
    private var returned: [Int: Copy] = [:]
    /// Confirmed copies in priority queues that no client has seen yet, with the logical time of the confirm.
    private var unseen: [(copy: Copy, since: Int)] = []
    /// Logical clock. It tells which of two events came first.
    private var clock = 0
    private(set) var confirmedCount = 0

    var messageCount: Int { messages.count }

    init(queues: [QueueRules], clock: FateJudge.Clock = .init()) {
        self.queues = queues
        judges = queues.map { FateJudge($0.limits, clock: clock) }
    }

    private subscript(copy: Copy) -> CopyState {
        get { states[copy] ?? CopyState() }
        set { states[copy] = newValue }
    }

    private func name(_ copy: Copy) -> String {
        "\(copy.isDead ? "dead letter" : "message") \(copy.message) of queue \(queues[copy.queue].name)"
    }

    private func nextTimestamp() -> Int {
        clock += 1
        return clock
    }

    /// Tells the judges of the queues that the `PolicyOperator` limits.
    func recordPolicy(_ record: (inout FateJudge) -> Void) {
        for queue in queues.indices where queues[queue].mayHavePolicy { record(&judges[queue]) }
    }

    // MARK: Publishing

    static func priority(of message: Int) -> UInt8 { UInt8(message % 3) }

    /// Begins a transaction, and returns its id.
    func begin() -> Int {
        writes.append(AtomicWrite(isTransaction: true, stage: .open))
        return writes.count - 1
    }

    /// Registers a message, and returns its id. `queues` are the queues it may be routed to; `time` is in microseconds.
    func publish(
        on channel: Int, to queues: [Int], in transaction: Int? = nil, expirationMilliseconds: Int? = nil,
        bytes: Int = 0, at time: UInt64 = 0
    ) -> Int {
        if transaction == nil { writes.append(AtomicWrite(isTransaction: false, stage: .committing)) }
        let number = messages.count
        let write = transaction ?? writes.count - 1
        messages.append(Message(write: write, channel: channel, queues: queues, time: time))
        for queue in queues {
            writes[write].copies.append(Copy(message: number, queue: queue))
            judges[queue].send(
                number, bytes: bytes, lifetimeMilliseconds: expirationMilliseconds, mayBeStored: transaction == nil)
        }
        return number
    }

    /// Time at which a message was sent, in microseconds.
    func publishTime(of message: Int) -> UInt64 { messages[message].time }

    /// Records the confirm or nack for a mandatory publish. `isReturned` is true if a `basic.return` came first.
    func onResponse(_ message: Int, isConfirmed: Bool, isReturned: Bool = false) -> String? {
        let routes = messages[message].queues
        if isConfirmed, isReturned != routes.isEmpty {
            return "Q1: message \(message) has \(routes.count) queues, but was \(isReturned ? "" : "not ")returned"
        }
        if !isConfirmed, !routes.contains(where: { judges[$0].mayBeRefused(message) }) {
            return "Q18: message \(message) was refused, but none of its queues can be full"
        }
        if !isConfirmed, routes.count == 1 { judges[routes[0]].onGone(message) }
        if isConfirmed { confirmedCount += 1 }
        for queue in routes where isConfirmed && queues[queue].hasPriorities {
            unseen.append((Copy(message: message, queue: queue), nextTimestamp()))
        }
        return ended(messages[message].write, commits: isConfirmed)
    }

    /// Records that a client is about to commit the transaction.
    func willCommit(_ transaction: Int) {
        writes[transaction].stage = .committing
        for copy in writes[transaction].copies { judges[copy.queue].willCommit(copy.message) }
    }

    func ended(_ write: Int, commits: Bool) -> String? {
        writes[write].stage = commits ? .stored : .refused
        for copy in writes[write].copies where commits { judges[copy.queue].onArrived(copy.message) }
        if commits { return committed(writes[write].acks) }
        return writes[write].isSeen ? "Q1: a message was refused after it had been delivered" : nil
    }

    // MARK: Consuming

    /// Records a request for messages. `queue` is nil for a dead-letter queue.
    func subscribe(on channel: Int, to queue: Int? = nil, isSoleConsumer: Bool = false) -> Subscription {
        if let queue { judges[queue].onSubscribed(channel) }
        return Subscription(channel: channel, since: nextTimestamp(), isSoleConsumer: isSoleConsumer)
    }

    /// Records the `close-ok` of a consumer's channel.
    func onClosed(_ channel: Int, of queue: Int) { judges[queue].onClosed(channel) }

    func delivered(_ copy: Copy, to subscription: Subscription, isRedelivered: Bool) -> String? {
        if let wrong = exists(copy) { return wrong }
        if let wrong = checkRedelivery(copy, subscription, isRedelivered: isRedelivered) { return wrong }
        if let wrong = checkOrder(copy, subscription, isRedelivered: isRedelivered) { return wrong }
        if !copy.isDead { judges[copy.queue].onDelivered(copy.message) }
        var state = self[copy]
        state.seenAt = state.seenAt ?? nextTimestamp()
        state.hadFirstDelivery = state.hadFirstDelivery || !isRedelivered
        state.receivers.append(subscription.channel)
        state.holders.append(subscription.channel)
        self[copy] = state
        return nil
    }

    /// Records that a Kafka client has read the copy from its queue's topic.
    func read(_ copy: Copy, at offset: Int64) -> String? {
        if let wrong = exists(copy) { return wrong }
        if let known = self[copy].offset, known != offset {
            return "Q1: \(name(copy)) is stored at \(known) and at \(offset)"
        }
        self[copy].offset = offset
        return nil
    }

    /// Records that the dead letter of `copy` has arrived. `reason` comes from its `x-death` header, and `time` is in
    /// microseconds.
    func recordDeadLetter(_ copy: Copy, reason: String, at time: UInt64) -> String? {
        if let wrong = exists(copy) { return wrong }
        if reason != "rejected" || !self[copy].isRejected,
            let (rule, text) = judges[copy.queue].check(copy.message, reason: reason, at: time)
        {
            return "\(rule): \(name(copy)) \(text)"
        }
        judges[copy.queue].onGone(copy.message)
        if self[copy].isAckCommitted { return "Q8: \(name(copy)) was acked, and is a dead letter, too" }
        if self[copy].removedAt == nil { self[copy].removedAt = nextTimestamp() }
        return nil
    }

    /// Records that a client settles a delivery, outside a transaction.
    func settled(_ copy: Copy, _ disposition: Disposition, on channel: Int) {
        switch disposition {
        case .ack: self[copy].isAcked = true
        case .reject: self[copy].isRejected = true
        case .requeue, .fail:
            self[copy].holders.removeAll { $0 == channel }
            returned[channel] = copy
            if disposition == .fail { self[copy].failures.append(channel) }
        }
    }

    /// Records that a channel's session has attached to a leader again. That leader may not count the channel's failed
    /// deliveries, and may deliver a rejected message that is no dead letter yet.
    func resumed(_ channel: Int, failed: [Copy], rejected: [Copy]) {
        for copy in failed { self[copy].failures.removeAll { $0 == channel } }
        for copy in rejected { self[copy].holders.removeAll { $0 == channel } }
    }

    func ack(_ copy: Copy, in transaction: Int) { writes[transaction].acks.append(copy) }

    /// Records that the acks of these copies are known to be committed.
    func committed(_ acks: [Copy]) -> String? {
        for copy in acks {
            if !copy.isDead, self[Copy(message: copy.message, queue: copy.queue, isDead: true)].seenAt != nil {
                return "Q8: \(name(copy)) is a dead letter, and was acked, too"
            }
            self[copy].isAcked = true
            self[copy].isAckCommitted = true
            judges[copy.queue].onGone(copy.message)
            if self[copy].removedAt == nil { self[copy].removedAt = nextTimestamp() }
        }
        return nil
    }

    /// Records that failed deliveries of these copies are known to be committed, so that each later leader counts them.
    func committed(failures: [Copy]) {
        let time = nextTimestamp()
        for copy in failures { self[copy].committedFailures.append(time) }
    }

    /// Checks that a copy that a client has seen was published to its queue and not refused. Marks the rest of the
    /// copy's transaction as committed.
    private func exists(_ copy: Copy) -> String? {
        guard messages.indices.contains(copy.message), messages[copy.message].queues.contains(copy.queue) else {
            return "Q1: \(name(copy)) was never sent there"
        }
        let number = messages[copy.message].write
        let write = writes[number]
        if write.stage == .open || write.stage == .refused {
            return write.isTransaction
                ? "Q7: \(name(copy)) is visible, but its transaction was not committed"
                : "Q1: \(name(copy)) is visible, but was refused"
        }
        writes[number].isSeen = true
        return write.isSeen ? nil : committed(write.acks)
    }

    /// Checks the rules for redelivery. Uses only events from before the subscription, because a delivery from a
    /// deposed leader may arrive late.
    private func checkRedelivery(_ copy: Copy, _ subscription: Subscription, isRedelivered: Bool) -> String? {
        let state = self[copy]
        if state.holders.contains(subscription.channel) {
            return "\(copy.isDead ? "Q8" : "Q2"): \(name(copy)) came again to a channel that has not returned it"
        }
        if state.removedAt ?? .max < subscription.since {
            return state.isAckCommitted
                ? "Q2: \(name(copy)) came again after its ack was committed"
                : "Q8: \(name(copy)) is still in its queue, and is a dead letter, too"
        }
        let isKnown = state.seenAt ?? .max < subscription.since || state.receivers.contains(subscription.channel)
        if !isRedelivered, isKnown || state.hadFirstDelivery {
            return "Q3: \(name(copy)) was delivered before, but is not flagged"
        }
        // Count at most `limit` earlier failures. The leader does not log a count for the failure that exceeds the
        // limit, and the dead letter may have to wait, so a new leader may deliver the message once more.
        let limit = queues[copy.queue].deliveryLimit ?? .max
        let earlier = min(state.committedFailures.count { $0 < subscription.since }, limit)
        let failures = earlier + state.failures.count { $0 == subscription.channel }
        if !copy.isDead, failures > limit {
            return "Q5: \(name(copy)) came again after \(failures) failures"
        }
        return nil
    }

    private func checkOrder(_ copy: Copy, _ subscription: Subscription, isRedelivered: Bool) -> String? {
        let rank = { (other: Copy) in self.queues[other.queue].hasPriorities ? Self.priority(of: other.message) : 0 }
        if subscription.isSoleConsumer {
            unseen.removeAll { self[$0.copy].seenAt != nil }
            for (other, since) in unseen where other.queue == copy.queue && since < subscription.since {
                if rank(other) > rank(copy) { return "Q6: \(name(copy)) came before the more urgent \(other.message)" }
            }
        }
        if let first = returned.removeValue(forKey: subscription.channel), subscription.isSoleConsumer, first != copy,
            rank(copy) <= rank(first)
        {
            return "Q6: \(name(first)) was returned, but message \(copy.message) has taken its place"
        }
        guard !copy.isDead, !isRedelivered || subscription.isSoleConsumer else { return nil }
        let path = DeliveryPath(
            publisher: messages[copy.message].channel, queue: copy.queue, priority: rank(copy),
            consumer: subscription.channel)
        guard let before = latest.updateValue(copy.message, forKey: path), before > copy.message else { return nil }
        return "Q6: \(name(copy)) came after message \(before), which was published later"
    }

    // MARK: Final audit

    /// Checks that every stored message was acked, rejected or dead-lettered. Call it when the queues are drained.
    func audit() -> String? {
        for (queue, judge) in judges.enumerated() {
            guard let message = judge.failedTooEarly() else { continue }
            return "Q5: \(name(Copy(message: message, queue: queue))) is dead before its delivery limit"
        }
        for (number, message) in messages.enumerated() {
            let write = writes[message.write]
            guard write.stage == .stored || write.isSeen else { continue }
            for queue in message.queues where queues[queue].isLossless {
                if let wrong = audit(Copy(message: number, queue: queue), of: write) { return wrong }
            }
        }
        return nil
    }

    private func audit(_ copy: Copy, of write: AtomicWrite) -> String? {
        let letter = Copy(message: copy.message, queue: copy.queue, isDead: true)
        if self[letter].seenAt != nil { return self[letter].isAcked ? nil : "Q4: \(name(letter)) does not come again" }
        let state = self[copy]
        if state.isAcked || state.isRejected && queues[copy.queue].deadLetters == .dropped { return nil }
        if state.isRejected { return "Q8: \(name(copy)) was rejected, but its dead letter is missing" }
        if state.seenAt != nil { return "Q4: \(name(copy)) was not acked, and does not come again" }
        if write.stage == .stored { return "Q1: \(name(copy)) was confirmed, but never arrives" }
        return "Q7: \(name(copy)) never arrives, although other parts of its publish or transaction are stored"
    }

    /// Checks Q9: the log segments that a node keeps (`needed` bytes) are not much larger than the messages that remain
    /// in them (`left` bytes).
    static func checkSpace(needed: Int, left: Int, livePercent: Int, segmentBytes: Int) -> String? {
        guard needed > left * 100 / livePercent + 2 * segmentBytes else { return nil }
        return "Q9: \(needed) bytes of the log are kept for \(left) bytes of messages"
    }
}
