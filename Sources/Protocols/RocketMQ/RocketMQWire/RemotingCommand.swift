import HoldfastBytes

/// One request or response. Its frame is: length (u32), header format (u8), header length (u24), header, body.
package struct RemotingCommand: Equatable, Sendable {
    package enum Format: UInt8, Sendable {
        case json
        case binary
    }

    /// Maximum length of a frame, in bytes.
    package static let maximumFrameBytes = 16 << 20
    /// Maximum length of a header, in bytes. Escapes can make JSON six times as long as its content.
    package static let maximumHeaderBytes = 512 << 10
    /// The version that Holdfast claims: RocketMQ's number for 4.9.8.
    package static let ownVersion: Int32 = 409

    package var format: Format
    /// Raw value of a `RequestCode`, or of a `ResponseCode` in a response.
    package var code: Int32
    package var language = Language.other
    /// The sender's release, as a position in RocketMQ's list of its releases.
    package var version = ownVersion
    /// Number that a response repeats from its request.
    package var opaque: Int32
    /// Bit 0 marks a response, and bit 1 a oneway request.
    var flag: Int32
    /// Reason for a failure; empty if there is none.
    package var remark = ""
    package var fields: HeaderFields
    package var body: ByteSlice

    package var isResponse: Bool { flag & 1 != 0 }
    package var isOneway: Bool { flag & 2 != 0 }
    /// The code of a request; nil for a response, and for a request that Holdfast does not know.
    package var requestCode: RequestCode? { isResponse ? nil : RequestCode(rawValue: code) }
    /// The code of a response; nil for a request, and for a code that Holdfast does not know.
    package var responseCode: ResponseCode? { isResponse ? ResponseCode(rawValue: code) : nil }

    /// Makes a request.
    package init(
        _ code: RequestCode, opaque: Int32 = 0, isOneway: Bool = false, format: Format = .json,
        fields: HeaderFields = [:], body: ByteSlice = .empty
    ) {
        self.format = format
        self.code = code.rawValue
        self.opaque = opaque
        flag = isOneway ? 2 : 0
        self.fields = fields
        self.body = body
    }

    /// Makes the response to a request that had this `opaque` and this format.
    package init(
        response code: ResponseCode, opaque: Int32, format: Format, remark: String = "", fields: HeaderFields = [:],
        body: ByteSlice = .empty
    ) {
        self.format = format
        self.code = code.rawValue
        self.opaque = opaque
        flag = 1
        self.remark = remark
        self.fields = fields
        self.body = body
    }

    /// Makes the response to this request.
    package func response(
        _ code: ResponseCode = .success, remark: String = "", fields: HeaderFields = [:], body: ByteSlice = .empty
    ) -> RemotingCommand {
        RemotingCommand(response: code, opaque: opaque, format: format, remark: remark, fields: fields, body: body)
    }

    package func response(_ error: RocketMQError) -> RemotingCommand { response(error.code, remark: error.remark) }

    /// The bytes that a client signs: the values of the fields in the order of their names, and then the body. The
    /// field `Signature` and the fields in `omitted` are left out.
    package func signedContent(omitting omitted: [ByteString] = []) -> ByteSlice {
        var writer = ByteWriter(capacity: fields.bytes.count + body.count)
        fields.bytes.withUnsafeBytes { bytes in
            func part(_ range: Range<Int>) -> UnsafeRawBufferPointer { .init(rebasing: bytes[range]) }
            var sorted: [(name: Range<Int>, value: Range<Int>)] = []
            sorted.reserveCapacity(24)
            var position = 0
            while position < bytes.count {
                let field = HeaderFields.field(at: position, in: bytes)
                position = field.value.upperBound
                let name = part(field.name)
                if name.equals("Signature") || omitted.contains(where: { $0.elementsEqual(name) }) { continue }
                // A repeated name is signed with its first value. Lookups use that value, too.
                var low = 0
                var high = sorted.count
                var order = 1
                while low < high, order != 0 {
                    let middle = (low + high) / 2
                    order = ByteString.compare(name, part(sorted[middle].name))
                    if order < 0 { high = middle } else { low = middle + 1 }
                }
                if order != 0 { sorted.insert(field, at: low) }
            }
            for field in sorted { writer.bytes(part(field.value)) }
        }
        writer.bytes(body)
        return writer.finish()
    }
}

extension RemotingCommand {
    /// Decodes a frame without its length prefix, as `FrameAssembler` returns it. The body is a slice of `frame`.
    /// After an error, no response is possible: close the connection.
    package init(frame: ByteSlice) throws(RocketMQError) {
        guard frame.count >= 4 else { throw .malformed("a frame of \(frame.count) bytes has no header") }
        guard let format = Format(rawValue: frame[0]) else { throw .malformed("unknown header format \(frame[0])") }
        let length = Int(frame.uint32(at: 0) & 0xff_ffff)
        let limit = min(frame.count - 4, Self.maximumHeaderBytes)
        guard length <= limit else { throw .malformed("header length \(length) is above \(limit)") }
        self.format = format
        code = 0
        version = 0
        opaque = 0
        flag = 0
        fields = HeaderFields(bytes: .empty)
        body = frame.dropFirst(4 + length)
        let header = frame.slice(4, length)
        switch format {
        case .json:
            var reader = JSONHeaderReader(header)
            try reader.read(into: &self)
            withExtendedLifetime(header) {}
        case .binary:
            do { try readBinary(header) } catch { throw .malformed("binary header: \(error)") }
        }
    }

