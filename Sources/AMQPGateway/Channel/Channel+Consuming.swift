import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

extension Channel {
    func consume(
        _ name: ByteString, _ givenTag: ByteString, _ options: ConsumeOptions, _ arguments: FieldTable
    ) throws(AMQPError) {
        guard consumers[givenTag] == nil else {
            throw AMQPError(.notAllowed, "attempt to reuse consumer tag '\(givenTag)'")
        }
        let tag = givenTag.isEmpty ? gateway.newName("amq.ctag-") : givenTag
        let consumer = Consumer(self, tag: tag, acknowledges: !options.contains(.noAck))
        try session.hold(Consumer.cost)
        consumers[tag] = consumer
        let confirm = { [self] in if !options.contains(.noWait) { send(.consumeOk(consumer: tag)) } }
        if name == Self.replyQueue {
            try consumeReplies(consumer, options)
            return confirm()
        }
        let queue = try queueToConsume(name)
        consumer.queueName = queue.name
        var consumerOptions = ConsumerOptions()
        consumerOptions.isExclusive = options.contains(.exclusive)
        consumerOptions.acknowledges = !options.contains(.noAck)
        consumerOptions.maximumPropertyBytes = session.maximumPropertyBytes
        guard arguments["x-stream-offset"] == nil else {
            throw AMQPError(.preconditionFailed, "invalid arg 'x-stream-offset': queue '\(queue.name)' is not a stream")
        }
        if let value = arguments["x-priority"] {
            guard let priority = value.integer else {
                throw AMQPError(.preconditionFailed, "invalid arg 'x-priority' for queue '\(queue.name)'")
            }
            consumerOptions.priority = priority
        }
        callManager(
            { manager.consume(queue, consumer, consumerOptions, by: client, $0) },
            undo: { [manager] in manager.cancel(consumer, of: $0) }
        ) { id in
            consumer.queue = id
            confirm()
        }
    }

    /// Ends a subscription, after the deliveries that earlier frames have caused.
    func cancel(_ tag: ByteString, noWait: Bool) {
        let confirm = { [self] in if !noWait, state == .open { send(.cancelOk(consumer: tag)) } }
        let end = { [self] in
            consumers[tag]?.cancel()
            if session.cascade.isDone { confirm() } else { whenStored(confirm) }
        }
        guard let consumer = consumers[tag], let queue = consumer.queue,
            manager.hasPendingDeliveries(to: consumer, of: queue)
        else { return end() }
        callManager({ manager.whenServed(queue, $0) }) { _ in end() }
    }

    private func consumeReplies(_ consumer: Consumer, _ options: ConsumeOptions) throws(AMQPError) {
        if !options.contains(.noAck) { throw AMQPError(.preconditionFailed, "reply consumer cannot acknowledge") }
        guard replyKey == nil else { throw AMQPError(.preconditionFailed, "reply consumer already set") }
        let key = gateway.newName("\(Self.replyQueue).")
        replyKey = key
        consumer.takesReplies = true
        gateway.replyConsumers[key] = consumer
    }

    /// Handles `basic.qos`. A running consumer keeps its old limit, unless
    /// `ConnectionParameters.changesRunningPrefetch` is set.
    func limitPrefetch(size: UInt32, count: UInt16, isGlobal: Bool) throws(AMQPError) {
        guard size == 0 else { throw AMQPError(.notImplemented, "prefetch_size!=0 (\(size))") }
        send(.qosOk)
        if isGlobal { return sharedPrefetch.change(to: Int(count)) }
        // As in RabbitMQ, setting the per-consumer limit clears the channel-wide limit.
        sharedPrefetch.change(to: 0)
        consumerPrefetch = Int(count)
        guard session.parameters.changesRunningPrefetch else { return }
        for consumer in consumers.values { consumer.prefetch = consumerPrefetch }
        for queue in consumers.values.compactMap(\.queue).sorted() { manager.wake(queue) }
    }

