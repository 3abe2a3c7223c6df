import HoldfastBytes

package struct Endpoint: Hashable, Sendable, CustomStringConvertible {
    /// Host name or IP address, 1 to 255 bytes.
    package let host: String
    package let port: UInt16

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// Byte layout: host as a short text (see `shortText`), port u16.
extension Endpoint {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        let host = try reader.shortText()
        let port = try reader.uint16()
        guard !host.isEmpty, port > 0 else { throw .badValue("endpoint port", Int64(port)) }
        self.init(host: host, port: port)
    }

    func encode(into writer: inout ByteWriter) {
        writer.shortText(host)
        writer.uint16(port)
    }
}
