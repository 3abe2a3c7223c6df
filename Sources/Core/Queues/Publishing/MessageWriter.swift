import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Adds messages to queues and topics, and knows whether a queue is full.
final class MessageWriter {
    private let context: QueueContext
    private let registry: QueueRegistry
    private let log: QueueLog
    private let scanner: QueueScanner
    /// Memory for the envelope and the record headers of a message. The next message uses it again.
    private var envelope = ByteWriter(capacity: 0)
    private var spareHeaders: [RecordHeader] = []

    init(context: QueueContext, registry: QueueRegistry, log: QueueLog, scanner: QueueScanner) {
        self.context = context
        self.registry = registry
        self.log = log
        self.scanner = scanner
    }

    /// Timestamp for new messages: the latest plausible cluster time. So a slow clock cannot end a lifetime or a delay
    /// early.
    var arrivalTime: Int64 { context.replica.clusterClock.plausibleMilliseconds.upperBound }

    // MARK: Capacity

    func hasCapacity(in queue: LeaderQueue, for message: QueueMessage) -> Bool {
        hasCapacity(in: queue, for: 1, bytes: message.body.count)
    }

    /// Whether a queue accepts `count` more messages. `bytes` is the size of their bodies. The messages of its pending
    /// list come first, so it accepts no others while that has some.
    func hasCapacity(in queue: LeaderQueue, for count: Int, bytes: Int, isFromList: Bool = false) -> Bool {
        !queue.mayRefuse || fitsLimit(of: queue, count: count, bytes: bytes, isFromList: isFromList)
    }

    /// Like `hasCapacity`, but also false if a `drop-head` queue would remove older messages.
    func fitsLimit(of queue: LeaderQueue, count: Int, bytes: Int, isFromList: Bool = false) -> Bool {
        guard queue.settings.hasLengthLimit else { return true }
        if !isFromList, registry.pendingCount(for: queue) > 0 { return false }
        context.charge(Steps.queue)
        registry.refresh(queue)
        scanner.scanSizes(of: queue)
        var more = queue.uncommitted - queue.expiringAtOnce
        more.count = more.count + Int64(count) + queue.unstable
        more.bytes = more.bytes + Int64(bytes)
        more.bytes += queue.unmeasured?.bytes ?? 0
        if registry.sessions.withholds(queue), case let held = queue.messages.inheritedCount, held > 0 {
            // Sessions of the previous leader may still claim these messages as unacked, so do not count them.
            more = more - MessageVolume(count: held, bytes: queue.messages.measured.bytes)
        }
        // Dead letters that are stuck in the backlog count, too. Otherwise the limit would not bound the queue's size.
        var stuck = MessageVolume()
        if queue.settings.isAtLeastOnce, let backlog = queue.backlogs.first(where: { $0.kind == .limits }) {
            stuck = MessageVolume(count: backlog.count, bytes: backlog.bytes)
        }
        // Dead letters that wait in the pending lists of other queues count only against new messages. Otherwise two
        // full queues that dead-letter to each other could block each other for ever.
        if !isFromList, !queue.pendingList.deadLetters.isEmpty, case let listed = registry.pendingDeadLetters(of: queue)
        {
            stuck = MessageVolume(count: stuck.count + listed.count, bytes: stuck.bytes + listed.bytes)
        }
        if !queue.exceedsLimit(adding: more.count + stuck.count, bytes: more.bytes + stuck.bytes) { return true }
        // Messages for which consumers have credit do not count. Their size is estimated as the average size.
        let ready = queue.messages.ready.count
        let all = queue.messages.ready.count + more.count
        let awaited = max(queue.credit(upTo: all, context), min(queue.assigned.offsets.count, all))
        if awaited == all { return true }
        more.bytes -= (queue.messages.measured.bytes + more.bytes) / all * awaited
        more.count = all - awaited - ready
        return !queue.exceedsLimit(adding: more.count + stuck.count, bytes: more.bytes + stuck.bytes)
    }

    // MARK: Storing

    /// State of one message while it is added to its queues.
    struct Copies {
        /// Record headers. The first copy builds them, and later copies reuse them.
        fileprivate var headers: [RecordHeader] = []
        /// Queues that get the message in `finish`.
        fileprivate var targets: [PendingQueueUpdate.Target] = []
    }

    /// Adds a message to all its queues, without checking their limits. `ids` is empty, or has the id for each queue.
    func store(_ publication: Publication, ids: [NewID?] = []) {
        var copies = Copies()
        for case (let number, let queue?) in publication.queues.map(registry.queue).enumerated() {
            store(publication, &copies, in: queue, id: ids.isEmpty ? nil : ids[number])
        }
        finish(publication, &copies)
    }

    /// Adds a message to one queue. Call `finish` after the last queue.
    func store(_ publication: Publication, _ copies: inout Copies, in queue: LeaderQueue, id: NewID?) {
        if queue.pendingList.target == nil { queue.traffic.onPublished(now: context.now) }
        let newPart = queue.pendingPart == nil ? 2 * Steps.queue : 0
        let copied = copies.targets.isEmpty || publication.isSmall ? publication.size : 0
        context.charge(Steps.message + Steps.copying(copied) + newPart)
        if publication.lifetime != nil { log.add(.hasExpiry, to: queue) }
        if publication.lifetime == 0 || queue.settings.messageLifetime == 0,
            queue.messages.ready.count + queue.uncommitted.count == queue.expiringAtOnce.count
        {
            queue.expiringAtOnce.add(bytes: publication.message.body.count)
        }
        if copies.headers.isEmpty {
            swap(&copies.headers, &spareHeaders)
            publication.message.writeEnvelope(to: &envelope)
            let value = envelope.finishKeepingMemory()
            copies.headers.append(RecordHeader(name: QueueMessage.envelopeHeader, value: value))
            if let history = publication.history {
                copies.headers.append(RecordHeader(name: QueueMessage.historyHeader, value: history))
            }
            if publication.plainHeaders.count > 0 {
                copies.headers += PlainHeaders(of: publication.message, key: publication.key).all
                context.charge(2 * copies.headers.count)
            }
        }
        if publication.isShared { return copies.targets.append((queue, id)) }
        log.append(publication, headers: copies.headers, id: id, to: queue) { arrivalTime }
    }

    /// Stores the copy that the message's queues share, and the copies of delayed exchanges.
    func finish(_ publication: Publication, _ copies: inout Copies) {
        if let delayed = publication.delayed { store(publication, delayed) }
        if !copies.targets.isEmpty {
            log.append(publication, headers: copies.headers, to: copies.targets) { arrivalTime }
        }
        if copies.headers.isEmpty { return }
        copies.headers.removeAll(keepingCapacity: true)
        swap(&copies.headers, &spareHeaders)
    }

    private func store(_ publication: Publication, _ delayed: DelayedCopies) {
        let header = RecordHeader(name: QueueMessage.envelopeHeader, value: publication.message.envelope)
        for envelope in delayed.envelopes(for: publication.time) {
            let record = Record(
                offset: 0, timestamp: arrivalTime, key: nil,
                value: publication.message.body, headers: [header, delayed.history, envelope])
            context.charge(Steps.queue + Steps.copying(record.sizeInBatch))
            log.append(record, id: nil, to: delayed.queue)
        }
    }
}
