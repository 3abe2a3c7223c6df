import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Number of messages, and the size of their bodies in bytes.
struct MessageVolume: Equatable {
    var count: Int64 = 0
    var bytes: Int64 = 0

    mutating func add(bytes size: Int) {
        count = count + 1
        bytes = bytes + Int64(size)
    }

    static func - (left: Self, right: Self) -> Self {
        Self(count: left.count - right.count, bytes: left.bytes - right.bytes)
    }
}

/// State of one queue that only the leader has. It is created when the queue is first needed in a term.
///
/// The components of the `QueueManager` keep their state for this queue in `cache`, `priorityScan`, `expiry`,
/// `alarm`, `schedule` and `pendingList`. The fields of each are private to its component.
final class LeaderQueue {
    let id: QueueID
    let declaration: QueueDeclaration
    private(set) var policy: AppliedPolicy
    /// Connection to which the queue is exclusive; nil if all clients may use it.
    let owner: QueueClient?
    /// User whose permissions and rate quota apply to the queue's dead letters: the user who declared the queue last.
    var user: ByteString
    /// `QueueState.marks`, including those that are not applied yet.
    var marks: QueueState.Marks = []
    var restored = RestoredMessages()
    var isDeleted = false
    /// Value of `QueueState.isTemporary`, once it is needed.
    var isTemporary: Bool?

    var messages: ReadyMessages
    var assigned = AssignedMessages()
    var unacked = UnackedMessages()
    /// Messages that will become dead letters; see `backlog(for:)`.
    var backlogs: [DeadLetterBacklog] = []
    /// Published messages that are not applied yet.
    var uncommitted = MessageVolume()
    /// Size of the bodies that this leader has committed from offset `start` on, and that `messages.measured` lacks.
    /// Nil without a byte limit, and if all are measured.
    var unmeasured: (start: Int64, bytes: Int64)?
    /// Messages with a time to live of 0 at the head of the queue. They expire before a length limit applies.
    var expiringAtOnce = MessageVolume()
    /// Number of committed messages that an open Kafka transaction holds back, because they come after its records.
    var unstable: Int64 = 0
    /// Offsets in which `unstable` was counted.
    var unstableOffsets: Range<Int64> = 0..<0
    /// `QueueState.timing`, including changes that are not applied yet.
    var timing: QueueTiming
    /// Value of `messages.end` when the limits were paused after a failover; nil if they apply.
    var pausedAtOffset: Int64?
    /// Ready messages that do not count towards the length limit, because the broker has held them back.
    var surplus = Surplus()
    /// End of the messages from earlier leaders, and the version of the policies at the election. Nil once the messages
    /// over the length limit have become a surplus.
    var inherited: (end: Int64, policyVersion: UInt64)?

    var consumers: ConsumerRing
    var waiters = QueueWaiters()
    var traffic = QueueTraffic()
    /// Index of this queue's part in the `PendingQueueUpdate`; nil if it has none.
    var pendingPart: Int?
    /// `lastAt` is the time of the last use, for `x-expires`. The queue is not deleted automatically before
    /// `keptUntil`.
    var usage: (lastAt: Instant, keptUntil: Instant)
    /// `at` is the time of the last declaration, or of the queue's loading. `checkAt` is when `QueueLifecycle` next
    /// checks whether a consumer has been heard from since.
    var declared: (at: Instant, checkAt: Instant)
    /// When the client whose departure left the queue unused was last heard from, if its session ended while it was
    /// unreachable. Nil if the client was reachable until it left.
    var absentSince: Instant?

    var cache = ReadCache()
    var priorityScan = PriorityScan()
    var expiry = ExpiryState()
    var alarm = AlarmState()
    var schedule = ScheduleState()
    var pendingList = PendingListState()

    init(
        id: QueueID, _ declaration: QueueDeclaration, owner: QueueClient?, _ messages: ReadyMessages,
        priorities: PriorityIndex? = nil, now: Instant
    ) {
        self.id = id
        self.declaration = declaration
        self.owner = owner
        self.messages = messages
        let settings = QueueSettings(declaration.arguments)
        policy = AppliedPolicy(settings: settings)
        timing = QueueTiming(lifetime: settings.messageLifetime ?? .max)
        consumers = ConsumerRing(hasSingleActive: settings.hasSingleActiveConsumer, yieldsToPriority: settings.isQuorum)
        usage = (now, .zero)
        declared = (now, .zero)
        user = declaration.owner
        if hasPriorities { self.messages.usePriorities(saved: priorities) }
    }

    var name: QueueName { declaration.name }
    var settings: QueueSettings { _read { yield policy.settings } }
    /// Whether the application expects delivery counts, which RabbitMQ has only in quorum queues. A delivery limit from
    /// a policy does not count, because RabbitMQ applies no such policy to a classic queue.
    var showsDeliveryCounts: Bool {
        settings.isQuorum || settings.deliveryLimit != nil && declaration.arguments["x-delivery-limit"] != nil
    }
    /// Partition with the messages.
    var key: PartitionKey { PartitionKey(queue: UInt32(id)) }
    var counts: QueueCounts { QueueCounts(ready: Int(messages.ready.count), consumers: consumers.count) }
    var hasPriorities: Bool { settings.maximumPriority > 0 }
    var mayExpire: Bool { settings.messageLifetime != nil || marks.contains(.hasExpiry) }

