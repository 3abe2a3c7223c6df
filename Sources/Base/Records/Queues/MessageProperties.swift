import HoldfastBytes

/// Properties of a message in AMQP 0-9-1 (class `basic`). Format: flags (u16), whose highest bit stands for the first
/// property; then the properties whose bits are set.
package struct MessageProperties: Equatable, Sendable {
    package var contentType: ByteString?
    package var contentEncoding: ByteString?
    package var headers: FieldTable?
    package var deliveryMode: UInt8?
    package var priority: UInt8?
    package var correlationID: ByteString?
    package var replyTo: ByteString?
    /// Time to live in milliseconds, as decimal digits.
    package var expiration: ByteString?
    package var messageID: ByteString?
    /// Seconds since 1970.
    package var timestamp: UInt64?
    package var type: ByteString?
    package var userID: ByteString?
    package var appID: ByteString?
    package var clusterID: ByteString?

    package init() {}

    /// Decodes the properties. Throws if `bytes` is too short, or has bytes left over.
    package init(_ bytes: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let flags = try reader.uint16()
        guard flags & 3 == 0 else { throw .badValue("property flags", Int64(flags)) }
        if flags & 0x8000 != 0 { contentType = try reader.shortString() }
        if flags & 0x4000 != 0 { contentEncoding = try reader.shortString() }
        if flags & 0x2000 != 0 { headers = try FieldTable(from: &reader) }
        if flags & 0x1000 != 0 { deliveryMode = try reader.uint8() }
        if flags & 0x0800 != 0 { priority = try reader.uint8() }
        if flags & 0x0400 != 0 { correlationID = try reader.shortString() }
        if flags & 0x0200 != 0 { replyTo = try reader.shortString() }
        if flags & 0x0100 != 0 { expiration = try reader.shortString() }
        if flags & 0x0080 != 0 { messageID = try reader.shortString() }
        if flags & 0x0040 != 0 { timestamp = try reader.uint64() }
        if flags & 0x0020 != 0 { type = try reader.shortString() }
        if flags & 0x0010 != 0 { userID = try reader.shortString() }
        if flags & 0x0008 != 0 { appID = try reader.shortString() }
        if flags & 0x0004 != 0 { clusterID = try reader.shortString() }
        try reader.requireEnd()
    }

    /// Whether encoded properties have no `headers`, `replyTo`, `expiration` or `userID`. Only these four are checked
    /// or changed at a publish, so the others need no decoding.
    package static func areOpaque(_ bytes: ByteSlice) -> Bool {
        bytes.count >= 2 && bytes.uint16(at: 0) & (0x2000 | 0x0200 | 0x0100 | 0x0010) == 0
    }

    /// Whether encoded properties have `replyTo`.
    package static func haveReplyTo(_ bytes: ByteSlice) -> Bool {
        bytes.count >= 2 && bytes.uint16(at: 0) & 0x0200 != 0
    }

    package func encode() -> ByteSlice {
        var writer = ByteWriter()
        var flags: UInt16 = 0
        var bit: UInt16 = 0x8000
        func put<Value>(_ value: Value?, _ write: (Value) -> Void) {
            if let value {
                flags |= bit
                write(value)
            }
            bit >>= 1
        }
        writer.uint16(0)
        for text in [contentType, contentEncoding] { put(text) { writer.shortString($0) } }
        put(headers) { $0.encode(into: &writer) }
        for number in [deliveryMode, priority] { put(number) { writer.uint8($0) } }
        for text in [correlationID, replyTo, expiration, messageID] { put(text) { writer.shortString($0) } }
        put(timestamp) { writer.uint64($0) }
        for text in [type, userID, appID, clusterID] { put(text) { writer.shortString($0) } }
        writer.patch(flags, at: 0)
        return writer.finish()
    }
}
