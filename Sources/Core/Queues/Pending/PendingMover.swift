import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Moves delayed messages and the half messages of RocketMQ transactions out of the internal queues in which they wait.
/// A message goes to its *target* partition when it is due or committed, or to another internal queue to wait longer.
///
/// If the target refuses the message, it is *postponed*:
/// 1. A delayed message for `orders` is due, but the topic's owner is over its disk quota.
/// 2. The message moves to a delay queue, and is tried again after 1 second, then 2, 4 and so on, up to an hour.
/// 3. When the quota has room again, `DelayScheduler` tries the message early.
final class PendingMover: Moving {
    /// Result of `release`.
    enum Release {
        /// The message is in its target, or is a duplicate of one that is.
        case stored
        /// The target refuses the message for now. The message is in a delay queue, and will be tried again.
        case postponed
        /// The target is deleted, and the message is settled.
        case dropped
        /// Nothing has changed, because a delay queue must be created first.
        case waiting
    }

    /// Maximum number of targets that have an alarm.
    private static let maximumAlarms = 10

    let mover: Mover
    private let exchanges: DelayedExchanges
    /// Internal queues whose declaration is in the log and not applied yet.
    private var declaring: Set<ByteString> = []
    /// Step count of the event loop's work budget at which `mayContinue` becomes false.
    private var stepLimit = 0
    /// Reasons why the messages in each delay queue were postponed, each with its `version`, by topic number.
    private var obstacles: [UInt32: [(obstacle: Obstacle, version: UInt64)]] = [:]
    var postponed = PostponedCounts()
    let retries: RetryCounter

    init(_ mover: Mover, _ exchanges: DelayedExchanges) {
        self.mover = mover
        self.exchanges = exchanges
        retries = RetryCounter(context: mover.context)
    }

    /// Timestamp for a record that is stored now, in milliseconds since 1970.
    var arrivalTime: Int64 { writer.arrivalTime }

    /// Allows the caller a quarter of the steps of one turn of the event loop, so that other queues are served, too.
    func beginWork() {
        context.charge(1)
        stepLimit = context.budget.steps(of: .queues) + context.settings.replication.stepsPerTurn / 4
    }

    /// Whether the work budget and the log have room for another message.
    var mayContinue: Bool {
        context.isOpen && context.budget.steps(of: .queues) < stepLimit && !context.isBudgetSpent
            && !context.replica.isCongested
    }

    /// Whether the disks have space to move another message.
    var hasSpace: Bool { log.hasSpaceForMoves }

    /// Finds an internal queue. If it is missing, proposes its creation and returns nil; the caller tries again later.
    func key(of name: ByteString) -> PartitionKey? {
        if let key = context.broker.internalQueue(named: name) { return key }
        if declaring.insert(name).inserted {
            log.propose(.queues(.declareInternal(name))) { [self] _ in declaring.remove(name) }
        }
        return nil
    }

    /// User whose disk quota pays for a pending message.
    private func sender(of message: PendingMessage, in queue: InternalQueue) -> Principal {
        if case .end(let origin) = message.envelope.event { return origin.owner }
        return context.broker.owner(ofRecordsIn: queue.key.topic) ?? .cluster
    }

    /// Name of the sender's delay queue in which a message waits for at most `milliseconds`.
    func delayQueue(within milliseconds: Int64, for message: PendingMessage, of queue: InternalQueue) -> ByteString {
        context.broker.delayQueue(within: milliseconds, of: sender(of: message, in: queue))
    }

    /// A number that changes when the obstacle may have ended; nil if only time tells.
    private func version(of obstacle: Obstacle) -> UInt64? {
        switch obstacle {
        case .diskQuota: context.diskQuotas.changes
        case .overRateQuota: UInt64(context.budget.turn)
        case .refused, .undecidedID: nil
        default: context.broker.routing.changedAt
        }
    }

