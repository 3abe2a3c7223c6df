import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// The leader's view of a subscription: the replicated state with all changes that this leader has made since.
final class LeaderSubscription {
    typealias Waiter = (take: PendingTake, partitions: Set<UInt32>?)

    let id: UInt64
    let group: ByteString
    let topic: UInt32
    var kind: Subscription.Kind
    /// Whether the topic is the group's retry topic.
    let holdsRetries: Bool
    /// Value of `Subscription.lastCommit` that the partitions have followed.
    var lastCommit: UInt64
    /// Earliest time at which a take may change `kind` again. This limits the changes when Kafka and RocketMQ consumers
    /// use the subscription at the same time.
    var nextActivation = Instant.zero
    /// Quota usage of the subscription's owner, who is charged for its unsettled messages.
    let quotaUsage: QuotaUsage
    var settings: SubscriptionSettings
    /// Partitions that have had work in this term.
    var partitions: [UInt32: SubscribedPartition] = [:]
    /// Reservations for those of `partitions` whose positions are not in the replicated state yet.
    var newPositions: [(partition: UInt32, reservation: Reservation)] = []
    /// Whether a partition that was added to the topic later waits for room in `Resource.subscribedPartitions`.
    var lacksPositions = false
    /// Number of messages in the phase `stored`. Takes wait until it is 0, because they must find their tokens.
    var storedCount = 0
    /// Partitions that may have messages to deliver, in the order of their turns.
    var candidates = Deque<SubscribedPartition>()
    /// Takes (consumers' requests for messages) that have just arrived. Each may be a retry of an earlier take.
    var arrivals = Deque<Waiter>()
    /// Takes that wait for a candidate, oldest first. The lists of takes may also have some that have ended.
    var waiters = Deque<Waiter>()
    /// Takes that can use none of the current candidates, or wait for a read.
    var unmatched = Deque<Waiter>()
    /// Number of takes that have not ended.
    var takeCount = 0
    /// Time until which new records make their partitions candidates, even without a take; nil if they do not.
    var watchesUntil: Instant?
    /// Filter of the last take; nil before the first.
    var filter: MessageFilter?
    /// User of the last take; before the first, the owner of the subscription.
    var lastUser: Principal
    var nextWarning = Instant.zero
    var isDue = false

    init(stored: Subscription, broker: Broker, quotas: QuotaTable) {
        id = stored.id
        group = stored.group
        topic = stored.topic
        kind = stored.kind
        holdsRetries = broker.isRetryTopic(stored.topic, ofGroup: stored.group)
        lastCommit = stored.lastCommit
        lastUser = stored.owner
        quotaUsage = quotas.quotaUsage(of: stored.owner)
        settings = SubscriptionSettings(group: group, stored.kind, topics: [topic], broker)
    }

    func refreshSettings(_ broker: Broker) {
        settings = SubscriptionSettings(group: group, kind, topics: [topic], broker)
    }

    /// Forgets the takes that have ended, if they are the majority.
    func prune() {
        guard arrivals.count + waiters.count + unmatched.count > 2 * takeCount + 16 else { return }
        arrivals.removeAll(where: \.take.hasEnded)
        waiters.removeAll(where: \.take.hasEnded)
        unmatched.removeAll(where: \.take.hasEnded)
    }

    /// Breaks the reference cycles.
    func close() {
        partitions = [:]
        candidates = []
        arrivals = []
        waiters = []
        unmatched = []
        newPositions = []
    }
}

/// The leader's view of a subscription in one partition. Only `AttemptLedger` changes its attempts.
final class SubscribedPartition {
    let owner: LeaderSubscription
    let key: PartitionKey
    /// Number that no other partition has in this term.
    let number: UInt64
    /// First offset that was never delivered.
    var next: Int64
    var attempts: AttemptTable
    /// Offset after the last message that a redrive has returned from the dead letters.
    var redrivenEnd: Int64
    var committed: Int64
    /// Offsets for which retention waits. Their unsettled messages must become dead letters.
    var expiring: Range<Int64> = 0..<0
    /// Offsets in the phase `ready`.
    var ready = OffsetRanges()
    /// Offsets in the phase `dead`.
    var dead = OffsetRanges()
    /// Offsets of `dead` that each user has rejected in this term.
    var rejections: [(user: Principal, offsets: OffsetRanges)] = []
    var counts = SubscriptionCounts()

    /// Lower bound of the due times of invisible and of locked messages.
    var earliest = Int64.max
    /// Offset at which the search for due messages goes on; nil between two searches.
    var scanOffset: Int64? = 0
    var nextScan = Instant.zero
    /// The dead messages before `offset` could not be moved, and wait until `time`.
    var deadRetry: (offset: Int64, hold: Hold)?

