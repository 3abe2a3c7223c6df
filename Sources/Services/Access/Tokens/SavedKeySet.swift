import HoldfastBroker
import HoldfastBytes

/// Contents of the file in which a node keeps the last good key set. It is only a cache, so it has no cluster level.
package struct SavedKeySet: Equatable, Sendable {
    package static let fileName = "oauth-keys"

    /// Issuer and location of the set. With other settings, a node must not use it.
    package let origin: ByteString
    /// Time of the fetch, in milliseconds since 1970.
    package let time: Int64
    /// The set as the provider has sent it.
    package let document: ByteSlice

    package init(origin: ByteString, time: Int64, document: ByteSlice) {
        self.origin = origin
        self.time = time
        self.document = document
    }

    package init(_ file: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(file)
        let checksum = try reader.uint32()
        guard checksum == CRC32C.checksum(file.dropFirst(4)) else { throw .badValue("checksum", Int64(checksum)) }
        self.init(origin: try reader.read(), time: try reader.read(), document: try reader.read())
        try reader.requireEnd()
        guard time >= 0 else { throw .badValue("time", time) }
    }

    /// Format: the CRC-32C of the rest, and then the properties in their order.
    package var file: ByteSlice {
        var content = ByteWriter()
        content.write(origin, time, document)
        let bytes = content.finish()
        var writer = ByteWriter()
        writer.uint32(CRC32C.checksum(bytes))
        writer.bytes(bytes)
        return writer.finish()
    }
}
