import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

extension QueueManager {
    /// Maximum number of consumers of one queue. Finding one with room may look at all of them.
    private static let maximumConsumers = 10_000

    /// Subscribes a consumer. `answer` is called before the consumer gets its first message.
    package func consume(
        _ name: QueueName, _ consumer: any QueueConsumer, _ options: ConsumerOptions, by client: QueueClient,
        _ answer: @escaping QueueAnswer<QueueID>
    ) {
        perform(on: [name], answer) { desk throws(QueueError) in
            let queue = try desk.existing(queue: name, for: client)
            try desk.afterServing(queue, answer) { desk throws(QueueError) in
                try desk.subscribe(consumer, options, to: queue)
                answer(.success(queue.id))
            }
        }
    }

    private func subscribe(
        _ consumer: any QueueConsumer, _ options: ConsumerOptions, to queue: LeaderQueue
    ) throws(QueueError) {
        if queue.consumers.hasExclusive || options.isExclusive && queue.consumers.count > 0 {
            throw QueueError(.forbidden, "\(queue.name.words("queue")) in exclusive use")
        }
        guard queue.consumers.count < Self.maximumConsumers else {
            throw QueueError(.conflict, "\(queue.name.words("queue")) has \(Self.maximumConsumers) consumers already")
        }
        queue.rankGoal = nil
        queue.consumers.add(consumer, options)
        if queue.declaration.isAutoDelete { add(.wasConsumed, to: queue) }
        // Otherwise the first message would wait for a second commit, and arrive after its confirm.
        reserveDeliveries(of: queue)
        markDue(queue)
    }

    /// Whether messages are on their way to a consumer: it has room, and its queue has some or is about to.
    package func owesDeliveries(to consumer: any QueueConsumer, of id: QueueID) -> Bool {
        guard let queue = queues[id] else { return false }
        refresh(queue)
        return consumer.credit > 0 && (queue.arriving.count > 0 || !queue.dispatch.ready.isEmpty)
    }

    /// Answers when the consumers of a queue have got what was published so far, or when the queue is deleted.
    package func whenServed(_ id: QueueID, _ answer: @escaping QueueAnswer<Void>) {
        let served: QueueAnswer<Void> = { result in
            answer(result.flatMapError { $0.kind == .notFound ? .success(()) : .failure($0) })
        }
        perform(on: [], served) { desk throws(QueueError) in
            guard let queue = desk.queues[id] else { return answer(.success(())) }
            desk.refresh(queue)
            try desk.afterServing(queue, served) { _ in answer(.success(())) }
        }
    }

    /// Ends a subscription. The client keeps the messages that it holds.
    package func cancel(_ consumer: any QueueConsumer, of id: QueueID, _ cascade: Cascade = Cascade()) {
        guard let queue = queues[id], queue.consumers.remove(consumer) else { return }
        queue.usedAt = now
        work.charge(Steps.message)
        markDue(queue)
        [cascade].begin()
        queue.cascades.append(cascade)
        deleteIfUnused(queue)
    }

    /// Tells the desk that a consumer of the queue may have room again.
    package func wake(_ id: QueueID) {
        if let queue = queues[id] { markDue(queue) }
    }

    /// Like `wake`, for a consumer whose room is reserved. It must free that room if the queue does not use it.
    package func wake(_ id: QueueID, for consumer: any QueueConsumer) {
        guard let queue = queues[id] else { return }
        queue.consumers.woken.append(consumer)
        markDue(queue)
    }

    /// Takes one message. The answer is nil if none is ready; otherwise it also tells how many are left.
    package func get(
        _ name: QueueName, _ options: ConsumerOptions, by client: QueueClient,
        _ answer: @escaping QueueAnswer<(delivery: Delivery, ready: Int)?>
    ) {
        perform(on: [name], answer) { desk throws(QueueError) in
            let queue = try desk.existing(queue: name, for: client)
            desk.request(.get(options, desk.patience(for: queue), answer), of: queue)
        }
    }

    func request(_ request: LeaderQueue.Request, of queue: LeaderQueue) {
        queue.usedAt = now
        queue.rankGoal = nil
        queue.requests.append(request)
        markDue(queue)
    }

    package func settle(_ receipt: Receipt, _ disposition: Disposition) {
        if work.isSpent, disposition == .requeue || disposition == .fail, let queue = queues[receipt.queue] {
            queue.returning.append((receipt, disposition))
            return markDue(queue)
        }
        makeRoom(for: PendingQueueUpdate.settleBytes)
        carryOut(disposition, receipt)
    }

    /// Makes returned messages ready. Returns false if some are left for a later turn.
    func takeBackReturned(to queue: LeaderQueue) -> Bool {
        while let (receipt, disposition) = queue.returning.popFirst() {
            carryOut(disposition, receipt)
            if work.isSpent { break }
        }
        return queue.returning.isEmpty
    }

    func carryOut(_ disposition: Disposition, _ receipt: Receipt) {
        guard let queue = queues[receipt.queue] else { return }
        queue.held -= 1
        queue.rankGoal = nil
        markDue(queue)
        work.charge(Steps.message)
        let offset = receipt.offset
        var attempts = receipt.attempts
        switch disposition {
        case .ack:
            queue.traffic.counters.acked += 1
            return remove(offset..<offset + 1, from: queue)
        case .reject: return kill(receipt.message, of: queue, .rejected)
        case .requeue: break
        case .fail:
            if attempts.failures >= queue.settings.deliveryLimit ?? .max {
                return kill(receipt.message, of: queue, .deliveryLimit)
            }
            if attempts.failures < .max { attempts.failures += 1 }
        }
        if attempts.returns < .max { attempts.returns += 1 }
        if attempts.returns > QueueSettings.defaultDeliveryLimit { queue.failing = queue.failing ?? offset }
        queue.dispatch.putBack(receipt.message, attempts)
        // In RabbitMQ, only a quorum queue delivers a returned message before it applies its length limit.
        if queue.settings.isQuorum, queue.consumers.count > 0 { queue.awaited += 1 }
    }

    /// Takes a ready message for a client.
    func handOut(_ stored: StoredMessage, of queue: LeaderQueue, acknowledges: Bool) -> Delivery {
        let summary = queue.summary(of: stored)
        let (isRedelivered, attempts) = queue.dispatch.give(summary)
        if !queue.promised.isEmpty { queue.promised.remove(stored.offset) }
        queue.traffic.onDelivered(isRedelivered: isRedelivered, now: now)
        queue.awaited = max(queue.awaited - 1, 0)
        // The session adds a header to a message that has failed.
        let size = stored.message.properties.count
        work.charge(Steps.copying(size) + (attempts.failures > 0 ? Steps.decoding(bytes: size) : 0))
        if acknowledges { queue.held += 1 } else { remove(stored.offset..<stored.offset + 1, from: queue) }
        return Delivery(
            message: stored.message,
            receipt: acknowledges ? Receipt(queue: queue.id, message: summary, attempts: attempts) : nil,
            isRedelivered: isRedelivered, failures: Int(attempts.failures))
    }
}
