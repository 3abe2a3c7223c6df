import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// The place for a published message that has missed a queue, or all queues.
package struct SpareCopy {
    /// A `DeadLetterQueue`; nil if the message is dropped.
    fileprivate let fallback: LeaderQueue?
    /// Queue that a disk quota blocks; nil if the message is unroutable.
    fileprivate let missed: LeaderQueue?
}

/// Keeps the messages that would otherwise be dropped, as `SpareMessages`, and bounds them in age and space. Keeping
/// never makes anybody wait for room: without room, the message is dropped.
final class SpareKeeper: Moving {
    /// Maximum number of one user's fallback queues whose source does not exist. Otherwise each mistyped routing key
    /// for the default exchange would leave a queue behind.
    private static let maximumOrphans = 100
    /// Time after which an empty fallback queue without a source is deleted.
    private static let orphanLifetime = Duration.hours(1)

    let mover: Mover
    let fallbacks: FallbackQueues
    /// Space for all spare messages at the last scan, in bytes.
    private var room = Int64.max
    private var orphans: [ByteString: Int] = [:]
    /// Queues that the last scan has found, and that are not trimmed yet, each with the number of messages to keep.
    private var untrimmed = Deque<(queue: SpareQueue, kept: Int64)>()
    private var countedOrphans: [ByteString: Int] = [:]

    init(_ mover: Mover) {
        self.mover = mover
        fallbacks = FallbackQueues(mover)
    }

    private var isKeeping: Bool {
        context.settings.keepsSpareMessages && room > 0 && !context.areWritesBlocked
            && context.broker.rules.keepsSpareMessages
    }

    // MARK: Choosing

    /// Whether messages of this queue are kept. Temporary queues promise nothing.
    func keeps(from queue: LeaderQueue) -> Bool {
        if queue.isTemporary == nil { queue.isTemporary = context.broker.queue(ofTopic: queue.key.topic)?.isTemporary }
        return queue.isTemporary == false && isKeeping && !queue.name.belongsToForwarder
    }

    /// Finds the queue for the spare messages of `queue`.
    func fallback(for queue: LeaderQueue, onCreated: @escaping () -> Void = {}) -> FallbackQueues.Lookup {
        guard keeps(from: queue) else { return .unavailable }
        return fallbacks.queue(for: queue.name, owner: queue.declaration.owner, .spare, onCreated: onCreated)
    }

    /// Chooses the place for the copy that a blocked queue cannot take; nil while a queue is being created.
    func copy(missing queue: LeaderQueue) -> SpareCopy? { Self.copy(in: fallback(for: queue), missing: queue) }

    /// Chooses the place for an unroutable message of `sender`; nil while a queue is being created.
    ///
    /// The source is the exchange, or for the default exchange the missing queue. So the permissions that would have
    /// guarded the message guard its copy. Replies, and broadcasts that nobody has asked to persist, are dropped.
    func copy(ofUnroutable message: QueueMessage, in host: ByteString, from sender: Principal) -> SpareCopy? {
        let exchange = QueueName(host: host, name: message.exchange)
        let isDirect = exchange.name.isEmpty
        let source = isDirect ? exchange.sibling(message.routingKey) : exchange
        guard isKeeping, !source.name.isEmpty,
            !isDirect || !source.isGenerated && !mover.monitor.unroutable.isFormerReplyQueue(source),
            context.properties(of: message)?.isPersistent ?? mover.monitor.isLoss(message, at: exchange)
        else { return SpareCopy(fallback: nil, missed: nil) }
        let owner = sender.name
        let found = fallbacks.queue(
            for: source, owner: owner, .unroutable(sender: owner),
            mayCreate: {
                if isDirect { orphans[owner, default: 0] += 1 }
                return !isDirect || orphans[owner] ?? 0 <= Self.maximumOrphans
            })
        return Self.copy(in: found, missing: nil)
    }

    private static func copy(in found: FallbackQueues.Lookup, missing queue: LeaderQueue?) -> SpareCopy? {
        switch found {
        case .found(let fallback): SpareCopy(fallback: fallback, missed: queue)
        case .creating: nil
        case .unavailable: SpareCopy(fallback: nil, missed: queue)
        }
    }

    // MARK: Keeping

