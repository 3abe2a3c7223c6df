import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

/// A channel on the leader: its consumers, its unacked deliveries, and the routed messages of its transaction.
final class LeaderChannel {
    private struct Unacked: TaggedDelivery {
        let tag: UInt64
        let receipt: Receipt
        /// Consumer whose prefetch the delivery uses; nil if it uses none.
        let consumer: LeaderConsumer?
        /// Time of the first `checkTimeouts` after the delivery. So a delivery need not read the clock.
        var seenAt = Instant.distantFuture

        /// Whether an ack removes the message. It does not in a stream.
        var freesSpace: Bool { consumer?.description.options.streamStart == nil }
    }

    let id: UInt64
    let session: LeaderSession
    let manager: QueueManager
    var consumers: [UInt64: LeaderConsumer] = [:]
    let sharedPrefetch = SharedPrefetch()
    /// Whether an operation has failed. The channel then ignores all operations but its end.
    var hasFailed = false
    /// Operation number of the last refused publish; nil once the client's node has sent `resettle` for it.
    var unknownRefusal: UInt64?
    private(set) var isClosed = false
    private var lastTag: UInt64 = 0
    private var unacked = UnackedDeliveries<Unacked>()
    var staged: [(publication: Publication, options: PublishOptions)] = []
    /// Memory of the routes in `staged`, in bytes. The client's node limits the messages themselves.
    private var routeBytes = 0
    /// Size of the messages in `staged`, in bytes.
    var stagedBytes = 0

    init(id: UInt64, of session: LeaderSession) {
        self.id = id
        self.session = session
        manager = session.manager
    }

    var hasClaims: Bool { !consumers.isEmpty || unacked.count > 0 }
    var hasStagedMessages: Bool { !staged.isEmpty }
    /// Whether acks, rejects and requeues are ignored, because an earlier publish has failed or was refused. Otherwise
    /// a worker's ack would remove a job whose result was not stored.
    var ignoresSettlements: Bool { hasFailed || unknownRefusal != nil }

    /// Returns a staged message whose id is in an open Kafka transaction, of `user` or else of any user.
    func undecidedMessage(awaiting user: Principal? = nil) -> Publication? {
        guard manager.mayAwaitTransactions else { return nil }
        return staged.first { manager.awaitsTransaction($0.publication, of: user) }?.publication
    }

    /// Finds a blocked queue for which the transaction must wait; see `SessionPublisher.awaitedQueue`.
    func awaitedQueue(_ assurance: Assurance) -> UInt32? {
        for (message, _) in staged {
            if let queue = manager.queueWithoutRoom(forIDOf: message) { return queue }
        }
        guard session.publisher.replica.diskQuotas.isExceeded else { return nil }
        for (message, _) in staged {
            let queue = session.publisher.awaitedQueue(of: message, assurance)
            if queue != nil { return queue }
        }
        return nil
    }

    private var sortedConsumers: [LeaderConsumer] { consumers.sorted { $0.key < $1.key }.map(\.value) }

    /// Takes over the deliveries and consumers that the client's node reports.
    func restore(_ state: Attachment.Channel) {
        lastTag = state.lastTag
        sharedPrefetch.change(to: Int(state.sharedPrefetch))
        for known in state.consumers { consumers[known.description.id] = LeaderConsumer(known.description, of: self) }
        // Deliveries to consumers that have ended still use the channel's prefetch.
        let ended = LeaderConsumer(.init(id: 0, tag: "", options: ConsumerOptions(), prefetch: 0), of: self)
        for claim in state.claims where manager.claim(claim.receipt) {
            let consumer = claim.consumer > 0 && claim.receipt.needsAck ? consumers[claim.consumer] ?? ended : nil
            hold(Unacked(tag: claim.tag, receipt: claim.receipt, consumer: consumer))
        }
        for known in state.consumers {
            guard let consumer = consumers[known.description.id], consumer.queue == nil else { continue }
            consumer.queue = known.queue
            consumer.isLeaving = known.isLeaving
            let wasActive = known.wasActive && !known.isLeaving
            if manager.restore(consumer, known.description.options, of: known.queue, wasActive: wasActive) { continue }
            consumer.onQueueDeleted()
        }
    }

