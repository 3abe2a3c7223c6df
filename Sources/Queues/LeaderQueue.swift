import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Everything that only the leader knows of one queue. It is made when the queue is first needed in a term.
final class LeaderQueue {
    /// Limit for the time in which a request lets waiting consumers go first. A busy queue must still answer it.
    struct Patience {
        /// Value of `QueueCounters.delivered`, and a time. The first one reached counts.
        let deliveries: UInt64
        let deadline: Instant
    }

    /// A client that waits for the first ready message.
    enum Request {
        case get(ConsumerOptions, Patience, QueueAnswer<(delivery: Delivery, ready: Int)?>)
        case redrive(Redrive)

        /// Ends the request without a result.
        func refuse(_ refusal: QueueError) {
            switch self {
            case .get(_, _, let answer): answer(.failure(refusal))
            case .redrive(let redrive): redrive.answer(.failure(refusal))
            }
        }
    }

    /// A request, such as a purge, that waits until consumers and limits have taken their messages.
    struct Operation {
        let patience: Patience
        /// Carries the operation out, or ends it with the refusal.
        let run: (QueueError?) -> Void
    }

    /// A message with a time to live. Both times are in milliseconds.
    struct Expiry {
        let offset: Int64
        let timestamp: Int64
        let lifetime: Int64
    }

    /// First id of the queues that are not in the log.
    static let firstExclusiveID: QueueID = 1 << 32

    let id: QueueID
    let declaration: QueueDeclaration
    let settings: QueueSettings
    /// Connection to which the queue is exclusive; nil for a queue in the log.
    let owner: QueueClient?

    var dispatch: ReadyMessages
    var reader = QueueReader()
    var consumers: ConsumerRing
    var requests = Deque<Request>()
    var operations = Deque<Operation>()
    /// Clients that wait until the queue is deleted as unused.
    var cascades: [Cascade] = []
    /// Messages that will become dead letters; see `backlog(for:)`.
    var backlogs: [DeadLetterBacklog] = []
    /// Ready messages that consumers were waiting for when they arrived. They neither expire nor count for a length
    /// limit. The promise ends at `promisedUntil`, if no consumer has room then.
    var promised = OffsetRanges()
    var promisedUntil = Instant.zero
    /// Number of deliveries that go before a length limit, because consumers had room when the last message arrived.
    var awaited: Int64 = 0
    /// Offset of a message that consumers keep returning.
    var failing: Int64?
    var alarm: QueueAlarm?
    /// User whose rights and quota count for the dead letters: the last one who has declared the queue.
    var user: ByteString
    /// Number of messages that clients hold.
    var held = 0
    /// Returned messages for which a turn had no budget left. They count as held until they are ready again.
    var returning = Deque<(receipt: Receipt, disposition: Disposition)>()
    /// Number of messages that an open Kafka transaction holds back: its own, and all later ones.
    var unstable: Int64 = 0
    /// Published messages that are not applied yet, and the size of their bodies in bytes.
    var arriving: (count: Int64, bytes: Int64) = (0, 0)
    /// The first of the waiting messages, if their time to live is 0. They are gone before a length limit counts.
    var fleeting: (count: Int64, bytes: Int64) = (0, 0)
    /// `QueueState.marks`, with those that are not applied yet.
    var marks: QueueState.Marks = []
    /// Memory of an exclusive queue and its messages, in bytes.
    var memoryBytes = 0

    /// Deliveries wait until the priorities of all ready messages below this offset are known. A client's request or
    /// ack resets it, so that the client meets all messages that were confirmed before.
    var rankGoal: Int64?
    /// Recent publishes that need not be read for their priority, because all of their entry had the same one.
    var knownPriorities = Deque<(offsets: Range<Int64>, priority: UInt8)>()
    /// Work on the priorities since their index was last saved in the log, in messages and KiB.
    var unsavedRanking = 0

    /// The oldest ready message, and when it expires; nil for never. This saves reading it again.
    var head: (offset: Int64, expiry: Expiry?)?
    /// All messages below `end` were in the queue at the time `at`.
    var witnessed: (end: Int64, at: Instant) = (0, .zero)
    /// The oldest unsettled message and its timestamp, as last reported.
    var oldest: (offset: Int64, time: Int64)?
    /// Time of the last use (`x-expires`), and time until which the queue is not deleted.
    var usedAt: Instant
    var keptUntil = Instant.zero
    var traffic = QueueTraffic()

