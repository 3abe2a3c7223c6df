import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords

/// Queue in which a spool (a store-and-forward node) keeps the publishes and declarations of one virtual host, in their
/// order. A spool routes nothing, because only the cluster knows all bindings.
package enum Outbox {
    /// Kind of a record. Its name is the record's key.
    package enum Kind: String, CaseIterable {
        case publish
        /// A publish with the flag `mandatory`.
        case mandatory
        /// A declaration or a binding. The body is the payload of its method frame.
        case method
    }

    package static func name(of host: ByteString) -> QueueName { QueueName(host: host, name: "holdfast.spool.outbox") }

    /// Header that records which publishes of a spool's transaction were unroutable. It is part of the progress
    /// message, the last publish of the transaction.
    ///
    /// The spool sends the header without a value. The cluster fills in one digit for each earlier publish: 1 if the
    /// publish reached no queue, else 0. The header is stored durably, whereas a `basic.return` can be lost with its
    /// connection.
    package static let outcomeHeader: ByteString = "x-holdfast-unrouted"

    /// Header of the progress message with the number of nodes that must have the transaction (`min.insync.replicas`);
    /// 0 if a majority is enough.
    ///
    /// The spool sends the number that its earlier transactions still need, and the cluster raises it for this one. If
    /// fewer nodes get the transaction, it is still committed, but the progress message is returned.
    package static let copiesHeader: ByteString = "x-holdfast-copies"

    /// Header of the progress message with the time at which the spool has confirmed each earlier publish. The windows
    /// of deduplication count from these times. The cluster removes the header.
    package static let timesHeader: ByteString = "x-holdfast-times"

    /// Encodes the value of `timesHeader`: for each time, its distance from the one before in milliseconds (varint).
    package static func value(ofTimes times: [Int64]) -> FieldValue {
        var writer = ByteWriter()
        for (time, before) in zip(times, [0] + times) { writer.varint(time &- before) }
        return .text(ByteString(writer.finish()))
    }

    /// Decodes the value of `timesHeader`; empty if it is malformed.
    static func times(in value: FieldValue) -> [Int64] {
        var reader = ByteReader(ByteSlice(value.text ?? ""))
        var times = [Int64]()
        do {
            while !reader.isAtEnd { times.append((times.last ?? 0) &+ (try reader.varint())) }
            return times
        } catch {
            return []
        }
    }

    /// Returns the value of `copiesHeader`; 0 without that header.
    package static func neededCopies(in properties: MessageProperties) -> Int {
        Int(properties.headers?[copiesHeader]?.integer ?? 0)
    }

    /// Whether this is a progress message whose `outcomeHeader` must be filled in.
    static func asksForOutcome(_ message: QueueMessage, _ properties: MessageProperties) -> Bool {
        properties.headers?[outcomeHeader] == .void && message.exchange.isEmpty
            && message.routingKey.hasPrefix(TopicName.forwarderPrefix)
    }

    /// Makes the outbox's record for a message.
    static func record(of message: QueueMessage, _ kind: Kind) -> RoutableMessage {
        var result = RoutableMessage(message)
        result.recordKey = ByteSlice(utf8: kind.rawValue)
        return result
    }

    /// Returns whether each publish was unroutable, as `outcomeHeader` tells. Empty without that header.
    package static func outcome(in properties: MessageProperties) -> [Bool] {
        properties.headers?[outcomeHeader]?.text?.bytes.map { $0 == UInt8(ascii: "1") } ?? []
    }

    /// Whether `method` is valid as the body of an outbox record of the kind `Kind.method`.
    package static func keeps(_ method: AMQPMethod) -> Bool {
        switch method {
        case .exchangeDeclare(_, _, let options, _): !options.contains(.noWait)
        case .queueDeclare(_, let options, _): options.isDisjoint(with: [.noWait, .exclusive])
        case .queueBind(_, _, _, let noWait, _), .exchangeBind(_, _, _, let noWait, _): !noWait
        default: false
        }
    }
}

/// Methods that a spool handles in its own way.
extension Channel {
    /// Handles the methods that a spool treats specially, and returns false for all other methods. Stores a declaration
    /// for the cluster and replies with success. Refuses consuming, deleting, purging and unbinding.
    func handleInSpool(_ method: AMQPMethod, _ frame: AMQPFrame) throws(AMQPError) -> Bool {
        switch method {
        case .exchangeDeclare(let name, let type, let options, let arguments):
            let kept = AMQPMethod.exchangeDeclare(
                name: name, type: type, options: options.subtracting(.noWait), arguments: arguments)
            keep(options.contains(.passive) ? nil : kept, frame, options.contains(.noWait), .exchangeDeclareOk)
        case .queueDeclare(let name, let options, let arguments):
            if name.isEmpty || options.contains(.exclusive) {
                throw Self.unsupportedInSpool("exclusive or unnamed queues")
            }
            lastQueue = name
            let kept = AMQPMethod.queueDeclare(name: name, options: options.subtracting(.noWait), arguments: arguments)
            let reply = AMQPMethod.queueDeclareOk(name: name, messages: 0, consumers: 0)
            keep(options.contains(.passive) ? nil : kept, frame, options.contains(.noWait), reply)
        case .queueBind(let given, let exchange, let key, let noWait, let arguments):
            let queue = try queueName(given)
            let key = given.isEmpty && key.isEmpty ? queue : key
            let kept = AMQPMethod.queueBind(queue: queue, exchange: exchange, key: key, arguments: arguments)
            keep(kept, frame, noWait, .queueBindOk)
        case .exchangeBind(let destination, let source, let key, let noWait, let arguments):
            let kept = AMQPMethod.exchangeBind(destination: destination, source: source, key: key, arguments: arguments)
            keep(kept, frame, noWait, .exchangeBindOk)
        case .consume, .get: throw Self.unsupportedInSpool("consumers")
        case .exchangeDelete, .exchangeUnbind, .queueDelete, .queueUnbind, .queuePurge:
            throw Self.unsupportedInSpool("deleting, purging or unbinding")
        default: return false
        }
        return true
    }

    /// Stores `method` in the outbox, and sends the reply after the commit unless `noWait` is set. `method` is nil for
    /// a passive declaration, which stores nothing.
    private func keep(_ method: AMQPMethod?, _ frame: AMQPFrame, _ noWait: Bool, _ reply: AMQPMethod) {
        if let method {
            guard session.mayStore(frame) else { return }
            var body = ByteWriter()
            method.encode(into: &body)
            let message = QueueMessage(
                exchange: "", routingKey: "", properties: MessageProperties().encode(), body: body.finish())
            // Use another channel, because the record is neither confirmed nor part of a transaction.
            let own = queueSession.addChannel()
            own.publish(Outbox.record(of: message, .method), [])
            own.close()
        }
        request(.sync) { [self] _ in if !noWait { send(reply) } }
    }

    private static func unsupportedInSpool(_ subject: String) -> AMQPError {
        let text = "this is a spool, which only accepts messages; connect to the cluster for \(subject)"
        return AMQPError(.accessRefused, text, isUnsupported: true)
    }
}