    // MARK: Deliveries

    /// Gives a delivery its tag, and keeps its receipt until it is settled.
    func record(_ delivery: Delivery, for consumer: LeaderConsumer?) -> ChannelDelivery {
        lastTag &+= 1
        if consumer == nil, delivery.receipt.needsAck {
            let original = session.server.copies.watch(delivery, of: session)
            session.fetched = original
        }
        hold(Unacked(tag: lastTag, receipt: delivery.receipt, consumer: delivery.receipt.needsAck ? consumer : nil))
        return ChannelDelivery(channel: id, consumer: consumer?.description.id ?? 0, tag: lastTag, content: delivery)
    }

    private func hold(_ delivery: Unacked) {
        unacked.append(delivery)
        if delivery.freesSpace { session.allowance.onDelivered(delivery.receipt) }
        guard let consumer = delivery.consumer else { return }
        consumer.unacked += 1
        sharedPrefetch.onDelivered(to: consumer)
    }

    /// Frees the prefetch credit that a delivery has used.
    private func release(_ delivery: Unacked, _ disposition: Disposition) {
        if delivery.freesSpace { session.allowance.onSettled(delivery.receipt, disposition) }
        guard let consumer = delivery.consumer else { return }
        consumer.unacked -= 1
        sharedPrefetch.onSettled()
    }

    /// Settles deliveries. Unknown tags are ignored, so a settlement is safe to retry. The deliveries of a client that
    /// is locked out stay until its channel closes, and then return to their queues.
    func settle(_ settlements: [Settlement]) {
        guard !ignoresSettlements, !session.isLockedOut else { return }
        for settlement in settlements { settle(settlement.tags, settlement.disposition) }
    }

    /// Carries out `ChannelOperation.resettle`.
    func resettle(_ settlements: [Settlement], refusal: UInt64) {
        if let number = unknownRefusal, number <= refusal { unknownRefusal = nil }
        for settlement in settlements where !hasFailed && !session.isLockedOut {
            settle(settlement.tags, settlement.disposition)
        }
    }

    private func settle(_ tags: ClosedRange<UInt64>, _ disposition: Disposition) {
        var receipts: [Receipt] = []
        unacked.remove(tags) { delivery in
            release(delivery, disposition)
            receipts.append(delivery.receipt)
        }
        if let fetched = session.fetched {
            if fetched.isCopied, disposition == .reject, receipts.contains(fetched.receipt) {
                manager.onRepublished(fetched.receipt)
            }
            session.fetched = nil
        }
        manager.settle(receipts, disposition, payer: disposition == .ack ? nil : session.publisher.currentPayer())
    }

    func limit(to count: UInt16) {
        manager.charge(items: consumers.count)
        sharedPrefetch.change(to: Int(count))
    }

    func limitConsumers(to count: UInt16) {
        manager.charge(items: consumers.count)
        for consumer in sortedConsumers {
            consumer.description.prefetch = count
            consumer.wake()
        }
    }

    /// Reports the first delivery that has exceeded a consumer timeout. Returns the number of checked deliveries.
    func checkTimeouts(now: Instant) -> Int {
        var queue = (id: QueueID.max, timeout: Int64.max)
        var event: SessionEvent?
        unacked.updateEach { delivery in
            delivery.seenAt = min(delivery.seenAt, now)
            guard event == nil, delivery.seenAt < now, delivery.receipt.needsAck else { return }
            if case let new = delivery.receipt.queue, new != queue.id {
                queue = (new, manager.consumerTimeout(of: new) ?? .max)
            }
            let timeout = min(queue.timeout, delivery.consumer?.description.options.timeout ?? .max)
            guard (now - delivery.seenAt).wholeMilliseconds >= timeout else { return }
            event = .timedOut(channel: id, tag: delivery.tag, milliseconds: timeout)
        }
        if let event { session.send(event) }
        return unacked.count
    }

