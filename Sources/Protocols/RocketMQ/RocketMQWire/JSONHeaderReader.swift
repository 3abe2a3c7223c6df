import HoldfastBytes

/// Reads a JSON header in one pass. `JSONValue` would allocate memory for each field of each send.
struct JSONHeaderReader {
    /// Maximum number of members. Each `remark` and each `extFields` reserves memory for the rest of the header.
    static let maximumMembers = 64

    // A stored buffer would be tested for a nil address at each use.
    private let base: UnsafeRawPointer
    private let count: Int
    private var position = 0

    @inline(__always) private var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: base, count: count) }

    /// The caller keeps `header` alive while it reads.
    init(_ header: ByteSlice) {
        base = UnsafeRawPointer(header.storage.base) + header.lower
        count = header.count
    }

    mutating func read(into command: inout RemotingCommand) throws(RocketMQError) {
        var hasCode = false
        var members = 0
        try expect("{")
        repeat {
            members += 1
            guard members <= Self.maximumMembers else { throw error("at most \(Self.maximumMembers) members") }
            let name = try rawString()
            try expect(":")
            if name.equals("code") {
                command.code = try integer()
                hasCode = true
            } else if name.equals("flag") {
                command.flag = try integer()
            } else if name.equals("opaque") {
                command.opaque = try integer()
            } else if name.equals("version") {
                command.version = try integer()
            } else if name.equals("extFields"), take("{") {
                command.fields = try fields()
            } else if name.equals("language"), isAt("\"") {
                command.language = Language(name: try rawString())
            } else if name.equals("remark"), isAt("\"") {
                var remark = ByteWriter(capacity: 0)
                try remark.write(atMost: room) { text throws(RocketMQError) in try string(into: &text) }
                command.remark = remark.finish().text
            } else {
                try skipValue()
            }
        } while take(",")
        try expect("}")
        guard peek() == 0 else { throw error("the end") }
        guard hasCode else { throw .malformed("the JSON header has no code") }
    }

    /// Upper bound of the bytes that the rest of the header can fill. A string never grows, and a field grows by at
    /// most 2 bytes. The last field may be cut off, and a copy of a string touches up to 8 bytes behind its end.
    private var room: Int { count - position + 2 * HeaderFields.maximumCount + 32 }

    /// Reads the members of `extFields`.
    private mutating func fields() throws(RocketMQError) -> HeaderFields {
        if take("}") { return [:] }
        var writer = ByteWriter(capacity: room)
        // A local copy of the reader can stay in registers.
        var reader = self
        try writer.write(atMost: room) { output throws(RocketMQError) in
            var fields = 0
            repeat {
                fields &+= 1
                guard fields <= HeaderFields.maximumCount else {
                    throw reader.error("at most \(HeaderFields.maximumCount) fields")
                }
                try reader.field(into: &output)
            } while reader.take(",")
        }
        position = reader.position
        try expect("}")
        return HeaderFields(bytes: writer.finish())
    }

    /// Reads one field, and writes it as `HeaderFields` stores it. A number or a Boolean keeps its text, because the
    /// signature covers that text.
    @inline(__always) private mutating func field(into output: inout OutputRawSpan) throws(RocketMQError) {
        let start = output.byteCount
        output.integer(UInt16.zero)
        try string(into: &output)
        let nameLength = output.byteCount &- start &- 2
        guard nameLength <= 0xffff else { throw error("a shorter name") }
        output.patch(UInt16(truncatingIfNeeded: nameLength), at: start)
        try expect(":")
        let nameEnd = output.byteCount
        output.integer(UInt32.zero)
        if isAt("\"") {
            try string(into: &output)
        } else {
            let word = try word()
            if word.equals("null") { return output.removeLast(output.byteCount - start) }
            output.append(contentsOf: word)
        }
        output.patch(UInt32(truncatingIfNeeded: output.byteCount &- nameEnd &- 4), at: nameEnd)
    }

    @inline(never) private func error(_ expected: String) -> RocketMQError {
        .malformed("JSON header: expected \(expected) at byte \(position)")
    }

    @inline(never) private func error(mark: Unicode.Scalar) -> RocketMQError { error("'\(mark)'") }

    /// Moves to the next byte that is no space, and returns it; 0 at the end.
    @inline(__always) private mutating func peek() -> UInt8 {
        while position < count {
            let byte = bytes[position]
            if byte > UInt8(ascii: " ") { return byte }
            position &+= 1
        }
        return 0
    }

    @inline(__always) private mutating func isAt(_ mark: Unicode.Scalar) -> Bool { peek() == UInt8(ascii: mark) }

    @inline(__always) private mutating func take(_ mark: Unicode.Scalar) -> Bool {
        guard isAt(mark) else { return false }
        position &+= 1
        return true
    }

    @inline(__always) private mutating func expect(_ mark: Unicode.Scalar) throws(RocketMQError) {
        guard take(mark) else { throw error(mark: mark) }
    }

    /// Reads a number, `true`, `false` or `null`.
    @inline(__always) private mutating func word() throws(RocketMQError) -> UnsafeRawBufferPointer {
        _ = peek()
        let start = position
        var end = start
        while end < count, bytes[end].isPartOfWord { end &+= 1 }
        guard end > start else { throw error("a string or a number") }
        position = end
        return bytes.part(start..<end)
    }

    private mutating func integer() throws(RocketMQError) -> Int32 {
        guard let value = try word().decimal.flatMap({ Int32(exactly: $0) }) else { throw error("a 32-bit integer") }
        return value
    }

    /// Skips the value of an unknown member. Nested values are only counted, so their depth needs no limit.
    private mutating func skipValue() throws(RocketMQError) {
        var depth = 0
        repeat {
            if take("{") || take("[") {
                depth += 1
            } else if depth > 0, take("}") || take("]") {
                depth -= 1
            } else if depth == 0 || !(take(",") || take(":")) {
                _ = isAt("\"") ? try rawString() : try word()
            }
        } while depth > 0
    }

    /// Reads a string, and leaves its escapes as they are.
    @inline(__always) private mutating func rawString() throws(RocketMQError) -> UnsafeRawBufferPointer {
        try expect("\"")
        let start = position
        while try isEscapeNext(passing: { _, _ in }) { position = min(position + 1, count) }
        return bytes.part(Range(uncheckedBounds: (start, position &- 1)))
    }

    /// Reads a string, and appends its content. The content need not be UTF-8: C++ clients send any bytes.
    @inline(__always) private mutating func string(into output: inout OutputRawSpan) throws(RocketMQError) {
        try expect("\"")
        while true {
            let isEscape = try isEscapeNext { chunk, length in output.append(length, of: chunk) }
            guard isEscape else { return }
            // Each property has two separators, which are written as \u0001 and \u0002.
            if case let chunk = bytes.chunk(at: position), chunk & 0xfc_ffff_ffff == 0x30_3030_3075 {
                output.append(UInt8(truncatingIfNeeded: chunk &>> 32) & 3)
                position &+= 5
                continue
            }
            // Only a copy goes to a function that is not inlined, so that the original can stay in registers.
            var reader = self
            let scalar = try reader.escape()
            position = reader.position
            for byte in scalar.utf8 { output.append(byte) }
        }
    }

    /// Moves past the next backslash or quotation mark. Returns true for a backslash. `pass` gets the bytes before the
    /// mark in chunks of eight, each with the number of its bytes that count.
    @inline(__always)
    private mutating func isEscapeNext(passing pass: (UInt64, Int) -> Void) throws(RocketMQError) -> Bool {
        var next = position
        while next < count {
            let chunk = bytes.chunk(at: next)
            let matches = chunk.matches(of: UInt8(ascii: "\""), or: UInt8(ascii: "\\"))
            if matches != 0 {
                let length = matches.trailingZeroBitCount &>> 3
                pass(chunk, length)
                position = next &+ length &+ 1
                return bytes[next &+ length] == UInt8(ascii: "\\")
            }
            pass(chunk, 8)
            next &+= 8
        }
        position = count
        throw error("the end of a string")
    }

    @inline(never) private mutating func escape() throws(RocketMQError) -> Unicode.Scalar {
        guard position < count else { throw error("an escape") }
        let letter = bytes[position]
        position &+= 1
        switch Unicode.Scalar(letter) {
        case "\"", "\\", "/": return Unicode.Scalar(letter)
        case "b": return "\u{8}"
        case "t": return "\t"
        case "n": return "\n"
        case "f": return "\u{c}"
        case "r": return "\r"
        case "u":
            guard var value = codeUnit(at: position) else { throw error("four hexadecimal digits") }
            position += 4
            if value & 0xfc00 == 0xd800, let low = codeUnit(at: position + 2), low & 0xfc00 == 0xdc00,
                bytes[position] == UInt8(ascii: "\\"), bytes[position + 1] == UInt8(ascii: "u")
            {
                value = 0x10000 + (value & 0x3ff) << 10 + low & 0x3ff
                position += 6
            }
            // Java encodes half of a surrogate pair as "?", also in the text that it signs.
            return Unicode.Scalar(value) ?? "?"
        default: throw error("an escape")
        }
    }

    private func codeUnit(at start: Int) -> UInt32? {
        guard start + 4 <= count else { return nil }
        var value: UInt32 = 0
        for index in start..<(start + 4) {
            guard let digit = bytes[index].hexadecimalValue else { return nil }
            value = value << 4 | UInt32(digit)
        }
        return value
    }
}

extension UInt8 {
    /// Whether this byte may occur in a number, `true`, `false` or `null`.
    @inline(__always) fileprivate var isPartOfWord: Bool {
        self &- UInt8(ascii: "0") < 10 || self &- UInt8(ascii: "a") < 26 || self == UInt8(ascii: "-")
            || self == UInt8(ascii: "+") || self == UInt8(ascii: ".") || self == UInt8(ascii: "E")
    }

    /// Value of this byte as a hexadecimal digit; nil if it is none.
    var hexadecimalValue: UInt8? {
        let digit = self &- UInt8(ascii: "0")
        let letter = (self | 0x20) &- UInt8(ascii: "a")
        return digit < 10 ? digit : letter < 6 ? letter + 10 : nil
    }
}