    /// Forgets those obstacles of a delay queue that may be gone, such as a disk quota that has room again. Returns
    /// true if there was one, so that the queue's postponed messages are worth another try.
    func removeEndedObstacles(of key: PartitionKey) -> Bool {
        guard let known = obstacles[key.topic] else { return false }
        let lasting = known.filter { $0.version == version(of: $0.obstacle) }
        obstacles[key.topic] = lasting.isEmpty ? nil : lasting
        return lasting.count < known.count
    }

    /// Moves a message to its target, or postpones it if the target refuses it. The caller has checked `hasSpace`.
    /// `isEarly` is true for a postponed message whose backoff is not over. It stays where it is if it gets no further.
    func release(_ message: PendingMessage, of queue: InternalQueue, isEarly: Bool = false) -> Release {
        var envelope = message.envelope
        if dropIfOrphaned(message, of: queue, isDue: true) { return .dropped }
        var refusals = UInt8.zero
        if case .age(_, let count) = envelope.event { refusals = min(count, 32) }
        // Most transactions end soon, so the wait for one stays below 10 seconds.
        let waits = [refusals, min(refusals, 3)].map { Hold.backoff(afterRefusals: $0, in: 1_000...3_600_000) }
        let next = { [self] (wait: Int64) in key(of: delayQueue(within: wait, for: message, of: queue)) }
        // An exchange may store some copies and postpone the others, so the delay queue must exist beforehand.
        if let exchange = envelope.exchange,
            context.broker.isImporting(exchange: exchange) || waits.map(next).contains(nil)
        {
            return .waiting
        }
        log.ensureCapacity(for: message.record.sizeInBatch)
        let found: Obstacle?
        do {
            found = try store(message, of: queue, &envelope)
        } catch {
            setAside(message.record.offset, of: queue)
            return .dropped
        }
        guard let obstacle = found else {
            settle(message, of: queue)
            if isEarly, obstacles.isEmpty { context.environment.postponements.removeAll { $0.isFor(envelope) } }
            return .stored
        }
        let wait = waits[obstacle == .undecidedID ? 1 : 0]
        let stays = isEarly && envelope.fullQueues == message.envelope.fullQueues
        guard obstacle != .noPendingList, obstacle != .noDeadLetterQueue, let key = stays ? queue.key : next(wait)
        else { return .waiting }
        note(obstacle, of: envelope, in: key, for: .milliseconds(stays ? wait / 2 : wait))
        if stays { return obstacle == .overRateQuota ? .waiting : .postponed }
        envelope.event = .age(milliseconds: wait, refusals: refusals + 1)
        requeue(message, of: queue, to: key, envelope)
        context.environment.pendingEvents.refusals += 1
        return .postponed
    }

    /// Remembers why a message in the delay queue `key` is postponed. Its alarm lasts until 3 seconds after the next
    /// try. A disk quota has an alarm of its own, and a transaction ends by itself.
    private func note(_ obstacle: Obstacle, of envelope: PendingEnvelope, in key: PartitionKey, for wait: Duration) {
        if let version = version(of: obstacle), obstacles[key.topic]?.contains(where: { $0.0 == obstacle }) != true {
            obstacles[key.topic, default: []].append((obstacle, version))
        }
        if obstacle == .diskQuota || obstacle == .undecidedID { return }
        var all = context.environment.postponements.filter { $0.until > context.now }
        let until = max(context.now + wait + .seconds(3), all.first { $0.isFor(envelope) }?.until ?? .zero)
        all.removeAll { $0.isFor(envelope) }
        all.append(
            Postponement(exchange: envelope.exchange, topic: envelope.target.topic, obstacle: obstacle, until: until))
        context.environment.postponements = all.suffix(Self.maximumAlarms)
    }

