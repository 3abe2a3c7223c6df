import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Subscriptions, and the requests that take, settle and move messages.
extension QueueManager {
    /// Maximum number of consumers of one queue. The search for a consumer with capacity may visit all of them.
    private static let maximumConsumers = 10_000

    /// Subscribes a consumer. `reply` is called before the consumer gets its first message.
    package func consume(
        _ name: QueueName, with consumer: any QueueConsumer, options: ConsumerOptions, by client: QueueClient,
        permit: RequestPermit? = nil, _ reply: @escaping QueueReply<QueueID>
    ) {
        log.perform(on: [name], for: client, needsCommit: { options.isExclusive }, permit: permit, reply) {
            [self] () throws(QueueError) in
            let queue = try registry.existing(queue: name, for: client)
            if options.streamStart != nil, !queue.settings.isStream { throw .notAStream(name) }
            if options.streamFilter != nil, !queue.settings.isStream {
                throw .invalidArgument(.queue(name), .onlyForStreams("x-stream-filter"))
            }
            if options.isExclusive, !queue.marks.contains(.hadExclusiveConsumer) {
                // Commit this flag before the client relies on being the only consumer. It makes the next leader
                // withhold the queue's messages until the old sessions have restored their consumers.
                log.add(.hadExclusiveConsumer, to: queue)
                return consume(name, with: consumer, options: options, by: client, permit: permit, reply)
            }
            try dispatcher.afterServing(queue, failingTo: reply) { [self] () throws(QueueError) in
                try permit?()
                try subscribe(consumer, options, to: queue)
                reply(.success(queue.id))
            }
        }
    }

    private func subscribe(
        _ consumer: any QueueConsumer, _ options: ConsumerOptions, to queue: LeaderQueue
    ) throws(QueueError) {
        if queue.consumers.hasExclusive || options.isExclusive && queue.consumers.count > 0 {
            throw .exclusiveConsumer(queue.name)
        }
        guard queue.consumers.count < Self.maximumConsumers else {
            throw .tooManyConsumers(queue.name, limit: Self.maximumConsumers)
        }
        add(consumer, options, to: queue, wasActive: false)
        log.setRedeclared(false, of: queue)
    }

    func add(_ consumer: any QueueConsumer, _ options: ConsumerOptions, to queue: LeaderQueue, wasActive: Bool) {
        queue.priorityScan.resetGoal()
        queue.consumers.add(consumer, options, wasActive: wasActive)
        if queue.settings.isStream { return streams.open(for: consumer, options, of: queue) }
        queue.usage.keptUntil = .zero
        if queue.declaration.isAutoDelete { log.add(.wasConsumed, to: queue) }
        // Raise `QueueState.deliveredLimit` now. Otherwise the first delivery would wait for a second commit, and
        // arrive after the publisher's confirm.
        log.raiseDeliveredLimit(of: queue)
        scheduler.markDue(queue)
    }

    /// Removes a consumer. Returns false if the queue does not have it.
    func remove(_ consumer: any QueueConsumer, from queue: LeaderQueue) -> Bool {
        queue.consumers.member(for: consumer)?.closeCursor(reader)
        return queue.consumers.remove(consumer)
    }

    /// Position at which a new consumer begins, in a form that holds for later leaders; nil unless it reads a stream.
    package func streamStart(of consumer: any QueueConsumer, in id: QueueID) -> StreamStart? {
        registry.loaded[id]?.consumers.member(for: consumer)?.cursor?.consumers.first?.options.streamStart
    }

    /// Whether a consumer will soon get messages: it has credit, and its queue has ready or uncommitted messages.
    package func hasPendingDeliveries(to consumer: any QueueConsumer, of id: QueueID) -> Bool {
        guard let queue = registry.loaded[id] else { return false }
        registry.refresh(queue)
        return consumer.credit > 0 && (queue.uncommitted.count > 0 || !queue.messages.ready.isEmpty)
    }

    /// Replies once the queue's consumers have got the messages published so far, or once the queue is deleted.
    package func whenServed(_ id: QueueID, _ reply: @escaping QueueReply<Void>) {
        let served: QueueReply<Void> = { result in
            reply(result.flatMapError { $0.kind == .notFound ? .success(()) : .failure($0) })
        }
        log.perform(on: [], served) { [self] () throws(QueueError) in
            guard let queue = registry.loaded[id] else { return reply(.success(())) }
            registry.refresh(queue)
            try dispatcher.afterServing(queue, failingTo: served) { reply(.success(())) }
        }
    }

