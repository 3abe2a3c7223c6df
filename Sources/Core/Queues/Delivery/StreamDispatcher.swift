import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Search for the newest message of a stream, whose last offsets may be transaction markers and aborted records. It
/// reads ever earlier ranges, each twice as long as the one before.
struct LastMessageSearch {
    fileprivate var range: Range<Int64>
    fileprivate var next: Int64
    fileprivate var found: Int64?

    fileprivate init(_ range: Range<Int64>) {
        self.range = range
        next = range.lowerBound
    }
}

/// Serves streams. All messages of a stream stay ready until retention removes them.
///
/// Each consumer has a *cursor*: a `LeaderQueue` outside the registry, whose ready messages are those that the consumer
/// has yet to get. So cursors share turns, read barriers, read permits and memory with all queues.
final class StreamDispatcher {
    /// Maximum number of messages of one cursor that are handled before the next queue gets its turn.
    private static let messagesPerVisit = 1_024

    private let context: QueueContext
    private let scheduler: QueueScheduler
    private let registry: QueueRegistry
    private let reader: MessageReader
    private let log: QueueLog

    init(
        context: QueueContext, scheduler: QueueScheduler, registry: QueueRegistry, reader: MessageReader,
        log: QueueLog
    ) {
        self.context = context
        self.scheduler = scheduler
        self.registry = registry
        self.reader = reader
        self.log = log
    }

    func validate(_ stream: QueueDeclaration, isExclusive: Bool) throws(QueueError) {
        guard isExclusive || stream.isAutoDelete || !stream.isDurable else { return }
        throw .notForStreams(stream.name, feature: "exclusive, auto-delete and non-durable")
    }

    /// Makes the cursor of a consumer that the stream has just got.
    func open(for consumer: any QueueConsumer, _ options: ConsumerOptions, of stream: LeaderQueue) {
        registry.refresh(stream)
        var offset = stream.messages.end
        var time = Int64.zero
        switch options.streamStart {
        case nil: break
        case .last:
            offset = offset - 1
            time = StreamStart.orEarlier
        case .offset(let first, let earliest):
            offset = first
            time = earliest
        case .age(let age):
            offset = 0
            time = context.agreedMilliseconds &- age
        }
        offset = min(max(offset, 0), stream.messages.end)
        // The index in memory gives a lower bound. The cursor passes over the older messages behind it.
        if time > 0, let partition = context.broker.partition(stream.key) {
            switch partition.search(reaching: time, from: offset) {
            case .found(let range): offset = max(offset, range.baseOffset)
            case .sealed(let place): offset = place.offset
            case .remote(_, let first): offset = first
            case .none:
                offset = stream.messages.end
                time = 0
            }
        }
        var declaration = stream.declaration
        var options = options
        declaration.arguments = ["x-queue-type": .text("stream")]
        options.streamStart = .offset(offset, time: time)
        let cursor = LeaderQueue(
            id: stream.id, declaration, owner: nil, Self.noMessages(before: offset), now: context.now)
        cursor.consumers.add(consumer, options)
        if time == StreamStart.orEarlier, offset < stream.messages.end {
            cursor.consumers.first?.search = LastMessageSearch(offset..<offset + 1)
        }
        stream.consumers.member(for: consumer)?.cursor = cursor
        context.charge(2 * Steps.queue)
        scheduler.markDue(stream)
    }

    private static func noMessages(before offset: Int64) -> ReadyMessages {
        var messages = ReadyMessages()
        messages.extend(to: offset)
        _ = messages.takeAll()
        return messages
    }

    /// Continues the member's `LastMessageSearch`, and moves the cursor to its result. Returns whether it has ended.
    private func searchLast(for member: ConsumerRing.Member, _ cursor: LeaderQueue, of stream: LeaderQueue) -> Bool {
        let first = stream.messages.ready.first ?? stream.messages.end
        while var search = member.search {
            let start = search.range.lowerBound
            let end = search.range.upperBound
            if search.next < end {
                switch reader.lookUp(search.next, in: cursor) {
                case .pending:
                    scheduler.scheduleRetry(stream)
                    return false
                case .gap(let offsets): search.next = offsets.upperBound
                case .message:
                    search.found = search.next
                    search.next = search.next + 1
                }
                member.search = search
            } else if let found = search.found {
                cursor.messages = Self.noMessages(before: found)
                member.search = nil
                cursor.messages.extend(to: stream.messages.end)
            } else {
                member.search = start > first ? LastMessageSearch(max(start - 2 * (end - start), first)..<start) : nil
            }
            if context.isBudgetSpent {
                scheduler.markDue(cursor)
                return false
            }
        }
        return true
    }

