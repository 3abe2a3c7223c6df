import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastDigests
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQWire

/// Turns the records of one partition into messages. It never fails, so no record can stall a consumer.
///
/// A key or a header that a property cannot hold arrives in base64, as the property `NAME.base64`. If something does
/// not fit into a message at all, the property `HOLDFAST_OMITTED` says so. The record itself stays as it is.
struct MessageEncoder {
    /// Maximum size of a body, in bytes. Java clients close the connection at a frame of 16 MiB.
    static let maximumBodyBytes = 15 << 20
    /// Size from which a body is worth compressing, in bytes. It is the default of Java's producer.
    static let minimumCompressedBytes = 4 << 10
    static let omissionProperty: ByteString = "HOLDFAST_OMITTED"
    /// Value of the property `MSG_REGION`. Java 5 drops the consumer's trace of a message without a region.
    static let region: ByteString = "DefaultRegion"
    /// Properties that clients need for their own work. They come first, so that they always fit.
    private static let essentials: [ByteString] = ["TAGS", "UNIQ_KEY", "RETRY_TOPIC", "ORIGIN_MESSAGE_ID", "PGROUP"]
    /// Headers that show that a message has waited for a delay or for its commit.
    private static let pendingMarks: [ByteString] = [
        "DELAY", "TRAN_MSG", "TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TIMER_DELIVER_MS",
    ]

    let topic: RocketMQTopic
    let key: PartitionKey
    let storeHost: MessageHost
    /// Topic that a consumer has asked for, if it gets retries instead. Each arrives under its original's topic.
    private var requested: RocketMQTopic?

    init(_ topic: RocketMQTopic, _ key: PartitionKey, _ storeHost: MessageHost) {
        self.topic = topic
        self.key = key
        self.storeHost = storeHost
    }

    /// Makes the encoder for a part of the answer to `take`, which has asked for `topic`.
    init(_ topic: RocketMQTopic, _ key: PartitionKey, _ storeHost: MessageHost, answering take: TakeRequest) {
        let isRetry = key.topic != take.sources[0].topic
        self.init(isRetry ? RocketMQTopic(retriesOf: take.group) : topic, key, storeHost)
        if isRetry { requested = topic }
    }

    /// Number of failed deliveries before the message was copied to the retry topic; 0 unless a retry is delivered in
    /// place of a message of the requested topic.
    func earlierFailures(of message: StoredMessage) -> UInt32 { requested == nil ? 0 : UInt32(message.reconsumeTimes) }

    /// `zlibBody` is the record's value in the zlib format, if it is stored that way.
    func append(_ record: Record, zlibBody: ByteSlice? = nil, to writer: inout ByteWriter) {
        var sent = record
        sent.value = zlibBody ?? record.value
        var message = message(sent)
        if zlibBody != nil { message.systemFlags = .zlib }
        message.encode(into: &writer)
    }

    func message(_ record: Record) -> StoredMessage { message(record, receipt: nil) }

    /// `receipt` becomes the property `POP_CK`, instead of one that the record may have.
    func message(_ record: Record, receipt: ByteString?) -> StoredMessage {
        let hasRoom = record.value?.count ?? 0 <= Self.maximumBodyBytes
        let body = hasRoom ? record.value ?? .empty : .empty
        let envelope = MessageEnvelope(of: record, in: topic)
        let own = pendingProperties(of: record, envelope)
        var properties = Self.properties(of: record, receipt, own, omitted: hasRoom ? nil : "body")
        if !properties.isComplete {
            properties = Self.properties(of: record, receipt, own, omitted: hasRoom ? "properties" : "body,properties")
        }
        var message = StoredMessage(
            topic: topic.name, partition: Int32(key.partition), offset: record.offset,
            locator: Locator(key, offset: record.offset).rawValue, body: body, bodyCRC: Zlib.crc32(body),
            properties: properties.list)
        message.flag = envelope.flag
        message.reconsumeTimes = envelope.retryCount
        message.bornTimestamp = envelope.bornTimestamp
        message.bornHost = MessageHost(ipv4: envelope.bornAddress)
        message.storeTimestamp = record.timestamp
        message.storeHost = storeHost
        if let requested {
            let origin = record.headers.last { $0.name == "RETRY_TOPIC" }?.value.map { ByteString($0) }
            message.topic =
                (origin.flatMap { RocketMQTopic(storedName: $0.replacing("%", with: ".")) } ?? requested).name
        }
        return message
    }