    /// Changes the policy. Returns false if it is the same as before.
    func apply(_ match: PolicyMatcher.Match, version: UInt64, now: Instant) -> Bool {
        policy.version = version
        guard exchange(&policy.match, with: match) != match else { return false }
        let old = exchange(&policy.settings, with: declaration.settings(under: match.policy))
        // As in RabbitMQ, the time without use counts from the change on.
        if settings.unusedLifetime != old.unusedLifetime { usage.lastAt = now }
        if settings.maximumBytes == nil { unmeasured = nil }
        if (settings.maximumLength, settings.maximumBytes) != (old.maximumLength, old.maximumBytes) {
            surplus = Surplus()
            if inherited?.policyVersion != version { inherited = nil }
        }
        if settings.messageLifetime != old.messageLifetime {
            expiry = ExpiryState()
            expiringAtOnce = MessageVolume()
        }
        for backlog in backlogs { backlog.hold?.retryAt = .zero }
        return true
    }

    /// Number of messages that wait to become dead letters.
    var pendingDeadLetters: Int64 { backlogs.reduce(0) { $0 + $1.count } }

    /// Whether a client can get a message now. An unsettled message between settled ones splits their range, which
    /// takes memory. So while the `queueGaps` quota is used up, deliveries stop at 64 messages that are unacked or wait
    /// to become dead letters.
    var hasDeliverable: Bool {
        !messages.ready.isEmpty && !(messages.mustCloseGaps && Int64(unacked.count) + pendingDeadLetters >= 64)
    }

    func backlogKind(for reason: DeadLetterReason) -> DeadLetterBacklog.Kind {
        reason.isLimit ? .limits : reason == .rejected && settings.deadLetterExchange == nil ? .spare : .failures
    }

    func backlog(for reason: DeadLetterReason) -> DeadLetterBacklog {
        let kind = backlogKind(for: reason)
        if let found = backlogs.first(where: { $0.kind == kind }) { return found }
        backlogs.append(DeadLetterBacklog(kind))
        return backlogs[backlogs.count - 1]
    }

    /// Whether a dead letter without another target goes to `dlq.<queue>`. That queue is durable, and would outlive a
    /// temporary queue. So exclusive queues never use it. Other temporary queues use it only for messages that must not
    /// be lost.
    func usesFallbackQueue(for reason: DeadLetterReason) -> Bool {
        guard owner == nil else { return false }
        guard declaration.isAutoDelete || settings.unusedLifetime != nil else { return true }
        return reason == .undeliverable || settings.isAtLeastOnce || reason == .deliveryLimit && settings.isQuorum
    }

    /// Whether the queue needs work even without clients: for expiry, limits, priorities, policies or deletion.
    var hasBackgroundWork: Bool {
        mayExpire || settings.hasLengthLimit || settings.unusedLifetime != nil || declaration.isAutoDelete
            || hasPriorities || owner != nil || policy.match != .none || settings.hasRetention
            || pendingList.target != nil
    }

    /// Whether the queue would exceed a length limit with `count` more ready messages, whose bodies have `bytes`.
    func exceedsLimit(adding count: Int64 = 0, bytes: Int64 = 0) -> Bool {
        messages.ready.count + count > settings.maximumLength ?? .max
            || messages.measured.bytes + bytes > settings.maximumBytes ?? .max
    }

    /// Whether the leader reads or copies this queue's messages even if no client consumes them.
    var readsByItself: Bool {
        settings.deadLetterExchange != nil || settings.messageLifetime != nil || settings.maximumBytes != nil
    }

    /// Whether the queue refuses messages at its length limit.
    var mayRefuse: Bool { settings.overflow != .dropHead && settings.hasLengthLimit }

    /// Whether a message that the queue refuses becomes a dead letter (`reject-publish-dlx`).
    var passesRefusedOn: Bool { settings.overflow == .rejectAndDeadLetter && settings.deadLetterExchange != nil }

    /// Whether the oldest ready message must be removed because of a length limit.
    var isOverflowing: Bool {
        guard settings.hasLengthLimit, settings.overflow == .dropHead, exceedsLimit(), !keepsRestored else {
            return false
        }
        return pausedAtOffset == nil && (surplus.count == 0 || messages.ready.count - surplus.count > capacity)
    }

    /// Whether restored messages are ready, and the queue is no longer than the restore has made it.
    private var keepsRestored: Bool {
        messages.ready.count <= restored.count && messages.ready.first ?? .max < restored.end
    }

    /// Number of ready messages that the length limits allow, if all have the average size.
    var capacity: Int64 {
        let length = settings.maximumLength ?? .max
        let measured = messages.measured
        guard let bytes = settings.maximumBytes, measured.bytes > 0 else { return length }
        return min(length, Int64(clamping: Int128(bytes) * Int128(measured.count) / Int128(measured.bytes)))
    }