    /// Serves a stream or a cursor. With `mayDeliver`, a majority has just confirmed that this node leads.
    func serve(_ queue: LeaderQueue, mayDeliver: Bool) {
        guard !queue.isDeleted, let stream = registry.loaded[queue.id] else { return }
        registry.refresh(stream)
        reader.finishRead(of: queue)
        defer { reader.releasePermit(of: queue) }
        guard queue !== stream else { return serve(stream: stream, mayDeliver: mayDeliver) }
        deliver(from: queue, of: stream, mayDeliver: mayDeliver)
        if queue.messages.ready.isEmpty { reader.evict(queue) }
        if !queue.schedule.awaitsReadBarrier { queue.consumers.woken.popLast()?.onServed() }
    }

    private func serve(stream: LeaderQueue, mayDeliver: Bool) {
        registry.updatePolicy(of: stream)
        if stream.settings.hasRetention { applyRetention(to: stream) }
        while let consumer = stream.consumers.woken.popLast() {
            stream.consumers.member(for: consumer)?.cursor?.consumers.woken = [consumer]
        }
        for member in stream.consumers.members {
            context.charge(2)
            guard let cursor = member.cursor else { continue }
            cursor.messages.extend(to: stream.messages.end)
            let hasDemand = !cursor.messages.ready.isEmpty && member.consumer?.hasCapacity == true
            if hasDemand || !cursor.consumers.woken.isEmpty { scheduler.markDue(cursor, isConfirmed: mayDeliver) }
        }
        // An absent session may have an exclusive consumer, so no new one may subscribe yet.
        if registry.sessions.withholds(stream) { return registry.sessions.wait(stream) }
        while !context.isBudgetSpent, let operation = stream.waiters.operations.popFirst() { operation.run(nil) }
        if !stream.waiters.operations.isEmpty { scheduler.markDue(stream) }
    }

    private func applyRetention(to stream: LeaderQueue) {
        guard let first = stream.messages.ready.first else { return }
        scheduler.schedule(stream, within: context.settings.tasks.retentionCheckInterval)
        let time = context.agreedMilliseconds
        let start = context.broker.retentionStart(ofStream: stream.key, stream.settings, at: time)
        context.charge(Steps.queue)
        guard start > first else { return }
        log.ensureCapacity(for: PendingQueueUpdate.settleBytes)
        log.skip(first..<start, in: stream)
    }

    private func deliver(from cursor: LeaderQueue, of stream: LeaderQueue, mayDeliver: Bool) {
        guard let member = cursor.consumers.first, let consumer = member.consumer,
            case .offset(_, let time) = member.options.streamStart, searchLast(for: member, cursor, of: stream)
        else { return }
        for _ in 0..<Self.messagesPerVisit {
            guard let next = cursor.messages.ready.first, consumer.hasCapacity else { return }
            guard mayDeliver else { return scheduler.awaitReadBarrier(cursor) }
            let offset = stream.messages.ready.first(from: next) ?? stream.messages.end
            switch offset > next ? .gap(next..<offset) : reader.lookUp(next, in: cursor) {
            // Only a queue in the registry has a timer, which a failed read needs.
            case .pending: return scheduler.scheduleRetry(stream)
            case .gap(let offsets): cursor.messages.take(gap: offsets)
            case .message(let stored):
                let summary = stream.summary(of: stored)
                let needsAck = member.options.acknowledges
                cursor.messages.take(summary)
                if stored.timestamp < time, cursor.traffic.counters.delivered == 0 { break }
                if let filter = member.options.streamFilter {
                    context.charge(Steps.message + Steps.decoding(bytes: stored.message.properties.count))
                    guard filter.matches(stored.message) else { break }
                }
                cursor.traffic.counters.delivered += 1
                stream.traffic.onDelivered(isRedelivered: false, now: context.now)
                stream.traffic.counters.kinds.onPushed(needsAck: needsAck)
                if needsAck { stream.unacked.count += 1 }
                // The session decodes the properties to add the offset.
                context.charge(Steps.message + Steps.decoding(bytes: stored.message.properties.count))
                let receipt = Receipt(queue: stream.id, message: summary, attempts: .init(), needsAck: needsAck)
                consumer.deliver(Delivery(message: stored.message, receipt: receipt, isRedelivered: false))
            }
            if context.isBudgetSpent { break }
        }
        scheduler.markDue(cursor)
    }
}

extension ConsumerRing.Member {
    func closeCursor(_ reader: MessageReader) {
        guard let cursor = cursor.take() else { return }
        cursor.isDeleted = true
        cursor.consumers = ConsumerRing(hasSingleActive: false)
        reader.onDeleted(cursor)
    }
}

extension LeaderQueue {
    func refuseInStream(_ feature: String) throws(QueueError) {
        if settings.isStream { throw .notForStreams(name, feature: feature) }
    }
}