    var isReading = false
    var nextRead = Instant.zero
    var isDue = false
    var isCandidate = false
    /// Whether the partition has missed its turn because of a read. It then becomes the first candidate.
    var isOwedTurn = false
    /// Value of `next` at the beginning of the turn that the partition keeps; nil if it keeps none.
    var turnStart: Int64?
    var wakeTime: Instant?

    init(_ position: Subscription.Position, of owner: LeaderSubscription, number: UInt64) {
        self.owner = owner
        self.number = number
        key = PartitionKey(topic: owner.topic, partition: position.partition)
        next = position.next
        attempts = position.attempts
        redrivenEnd = position.redrivenEnd
        committed = position.committed
        owner.storedCount += attempts.messageCount
    }

    func noteRejection(of offsets: Range<Int64>, by user: Principal) {
        if !rejections.contains(where: { $0.user == user }) { rejections.append((user, OffsetRanges())) }
        for index in rejections.indices {
            if rejections[index].user == user {
                rejections[index].offsets.insert(offsets)
            } else {
                rejections[index].offsets.remove(offsets)
            }
        }
    }

    /// User who is charged for the dead letter of a message: the one who has rejected it, or else the last consumer.
    func payer(of offset: Int64) -> Principal {
        rejections.first { $0.offsets.contains(offset) }?.user ?? owner.lastUser
    }
}

/// A take from its arrival until its answer is complete.
final class PendingTake {
    let request: TakeRequest
    let number: UInt64
    let deadline: Instant
    let demand: () -> Demand
    var reply: SubscriptionReply<[TakenMessages]>?
    var subscriptions: [LeaderSubscription] = []
    /// Messages of an earlier take with this token that the answer still lacks; nil before they are looked up.
    var resends: Deque<(partition: SubscribedPartition, attempt: Attempt)>?
    /// Number of messages that the answer may still get.
    var room: Int
    private(set) var byteCount = 0
    private var answer: [TakenMessages] = []
    /// Records that will be the next batch of the answer.
    private var open: (batch: IndexedBatch, parts: [Range<Int>])?

    init(_ request: TakeRequest, number: UInt64, deadline: Instant, demand: @escaping () -> Demand) {
        self.request = request
        self.number = number
        self.deadline = deadline
        self.demand = demand
        room = min(max(request.maximumCount, 1), TakeRequest.maximumHeld)
    }

    var hasEnded: Bool { reply == nil }
    var isEmpty: Bool { answer.isEmpty }

    /// Adds up to `limit` records with consecutive offsets, as far as they fit. Returns their offsets.
    func add(
        _ batch: IndexedBatch, from first: Int, limit: Int, count: UInt32, of partition: SubscribedPartition
    ) -> Range<Int64> {
        let start = batch.offset(at: first)
        let bytes = min(request.maximumBytes, TakeRequest.maximumAnswerBytes) - byteCount - RecordBatchHeader.size
        var fitting = (0..<min(limit, room, batch.count - first)).lowerBound {
            batch.offset(at: first + $0) == start + Int64($0) && batch.size(of: first..<first + $0 + 1) <= bytes
        }
        var compressedBytes: Int?
        if let stored = compressed(batch), first == 0, batch.count <= min(limit, request.maximumCount),
            batch.offset(at: batch.count - 1) - start == batch.count - 1
        {
            if batch.count <= room, stored.count - RecordBatchHeader.size <= bytes {
                fitting = batch.count
                compressedBytes = stored.count - RecordBatchHeader.size
            } else if !isEmpty {
                // Cutting the batch would undo its compression, so it waits for the next answer.
                fitting = 0
            }
        }
        let part = first..<first + max(fitting, isEmpty ? 1 : 0)
        let offsets = start..<start + Int64(part.count)
        room = part.isEmpty ? 0 : room - part.count
        if part.isEmpty { return offsets }
        if open?.batch !== batch {
            finishBatch()
            open = (batch, [])
            byteCount += RecordBatchHeader.size
        }
        if answer.last?.key != partition.key {
            answer.append(TakenMessages(subscription: partition.owner.id, key: partition.key))
        }
        open?.parts.append(part)
        answer[answer.count - 1].deliveries.set(Attempt(offsets, count: count))
        byteCount += compressedBytes ?? batch.size(of: part)
        return offsets
    }

    /// The stored batch, if it is compressed and the consumer decompresses. RocketMQ's gateway does not.
    private func compressed(_ batch: IndexedBatch) -> ByteSlice? { request.kind == .kafka ? batch.compressed : nil }

    private func finishBatch() {
        guard let (batch, parts) = open.take() else { return }
        let whole = parts.reduce(0) { $0 + $1.count } == batch.count ? compressed(batch) : nil
        answer[answer.count - 1].batches.append(whole ?? batch.excerpt(parts))
    }

    /// Removes and returns the answer.
    func finish() -> [TakenMessages] {
        finishBatch()
        defer {
            answer = []
            subscriptions = []
            resends = nil
        }
        return answer
    }
}
