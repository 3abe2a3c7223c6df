import HoldfastBytes
import HoldfastRecords
import HoldfastRocketMQWire

/// Contents of a message of the `MixedWorkload`, for any protocol.
package struct MixedMessage {
    package let number: Int
    package let body: ByteSlice
    /// Headers or properties of the application. One is the `message-id`.
    let headers: [(name: ByteString, value: ByteString)]
    /// Time of a Kafka record, in milliseconds since 1970.
    let timestamp: Int64

    /// Tag by which the groups of a `SubscriptionPlan` filter.
    var tag: ByteString { "t\(number % 4)" }
    /// Id that RocketMQ's clients give each message. A duplicate has its own.
    var uniqueKey: ByteString { "M\(number)" }

    /// Adds the message as a Kafka record.
    package func append(to builder: inout RecordBatchBuilder) {
        let all = (headers + [("TAGS", tag)]).map { RecordHeader(name: $0.name, value: ByteSlice($0.value)) }
        builder.append(key: ByteSlice(utf8: "\(number)"), value: body, headers: all, timestamp: timestamp)
    }

    /// Returns the properties for RocketMQ's remoting protocol, with `extras` after the message's own.
    package func properties(adding extras: [(name: ByteString, value: ByteString)] = []) -> PropertyList {
        var writer = PropertyWriter()
        for (name, value) in headers + [("UNIQ_KEY", uniqueKey), ("KEYS", "\(number)"), ("TAGS", tag)] + extras {
            writer.add(name, value)
        }
        return writer.finish()
    }
}

/// A `MixedMessage` with what AMQP's `basic.publish` needs.
package struct MixedPublication {
    package let message: MixedMessage
    package let exchange: ByteString
    package let key: ByteString
    package let properties: MessageProperties
}
