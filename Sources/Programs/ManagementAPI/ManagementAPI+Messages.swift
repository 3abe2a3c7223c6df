import HoldfastAMQPWire
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastDefinitions
import HoldfastDigests
import HoldfastMonitoring
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastSystemIO

/// Publishing and getting messages.
extension ManagementAPI {
    /// `get` takes no further message once it has this many, or this many bytes.
    private static let getLimit = (messages: 1000, bytes: 4 << 20)

    private static var textProperties: [(name: String, path: WritableKeyPath<MessageProperties, ByteString?>)] {
        [
            ("content_type", \.contentType), ("content_encoding", \.contentEncoding), ("reply_to", \.replyTo),
            ("correlation_id", \.correlationID), ("expiration", \.expiration), ("message_id", \.messageID),
            ("type", \.type), ("user_id", \.userID), ("app_id", \.appID), ("cluster_id", \.clusterID),
        ]
    }

    func publish(_ call: ManagementCall) throws(AdminError) {
        let fields = call.fields
        let key = try call.fields.name("routing_key")
        replica.compute({ Result { () throws(AdminError) in try Self.content(fields) } }) { [self] result in
            call.attempt { () throws(AdminError) in
                let (properties, body) = try result.get()
                let message = QueueMessage(
                    exchange: call.exchange.name, routingKey: key, properties: properties, body: body)
                let queues = try QueueCall(call, self) { queues throws(AMQPError) in
                    try queues.publish(message) { isRouted in
                        if let isRouted { return call.send(["routed": isRouted] as Document) }
                        call.fail(.badRequest("Unable to publish message. Check queue limits and min.insync.replicas."))
                    }
                }
                // RabbitMQ reports a missing permission as a bad request here.
                queues.onFailure = { call.fail($0.status == 401 ? .badRequest($0.message) : $0) }
            }
        }
    }

    private static func content(
        _ fields: DefinitionFields
    ) throws(AdminError) -> (properties: ByteSlice, body: ByteSlice) {
        guard let given = fields["properties"].map({ DefinitionFields($0, isMessage: true) }) else {
            throw .badRequest("'properties' is missing")
        }
        var properties = MessageProperties()
        for (name, path) in textProperties where given[name] != nil { properties[keyPath: path] = try given.name(name) }
        if given["headers"] != nil { properties.headers = try given.table("headers") }
        properties.deliveryMode = try given.number("delivery_mode", in: 0...255).map { UInt8($0) }
        properties.priority = try given.number("priority", in: 0...255).map { UInt8($0) }
        properties.timestamp = try given.number("timestamp").map { UInt64($0) }
        let payload = try fields.text("payload")
        let encoding = try fields.text("payload_encoding")
        if encoding == "string" { return (properties.encode(), ByteSlice(payload)) }
        if encoding == "base64", let body = Base64.decode(payload.description) { return (properties.encode(), body) }
        throw .badRequest("'payload_encoding' must be string or base64, and match the payload")
    }

    /// Takes messages, and settles all of them at the end. After an earlier failure, they return to their queue.
    func getMessages(_ call: ManagementCall) throws(AdminError) {
        let modes: [ByteString: Disposition] = [
            "ack_requeue_true": .requeue, "reject_requeue_true": .requeue, "ack_requeue_false": .ack,
            "reject_requeue_false": .reject,
        ]
        let encoding = try call.fields.text("encoding")
        let length = try call.fields.number("truncate") ?? .max
        guard let settlement = modes[try call.fields.text("ackmode")], let count = try call.fields.number("count"),
            encoding == "auto" || encoding == "base64"
        else { throw .badRequest("'ackmode', 'count' or 'encoding' is missing or invalid") }
        try requireRateQuota(.consumerByteRate, of: call.user)
        let deadline = context.loop.now + Self.leaderTimeout / 2
        var taken: [QueueCall.Taken] = []
        var bytes = 0
        func settle(_ queues: QueueCall) {
            let respond = { [self, taken] in
                replica.compute({ Self.response(taken, length: length, asText: encoding == "auto") }, call.respond)
            }
            // The messages may be gone even if the commit is not confirmed, so the caller gets them in both cases.
            if !taken.isEmpty { queues.onFailure = { _ in respond() } }
            queues.finish(settling: call.http?.reply.isAwaited == true ? settlement : .requeue, then: respond)
        }
        func take(_ queues: QueueCall) {
            // A timeout would count as a failed delivery of the messages that are taken already.
            let delay: Duration = taken.isEmpty ? .zero : queues.rateQuotaDelay
            guard taken.count < min(count, Self.getLimit.messages), bytes < Self.getLimit.bytes,
                context.loop.now + delay < deadline
            else { return settle(queues) }
            queues.get(from: call.name) { next in
                guard let next else { return settle(queues) }
                taken.append(next)
                bytes += next.bytes
                take(queues)
            }
        }
        try QueueCall(call, self) { take($0) }
    }

    private static func response(_ messages: [QueueCall.Taken], length: Int, asText: Bool) -> HTTPResponse {
        let rows = messages.map { taken -> String in
            let message = taken.message
            let body = message.body.slice(0, min(length, message.body.count))
            let text = asText ? String(validating: body.array, as: UTF8.self) : nil
            let row: Document = [
                "payload_bytes": message.body.count, "redelivered": taken.isRedelivered,
                "exchange": message.exchange.messageText, "routing_key": message.routingKey.messageText,
                "message_count": taken.remaining,
                "properties": document(properties: message.properties),
                "payload": text ?? Base64.encode(body),
                "payload_encoding": text == nil ? "base64" : "string",
            ]
            return row.jsonValue.encoded
        }
        return .json("[" + rows.joined(separator: ",") + "]")
    }

    private static func document(properties bytes: ByteSlice) -> Document {
        let properties: MessageProperties
        do { properties = try MessageProperties(bytes) } catch { return ["error": "\(error)"] }
        let others: Document = [
            "headers": properties.headers?.json(text: \.messageText), "delivery_mode": properties.deliveryMode,
            "priority": properties.priority, "timestamp": properties.timestamp,
        ]
        let texts = textProperties.map { (ByteString($0.name), (properties[keyPath: $0.path]?.messageText).jsonValue) }
        return Document((others.members + texts).filter { $0.1 != .null })
    }
}

extension DefinitionFields {
    /// A whole number, which may be written as a text; nil if it is missing.
    func number(_ key: String, in range: ClosedRange<Int> = 0...Int.max) throws(AdminError) -> Int? {
        guard let value = self[key] else { return nil }
        if let number = Int(value.text ?? value.int?.description ?? ""), range.contains(number) { return number }
        throw .badRequest("'\(key)' is not a number from \(range.lowerBound) to \(range.upperBound)")
    }
}
