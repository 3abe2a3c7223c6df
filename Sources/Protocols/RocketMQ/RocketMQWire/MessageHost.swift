import HoldfastBytes

/// An IP address and a port, as messages and their ids contain them. C++ clients can read only IPv4 hosts.
package struct MessageHost: Equatable, Sendable {
    /// The address. An IPv4 address is in the low 32 bits.
    package private(set) var address: UInt128
    package private(set) var isIPv6 = false
    package var port: UInt32

    package init(ipv4 address: UInt32 = 0, port: UInt32 = 0) {
        self.address = UInt128(address)
        self.port = port
    }

    package init(ipv6 address: UInt128, port: UInt32) {
        self.address = address
        self.port = port
        isIPv6 = true
    }

    /// Reads an IPv4 address such as "10.0.0.1"; nil for any other text.
    package init?(ipv4 text: some StringProtocol, port: UInt32) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false).map { UInt8($0) }
        guard parts.count == 4, !parts.contains(nil) else { return nil }
        self.init(ipv4: parts.reduce(0) { $0 << 8 | UInt32($1 ?? 0) }, port: port)
    }

    package init(from reader: inout ByteReader, isIPv6: Bool) throws(DecodeError) {
        address = isIPv6 ? try reader.integer(UInt128.self) : UInt128(try reader.uint32())
        self.isIPv6 = isIPv6
        port = try reader.uint32()
    }

    package var encodedSize: Int { isIPv6 ? 20 : 8 }

    package func encode(into writer: inout ByteWriter) {
        if isIPv6 { writer.integer(address) } else { writer.uint32(UInt32(address)) }
        writer.uint32(port)
    }
}

/// The id that the broker gives a message: its own address and the locator, in hexadecimal digits. `mqadmin` connects
/// to that address when it looks for the message.
package struct OffsetMessageID: Equatable, Sendable, FieldValue, CustomStringConvertible {
    package var host: MessageHost
    package var locator: Int64

    package init(host: MessageHost, locator: Int64) {
        self.host = host
        self.locator = locator
    }

    /// Reads 32 or 56 hexadecimal digits; nil for any other text.
    package init?(field: ByteSlice) {
        guard field.count == 32 || field.count == 56 else { return nil }
        let digits = field.array.compactMap(\.hexadecimalValue)
        guard digits.count == field.count else { return nil }
        let number = { (part: ArraySlice<UInt8>) in part.reduce(UInt128(0)) { $0 << 4 | UInt128($1) } }
        let address = number(digits.dropLast(24))
        let port = UInt32(number(digits.suffix(24).prefix(8)))
        host = field.count == 32 ? .init(ipv4: UInt32(address), port: port) : .init(ipv6: address, port: port)
        locator = Int64(truncatingIfNeeded: number(digits.suffix(16)))
    }

    package func writeField(into writer: inout ByteWriter) { writer.write(atMost: 56) { write(into: &$0) } }

    /// Writes 32 or 56 digits.
    @inline(__always) func write(into text: inout OutputRawSpan) {
        if host.isIPv6 {
            for word in (1...3).reversed() { text.hexadecimal(UInt32(truncatingIfNeeded: host.address >> (32 * word))) }
        }
        text.hexadecimal(UInt32(truncatingIfNeeded: host.address))
        text.hexadecimal(host.port)
        text.hexadecimal(UInt32(truncatingIfNeeded: locator >> 32))
        text.hexadecimal(UInt32(truncatingIfNeeded: locator))
    }

    package var description: String {
        var writer = ByteWriter(capacity: 56)
        writeField(into: &writer)
        return writer.finish().text
    }
}

/// The ids of the messages of one send. The field has commas between them.
package struct OffsetMessageIDs: Equatable, Sendable, FieldValue {
    package var ids: [OffsetMessageID]

    package init(_ ids: [OffsetMessageID]) { self.ids = ids }

    package init?(field: ByteSlice) {
        let parts = field.array.split(separator: UInt8(ascii: ","))
        ids = parts.compactMap { OffsetMessageID(field: ByteSlice($0)) }
        guard ids.count == parts.count else { return nil }
    }

    package func writeField(into writer: inout ByteWriter) {
        for (position, id) in ids.enumerated() {
            if position > 0 { writer.literal(",") }
            id.writeField(into: &writer)
        }
    }
}
