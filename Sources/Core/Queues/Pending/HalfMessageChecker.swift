import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRecords

/// Sends RocketMQ's transaction *checks*, which ask a producer to commit or roll back a half message that is still
/// open. After too many checks or too much time, the message is *parked*: moved to a queue for an operator.
///
/// The checker reads each message that stays open once, and then keeps a timer for it. A new leader does that in the
/// background, and takes the number and the time of the checks from the log.
final class HalfMessageChecker {
    /// Time at which a message needs attention. Times are in milliseconds since 1970.
    private struct Timer: Comparable {
        var due: Int64
        let offset: Int64
        /// The message's producer group; nil until the message is read.
        var group: ProducerGroup?
        /// Node at which the search for a producer begins.
        var sender: UInt32 = 0
        var checks: UInt32 = 0
        /// Time at which the message is parked for its age.
        var parkAt = Int64.max
        /// Earliest time of the first check by the monotonic clock, if `due` may be too early.
        var notBefore = Instant.zero

        static func < (left: Self, right: Self) -> Bool { (left.due, left.offset) < (right.due, right.offset) }
    }

    /// Size of the checks that may wait for their commit, in bytes. It keeps a burst of checks from filling the
    /// connections between the nodes.
    private static let maximumUnsentBytes = 256 << 10
    private static let maximumGroupNames = 4_096

    private let context: QueueContext
    private let log: QueueLog
    private let mover: PendingMover
    private let store: HalfMessageStore
    private lazy var reader = InternalReader(context, maximumBytes: 0) { [unowned self] in isDue = true }
    /// Timers of the open messages below `scanned`, and of some that have ended since.
    private var timers = Heap<Timer>()
    /// Timers that are due, by the owner of their messages. The key is nil for messages that were not read yet.
    private var dueTimers: [Principal?: Deque<Timer>] = [:]
    /// Keys of `dueTimers`, in the order of their turns. So one user's burst delays no other user's checks.
    private var turns = Deque<Principal?>()
    /// Timer whose message is being read.
    private var current: Timer?
    private var scanned: Int64 = 0
    /// End offset of the queue one and two ticks ago. Newer messages get no timer yet, because most are committed or
    /// rolled back at once.
    private var recentEnds: (last: Int64, earlier: Int64) = (0, 0)
    /// Names of producer groups, so that the timers share their memory.
    private var groupNames: Set<ProducerGroup> = []
    private var unsentBytes = 0
    /// Whether the topic for parked messages is being created, and the time before which that is not tried again.
    private var creation: (isPending: Bool, retryAt: Instant) = (false, .zero)
    /// Whether a timer may be due, or a read has ended.
    var isDue = false

    init(context: QueueContext, log: QueueLog, mover: PendingMover, store: HalfMessageStore) {
        self.context = context
        self.log = log
        self.mover = mover
        self.store = store
    }

    private var settings: HalfMessageSettings { context.environment.halfMessages }
    /// Time after which a message is looked at again if it could not be checked, in milliseconds.
    private var retryMilliseconds: Int64 { max(settings.checkInterval.wholeMilliseconds / 6, 1) }

    func tick() {
        guard let queue = store.queue(named: InternalQueueName.open) else { return }
        recentEnds = (queue.end, recentEnds.last)
        isDue = true
        if timers.count > 2 * queue.ready.count + 1_024 {
            timers.removeAll { !queue.ready.contains($0.offset) }
            store.undelivered = store.undelivered.filter { queue.ready.contains($0.key) }
        }
        if queue.ready.isEmpty { reader.evict() }
    }

    func serve() {
        isDue = false
        guard let queue = store.queue(named: InternalQueueName.open) else { return }
        let time = context.agreedMilliseconds
        mover.beginWork()
        while unsentBytes < Self.maximumUnsentBytes {
            guard mover.mayContinue else {
                isDue = true
                return
            }
            context.charge(Steps.message)
            if let first = timers.min, first.due <= time {
                timers.popMin().map(addDue)
                continue
            }
            guard let timer = current.take() ?? nextTimer(of: queue, time: time) else { return }
            guard queue.ready.contains(timer.offset), !advance(timer, of: queue, time: time) else { continue }
            current = timer
            return
        }
    }

