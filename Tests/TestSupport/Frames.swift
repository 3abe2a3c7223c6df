import HoldfastBytes

extension ByteSlice {
    package static func joined(_ pieces: [ByteSlice]) -> ByteSlice {
        var writer = ByteWriter(capacity: pieces.reduce(0) { $0 + $1.count })
        for piece in pieces { writer.bytes(piece) }
        return writer.finish()
    }
}

/// Kafka request without its length field. The correlation id is 77, the client id is "me". `key`, `version` and `body`
/// need not be valid.
package func requestFrame(key: Int16, version: Int16, body: [UInt8] = []) -> ByteSlice {
    var writer = ByteWriter()
    writer.int16(key)
    writer.int16(version)
    writer.int32(77)
    writer.int16(2)
    writer.text("me")
    writer.bytes(body)
    return writer.finish()
}
