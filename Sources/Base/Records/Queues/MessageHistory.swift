import HoldfastBytes

/// Facts that the broker has recorded about a message since it was published. They are stored in the record header
/// `hf.history`, which no client can write. The broker does not rely on the header `x-death`, because clients can set
/// it.
package struct MessageHistory: Equatable, Sendable {
    /// The queue, exchange and routing key that a message had before it became a dead letter.
    package struct Origin: Equatable, Sendable {
        package let queue: ByteString
        package let exchange: ByteString
        package let routingKey: ByteString
        package let keysAreDenied: Bool

        package init(queue: ByteString, exchange: ByteString, routingKey: ByteString, keysAreDenied: Bool) {
            self.queue = queue
            self.exchange = exchange
            self.routingKey = routingKey
            self.keysAreDenied = keysAreDenied
        }
    }

    /// User whose rate quota pays for the dead letters of the message; empty if the publisher had none.
    package var payer: ByteString = ""
    /// True if the user who chose the routing keys may not write to queues with these names. Dead letters then cannot
    /// reach those queues through the default exchange.
    package var keysAreDenied = false
    /// Upper bound for the number of dead letters made from this message since a consumer last rejected it. Each
    /// dead-lettering multiplies this value by the number of target queues.
    package var copies: UInt32 = 1
    /// Queues that have dead-lettered the message since a consumer last rejected it; at most 255.
    package var visited: [ByteString] = []
    /// Routing keys that consumers cannot see, such as those of AMQP's header `BCC`; at most 1,000.
    package var hiddenKeys: [ByteString] = []
    /// Whether a dead-letter routing key has replaced the additional keys (`CC`) that are still in the properties.
    package var ignoresExtraKeys = false
    /// Source of a dead letter; nil if the message is not a dead letter.
    package var origin: Origin?
    /// Whether the message was a dead letter, and a redrive has returned it to its queue.
    package var wasRedriven = false

    package init() {}

    /// Decodes a history. Format: `payer`, `keysAreDenied`, `copies` (u32), `visited` (count u8), `hiddenKeys` (count
    /// u16), flags (1: `ignoresExtraKeys`, 2: `wasRedriven`), the optional `origin`.
    package init(_ bytes: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(bytes)
        payer = try reader.longString()
        keysAreDenied = try reader.uint8() != 0
        copies = try reader.uint32()
        for _ in 0..<(try reader.uint8()) { visited.append(try reader.shortString()) }
        for _ in 0..<(try reader.uint16()) { hiddenKeys.append(try reader.shortString()) }
        let flags = try reader.uint8()
        ignoresExtraKeys = flags & 1 != 0
        wasRedriven = flags & 2 != 0
        if try reader.uint8() != 0 {
            origin = Origin(
                queue: try reader.shortString(), exchange: try reader.shortString(),
                routingKey: try reader.shortString(), keysAreDenied: try reader.uint8() != 0)
        }
        try reader.requireEnd()
    }

    package func encode() -> ByteSlice {
        var writer = ByteWriter(capacity: 64)
        writer.longString(payer)
        writer.uint8(keysAreDenied ? 1 : 0)
        writer.uint32(copies)
        writer.uint8(UInt8(clamping: visited.count))
        for name in visited.suffix(255) { writer.shortString(name) }
        writer.uint16(UInt16(hiddenKeys.count))
        for key in hiddenKeys { writer.shortString(key) }
        writer.uint8((ignoresExtraKeys ? 1 : 0) | (wasRedriven ? 2 : 0))
        writer.uint8(origin == nil ? 0 : 1)
        if let origin {
            for name in [origin.queue, origin.exchange, origin.routingKey] { writer.shortString(name) }
            writer.uint8(origin.keysAreDenied ? 1 : 0)
        }
        return writer.finish()
    }
}