    private func addDue(_ timer: Timer) {
        let owner = timer.group?.owner
        if dueTimers[owner] == nil { turns.append(owner) }
        dueTimers[owner, default: []].append(timer)
    }

    private func nextTimer(of queue: InternalQueue, time: Int64) -> Timer? {
        if dueTimers[nil] == nil, let offset = queue.ready.first(from: scanned), offset < recentEnds.earlier {
            scanned = offset + 1
            addDue(Timer(due: time, offset: offset))
        }
        guard let owner = turns.popFirst(), var timer = dueTimers[owner]?.popFirst() else { return nil }
        if dueTimers[owner]?.isEmpty == true { dueTimers[owner] = nil } else { turns.append(owner) }
        if timer.group != nil, let node = store.undelivered.removeValue(forKey: timer.offset), timer.checks > 0 {
            timer.checks = timer.checks - 1
            timer.sender = node &+ 1
        }
        return timer
    }

    private func set(_ timer: Timer, due: Int64) {
        var timer = timer
        timer.due = due
        timers.insert(timer)
    }

    /// Handles a timer that is due. Returns false if it must wait for a read, or for a new queue or topic.
    private func advance(_ timer: Timer, of queue: InternalQueue, time: Int64) -> Bool {
        if context.now < timer.notBefore, time < timer.parkAt {
            set(timer, due: time + (timer.notBefore - context.now).wholeMilliseconds + 1)
            return true
        }
        let isOld = time >= timer.parkAt && !context.broker.holdsExpiry(of: queue.key)
        let parks = timer.checks >= settings.maximumChecks || isOld
        var send: ((HalfMessageCheck) -> Void)?
        if let group = timer.group {
            send = parks ? nil : context.environment.findProducer?(group, timer.sender)
            if parks ? !mover.hasSpace : send == nil {
                set(timer, due: time + retryMilliseconds)
                return true
            }
        }
        switch reader.lookUp(timer.offset, in: queue) {
        case .pending: return false
        case .failed: set(timer, due: time + retryMilliseconds)
        case .gap: mover.settle(timer.offset, of: queue)
        case .invalid: mover.setAside(timer.offset, of: queue)
        case .message(let message):
            defer { store.recount(message, of: queue) }
            guard case .end(let origin) = message.envelope.event else {
                mover.setAside(timer.offset, of: queue)
                break
            }
            if mover.dropIfOrphaned(timer.offset, of: queue, target: message.envelope.target) { break }
            if timer.group == nil {
                timers.insert(firstTimer(for: message.record, origin, of: queue, time: time))
            } else if let send {
                check(message, origin: origin, timer: timer, of: queue, time: time, send)
            } else {
                return park(message, origin, of: queue)
            }
        }
        return true
    }

    /// Makes the timer of a message. Stored times may come from a fast clock, so they are limited by `time`, which
    /// the clocks of a majority have reached. Only the age for parking begins at the latest plausible time.
    private func firstTimer(
        for record: Record, _ origin: PendingEnvelope.Origin, of queue: InternalQueue, time: Int64
    ) -> Timer {
        if groupNames.count >= Self.maximumGroupNames { groupNames = [] }
        let storedAt = min(max(record.timestamp, 0), mover.arrivalTime)
        let agingSince = max(storedAt, min(context.broker.backups.restoredAt, mover.arrivalTime))
        let wait = origin.firstCheck ?? settings.firstCheck.wholeMilliseconds
        var timer = Timer(
            due: min(storedAt, time) + wait, offset: record.offset,
            group: groupNames.insert(ProducerGroup(origin.producerGroup, of: origin.owner)).memberAfterInsert,
            sender: origin.node,
            parkAt: agingSince + settings.maximumAge.wholeMilliseconds)
        if let logged = context.broker.queue(ofTopic: queue.key.topic)?.attempts[record.offset] {
            timer.checks = logged.count
            timer.due = min(logged.due, time + settings.checkInterval.wholeMilliseconds)
        } else if record.timestamp > time {
            // `time` lags while the reports of other clocks are late, and then jumps. An early check could make the
            // producer roll back a transaction that is still running.
            timer.notBefore = context.now + .milliseconds(min(wait, settings.maximumAge.wholeMilliseconds))
        }
        timer.due = min(timer.due, timer.parkAt)
        return timer
    }