    private mutating func readBinary(_ header: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(header)
        code = Int32(try reader.int16())
        language = Language(rawValue: try reader.uint8()) ?? .other
        version = Int32(try reader.int16())
        opaque = try reader.int32()
        flag = try reader.int32()
        remark = try reader.bytes(Int(try reader.int32())).text
        fields = try HeaderFields(validating: try reader.bytes(Int(try reader.int32())))
    }

    /// The whole frame, with its length prefix.
    package var encoded: ByteSlice {
        var writer = ByteWriter(capacity: 128 + 2 * fields.bytes.count + body.count)
        encode(into: &writer)
        return writer.finish()
    }

    /// Appends the whole frame, with its length prefix.
    package func encode(into writer: inout ByteWriter) {
        encodeHead(into: &writer)
        writer.bytes(body)
    }

    /// Appends the frame up to the body. The caller sends `body` next, and so avoids a copy of it.
    package func encodeHead(into writer: inout ByteWriter) {
        let start = writer.count
        writer.uint64(0)
        switch format {
        case .json: writeJSON(into: &writer)
        case .binary: writeBinary(into: &writer)
        }
        let length = writer.count - start - 8
        writer.patch(UInt32(4 + length + body.count), at: start)
        writer.patch(UInt32(format.rawValue) << 24 | UInt32(length), at: start + 4)
    }

    /// Appends the whole frame of a JSON `SendResponse` for one message without a transaction id. `encodeHead` writes
    /// the same bytes, but this most frequent response allocates no memory here.
    package static func encodeSendResponse(
        opaque: Int32, id: OffsetMessageID, partition: Int32, offset: Int64, into writer: inout ByteWriter
    ) {
        // The fixed text and the longest id and numbers have less than 256 bytes.
        writer.write(atMost: 256) { text in
            text.integer(UInt64.zero)
            text.literal("{\"code\":0,\"flag\":1,\"language\":\"OTHER\",\"opaque\":")
            text.decimal(Int64(opaque))
            text.literal(",\"version\":")
            text.decimal(Int64(ownVersion))
            text.literal(",\"extFields\":{\"msgId\":\"")
            id.write(into: &text)
            text.literal("\",\"queueId\":\"")
            text.decimal(Int64(partition))
            text.literal("\",\"queueOffset\":\"")
            text.decimal(offset)
            text.literal("\"}}")
            let length = UInt32(text.byteCount - 8)
            text.patch(4 + length, at: 0)
            text.patch(UInt32(Format.json.rawValue) << 24 | length, at: 4)
        }
    }

    private func writeBinary(into writer: inout ByteWriter) {
        writer.int16(Int16(truncatingIfNeeded: code))
        writer.uint8(language.rawValue)
        writer.int16(Int16(truncatingIfNeeded: version))
        writer.int32(opaque)
        writer.int32(flag)
        writer.uint32(UInt32(shortRemark.utf8.count))
        writer.text(shortRemark)
        writer.uint32(UInt32(fields.bytes.count))
        writer.bytes(fields.bytes)
    }

    private func writeJSON(into writer: inout ByteWriter) {
        writer.literal("{\"code\":")
        writer.decimal(Int64(code))
        writer.literal(",\"flag\":")
        writer.decimal(Int64(flag))
        writer.literal(",\"language\":\"")
        writer.literal(language.literal)
        writer.literal("\",\"opaque\":")
        writer.decimal(Int64(opaque))
        writer.literal(",\"version\":")
        writer.decimal(Int64(version))
        if !remark.isEmpty {
            writer.literal(",\"remark\":")
            var remark = shortRemark
            remark.withUTF8 { writer.quoted(UnsafeRawBufferPointer($0)) }
        }
        // Clients in C++ and Go accept only strings as values. Java needs the object even if it is empty.
        writer.literal(",\"extFields\":{")
        fields.bytes.withUnsafeBytes { bytes in
            var position = 0
            while position < bytes.count {
                if position > 0 { writer.literal(",") }
                let (name, value) = HeaderFields.field(at: position, in: bytes)
                writer.quoted(UnsafeRawBufferPointer(rebasing: bytes[name]))
                writer.literal(":")
                writer.quoted(UnsafeRawBufferPointer(rebasing: bytes[value]))
                position = value.upperBound
            }
        }
        writer.literal("}}")
    }

    /// The remark, cut after 2 KiB. A remark may quote a client's text, and must not make the header too long.
    private var shortRemark: String {
        remark.utf8.count <= 2048 ? remark : String(decoding: remark.utf8.prefix(2048), as: UTF8.self)
    }
}

/// The programming language of a command's sender. Raw values are those of the binary header.
package enum Language: UInt8, CaseIterable, Sendable {
    case java, cpp, dotnet, python, delphi, erlang, ruby, other, http, go, php, oms, rust, nodeJS

    private static let literals: [StaticString] = [
        "JAVA", "CPP", "DOTNET", "PYTHON", "DELPHI", "ERLANG", "RUBY", "OTHER", "HTTP", "GO", "PHP", "OMS", "RUST",
        "NODE_JS",
    ]

    init(name: UnsafeRawBufferPointer) {
        self = Self.literals.firstIndex { name.equals($0) }.flatMap { Language(rawValue: UInt8($0)) } ?? .other
    }

    var literal: StaticString { Self.literals[Int(rawValue)] }
    /// The name in JSON, such as "JAVA".
    package var name: String { literal.description }
}
