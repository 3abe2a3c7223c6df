import HoldfastBytes

/// Copies of a message's AMQP headers as ordinary record headers, for readers that cannot decode `hf.amqp`. Numbers and
/// booleans become texts. Arrays, tables and floating-point numbers have no copies.
package struct PlainHeaders {
    /// Number of leading fields that can have copies. It bounds the work for one message.
    package static let maximumFields = 100
    /// Maximum size of the copies. A header that would exceed it has no copy, but later ones may have.
    package static let maximumBytes = 16 << 10
    /// Prefix of the broker's own record headers. No copy has it, so a publisher cannot forge them.
    private static let reservedPrefix = "hf.".utf8
    /// Upper bound for the two lengths of a header, in bytes.
    private static let framingBytes = 8
    /// Upper bound for the text of a number, in bytes.
    private static let numberBytes = 24
    /// Room in `QueueMessage.maximumHeaderBytes` for the rest of the envelope, in bytes.
    private static let envelopeBytes = 1 << 10

    private let properties: ByteSlice
    private let keyBytes: Int

    /// `key` is that of the record. The copies leave room for it, so that a Kafka client can write the record again.
    package init(of message: QueueMessage, key: ByteSlice?) {
        properties = message.properties
        keyBytes = key?.count ?? 0
    }

    /// Number of copies, and an upper bound for their size in a record.
    package var extent: (count: Int, bytes: Int) {
        var count = 0
        let bytes = forEachCopy { _, _ in count += 1 }
        return (count, bytes)
    }

    package var all: [RecordHeader] {
        var headers: [RecordHeader] = []
        _ = forEachCopy { name, value in
            let text =
                Self.isText(value) ? value.dropFirst(5) : FieldValue(scalar: value)?.plainText.map(ByteSlice.init)
            headers.append(RecordHeader(name: ByteString(name), value: text))
        }
        return headers
    }

    /// Calls `visit` with the name and the encoded value of each field that has a copy. Returns their size in bytes.
    private func forEachCopy(_ visit: (ByteSlice, ByteSlice) -> Void) -> Int {
        guard properties.count > 2, properties.uint16(at: 0) & 0x2000 != 0 else { return 0 }
        let room = QueueMessage.maximumHeaderBytes - Self.envelopeBytes - properties.count - keyBytes
        var total = 0
        do throws(DecodeError) {
            var reader = ByteReader(properties)
            for _ in 0..<(try reader.uint16() & 0xc000).nonzeroBitCount { try reader.skip(Int(try reader.uint8())) }
            var fields = try reader.container(depth: 0)
            for _ in 0..<Self.maximumFields {
                if fields.isAtEnd { break }
                let name = try fields.bytes(Int(try fields.uint8()))
                guard let value = try Self.scalar(from: &fields), Self.isCopied(name) else { continue }
                let size = Self.framingBytes + name.count + (Self.isText(value) ? value.count : Self.numberBytes)
                guard total + size <= min(room, Self.maximumBytes) else { continue }
                total += size
                visit(name, value)
            }
        } catch {
            // A spool may store an AMQP method in place of the properties, which does not decode here. Nothing is lost,
            // because the header `hf.amqp` has all the bytes.
        }
        return total
    }

    /// Skips a value without decoding it. Returns its bytes, with the type letter; nil if its type has no copy.
    private static func scalar(from fields: inout ByteReader) throws(DecodeError) -> ByteSlice? {
        let start = fields.position
        let letter = Unicode.Scalar(try fields.uint8())
        switch letter {
        case "V": break
        case "t", "b", "B": try fields.skip(1)
        case "s", "u": try fields.skip(2)
        case "I", "i", "f": try fields.skip(4)
        case "D": try fields.skip(5)
        case "l", "L", "d", "T": try fields.skip(8)
        case "S", "x", "A", "F": try fields.skip(Int(try fields.uint32()))
        default: throw .badValue("type of a table value", Int64(letter.value))
        }
        if letter == "A" || letter == "F" || letter == "f" || letter == "d" { return nil }
        return fields.slice.slice(start, fields.position - start)
    }

    private static func isText(_ value: ByteSlice) -> Bool {
        value.uint8(at: 0) == UInt8(ascii: "S") || value.uint8(at: 0) == UInt8(ascii: "x")
    }

    /// Whether a field with this name has a copy. Readers refuse a whole batch for one name that is not UTF-8.
    private static func isCopied(_ name: ByteSlice) -> Bool {
        name.withUnsafeBytes { bytes in
            if bytes.isEmpty || bytes.starts(with: reservedPrefix) { return false }
            if QueueMessage.keyHeader.withUnsafeBytes({ $0.elementsEqual(bytes) }) { return false }
            return bytes.allSatisfy { $0 < 0x80 } || String(validating: bytes, as: UTF8.self) != nil
        }
    }

    /// Returns `table` with the headers that a Kafka client has added to a copied record, or has changed there. A
    /// tracing library changes `traceparent` in this way. `table` has the decoded headers of the message.
    func applyingChanges(in headers: [RecordHeader], to table: FieldTable?) -> FieldTable? {
        guard headers.count > 1 else { return table }
        func identity(_ header: RecordHeader) -> [ByteString?] { [header.name, header.value.map { ByteString($0) }] }
        let copies = Set(all.map(identity))
        let changed = headers.filter { !$0.name.starts(with: Self.reservedPrefix) && !copies.contains(identity($0)) }
        guard !changed.isEmpty else { return table }
        let fields = changed.map(FieldTable.Field.init)
        let names = Set(fields.map(\.name))
        var result = table ?? FieldTable()
        result.fields = result.fields.filter { !names.contains($0.name) } + fields
        // A larger table could not be decoded again.
        return result.valueCount <= FieldTable.maximumValues ? result : table
    }
}

extension FieldTable.Field {
    /// Makes a text of a record's header. AMQP's names have at most 255 bytes.
    init(_ header: RecordHeader) {
        self.init(name: header.name.prefix(255), value: header.value.map { .text(ByteString($0)) } ?? .void)
    }
}

extension FieldValue {
    /// The value as a text; nil for `void`, a floating-point number, an array or a table.
    package var plainText: ByteString? {
        switch self {
        case .text(let text), .bytes(let text): text
        case .bool(let value): "\(value)"
        case .decimal(let scale, let value): "\(Int32(bitPattern: value))e-\(scale)"
        case .timestamp(let seconds): "\(seconds)"
        default: integer.map { "\($0)" }
        }
    }
}
