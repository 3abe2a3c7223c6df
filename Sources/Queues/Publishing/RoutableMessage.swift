import HoldfastBytes
import HoldfastRecords

/// A message with all that the queues need to know of it, whatever its protocol is. The code of the protocol makes it.
package struct RoutableMessage {
    /// The message as it is stored. The queues do not look into its properties.
    package var message: QueueMessage
    package let attributes: MessageAttributes
    /// Key of the message's record.
    package let recordKey: ByteSlice?
    /// The message's routing key, and further ones that its consumers can see.
    package var routingKeys: [ByteString]
    /// Further routing keys that consumers cannot see.
    package var hiddenKeys: [ByteString] = []
    /// Values that a headers exchange matches.
    package var headers: FieldTable?

    package init(_ message: QueueMessage, _ attributes: MessageAttributes, recordKey: ByteSlice?, headers: FieldTable?)
    {
        (self.message, self.attributes, self.recordKey, self.headers) = (message, attributes, recordKey, headers)
        routingKeys = [message.routingKey]
    }

    var allKeys: [ByteString] { hiddenKeys.isEmpty ? routingKeys : routingKeys + hiddenKeys }
}

/// The decoded properties of a stored message, in the format of their protocol. The queues decode them only to make
/// a dead letter. The model is the behaviour `mc` of RabbitMQ.
package protocol ProtocolProperties {
    /// Decodes `QueueMessage.properties`.
    init(_ bytes: ByteSlice) throws(DecodeError)

    /// Value for `QueueMessage.properties`.
    var encoded: ByteSlice { get }
    var attributes: MessageAttributes { get }
    var recordKey: ByteSlice? { get }
    var headers: FieldTable? { get }
    /// Routing keys that the message has besides its own; nil if its publisher gave no list of them.
    var extraRoutingKeys: [ByteString]? { get }

    /// Removes the time to live, and tells applications of the event. Returns false if that information does not fit.
    mutating func record(_ event: DeadLetterEvent) -> Bool
    /// Tells applications why the message goes to `dlq.<queue>`, if that information fits.
    mutating func record(_ reason: UnroutedReason)
}

/// A message has become a dead letter.
package struct DeadLetterEvent {
    package let queue: ByteString
    package let reason: DeadLetterReason
    /// Time of the event, in milliseconds since 1970.
    package let time: Int64
    /// Exchange and routing keys with which the message had reached `queue`.
    package let exchange: ByteString
    package let routingKeys: [ByteString]
}

/// A record for a partition of an ordinary topic. The leader gives it its timestamp.
package struct TopicRecord {
    let key: ByteSlice?
    let value: ByteSlice
    let headers: [RecordHeader]

    package init(key: ByteSlice?, value: ByteSlice, headers: [RecordHeader] = []) {
        (self.key, self.value, self.headers) = (key, value, headers)
    }
}