    /// Logs a check, and sends it after the commit, unless the message has ended meanwhile.
    private func check(
        _ message: PendingMessage, origin: PendingEnvelope.Origin, timer: Timer, of queue: InternalQueue,
        time: Int64, _ send: @escaping (HalfMessageCheck) -> Void
    ) {
        var timer = timer
        timer.checks += 1
        let offset = timer.offset
        let due = time + settings.checkInterval.wholeMilliseconds
        log.update(internal: queue.key) { $0.attempts.set(Attempt(offset..<offset + 1, count: timer.checks, due: due)) }
        let check = HalfMessageCheck(
            position: PendingPosition(key: queue.key, offset: offset), target: message.envelope.target,
            producerGroup: ProducerGroup(origin.producerGroup, of: origin.owner), transactionID: origin.transactionID,
            count: timer.checks, record: message.record)
        let size = 256 + message.record.sizeInBatch
        unsentBytes += size
        context.charge(Steps.request + Steps.copying(size))
        log.whenStored { [self] isStored in
            unsentBytes = unsentBytes - size
            isDue = true
            guard isStored, queue.ready.contains(offset) else { return }
            set(timer, due: due)
            context.environment.pendingEvents.checks += 1
            send(check)
        }
    }

    // MARK: Parking

    /// Moves a message to the queue of parked messages, and copies it to `HalfMessageSettings.parkedTopic` in the same
    /// entry. Operators act on the queue, because clients can write to the topic. Returns false if it must wait.
    private func park(_ message: PendingMessage, _ origin: PendingEnvelope.Origin, of queue: InternalQueue) -> Bool {
        let topic = parkedTopic()
        guard !creation.isPending, mover.requeue(message, of: queue, to: InternalQueueName.parked, .end(origin)) else {
            return false
        }
        context.environment.pendingEvents.parked += 1
        var copy = message.record
        let target = message.envelope.target
        let fields: [(ByteString, ByteString)] = [
            ("hf.target.topic", context.broker.name(ofTopic: target.topic) ?? ""),
            ("hf.target.partition", "\(target.partition)"), ("hf.producer.group", origin.producerGroup),
        ]
        copy.headers.removeAll { header in fields.contains { $0.0 == header.name } }
        copy.headers += fields.map { RecordHeader(name: $0.0, value: ByteSlice($0.1)) }
        if let topic, context.broker.refusal(of: copy, at: topic) == nil {
            mover.append(copy, to: topic)
        }
        return true
    }

    /// Finds the partition for copies of parked messages. If its topic is missing, begins to create it.
    private func parkedTopic() -> PartitionKey? {
        guard let name = settings.parkedTopic else { return nil }
        if let number = context.broker.topicNumber(named: name) { return PartitionKey(topic: number, partition: 0) }
        guard !creation.isPending, context.now >= creation.retryAt else { return nil }
        creation.isPending = true
        let entropy = context.environment.entropy
        let configs: [(ByteString, ByteString)] = [
            ("max.message.bytes", "\(16 << 20)"), ("retention.bytes", "-1"), ("retention.ms", "-1"),
        ]
        let command = TopicCommand.create(
            name: name, id: TopicID(high: entropy.next() | 1, low: entropy.next()), partitionCount: 1,
            configs: ([("cleanup.policy", "delete")] + configs).map { ConfigEntry(name: $0.0, value: $0.1) })
        log.propose(.topics(command), by: .cluster) { [self] result in
            creation.isPending = false
            // Messages are parked without a copy while the topic cannot be created.
            if case .failure = result { creation.retryAt = context.now + .seconds(60) }
        }
        return nil
    }
}
