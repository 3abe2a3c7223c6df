import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

extension QueueManager {
    /// At most `limit` notices of each kind, without the muted ones.
    package func notices(limit: Int) -> [QueueNotice] {
        func reported(_ queues: [LeaderQueue], as notice: (QueueName, Int64) -> QueueNotice) -> [QueueNotice] {
            let shown = context.settings.reportsQueueNotices ? queues.filter { !context.broker.isMuted($0.name) } : []
            return shown.prefix(limit).map { notice($0.name, $0.messages.ready.count) }
        }
        return monitor.noticeTracker.notices(limit: limit, context)
            + monitor.spares.notices(limit: limit, context)
            + reported(
                monitor.sampler.growingQueues.filter { !context.broker.isOnlySpare($0.key.topic) },
                as: QueueNotice.growingQueue)
            + reported(monitor.sampler.outgrownQueues, as: QueueNotice.slowConsumers)
    }

    /// Whether all rejected messages that this leader has kept in a queue were published again by their consumers.
    package func hasOnlyRetriedMessages(in name: QueueName) -> Bool {
        guard isOpen, let alarm = registry.queue(named: name)?.alarm else { return false }
        return alarm.hasGotCopiedMessages && !alarm.hasGotFailures
    }

    /// Exchanges that have dropped, returned or kept messages within `age`, or within five minutes. `isCut` says that
    /// there may be more drops.
    package func unroutableDrops(within age: Duration? = nil) -> (drops: [UnroutableDrops], isCut: Bool) {
        (monitor.unroutable.recent(within: age, context), monitor.unroutable.isFull)
    }

    /// Names of the limits by which a queue drops messages, from its arguments or its policy. Streams and temporary
    /// queues have none, because they are meant to lose unread messages.
    package func droppingLimits(of name: QueueName) -> [String] {
        guard isOpen, let queue = registry.queue(named: name) else { return [] }
        registry.updatePolicy(of: queue)
        let settings = queue.settings
        if settings.isStream || context.broker.queue(ofTopic: UInt32(queue.id))?.isTemporary != false { return [] }
        let messageLifetime = settings.messageLifetime ?? .max
        // A delay queue is declared for each message, and is empty before it expires.
        var limits = settings.unusedLifetime.map { $0 <= messageLifetime } == true ? ["expires"] : []
        if mayKeepDeadLetters(of: name, settings) { return limits }
        // A lifetime as long as a topic's default retention is no greater risk than that.
        let isShort = messageLifetime < TopicSettings.defaultRetentionMilliseconds
        if isShort, !divertsExpiredMessages(of: name, settings) { limits.append("message-ttl") }
        if settings.overflow == .dropHead, settings.maximumLength != nil { limits.append("max-length") }
        if settings.overflow == .dropHead, settings.maximumBytes != nil { limits.append("max-length-bytes") }
        return limits
    }

    /// Whether expired messages move to `dlq.<queue>`, because the dead-letter exchange does not exist.
    private func divertsExpiredMessages(of name: QueueName, _ settings: QueueSettings) -> Bool {
        guard let exchange = settings.deadLetterExchange, !exchange.isEmpty else { return false }
        return settings.unusedLifetime == nil && context.broker.routing[name.sibling(exchange)] == nil
    }

    /// Whether dead letters wait for a target, or can reach one with a suitable routing key.
    private func mayKeepDeadLetters(of name: QueueName, _ settings: QueueSettings) -> Bool {
        guard let exchange = settings.deadLetterExchange.map({ name.sibling($0) }) else { return false }
        if settings.isAtLeastOnce { return true }
        let broker = context.broker
        if exchange.name.isEmpty {
            // Without another key, a message returns to its queue. That cycle drops it.
            let key = settings.deadLetterKey ?? name.name
            return key != name.name && broker.number(ofQueue: name.sibling(key)) != nil
        }
        if let key = settings.deadLetterKey, broker.routing[exchange]?.type != .headers {
            // A missing exchange and a route that is too costly both drop the message.
            guard
                case .success(let names) = Result(catching: {
                    try queues(reachedFrom: exchange, key: key, headers: [:])
                })
            else { return false }
            return names.contains { $0 != name.name }
        }
        return broker.routing.bindings.bindings(from: exchange, rows: 0..<1).total > 0
            || broker.routing[exchange]?.arguments["alternate-exchange"] != nil
    }

    /// Stops or resumes the warnings about a queue or an exchange.
    package func mute(_ name: MutedName, in host: ByteString, isMuted: Bool, _ reply: @escaping QueueReply<Void>) {
        log.perform(on: [], reply) { [self] () throws(QueueError) in
            try requireStoredVirtualHosts()
            try requireVirtualHost(host)
            log.propose(.virtualHosts(.mute(host, name, isMuted: isMuted)), reply)
        }
    }

    /// Names of the queues that a message with this key and these headers would reach now. Nothing is published.
    package func queues(
        reachedFrom name: QueueName, key: ByteString, headers: FieldTable
    ) throws(QueueError) -> [ByteString] {
        try requireVirtualHost(name.host)
        let exchange = try registry.existing(exchange: name)
        var given = MessageProperties()
        given.headers = headers
        let properties: any ProtocolProperties
        let format = context.environment.format
        do { properties = try format.init(given.encode()) } catch { throw .broker(.unreadableRecords) }
        let found = router.targets(of: exchange, keys: [key], properties: properties, host: name.host) { _ in true }
        guard let found else { throw .tooCostlyToRoute(maximumQueues: context.settings.maximumQueuesPerMessage) }
        return found.queues.compactMap { context.broker.queue(ofTopic: UInt32($0))?.declaration.name.name }
    }

    /// Recent samples of a queue, oldest first; none if it is idle. A sample has the time in milliseconds since 1970,
    /// the ready messages, and the totals of published, delivered, acked and dead-lettered messages.
    package func samples(of name: QueueName) -> [[Int64]] { monitor.sampler.samples(of: name) }
}
