import HoldfastBytes
import HoldfastCompression
import HoldfastLeaderProxy
import HoldfastRecords
import HoldfastRocketMQWire

/// The records of one send, and what the producer wants done with them.
struct DecodedSend: Sendable {
    enum Delay: Equatable {
        /// A delay level, from 1.
        case level(Int)
        case duration(Duration)
        /// A due time, in milliseconds since 1970.
        case until(Int64)
    }

    var records: [NewRecord] = []
    /// Size of the bodies and properties, in bytes.
    var bytes = 0
    /// Cost of the decoding, in units of about one byte decompressed.
    var work: Int = 0
    var delay: Delay?
    /// Whether the message waits for the producer's commit.
    var isHalf = false
}

/// Turns a send into records. It uses no state of the node, so any thread can run it.
struct SendDecoder: Sendable {
    /// Maximum size of a body, before and after decompression, in bytes. The messages of a batch count together.
    static let maximumBodyBytes = 4 << 20
    static let tooLarge = RocketMQError.illegal("the body exceeds \(maximumBodyBytes) bytes")
    /// Maximum number of messages in a batch. Clients give each message an id, so their largest batch has fewer.
    private static let maximumMessages = 1 << 16

    /// Compression of the body; nil if it is unknown.
    let codec: SystemFlags.Codec?
    let isBatch: Bool
    let properties: PropertyList
    let body: ByteSlice
    let envelope: MessageEnvelope
    /// Timestamp of the records, in milliseconds since 1970.
    let timestamp: Int64
    /// Number of the producer's session.
    let sender: UInt64
    /// Whether a zlib body may have the gzip format instead. gRPC has one name for both.
    var acceptsGzip = false

    /// Whether decoding does more than refer to the body, so that its time grows with the body's size.
    var readsBody: Bool { isBatch || isCompressed }
    private var isCompressed: Bool { if case .some(.none) = codec { false } else { true } }

    /// Decodes the send; nil if the body has more than `limit` bytes, or decompresses to more.
    func decode(limit: Int) throws(RocketMQError) -> DecodedSend? {
        guard let (body, blocks) = try plainBody(limit: limit) else { return nil }
        let size = body.count + properties.bytes.count
        var send = DecodedSend(bytes: size, work: size)
        guard isBatch else {
            try add(body, properties, flag: envelope.flag, to: &send)
            if isCompressed, send.delay == nil, !send.isHalf { try keepCompression(blocks, of: body, in: &send) }
            return send
        }
        for message in try BatchMessage.list(from: body, limit: Self.maximumMessages) {
            try add(message.body, message.properties, flag: message.flag, to: &send, isInBatch: true)
        }
        // A client that delays or prepares a whole batch says so in the request's own properties.
        var whole = DecodedSend()
        try add(.empty, properties, flag: 0, to: &whole)
        guard send.delay == nil, whole.delay == nil, !whole.isHalf else {
            throw .illegal("a batch cannot have delayed or half messages")
        }
        return send
    }

    /// Decodes a send of any allowed size.
    func decode() -> Result<DecodedSend, RocketMQError> {
        do {
            return try decode(limit: Self.maximumBodyBytes).map { .success($0) }
                ?? .failure(Self.tooLarge)
        } catch {
            return .failure(error)
        }
    }

    /// Lets the record stay compressed, if that halves its size. Only gzip is readable for all of Kafka's clients, so a
    /// body with another codec is compressed again.
    private func keepCompression(_ given: DeflateBlocks?, of body: ByteSlice, in send: inout DecodedSend)
        throws(RocketMQError)
    {
        guard body.count >= MessageEncoder.minimumCompressedBytes, self.body.count < body.count / 2 else { return }
        if given == nil { send.work += 4 * body.count }
        do throws(CompressionError) {
            let blocks = if let given { given } else { try DeflateBlocks.compress(body) }
            if blocks.bytes.count < body.count / 2 { send.records[0].compressedValue = blocks }
        } catch {
            throw .unavailable("the body cannot be compressed: \(error)")
        }
    }