    /// Stores a published message as spare, or counts it as dropped. This never seals the pending entry. `client` is
    /// nil for a delayed message.
    func keep(_ given: Publication, as copy: SpareCopy, in host: ByteString, from client: UnroutableDrops.Publisher?) {
        let exchange = QueueName(host: host, name: given.exchange)
        if let fallback = copy.fallback, !fallback.isDeleted, given.size <= room {
            let reason: Obstacle = copy.missed == nil ? .noBinding : .diskQuota
            var letter = DeadLetter(given.message, history: given.history, format: context.environment.format)
            letter.miss(copy.missed?.name.name ?? "", reason)
            context.charge(Steps.queue + 2 * letter.codingSteps)
            let publication = letter.publication(to: [fallback.id])
            if log.pendingBytes + publication.size <= context.settings.maximumQueueEntryBytes {
                writer.store(publication)
                let isMissed =
                    copy.missed != nil
                    || mover.monitor.onUnroutable(given.message, at: exchange, from: client, keptIn: fallback.name.name)
                onStored(publication, in: fallback, isReported: isMissed)
                mover.monitor.onDiverted(from: copy.missed?.name ?? exchange, to: fallback, reason)
                return
            }
        }
        if let queue = copy.missed { return log.countDrop(.targetFull, in: queue) }
        log.countUnroutable(given.message, at: exchange, from: client)
    }

    /// Marks the message that was just added to `fallback`. One that nobody misses causes no notice.
    func onStored(_ publication: Publication, in fallback: LeaderQueue, isReported: Bool = true) {
        log.markLastAsSpare(bytes: publication.size, in: fallback)
        fallback.usage.lastAt = context.now
        if isReported { mover.monitor.onSpareKept(in: fallback) }
    }

    /// Whether a message of the queue is spare.
    func isSpare(_ offset: Int64, in queue: LeaderQueue) -> Bool {
        DeadLetterQueue.hasMarker(queue.name.name)
            && context.broker.queue(ofTopic: queue.key.topic)?.spare.offsets.contains(offset) == true
    }

    // MARK: Dropping

    var hasWork: Bool { !untrimmed.isEmpty }

    func limit(_ queues: [SpareQueue], to room: Int64) {
        self.room = room
        fallbacks.forget()
        untrimmed = []
        untrimmed.append(contentsOf: Array(zip(queues, SpareBudget.counts(for: queues, room: room))))
        countedOrphans = [:]
        if queues.isEmpty { orphans = [:] }
    }

    func serve() {
        while !context.isBudgetSpent, let (found, kept) = untrimmed.popFirst() {
            context.charge(Steps.request)
            if let queue = registry.queue(QueueID(found.number)) {
                if kept < found.count || found.count > 0 && found.expiredEnd > queue.messages.start {
                    trim(queue, before: found.expiredEnd, orCount: found.count - kept)
                }
                checkSource(of: queue)
            }
            if untrimmed.isEmpty { orphans = countedOrphans }
        }
    }

    /// Drops the ready spare messages before `end`, and then the oldest others until `count` are gone.
    private func trim(_ queue: LeaderQueue, before end: Int64, orCount count: Int64) {
        registry.refresh(queue)
        var dropped: Int64 = 0
        for range in (context.broker.queue(ofTopic: queue.key.topic)?.spare.offsets ?? OffsetRanges()).ranges {
            var next = range.lowerBound
            while let first = queue.messages.ready.first(from: next), first < range.upperBound {
                guard first < end || dropped < count else { return }
                next = min(
                    queue.messages.ready.firstAbsent(from: first), range.upperBound, max(end, first + count - dropped))
                context.charge(Steps.message)
                log.ensureCapacity(for: PendingQueueUpdate.settleBytes)
                log.skip(first..<next, in: queue)
                log.countDrop(.spare, in: queue, count: next - first)
                mover.monitor.onSpareDropped(in: queue)
                dropped += next - first
            }
        }
    }

    /// Counts a fallback queue whose source does not exist, and deletes it once it is empty and unused.
    private func checkSource(of queue: LeaderQueue) {
        guard let source = DeadLetterQueue.source(of: queue.declaration), context.broker.number(ofQueue: source) == nil,
            context.broker.routing[source] == nil
        else { return }
        let isEmpty = context.proposedEndOffset(of: queue.key) == context.broker.partition(queue.key)?.logStartOffset
        guard isEmpty, queue.uncommitted.count == 0, queue.consumers.count == 0,
            context.now - queue.usage.lastAt >= Self.orphanLifetime,
            context.broker.routing.bindings.bindings(to: queue.id, rows: 0..<1).total == 0,
            !queue.marks.contains(.isClaimed), !log.changing.contains(queue.name), scheduler.hasLogCapacity
        else {
            countedOrphans[queue.declaration.owner, default: 0] += 1
            return
        }
        scheduler.beginOwnCommand()
        mover.lifecycle.delete(queue, for: []) { [scheduler] _ in scheduler.endOwnCommand() }
    }
}
