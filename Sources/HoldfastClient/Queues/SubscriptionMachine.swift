import HoldfastAMQPWire
import HoldfastBytes

/// Receives the messages of one queue on a channel of its own, and subscribes again after a failure.
package final class SubscriptionMachine: @unchecked Sendable {
    /// Identity of a delivery. A tag is valid only on its channel, and `generation` counts the lost channels.
    package struct Tag: Hashable, Sendable {
        package let generation: Int
        package let number: UInt64
        var company = Company.uncontrolled
    }

    /// Whether a delivery is the only unsettled one on its channel. A message that has failed before can be handled
    /// alone, so that a crash does not count as a failed delivery of the other prefetched messages.
    enum Company: Sendable {
        /// The delivery arrived while the channel's prefetch limit was 1.
        case alone
        /// There may be others, and `setLimitedToOne` can change that.
        case shared
        /// `setLimitedToOne` has no effect.
        case uncontrolled
    }

    package enum Event {
        case subscribed
        case delivery(Tag, AMQPReply)
        /// `pull` has found no message.
        case empty
        /// The channel has ended, and the queue takes back its unsettled deliveries.
        case lost
        /// The subscription has ended for good. It must still be closed.
        case failed(HoldfastError)
    }

    package enum Settlement: Sendable {
        case ack
        /// Counts as a failed delivery.
        case reject(requeue: Bool)
        /// Requeues the message, and does not count as a failed delivery.
        case release
    }

    private static let consumer: ByteString = "holdfast"
    private static let maximumPullAttempts = 5

    package var onEvent: ((Event) -> Void)?
    let queue: ByteString
    /// Maximum number of unsettled deliveries; nil if messages come only by `pull`.
    let prefetch: UInt16?
    private let client: AMQPClient
    private let declaration: AMQPMethod?
    private var channel: AMQPChannel?
    private var generation = 0
    private var loop: RetryLoop?
    private var pause: ClientTimer?
    /// Whether a limit for the whole channel allows only one unsettled delivery.
    private var isLimitedToOne: Bool
    /// Value of `Tag.company` for the deliveries that arrive now.
    private var company: Company
    private var isSubscribed = false
    private var isPulling = false
    private var failedPulls = 0
    private var isStopped = false
    /// Whether the present channel has carried an ack or a reject, and whether a lost one has.
    private var hasSettled = (present: false, lost: false)

    /// - Parameters:
    ///   - declaration: method that declares the queue before each subscription.
    ///   - startsWithOne: whether the prefetch count is 1 until `setLimitedToOne` changes that.
    package init(
        _ client: AMQPClient, queue: ByteString, declaration: AMQPMethod? = nil, prefetch: UInt16?,
        startsWithOne: Bool = false
    ) {
        isLimitedToOne = startsWithOne
        company = startsWithOne ? .alone : .uncontrolled
        self.client = client
        self.queue = queue
        self.declaration = declaration
        self.prefetch = prefetch
    }

    var engine: ClientEngine { client.engine }

    /// Subscribes. After a lost channel, a subscription with `prefetch` keeps retrying instead of timing out.
    package func start() {
        guard !isStopped else { return }
        loop = RetryLoop(engine, "consuming queue '\(queue)'", port: .amqp, attempt: subscribe) { [self] result in
            guard let error = result.error else {
                isSubscribed = true
                channel?.onFailure = onFailure
                if exchange(&isPulling, with: false) { pull() }
                onEvent?(.subscribed)
                return
            }
            channel.take()?.close()
            if error.code == .timedOut, generation > 0, prefetch != nil { return start() }
            onEvent?(.failed(error.with(mayBeStored: false)))
        }
    }

    private func subscribe(_ loop: RetryLoop, _ done: @escaping Completion<AMQPReply>) {
        client.connect { [self] result in
            guard loop.isActive else { return }
            result.then(done) { connection in
                let opened = try connection.openChannel()
                channel = opened
                opened.onEvent = onMethod
                guard let prefetch else {
                    return opened.call(declaration ?? .queueDeclare(name: queue, options: .passive), done)
                }
                // An error of these calls also fails the last one.
                if let declaration { opened.call(declaration) { _ in } }
                opened.call(.qos(size: 0, count: prefetch, isGlobal: false)) { _ in }
                // Only a channel's limit can change while its consumer runs. RabbitMQ's quorum queues refuse one.
                if !connection.isHoldfast {
                    isLimitedToOne = false
                    company = .uncontrolled
                }
                if isLimitedToOne { sendLimit() }
                opened.call(.consume(queue: queue, consumer: Self.consumer), done)
            }
        }
    }

    /// Allows one unsettled delivery from now on, or `prefetch` again. This also holds for the next channel.
    func setLimitedToOne(_ isLimited: Bool) {
        guard company != .uncontrolled, isLimited != isLimitedToOne, !isStopped else { return }
        isLimitedToOne = isLimited
        company = .shared
        sendLimit()
    }

    private func sendLimit() {
        let isLimited = isLimitedToOne
        // Deliveries that are under way arrive before the reply.
        channel?.call(.qos(size: 0, count: isLimited ? 1 : 0, isGlobal: true)) { [self] _ in
            if isLimited, isLimitedToOne { company = .alone }
        }
    }

    /// Asks for one message, unless that is under way.
    package func pull() {
        guard !isStopped, !exchange(&isPulling, with: true), isSubscribed, let channel else { return }
        channel.call(.get(queue: queue, noAck: false)) { [self] result in
            switch result {
            case .success(let reply):
                isPulling = false
                failedPulls = 0
                onMethod(reply)
            case .failure(let error):
                failedPulls += 1
                if channel.refusal != nil || failedPulls == Self.maximumPullAttempts { fail(error) }
            }
        }
    }

    private func onMethod(_ reply: AMQPReply) {
        switch reply.method {
        case .deliver(_, let number, _, _, _), .getOk(let number, _, _, _, _):
            engine.counters.recordsReceived += 1
            engine.counters.bytesReceived += reply.body.count + reply.properties.count
            let tag = Tag(generation: generation, number: number, company: company)
            if isStopped { settle(tag, .release) } else { onEvent?(.delivery(tag, reply)) }
        case .getEmpty: onEvent?(.empty)
        case .cancel: fail(HoldfastError(.notFound, "queue '\(queue)' was deleted"))
        default: break
        }
    }

    private func fail(_ error: HoldfastError) {
        stop()
        onEvent?(.failed(error))
    }

    private func onFailure(_ error: HoldfastError) {
        let sizeError = channel?.sizeError
        isSubscribed = false
        generation = generation + 1
        channel = nil
        hasSettled = (false, hasSettled.lost || hasSettled.present)
        onEvent?(.lost)
        guard !isStopped else { return }
        // Each further attempt would count as a failed delivery, until the queue gives the message up.
        if let sizeError { return fail(sizeError) }
        engine.emit(.retry, error.description, ["operation": "consuming queue '\(queue)'"])
        pause = engine.after(engine.backoff(after: 1), start)
    }

    /// Settles a delivery, which must happen at most once. Does nothing if its channel is lost.
    package func settle(_ tag: Tag, _ settlement: Settlement) {
        guard tag.generation == generation else {
            hasSettled.lost = true
            return
        }
        switch settlement {
        case .ack: channel?.send(.ack(tag: tag.number, multiple: false))
        case .reject(let requeue): channel?.send(.reject(tag: tag.number, requeue: requeue))
        case .release: channel?.send(.nack(tag: tag.number, multiple: false, requeue: true))
        }
        hasSettled.present = true
    }

    /// Ends the deliveries. Earlier ones can still be settled.
    package func stop() {
        guard !exchange(&isStopped, with: true) else { return }
        loop?.cancel()
        pause?.cancel()
        if prefetch != nil { channel?.call(.cancel(consumer: Self.consumer)) { _ in } }
    }

    /// Closes the channel. The queue takes back the unsettled messages, and counts a failed delivery for each.
    /// `completion` gets whether all settlements are known to be committed.
    package func close(_ completion: @escaping (Bool) -> Void) {
        stop()
        onEvent = nil
        guard let channel else { return completion(!hasSettled.lost) }
        // Deliveries that are under way arrive before this reply, and are released.
        channel.call(.qos(size: 0, count: 1, isGlobal: false)) { [self] _ in
            channel.close { [self] in completion(!hasSettled.lost && ($0.error == nil || !hasSettled.present)) }
        }
    }
}
