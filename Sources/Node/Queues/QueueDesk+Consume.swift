import Broker

extension QueueDesk {
    /// Most consumers of one queue. Cancelling one, and finding one with room, may look at all of them.
    private static let maximumConsumers = 10_000

    /// Subscribes a consumer. `answer` is called before the consumer gets its first message.
    package func consume(
        _ name: QueueName, _ consumer: any QueueConsumer, _ options: ConsumerOptions, by client: QueueClient,
        _ answer: @escaping QueueAnswer<QueueID>
    ) {
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            let queue = try desk.existing(queue: name, for: client)
            if queue.consumers.hasExclusive || options.isExclusive && queue.consumers.count > 0 {
                throw Self.inExclusiveUse(name)
            }
            guard queue.consumers.count < Self.maximumConsumers else {
                throw QueueRefusal(.conflict, "\(name.words("queue")) has \(Self.maximumConsumers) consumers already")
            }
            queue.consumers.add(.init(consumer: consumer, options: options))
            if queue.declaration.isAutoDelete { desk.add(.wasConsumed, to: queue) }
            // Otherwise the first message would wait for a second commit, and arrive after its confirm.
            desk.reserveDeliveries(of: queue)
            desk.markDue(queue)
            answer(.success(queue.id))
        }
    }

    private static func inExclusiveUse(_ name: QueueName) -> QueueRefusal {
        QueueRefusal(.forbidden, "\(name.words("queue")) in exclusive use")
    }

    /// Ends a subscription. The client keeps the messages that it holds.
    package func cancel(_ consumer: any QueueConsumer, of id: QueueID) {
        guard let queue = queues[id], queue.consumers.remove(consumer) else { return }
        queue.usedAt = now
        markDue(queue)
        deleteIfUnused(queue)
    }

    /// Tells the desk that a consumer of the queue may have room again.
    package func wake(_ id: QueueID) {
        if let queue = queues[id] { markDue(queue) }
    }

    /// Takes one message. The answer is nil if none is ready; otherwise it also tells how many are left.
    package func get(
        _ name: QueueName, acknowledges: Bool, by client: QueueClient,
        _ answer: @escaping QueueAnswer<(handout: Handout, ready: Int)?>
    ) {
        perform(on: [name], answer) { desk throws(QueueRefusal) in
            let queue = try desk.existing(queue: name, for: client)
            if queue.consumers.hasExclusive { throw Self.inExclusiveUse(name) }
            desk.request(.get(acknowledges: acknowledges, answer), of: queue)
        }
    }

    func request(_ request: LiveQueue.Request, of queue: LiveQueue) {
        queue.usedAt = now
        queue.requests.append(request)
        markDue(queue)
    }

    package func settle(_ receipt: Receipt, _ verdict: Verdict) {
        makeRoom(for: OpenDelivery.settleBytes)
        carryOut(verdict, receipt)
    }

    func carryOut(_ verdict: Verdict, _ receipt: Receipt) {
        guard let queue = queues[receipt.queue] else { return }
        queue.held -= 1
        markDue(queue)
        let offset = receipt.offset
        switch verdict {
        case .ack:
            queue.traffic.counters.acked += 1
            remove(offset..<offset + 1, from: queue)
        case .reject: kill(offset, of: queue, .rejected)
        case .requeue: queue.dispatch.putBack(receipt.message, failures: receipt.failures)
        case .fail:
            // Exclusive queues end with their client, so they need no limit unless they ask for one.
            let limit = queue.settings.deliveryLimit ?? (queue.owner == nil ? QueueSettings.defaultDeliveryLimit : -1)
            if limit >= 0, receipt.failures >= limit { return kill(offset, of: queue, .deliveryLimit) }
            queue.dispatch.putBack(receipt.message, failures: receipt.failures + 1)
        }
    }

    /// Takes a ready message for a client.
    func handOut(_ stored: StoredMessage, of queue: LiveQueue, acknowledges: Bool) -> Handout {
        let summary = queue.summary(of: stored)
        let (isRedelivered, failures) = queue.dispatch.give(summary)
        queue.traffic.onDelivered(isRedelivered: isRedelivered, now: now)
        if acknowledges { queue.held += 1 } else { remove(stored.offset..<stored.offset + 1, from: queue) }
        return Handout(
            message: stored.message,
            receipt: acknowledges ? Receipt(queue: queue.id, message: summary, failures: failures) : nil,
            isRedelivered: isRedelivered, failures: failures)
    }
}