    /// Compresses the body of a record's message again if its producer has sent it compressed. This takes long for a
    /// large body, so the event loop must not do it for one.
    func restoreCompression(of message: inout StoredMessage, from record: Record) throws(CompressionError) {
        guard message.body.count >= Self.minimumCompressedBytes, MessageEnvelope(of: record, in: topic).wasCompressed
        else { return }
        message.body = try Zlib.compress(message.body)
        message.bodyCRC = Zlib.crc32(message.body)
        message.systemFlags = .zlib
    }

    /// Properties that RocketMQ leaves in a retry, a delayed message or a half message. They replace stored ones.
    /// Applications read `REAL_TOPIC` to tell a retry from a duplicate. A dead letter has no delay, so that an
    /// application can send it again at once.
    private func pendingProperties(of record: Record, _ envelope: MessageEnvelope) -> [(ByteString, ByteString)] {
        if topic.holdsDeadLetters, let group = topic.group {
            guard envelope.retryCount > 1 else { return [("DELAY", "0")] }
            return [("DELAY", "0"), ("REAL_TOPIC", RocketMQTopic(retriesOf: group).name), ("REAL_QID", "0")]
        }
        guard topic.holdsRetries || record.headers.contains(where: { Self.pendingMarks.contains($0.name) }) else {
            return []
        }
        return [("REAL_TOPIC", topic.name), ("REAL_QID", "\(key.partition)")]
    }

    private static func properties(
        of record: Record, _ receipt: ByteString?, _ own: [(name: ByteString, value: ByteString)], omitted: ByteString?
    ) -> (list: PropertyList, isComplete: Bool) {
        var writer = PropertyWriter()
        var isComplete = !record.lacksHeaders
        // A record may have megabytes of headers, and each attempt costs time.
        var budget = 8 * PropertyList.maximumBytes
        func add(_ name: ByteString, _ value: ByteSlice) {
            let size = name.count + value.count
            guard size <= min(budget, PropertyList.maximumBytes) else {
                isComplete = false
                return
            }
            budget -= size
            let isAdded = isText(value) ? writer.add(name, value) : writer.add("\(name).base64", Base64.encode(value))
            if !isAdded { isComplete = false }
        }
        if let omitted { writer.add(omissionProperty, omitted) }
        if let receipt { writer.add("POP_CK", receipt) }
        // Clients take the last of several properties with one name.
        for name in essentials {
            if let header = record.headers.last(where: { $0.name == name }) { add(name, header.value ?? .empty) }
        }
        if let key = record.key { add("KEYS", key) }
        for header in record.headers where !essentials.contains(header.name) {
            if header.name.starts(with: MessageEnvelope.reservedPrefix) { continue }
            if receipt != nil, header.name == "POP_CK" { continue }
            if own.contains(where: { $0.name == header.name }) { continue }
            if record.key == nil || header.name != "KEYS" { add(header.name, header.value ?? .empty) }
        }
        for (name, value) in own { writer.add(name, value) }
        if !record.headers.contains(where: { $0.name == "MSG_REGION" }) { writer.add("MSG_REGION", region) }
        if !record.headers.contains(where: { $0.name == "CLUSTER" }) { writer.add("CLUSTER", Routes.clusterName) }
        return (writer.finish(), isComplete)
    }

    /// Whether `value` is UTF-8 without the separators of a property list.
    private static func isText(_ value: ByteSlice) -> Bool {
        value.withUnsafeBytes { bytes in
            bytes.allSatisfy { $0 > 2 && $0 < 0x80 }
                || !bytes.contains { $0 == 1 || $0 == 2 } && String(field: value) != nil
        }
    }
}