    /// Adds a message to its target, unless that has its id already. Returns the reason if the target refuses it.
    private func store(_ message: PendingMessage, of queue: InternalQueue, _ envelope: inout PendingEnvelope)
        throws(DecodeError) -> Obstacle?
    {
        let record = message.record
        let target = envelope.target
        if let exchange = envelope.exchange { return try exchanges.store(record, by: exchange, &envelope) }
        if context.diskQuotas.isExceeded,
            let obstacle = mover.obstacle(to: [target.topic], from: sender(of: message, in: queue))
        {
            return obstacle
        }
        if let reason = context.broker.refusal(of: record, at: target) { return .refused(reason) }
        let time = IDTime(acknowledgedAt: message.envelope.acknowledgedAt)
        let id = context.leader.idHasher(ofTopic: target.topic)?.digest(of: record).map { NewID($0, time: time) }
        // Charge for the hashing: an id that the broker generates covers the whole body.
        if id != nil { context.charge(4 * Steps.copying(record.sizeInBatch)) }
        var earlier: EarlierIDs = nil
        switch id.flatMap({ context.leader.original(of: $0, in: target.topic, earlier: &earlier) }) {
        case .open: return .undecidedID
        case nil where id != nil && !context.leader.hasRoomForIDs(in: target.topic):
            return .refused(.exhausted(.deduplication, limit: context.settings.dedupBytes, isQuota: false))
        // If the topic is deleted before this entry, the message ends with the topic's other messages.
        case nil: mover.append(record, id: id, to: target)
        case .committed, .accepted:
            context.charge(Steps.queue + 2 * record.headers.count + Steps.copying(record.sizeInBatch))
            log.addDuplicate(in: target.topic)
        }
        return nil
    }

    /// Moves a message to another internal queue. Returns false, and changes nothing, if that queue is missing.
    func requeue(
        _ message: PendingMessage, of queue: InternalQueue, to name: ByteString, _ event: PendingEnvelope.Event
    ) -> Bool {
        guard let key = key(of: name) else { return false }
        var envelope = message.envelope
        envelope.event = event
        log.ensureCapacity(for: message.record.sizeInBatch)
        requeue(message, of: queue, to: key, envelope)
        return true
    }

    private func requeue(
        _ message: PendingMessage, of queue: InternalQueue, to key: PartitionKey, _ new: PendingEnvelope
    ) {
        var record = message.record
        record.headers.append(new.header)
        postponed.onAdded(new, to: key, context)
        mover.append(record, to: key)
        settle(message, of: queue)
    }

    /// Adds a record to the pending entry, even if that is full.
    func append(_ record: Record, to key: PartitionKey) { mover.append(record, to: key) }

    /// Drops a message if its target is deleted. Returns whether it has done so. An application may declare a delayed
    /// exchange again, so only a lack of space, with `isDue` false, drops the messages of a deleted one.
    func dropIfOrphaned(_ message: PendingMessage, of queue: InternalQueue, isDue: Bool) -> Bool {
        let envelope = message.envelope
        guard let exchange = envelope.exchange else {
            return dropIfOrphaned(message.record.offset, of: queue, target: envelope.target)
        }
        if isDue, context.broker.virtualHosts[exchange.host]?.createdAt != envelope.hostCreatedAt {
            log.countDrop(.deleted, at: exchange)
        } else if !isDue, context.broker.routing[exchange] == nil {
            log.countUnroutable(nil, at: exchange, from: nil)
        } else {
            return false
        }
        settle(message, of: queue)
        return true
    }

    /// Drops a message if its topic is deleted. Returns whether it has done so.
    func dropIfOrphaned(_ offset: Int64, of queue: InternalQueue, target: PartitionKey) -> Bool {
        if context.broker.hasTopic(target.topic) { return false }
        context.environment.pendingEvents.dropped += 1
        retries.forget(deletedTopic: target.topic)
        settle(offset, of: queue)
        return true
    }

    private func settle(_ message: PendingMessage, of queue: InternalQueue) {
        retries.onMoved(message, from: queue)
        postponed.onSettled(message, in: queue.key)
        settle(message.record.offset, of: queue)
    }

    /// Removes a message from its internal queue, with the next log entry.
    func settle(_ offset: Int64, of queue: InternalQueue) {
        queue.ready.remove(offset)
        log.update(internal: queue.key) { $0.settled.insert(offset..<offset + 1) }
    }

    /// Passes over a record that cannot be decoded. It stays in the log, where a later build may be able to read it.
    func setAside(_ offset: Int64, of queue: InternalQueue) {
        queue.ready.remove(offset)
        context.environment.pendingEvents.unreadable += 1
    }
}
