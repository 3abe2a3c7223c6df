import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// A message and the data that routing needs, independent of its protocol. The protocol's gateway creates it.
package struct RoutableMessage {
    /// The message as it is stored. The queues do not look into its properties.
    package var message: QueueMessage
    package var attributes = MessageAttributes()
    /// Key of the message's record.
    package var recordKey: ByteSlice?
    /// Further routing keys that consumers can see.
    package var extraKeys: [ByteString] = []
    /// Further routing keys that consumers cannot see.
    package var hiddenKeys: [ByteString] = []

    package init(_ message: QueueMessage) { self.message = message }

    var hasFurtherKeys: Bool { !extraKeys.isEmpty || !hiddenKeys.isEmpty }
    var allKeys: [ByteString] { hasFurtherKeys ? [message.routingKey] + extraKeys + hiddenKeys : [message.routingKey] }
}

/// The decoded properties of a stored message, in the format of their protocol. The queues decode them only for a dead
/// letter or a headers exchange. This is modelled on RabbitMQ's message container (`mc`).
package protocol ProtocolProperties {
    /// Decodes `QueueMessage.properties`.
    init(_ bytes: ByteSlice) throws(DecodeError)

    /// Value for `QueueMessage.properties`.
    var encoded: ByteSlice { get }
    var attributes: MessageAttributes { get }
    var recordKey: ByteSlice? { get }
    var headers: FieldTable? { get }
    var routing: RoutingProperties { get }
    /// Whether the publisher has asked for the message to be kept on disk; nil if it has not said.
    var isPersistent: Bool? { get }
    /// Name of the queue for a reply; nil if the message is no request.
    var replyTo: ByteString? { get }
    /// Additional routing keys, such as those of AMQP's header `CC`; nil if the publisher gave none.
    var extraRoutingKeys: [ByteString]? { get }

    /// Removes the time to live, and adds the event to the headers. Returns false if the headers would be too large.
    mutating func record(_ event: DeadLetterEvent) -> Bool
    /// Adds a header that says why the message goes to `dlq.<queue>`, unless the headers would be too large. Nil
    /// removes that header.
    mutating func record(_ reason: Obstacle?)
    /// Records that the message has waited, so that no exchange delays it again.
    mutating func endDelay()
    /// Number of copies that a forwarder's earlier transactions still need, as its progress message says; 0 if none.
    var neededCopies: Int { get }
    /// Removes and returns the times that a forwarder's progress message lists, in milliseconds since 1970.
    mutating func takeAcknowledgementTimes() -> [Int64]
    /// Fills in the headers of a forwarder's progress message.
    mutating func record(unrouted: [Bool], neededCopies: Int)

    /// Text with which the protocol's clients expect `error`.
    static func text(for error: QueueError) -> String
}

/// Describes when and why a message became a dead letter.
package struct DeadLetterEvent {
    package let queue: ByteString
    package let reason: DeadLetterReason
    /// Time of the event, in milliseconds since 1970.
    package let time: Int64
    /// Exchange and routing keys with which the message had reached `queue`.
    package let exchange: ByteString
    package let routingKeys: [ByteString]
    /// Whether this is the first such event since the message was published.
    package let isFirst: Bool
}

/// Reason why a message leaves its queue without an acknowledgement.
package enum DeadLetterReason: Sendable {
    case rejected, expired, maximumLength, deliveryLimit
    /// The message is a Kafka record that cannot be converted, or its properties are too large for a consumer.
    case undeliverable

    /// Whether the reason is a time to live or a length limit. Only such dead letters may be dropped if they have no
    /// target.
    var isLimit: Bool { self == .expired || self == .maximumLength }
}