    private func plainBody(limit: Int) throws(RocketMQError) -> (ByteSlice, DeflateBlocks?)? {
        guard let codec else { throw .illegal("the compression of the body is unknown") }
        guard body.count <= limit else { return nil }
        do throws(CompressionError) {
            switch codec {
            case .none: return (body, nil)
            // A copy frees the rest of the codec's buffer, which is much larger than a small body.
            case .zlib:
                let isGzip = acceptsGzip && body.count > 2 && body.uint16(at: 0) == 0x1f8b
                let (plain, blocks) = try DeflateBlocks.decompress(body, isGzip: isGzip, limit: limit)
                return (plain.detached(), blocks)
            case .lz4: return (try Compression.decompress(body, .lz4, limit: limit).detached(), nil)
            case .zstd: return (try Compression.decompress(body, .zstd, limit: limit).detached(), nil)
            }
        } catch {
            if case .tooLarge = error { return nil }
            throw .illegal("the body cannot be decompressed with \(codec)")
        }
    }

    /// Adds the record of one message. Instructions to the broker are stored, too, unless they have their default.
    /// Consumers read `DELAY`, and clients give a message its transaction id only if it has `TRAN_MSG`.
    private func add(
        _ body: ByteSlice, _ properties: PropertyList, flag: Int32, to send: inout DecodedSend, isInBatch: Bool = false
    ) throws(RocketMQError) {
        var key: ByteSlice?
        var headers: [RecordHeader] = []
        headers.reserveCapacity(4)
        var level: Int64 = 0
        for (name, value) in properties {
            if name.equals("KEYS") {
                key = value.isEmpty ? nil : value
            } else if name.equals("DELAY") {
                level = try Self.number(name, value)
                if level > 0 { headers.append(RecordHeader(name: "DELAY", value: value)) }
            } else if name.equals("TRAN_MSG") {
                guard ByteString(value).lowercased() == "true" else { continue }
                send.isHalf = true
                headers.append(RecordHeader(name: "TRAN_MSG", value: value))
            } else if !name.equals("WAIT") || !value.equals("true") {
                guard let text = ByteString.parse(name.unsafeBytes, slice: { name }) else {
                    throw .illegal("property names must be UTF-8")
                }
                guard !text.hasPrefix(MessageEnvelope.reservedPrefix) else {
                    throw .illegal("property names must not begin with '\(MessageEnvelope.reservedPrefix)'")
                }
                // A consumer's own retry must be stored, whatever a Kafka producer has put into the original.
                if envelope.retryCount == 0, let reason = Self.refusal(ofProperty: name) { throw .illegal(reason) }
                headers.append(RecordHeader(name: text, value: value))
                if let delay = try Self.timer(name, value) { send.delay = delay }
            }
        }
        if level > 0 { send.delay = .level(Int(level)) }
        // A received message still has `TRAN_MSG` in a consumer's own retry, and in a batch that passes it on.
        if envelope.retryCount > 0 || isInBatch { send.isHalf = false }
        if send.isHalf, send.delay != nil { throw .illegal("a half message cannot have a delay") }
        var envelope = envelope
        envelope.flag = flag
        envelope.wasCompressed = isCompressed
        if send.isHalf { envelope.sender = sender }
        headers.append(envelope.header)
        send.records.append(NewRecord(key: key, value: body, headers: headers, timestamp: timestamp))
    }

    /// Reason to refuse a message whose property asks for a feature that Holdfast lacks; nil for other properties.
    private static func refusal(ofProperty name: ByteSlice) -> String? {
        if name.equals("REPLY_TO_CLIENT") { return RocketMQError.noRequestReply }
        if name.equals("TIMER_DEL_UNIQKEY") { return RocketMQError.noRecall }
        if name.equals("_SYS_MSG_PRIORITY_") { return "priorities are not supported; use a topic for each priority" }
        guard name.equals("__LITE_TOPIC") || name.equals("INNER_MULTI_DISPATCH") else { return nil }
        return "lite topics and light message queues are not supported; use ordinary topics or tags"
    }

    /// The delay that one property asks for; nil if it is no such property.
    private static func timer(_ name: ByteSlice, _ value: ByteSlice) throws(RocketMQError) -> DecodedSend.Delay? {
        if name.equals("TIMER_DELAY_SEC") { return .duration(.seconds(try number(name, value))) }
        if name.equals("TIMER_DELAY_MS") { return .duration(.milliseconds(try number(name, value))) }
        guard name.equals("TIMER_DELIVER_MS") || name.equals("__STARTDELIVERTIME") else { return nil }
        return .until(try number(name, value))
    }

    private static func number(_ name: ByteSlice, _ value: ByteSlice) throws(RocketMQError) -> Int64 {
        guard let number = value.decimal else { throw .illegal("the property \(name.text) is not a number") }
        return number
    }
}