    /// Whether the queue would have room for a message if the broker had held no messages back.
    var hasRoomWithoutPileUp: Bool {
        if pausedAtOffset != nil { return true }
        guard surplus.count > 0 || unstable > 0 && isAwaited else { return false }
        return messages.ready.count + uncommitted.count - surplus.count < capacity
    }

    /// Whether a client waits for the messages that are held back.
    var isAwaited: Bool { consumers.count > 0 || surplus.wasPolled }

    /// Total credit of the consumers, in messages, but at most `wanted`. The result is 0 if the consumers lag, that is,
    /// if some ready message is not in `assigned`. This check ignores the newest `arrived` ready messages.
    func credit(upTo wanted: Int64, ignoring arrived: Int64 = 0, _ context: QueueContext) -> Int64 {
        guard consumers.count > 0, messages.ready.count - arrived <= assigned.offsets.count else { return 0 }
        var steps = 0
        defer { context.charge(steps) }
        return consumers.credit(upTo: wanted, steps: &steps)
    }

    /// Assigns the messages that have just become ready, from `start` on, to consumers with credit. So the time that
    /// their commit took cannot make them expire or exceed a length limit.
    func assignArrivals(from start: Int64, _ context: QueueContext) {
        guard messages.end > start, mayExpire || settings.hasLengthLimit else { return }
        let arrived = messages.ready.count(in: start..<messages.end)
        let ready = messages.ready.count
        let before = assigned.offsets.count
        if settings.hasLengthLimit { assigned.deliveriesBeforeLimit = credit(upTo: ready, ignoring: ready, context) }
        let count = credit(upTo: before + arrived, ignoring: arrived, context) - before
        guard count > 0 else { return }
        if before == 0 { assigned.deadline = context.now + AssignedMessages.timeout }
        var next = start
        var left = count
        while left > 0, let first = messages.ready.first(from: next) {
            next = min(messages.ready.firstAbsent(from: first), first + left)
            assigned.offsets.insert(first..<next)
            left -= next - first
        }
    }

    /// Whether a pending request or operation has reached its timeout, and must now be served before the consumers.
    func hasOverdueClient(now: @autoclosure () -> Instant) -> Bool {
        func isOver(_ timeout: QueueWaiters.Timeout) -> Bool {
            traffic.counters.delivered >= timeout.deliveries || now() >= timeout.deadline
        }
        if case .get(_, let timeout, _) = waiters.requests.first, isOver(timeout) { return true }
        return waiters.operations.first.map { isOver($0.timeout) } ?? false
    }

    /// Fails all pending requests with `error`.
    func failWaiters(_ error: QueueError) {
        for request in waiters.requests.takeAll() { request.fail(error) }
        for operation in waiters.operations.takeAll() { operation.run(error) }
        let cascades = waiters.cascades
        cascades.end()
        waiters.cascades = []
    }

    func summary(of stored: StoredMessage) -> ReadyMessages.Summary {
        ReadyMessages.Summary(
            offset: stored.offset, size: Int32(clamping: stored.message.body.count),
            priority: settings.priority(of: stored.priority))
    }
}

/// Ready messages for which consumers had credit when they arrived. These messages neither expire nor count towards a
/// length limit.
struct AssignedMessages {
    /// Time for which the messages wait for a consumer whose socket is full.
    static let timeout = Duration.seconds(1)

    var offsets = OffsetRanges()
    /// Time when the assignment ends, if no consumer can take a message then.
    var deadline = Instant.zero
    /// Number of deliveries to make before a length limit applies: the consumers' credit when the last message arrived.
    var deliveriesBeforeLimit: Int64 = 0
}

/// Messages of one queue that are delivered and not settled.
struct UnackedMessages {
    var count = 0
    /// Requeues that were postponed because the work budget was spent. They are part of `count` until they are ready.
    var pendingRequeues = Deque<(receipt: Receipt, disposition: Disposition, payer: ByteString?)>()
}

/// Clients that wait for one queue.
struct QueueWaiters {
    /// Limit on how long a request waits while consumers are served first. Without it, a busy queue would never reply.
    struct Timeout {
        /// The wait ends when `QueueCounters.delivered` reaches this value, or at `deadline`.
        let deliveries: UInt64
        let deadline: Instant
    }

    /// A request that waits for the first ready message.
    enum Request {
        case get(ConsumerOptions, Timeout, QueueReply<(delivery: Delivery, ready: Int)?>)
        case transfer(RunningTransfer)

        func fail(_ error: QueueError) {
            switch self {
            case .get(_, _, let reply): reply(.failure(error))
            case .transfer(let transfer): transfer.reply(.failure(error))
            }
        }
    }

    /// A request, such as a purge, that waits until deliveries, expiry and length limits have removed their messages.
    struct Operation {
        let timeout: Timeout
        /// Carries the operation out if the argument is nil; otherwise fails it with that error.
        let run: (QueueError?) -> Void
    }

    var requests = Deque<Request>()
    var operations = Deque<Operation>()
    /// Clients that wait until the queue is deleted as unused.
    var cascades: [Cascade] = []

    var isEmpty: Bool { requests.isEmpty && operations.isEmpty && cascades.isEmpty }
}