    // MARK: Transactions

    func stage(_ publication: Publication, _ options: PublishOptions) throws(QueueError) {
        let bytes = publication.routeBytes
        try session.chargeRoutes(bytes)
        routeBytes += bytes
        staged.append((publication, options))
    }

    /// Chooses the places for the staged messages that have no queue, by position; nil while a queue is being created.
    func spareCopies() -> [Int: SpareCopy]? {
        var copies: [Int: SpareCopy] = [:]
        for (position, (publication, options)) in staged.enumerated() where manager.isUnroutableNow(publication) {
            guard let found = session.publisher.spareCopies(ofUnroutable: publication, options) else {
                return nil
            }
            copies[position] = found.first
        }
        return copies
    }

    func rollBack() {
        session.releaseRoutes(routeBytes)
        staged = []
        routeBytes = 0
        stagedBytes = 0
    }

    /// Adds the whole transaction to the pending log entry, or nothing of it. Returns its outcome.
    func commit(_ settlements: [Settlement], _ rules: any CommitRules, spares: [Int: SpareCopy]) throws(QueueError)
        -> OperationOutcome.Kind?
    {
        defer { rollBack() }
        try session.publisher.permissions.requireLogin()
        let publications = try manager.withoutDeletedQueues(staged.map(\.publication))
        session.publisher.forgetPermissions()
        for (publication, options) in staged {
            try session.publisher.requirePermissions(toCommit: publication, options)
        }
        var copies = manager.neededCopies(of: publications.lazy.compactMap { $0 })
        let progress: UInt32?
        if !spares.isEmpty { manager.ensureCapacity(for: 2 * stagedBytes) }
        var settled: [(delivery: Unacked, disposition: Disposition)] = []
        for settlement in settlements {
            unacked.remove(settlement.tags) { settled.append(($0, settlement.disposition)) }
        }
        do {
            progress = try rules.commit(publications, settled.map { ($0.receipt, $1) }, copies: &copies, of: session)
        } catch {
            unacked.restore(settled.map(\.delivery))
            throw error
        }
        for (delivery, disposition) in settled { release(delivery, disposition) }
        let unrouted = publications.indices.filter { publications[$0] == nil }
        for position in unrouted {
            session.publisher.onUnrouted(staged[position].publication, staged[position].options, spares[position])
        }
        let positions = unrouted.map { UInt32($0) }
        if copies > 0 { return .commitNeedsCopies(UInt8(clamping: copies), unrouted: positions, progress: progress) }
        return unrouted.isEmpty ? nil : .committed(unrouted: positions)
    }

    // MARK: Ending

    /// Cancels the consumers, and requeues the deliveries. Those up to `lastSeenTag` count as failed.
    func close(lastSeenTag: UInt64) {
        for consumer in sortedConsumers { consumer.cancel() }
        settle(0...lastSeenTag, .fail)
        settle(0...UInt64.max, .requeue)
        abandon()
    }

    /// Gives up the deliveries and consumers without any other effect, because the node reports them again.
    func suspend() {
        for consumer in sortedConsumers {
            if let queue = consumer.queue.take() { manager.suspend(consumer, of: queue) }
        }
        unacked.remove(0...UInt64.max) { manager.unclaim($0.receipt) }
        abandon()
    }

    /// Drops all state, and breaks the reference cycles.
    func abandon() {
        rollBack()
        for consumer in consumers.values { consumer.queue = nil }
        sharedPrefetch.prune(activeCount: 0)
        isClosed = true
        consumers = [:]
        unacked = UnackedDeliveries()
    }
}
