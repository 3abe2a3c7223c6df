import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords

/// Publishes messages in order, and retries them until they are confirmed.
///
/// It has its own connection, because a node stops reading a connection whose messages it cannot take.
package final class PublisherMachine: ClientService, @unchecked Sendable {
    /// One message, from its acceptance to its outcome.
    package final class Publication {
        fileprivate var message: QueueMessage
        fileprivate let isMandatory: Bool
        fileprivate let size: Int
        fileprivate let acceptedAt: Instant
        fileprivate var completion: Completion<Void>?
        fileprivate var timer: ClientTimer?
        /// Whether the message is on the present channel without a confirm.
        fileprivate var isInFlight = false
        fileprivate var isReturned = false
        /// Whether an earlier connection may have delivered the message.
        fileprivate var mayBeStored = false

        fileprivate init(
            _ message: QueueMessage, isMandatory: Bool, at time: Instant, _ completion: @escaping Completion<Void>
        ) {
            self.message = message
            self.isMandatory = isMandatory
            acceptedAt = time
            self.completion = completion
            size = message.body.count + message.properties.count
        }
    }

    /// Limits for the messages in flight. Further messages wait, and only as long as their callers do.
    private static let limit = (messages: 4_096, bytes: 8 << 20)

    private let client: AMQPClient
    private var channel: AMQPChannel?
    /// Whether a channel is open, or an attempt to open one is under way or due.
    private var isStarted = false
    private var waiting = Deque<Publication>()
    /// Messages on the channel, beginning with the delivery tag `firstTag`.
    private var sent = Deque<Publication>()
    private var firstTag: UInt64 = 1
    private var sentBytes = 0
    /// Messages that have got a nack in this turn.
    private var nacked: [Publication] = []
    /// Maximum count of `sent`. A refusal sets it to 1, which singles out the refused message. Each confirm adds 1.
    private var window = limit.messages
    /// Count and size of the messages without an outcome.
    private var pending = (count: 0, bytes: 0)
    private var failures = 0
    private var lastError: HoldfastError?
    private var isClosing = false

    package init(_ engine: ClientEngine) { client = AMQPClient(engine) }

    private var engine: ClientEngine { client.engine }

    /// Accepts a message. It has its outcome within `ClientSettings.operationTimeout`.
    @discardableResult
    package func publish(
        _ message: QueueMessage, isMandatory: Bool, _ completion: @escaping Completion<Void>
    ) -> Publication {
        let entry = Publication(message, isMandatory: isMandatory, at: engine.now, completion)
        pending = (pending.count + 1, pending.bytes + entry.size)
        entry.timer = engine.after(engine.operationTimeout) { [self] in
            finish(entry, .timedOut("publishing a message", cause: channel?.connection.blockage ?? lastError))
        }
        if isClosing { finish(entry, .shutDown) } else { waiting.append(entry) }
        sendWaiting()
        return entry
    }

    /// Gives a message its outcome, unless it has one. The message is not sent afterwards.
    func finish(_ entry: Publication, _ error: HoldfastError?) {
        guard let completion = entry.completion.take() else { return }
        entry.timer?.cancel()
        if !entry.isInFlight { entry.message = .empty }
        pending = (pending.count - 1, pending.bytes - entry.size)
        if waiting.count > 2 * pending.count { waiting.removeAll { $0.completion == nil } }
        if isClosing, pending.count == 0 { engine.after(.zero) { self.abort(.shutDown) } }
        if let error {
            engine.counters.recordsFailed += 1
            return completion(.failure(error.with(mayBeStored: entry.mayBeStored || entry.isInFlight)))
        }
        engine.counters.recordsSent += 1
        engine.counters.bytesSent += entry.size
        completion(.success(()))
    }

    private func sendWaiting() {
        if !isStarted, !waiting.isEmpty { return start() }
        while let channel, sent.count < window, sentBytes < Self.limit.bytes, let entry = waiting.popFirst() {
            guard entry.completion != nil else { continue }
            entry.isInFlight = true
            entry.isReturned = false
            sentBytes = sentBytes + entry.size
            sent.append(entry)
            channel.publish(entry.message, isMandatory: entry.isMandatory)
        }
    }

    private func start() {
        isStarted = true
        client.connect { [self] result in
            do throws(HoldfastError) {
                channel = try result.get().openChannel()
            } catch {
                return onFailure(error)
            }
            channel?.onEvent = onEvent
            channel?.onFailure = onFailure
            channel?.send(.confirmSelect(noWait: true))
            sendWaiting()
        }
    }

    private func onEvent(_ event: AMQPReply) {
        switch event.method {
        case .ack(let tag, let multiple): confirm(tag, multiple: multiple, isAccepted: true)
        case .nack(let tag, let multiple, _): confirm(tag, multiple: multiple, isAccepted: false)
        case .returned(_, _, let exchange, let key):
            // A return has no tag. It precedes its confirm, and the node may have removed the header `BCC`.
            let candidates = sent.lazy.filter {
                $0.isInFlight && $0.isMandatory && !$0.isReturned && $0.message.exchange == exchange
                    && $0.message.routingKey == key && $0.message.body == event.body
            }
            (candidates.first { $0.message.properties == event.properties } ?? candidates.first)?.isReturned = true
        default: break
        }
    }

    private func confirm(_ tag: UInt64, multiple: Bool, isAccepted: Bool) {
        guard tag >= firstTag, tag - firstTag < sent.count else { return }
        let last = Int(tag - firstTag)
        for entry in Array(sent[(multiple ? 0 : last)...last]) where entry.isInFlight {
            entry.isInFlight = false
            window = min(window + 1, Self.limit.messages)
            if isAccepted {
                failures = 0
                lastError = nil
                finish(entry, entry.isReturned ? .unroutable(entry.message) : nil)
                continue
            }
            // Other queues may have the message, so a retry for a full queue would add copies there. But a node
            // without a leader also sends nacks, and ends the connection in the same turn.
            entry.mayBeStored = true
            nacked.append(entry)
            if nacked.count == 1 { engine.after(.zero, failNacked) }
        }
        while sent.first?.isInFlight == false {
            firstTag = firstTag + 1
            sentBytes = sentBytes - sent.removeFirst().size
        }
        sendWaiting()
    }

    private func failNacked() {
        let error = HoldfastError.temporary("the message was refused: a queue is full, or too few nodes are reachable")
        for entry in exchange(&nacked, with: []) { finish(entry, error) }
    }

    private func onFailure(_ error: HoldfastError) {
        let unconfirmed = sent.takeAll().filter(\.isInFlight)
        let isRefusal = channel.take()?.refusal != nil
        firstTag = 1
        sentBytes = 0
        for entry in ((isRefusal ? [] : exchange(&nacked, with: [])) + unconfirmed).reversed() {
            // Before a refusal, the node confirms all that it has stored.
            entry.isInFlight = false
            entry.mayBeStored = entry.mayBeStored || !isRefusal
            if entry.completion != nil { waiting.prepend(entry) }
        }
        var pause = Duration.zero
        if isRefusal, !unconfirmed.isEmpty {
            window = 1
            if unconfirmed.count == 1 { finish(unconfirmed[0], error) }
        } else if error.isRetriable {
            pause = engine.backoff(after: failures)
            failures = failures + 1
            lastError = error
            while let entry = waiting.first, engine.isWrongAddress(error, of: .amqp, since: entry.acceptedAt) {
                finish(waiting.removeFirst(), .noBroker(cause: error))
            }
            if !waiting.isEmpty { engine.emit(.retry, error.description, ["operation": "publishing a message"]) }
        } else {
            for entry in waiting.takeAll() { finish(entry, error) }
        }
        engine.after(pause) { [self] in
            isStarted = false
            sendWaiting()
        }
    }

    package func beginShutdown() {
        isClosing = true
        if pending.count == 0 { abort(.shutDown) }
    }

    package func abort(_ error: HoldfastError) {
        isClosing = true
        for entry in nacked + sent + waiting { finish(entry, error) }
        client.disconnect()
        engine.remove(self)
    }

    package func report(to statistics: inout Statistics) { statistics.bufferedBytes += pending.bytes }
}

extension HoldfastError {
    fileprivate static func unroutable(_ message: QueueMessage) -> Self {
        if message.exchange.isEmpty { return Self(.unroutable, "there is no queue '\(message.routingKey)'") }
        return Self(.unroutable, "exchange '\(message.exchange)' has no queue for the key '\(message.routingKey)'")
    }
}
