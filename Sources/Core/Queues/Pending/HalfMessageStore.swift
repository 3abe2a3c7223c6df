import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Commits, rolls back and lists the half messages of RocketMQ transactions. An *end* is a commit or a rollback. A
/// message is *open* until its end, or *parked* if `HalfMessageChecker` has given up on it. Requests run in the order
/// of their arrival.
///
/// An end takes its message out of `InternalQueue.ready` at once, so a second end at this leader finds nothing. The
/// entry that stores the message also settles it, so a second end at a later leader finds nothing either.
package final class HalfMessageStore {
    /// Result of an end, and the message's topic if the outcome is `ended` or `denied`.
    package typealias EndResult = (outcome: HalfMessageOutcome, topic: UInt32?)

    private struct Request {
        /// Does a step of the request. Returns nil if more steps follow, and else whether the request is finished.
        let advance: () -> Bool?
        let fail: (QueueError) -> Void
    }

    /// Maximum number of messages in one listing.
    private static let maximumListed = 1_000

    private let context: QueueContext
    private let log: QueueLog
    private let mover: PendingMover
    let meter: HalfMessageMeter
    private lazy var reader = InternalReader(context, maximumBytes: 0) { [unowned self] in isDue = true }
    private var queues: [ByteString: InternalQueue] = [:]
    private var requests = Deque<Request>()
    /// Offsets of the messages in the quota table. Those of earlier leaders count once the checker has read them.
    private var counted = OffsetRanges()
    /// Whether a request may be able to go on.
    var isDue = false
    /// Open messages whose last check does not count towards `maximumChecks`, by offset, each with the node that got
    /// the check. Either the check has reached no producer, or the producer's commit was refused for lack of disk
    /// space.
    var undelivered: [Int64: UInt32] = [:]

    init(context: QueueContext, log: QueueLog, mover: PendingMover) {
        self.context = context
        self.log = log
        self.mover = mover
        meter = HalfMessageMeter(context, mover)
    }

    /// The queues of open and of parked messages, as far as they exist.
    var allQueues: [InternalQueue] { [InternalQueueName.open, InternalQueueName.parked].compactMap(queue) }

    /// Finds a queue of half messages, with all applied entries; nil if it was not declared yet.
    func queue(named name: ByteString) -> InternalQueue? {
        if queues[name] == nil, let key = context.broker.internalQueue(named: name) {
            queues[name] = InternalQueue(key, context.broker)
        }
        queues[name]?.refresh(context.broker)
        return queues[name]
    }

    func serve() {
        isDue = false
        if requests.isEmpty { return reader.evict() }
        mover.beginWork()
        while let request = requests.first {
            guard mover.mayContinue else {
                isDue = true
                return
            }
            guard let isFinished = request.advance() else { continue }
            guard isFinished else { return }
            requests.removeFirst()
        }
    }

    /// Forgets all requests. Returns the functions that fail them.
    func close() -> [(QueueError) -> Void] {
        context.quotas.clear(.halfMessages)
        meter.close()
        return requests.takeAll().map(\.fail)
    }

    private func add<Value>(_ reply: @escaping QueueReply<Value>, _ advance: @escaping () -> Bool?) {
        guard context.isOpen else { return reply(.failure(.notLeading)) }
        requests.append(Request(advance: advance) { reply(.failure($0)) })
        isDue = true
    }

    /// Replies once all changes so far are committed, and a majority has confirmed this leader. So no reply rests on an
    /// earlier end that may still be lost. Returns true.
    private func finish<Value>(_ result: Result<Value, QueueError>, _ reply: @escaping QueueReply<Value>) -> Bool {
        log.whenStored { reply($0 ? result : .failure(.notLeading)) }
        return true
    }

    // MARK: Quotas

    /// Owners of the records in a node's batch for the partition `key`; empty unless they are half messages.
    package func owners(in batch: ByteSlice, for key: PartitionKey) -> [Principal] {
        guard queue(named: InternalQueueName.open)?.key == key else { return [] }
        do {
            return try RecordBatch.allRecords(of: batch).map { PendingEnvelope.owner(in: $0.headers) ?? .cluster }
        } catch {
            // The batch is malformed. `Leader.admit` refuses it and reports the error.
            return []
        }
    }

    /// Finds the first owner whose quota a batch would exceed.
    package func firstWithoutRoom(of owners: [Principal]) -> Principal? {
        guard !owners.isEmpty, let open = queue(named: InternalQueueName.open) else { return nil }
        let proposed = (context.proposedEndOffset(of: open.key) ?? open.end) - open.end
        if let blocked = owners.first(where: context.diskQuotas.blockedSenders.contains) { return blocked }
        // Messages whose owner is not known yet count only in the total.
        var added = Tally<Principal>()
        let known = context.quotas.use(of: .halfMessages, by: .cluster).total
        added.add(Int(open.ready.count + proposed) - known, to: .cluster)
        for owner in owners {
            if context.quotas.refusal(1, of: .halfMessages, for: owner, besides: added) != nil { return owner }
            added.add(1, to: owner)
        }
        return nil
    }

    /// Counts the messages of a batch that the leader has accepted at `offset`.
    package func count(_ owners: [Principal], from offset: Int64) {
        guard !owners.isEmpty else { return }
        counted.insert(offset..<offset + Int64(owners.count))
        for owner in owners { context.quotas.add(1, of: .halfMessages, for: owner) }
    }

    /// Adds an open message to its owner's quota usage, or removes one that is no longer open. Call it after each read
    /// or change of a message.
    func recount(_ message: PendingMessage, of queue: InternalQueue) {
        let offset = message.record.offset
        if !queue.ready.contains(offset) { meter.onEnded(message, of: queue) }
        guard queue === queues[InternalQueueName.open], case .end(let origin) = message.envelope.event else { return }
        let isOpen = queue.ready.contains(offset)
        guard isOpen != counted.contains(offset) else { return }
        if isOpen { counted.insert(offset..<offset + 1) } else { counted.remove(offset) }
        if context.isOpen { context.quotas.add(isOpen ? 1 : -1, of: .halfMessages, for: origin.owner) }
    }

    // MARK: Ending

    /// Commits or rolls back a half message. `reply` is called when that is committed.
    package func end(_ end: HalfMessageEnd, _ reply: @escaping QueueReply<EndResult>) {
        add(reply) { [unowned self] in
            let name = end.isParked ? InternalQueueName.parked : InternalQueueName.open
            guard let queue = queue(named: name), queue.ready.contains(end.offset) else {
                context.charge(Steps.message)
                return finish(.success((.notFound, nil)), reply)
            }
            switch reader.lookUp(end.offset, in: queue) {
            case .pending: return false
            case .gap: return finish(.success((.notFound, nil)), reply)
            case .invalid, .failed: return finish(.failure(.broker(.unreadableRecords)), reply)
            case .message(let message):
                defer { recount(message, of: queue) }
                return apply(end, to: message, of: queue).map { finish($0, reply) } ?? false
            }
        }
    }

    /// Ends a message in the pending entry. Returns nil if the end must wait for a new delay queue.
    private func apply(
        _ end: HalfMessageEnd, to message: PendingMessage, of queue: InternalQueue
    ) -> Result<EndResult, QueueError>? {
        let target = message.envelope.target
        guard case .end(let origin) = message.envelope.event,
            end.producerGroup ?? origin.producerGroup == origin.producerGroup,
            end.transactionID ?? origin.transactionID == origin.transactionID
        else { return .success((.mismatch, nil)) }
        if mover.dropIfOrphaned(end.offset, of: queue, target: target) { return .success((.targetDeleted, nil)) }
        if end.allowedTopics?.contains(target.topic) == false { return .success((.denied, target.topic)) }
        if end.owner ?? origin.owner != origin.owner { return .success((.foreign, nil)) }
        switch end.decision {
        case .rollback:
            mover.settle(end.offset, of: queue)
            context.environment.pendingEvents.rolledBack += 1
        case .commit:
            if !mover.hasSpace || !context.diskQuotas.allowMove(to: target.topic, from: origin.owner) {
                // The producer has decided. Its message must not be parked because the checks are used up.
                undelivered[end.offset] = origin.node
                return .failure(.lowDisk)
            }
            if mover.release(message, of: queue) == .waiting { return nil }
            context.environment.pendingEvents.committed += 1
        }
        return .success((.ended, target.topic))
    }

    /// Notes that `node` has found no producer for the last check of an open message. That check does not count.
    package func onUndeliveredCheck(of offset: Int64, at node: UInt32) {
        if queue(named: InternalQueueName.open)?.ready.contains(offset) == true { undelivered[offset] = node }
    }

    // MARK: Listing

    /// Lists open or parked messages from the offset `start` on, oldest first: at most `limit`, and at most 1,000.
    package func list(
        parked: Bool, from start: Int64, limit: Int, _ reply: @escaping QueueReply<[HalfMessageSummary]>
    ) {
        var found = [HalfMessageSummary]()
        var next = max(start, 0)
        add(reply) { [unowned self] in
            guard found.count < min(limit, Self.maximumListed),
                let queue = queue(named: parked ? InternalQueueName.parked : InternalQueueName.open),
                let offset = queue.ready.first(from: next)
            else { return finish(.success(found), reply) }
            switch reader.lookUp(offset, in: queue) {
            case .pending: return false
            case .failed: return finish(.failure(.broker(.unreadableRecords)), reply)
            case .gap, .invalid: break
            case .message(let message):
                guard case .end(let origin) = message.envelope.event else { break }
                let checks = context.broker.queue(ofTopic: queue.key.topic)?.attempts[offset]?.count ?? 0
                found.append(
                    HalfMessageSummary(
                        offset: offset, target: message.envelope.target, producerGroup: origin.producerGroup,
                        transactionID: origin.transactionID, timestamp: message.record.timestamp, checks: checks))
            }
            next = offset + 1
            return nil
        }
    }
}