    func get(_ name: ByteString, acknowledges: Bool) throws(AMQPError) {
        let queue = try queueToConsume(name)
        try session.hold(0)
        var consumerOptions = ConsumerOptions()
        (consumerOptions.acknowledges, consumerOptions.maximumPropertyBytes) = (
            acknowledges, session.maximumPropertyBytes
        )
        callManager(
            { manager.get(queue, consumerOptions, by: client, $0) },
            undo: { [manager] in if let receipt = $0?.delivery.receipt { manager.settle(receipt, .requeue) } }
        ) { [self] found in
            guard let (delivery, ready) = found else { return send(.getEmpty) }
            let message = delivery.message
            send(
                .getOk(
                    tag: record(delivery.receipt, for: nil), isRedelivered: delivery.isRedelivered,
                    exchange: message.exchange, key: message.routingKey, messages: UInt32(clamping: ready)))
            sendContent(message, failures: delivery.failures)
        }
    }

    /// Tells the client that the queue of a consumer is deleted.
    func notifyCancel(_ tag: ByteString) {
        if deferredCancels == nil { send(.cancel(consumer: tag, noWait: true)) } else { deferredCancels?.append(tag) }
    }

    // MARK: Deliveries

    /// Returns the tag of a new delivery, and keeps its receipt until the client acks it.
    func record(_ receipt: Receipt?, for consumer: Consumer?) -> UInt64 {
        lastTag += 1
        guard let receipt else { return lastTag }
        unacked.append(UnackedDelivery(tag: lastTag, receipt: receipt, consumer: consumer))
        session.heldBytes += UnackedDelivery.cost
        if let consumer {
            consumer.unacked += 1
            sharedPrefetch.onDelivered(to: consumer)
        }
        return lastTag
    }

    func sendContent(_ message: QueueMessage, failures: Int) {
        gateway.metrics.delivered += 1
        gateway.metrics.deliveredBytes += UInt64(message.body.count)
        var properties = failures > 0 ? Self.counting(failures, in: message.properties) : message.properties
        if properties.count > session.maximumPropertyBytes { properties = message.properties }
        session.output.content(properties: properties, body: message.body, channel: number)
    }

    /// Returns the properties with the header `x-delivery-count` added, or unchanged if they cannot be decoded.
    private static func counting(_ failures: Int, in bytes: ByteSlice) -> ByteSlice {
        do {
            var properties = try MessageProperties(bytes)
            var headers = properties.headers ?? [:]
            headers["x-delivery-count"] = .int64(Int64(failures))
            properties.headers = headers
            return properties.encode()
        } catch {
            return bytes
        }
    }

    // MARK: Acks

    func settle(_ tag: UInt64, multiple: Bool, _ disposition: Disposition) throws(AMQPError) {
        let isKnown: Bool
        if transaction == nil {
            isKnown = unacked.remove(tag, multiple: multiple) { finish($0, disposition) }
        } else {
            try countOperation(bytes: 0)
            isKnown = unacked.remove(tag, multiple: multiple) { transaction?.add($0, disposition) }
        }
        if !isKnown { throw AMQPError(.preconditionFailed, "unknown delivery tag \(tag)") }
    }

    func recover(requeue: Bool) throws(AMQPError) {
        guard requeue else { throw AMQPError(.notImplemented, "requeue=false") }
        settleAll(.requeue)
        session.link.markDirty()
    }

    func settleAll(_ disposition: Disposition) { _ = unacked.remove(0, multiple: true) { finish($0, disposition) } }

    private func finish(_ delivery: UnackedDelivery, _ disposition: Disposition) {
        release(delivery)
        manager.settle(delivery.receipt, disposition)
    }

    /// Frees the memory and the prefetch credit that a delivery used.
    func release(_ delivery: UnackedDelivery) {
        session.heldBytes -= UnackedDelivery.cost
        guard let consumer = delivery.consumer else { return }
        consumer.unacked -= 1
        sharedPrefetch.onSettled()
    }
}