    /// Ends a subscription. The client keeps its unacked messages. `absentSince` is the last sign of life of a client
    /// that has gone earlier.
    package func cancel(
        _ consumer: any QueueConsumer, of id: QueueID, _ cascade: Cascade = Cascade(), absentSince: Instant? = nil
    ) {
        guard let queue = registry.loaded[id], remove(consumer, from: queue) else { return }
        queue.usage.lastAt = context.now
        context.charge(Steps.message)
        scheduler.markDue(queue)
        [cascade].begin()
        queue.waiters.cascades.append(cascade)
        lifecycle.onConsumerEnded(of: queue, absentSince: absentSince)
        lifecycle.deleteIfUnused(queue)
    }

    /// Tells the manager that a consumer of the queue may have capacity again.
    package func wake(_ id: QueueID) {
        if let queue = registry.loaded[id] { scheduler.markDue(queue) }
    }

    /// Like `wake`, but also calls `consumer.onServed` afterwards, so that the consumer can free unused reserved
    /// credit.
    package func wake(_ id: QueueID, for consumer: any QueueConsumer) {
        guard let queue = registry.loaded[id] else { return }
        queue.consumers.woken.append(consumer)
        scheduler.markDue(queue)
    }

    /// Takes one message (`basic.get`). `reply` gets the delivery and the number of remaining ready messages; nil if
    /// the queue is empty. The request may wait after `permit`, so the caller checks again when it gets the reply.
    package func get(
        _ name: QueueName, _ options: ConsumerOptions, by client: QueueClient,
        permit: RequestPermit? = nil, _ reply: @escaping QueueReply<(delivery: Delivery, ready: Int)?>
    ) {
        let needsCommit = { [registry] in
            registry.queue(named: name).map { $0.uncommitted.count > 0 && $0.messages.ready.isEmpty } ?? false
        }
        log.perform(on: [name], for: client, needsCommit: needsCommit, permit: permit, reply) {
            [self] () throws(QueueError) in
            let queue = try registry.existing(queue: name, for: client)
            try queue.refuseInStream("basic.get")
            dispatcher.enqueue(.get(options, dispatcher.timeout(for: queue), reply), for: queue)
        }
    }

    package func settle(_ receipt: Receipt, _ disposition: Disposition) { dispatcher.settle(receipt, disposition) }

    /// Records that the client has published a copy of the message that it is about to reject.
    package func onRepublished(_ receipt: Receipt) {
        registry.loaded[receipt.queue]?.alarm.copiedOffsets.insert(receipt.offset)
    }

    /// Like `settle` for each receipt, but faster: neighbours in a queue are acknowledged together. `payer` is
    /// charged for the dead letters.
    package func settle(_ receipts: [Receipt], _ disposition: Disposition, payer: ByteString? = nil) {
        guard disposition == .ack else { return receipts.forEach { dispatcher.settle($0, disposition, payer: payer) } }
        var start = 0
        for end in receipts.indices {
            if end + 1 < receipts.count, receipts[end + 1].follows(receipts[end]) { continue }
            log.ensureCapacity(for: PendingQueueUpdate.settleBytes)
            dispatcher.acknowledge(end + 1 - start, from: receipts[start])
            start = end + 1
        }
    }

    /// Moves or deletes ready messages of a queue. `reply` is called when that is committed.
    package func transfer(
        from name: QueueName, _ request: Transfer, permit: RequestPermit? = nil,
        _ reply: @escaping QueueReply<TransferResult>
    ) {
        log.perform(on: [name], permit: permit, reply) { [self] () throws(QueueError) in
            let queue = try registry.existing(queue: name, for: 0)
            try queue.refuseInStream("removing single messages")
            if case .queue(let target) = request.destination, try registry.existing(queue: target, for: 0).owner != nil
            {
                throw .locked(target)
            }
            if request.destination != .nowhere, !log.hasSpaceForMoves { throw .lowDisk }
            dispatcher.enqueue(.transfer(RunningTransfer(request, end: queue.messages.end, reply)), for: queue)
        }
    }
}