    /// Position of this queue's part in the open entry; nil if it has none.
    var openPart: Int?
    /// Tick in which the desk looks at this queue again; nil if it has no timer.
    var timer: Int?
    /// Whether a majority has confirmed this leader since the queue began to wait for that.
    var isConfirmed = false
    /// Whether the queue is in the desk's lists `due`, `hungry`, `blocked` and `readers`.
    var isDue = false
    var isHungry = false
    var isBlocked = false
    var isAmongReaders = false
    var isGone = false

    init(
        id: QueueID, _ declaration: QueueDeclaration, owner: QueueClient?, _ dispatch: ReadyMessages,
        priorities: PriorityIndex? = nil, now: Instant
    ) {
        self.id = id
        self.declaration = declaration
        self.owner = owner
        self.dispatch = dispatch
        settings = QueueSettings(declaration.arguments)
        consumers = ConsumerRing(hasSingleActive: settings.hasSingleActiveConsumer, yieldsToPriority: settings.isQuorum)
        usedAt = now
        user = declaration.owner
        if hasPriorities { self.dispatch.usePriorities(saved: priorities) }
    }

    var name: QueueName { declaration.name }
    /// Partition with the messages; nil for an exclusive queue.
    var key: PartitionKey? { owner == nil ? PartitionKey(queue: UInt32(id)) : nil }
    var counts: QueueCounts { QueueCounts(ready: Int(dispatch.ready.count), consumers: consumers.count) }
    var hasPriorities: Bool { settings.maximumPriority > 0 }
    var mayExpire: Bool { settings.messageLifetime != nil || marks.contains(.hasExpiry) }

    /// Number of messages that wait to become dead letters.
    var deadLetterCount: Int64 { backlogs.reduce(0) { $0 + $1.count } }

    func backlog(for reason: DeadLetterReason) -> DeadLetterBacklog {
        if let found = backlogs.first(where: { $0.isForLimits == reason.isLimit }) { return found }
        backlogs.append(DeadLetterBacklog(isForLimits: reason.isLimit))
        return backlogs[backlogs.count - 1]
    }

    /// Whether a dead letter without another place goes to `dlq.<queue>`. That queue is durable, so it would outlive a
    /// queue that ends with its clients. Such a queue in the log still keeps what no client has agreed to lose.
    func hasDeadLetterQueue(for reason: DeadLetterReason) -> Bool {
        guard owner == nil else { return false }
        guard declaration.isAutoDelete || settings.unusedLifetime != nil else { return true }
        return reason == .undeliverable || settings.isAtLeastOnce || reason == .deliveryLimit && settings.isQuorum
    }

    /// Whether the queue can have work without any client: messages may expire, be dropped or need a rank, or the
    /// queue may be deleted.
    var needsWatching: Bool {
        mayExpire || settings.hasLengthLimit || settings.unusedLifetime != nil || declaration.isAutoDelete
            || hasPriorities
    }

    /// Whether the ready messages and `count` more, with `bytes` in their bodies, exceed a length limit.
    func exceedsLimit(adding count: Int64 = 0, bytes: Int64 = 0) -> Bool {
        dispatch.ready.count + count > settings.maximumLength ?? .max
            || dispatch.noted.bytes + bytes > settings.maximumBytes ?? .max
    }

    /// Whether the oldest ready message must go because of a length limit.
    var isOverflowing: Bool { settings.hasLengthLimit && settings.overflow == .dropHead && exceedsLimit() }

    /// Whether a request or an operation has let consumers go first for long enough.
    func hasOverdueClient(now: @autoclosure () -> Instant) -> Bool {
        func isOver(_ patience: Patience) -> Bool {
            traffic.counters.delivered >= patience.deliveries || now() >= patience.deadline
        }
        if case .get(_, let patience, _) = requests.first, isOver(patience) { return true }
        return operations.first.map { isOver($0.patience) } ?? false
    }

    var hasWaitingClients: Bool { !requests.isEmpty || !operations.isEmpty || !cascades.isEmpty }

    /// Ends all waits of clients, without a result.
    func refuseClients(_ refusal: QueueError) {
        for request in requests.takeAll() { request.refuse(refusal) }
        for operation in operations.takeAll() { operation.run(refusal) }
        cascades.end()
        cascades = []
    }

    /// Nil if the message never expires.
    func expiry(of stored: StoredMessage) -> Expiry? {
        guard let lifetime = settings.messageLifetime ?? stored.lifetime else { return nil }
        return Expiry(
            offset: stored.offset, timestamp: stored.timestamp, lifetime: min(lifetime, stored.lifetime ?? lifetime))
    }

    func summary(of stored: StoredMessage) -> ReadyMessages.Summary {
        ReadyMessages.Summary(
            offset: stored.offset, size: Int32(clamping: stored.message.body.count),
            priority: settings.priority(of: stored.priority))
    }
}
