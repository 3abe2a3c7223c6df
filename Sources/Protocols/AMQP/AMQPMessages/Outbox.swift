import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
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
    package static func asksForOutcome(_ message: QueueMessage, _ properties: MessageProperties) -> Bool {
        properties.headers?[outcomeHeader] == .void && message.exchange.isEmpty
            && message.routingKey.hasPrefix(TopicName.forwarderPrefix)
    }

    /// Makes the outbox's record for a message.
    package static func record(of message: QueueMessage, _ kind: Kind) -> RoutableMessage {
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
