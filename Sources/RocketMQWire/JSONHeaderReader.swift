import HoldfastBytes

/// Reads a JSON header in one pass. `JSONValue` would allocate memory for each field of each send.
struct JSONHeaderReader {
    private let bytes: UnsafeRawBufferPointer
    private var position = 0

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    mutating func read(into command: inout RemotingCommand) throws(RocketMQError) {
        var hasCode = false
        try expect("{")
        repeat {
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
                try string(into: &remark)
                command.remark = remark.finish().text
            } else {
                try skipValue()
            }
        } while take(",")
        try expect("}")
        skipSpace()
        guard position == bytes.count else { throw error("the end") }
        guard hasCode else { throw .malformed("the JSON header has no code") }
    }

    /// Reads the members of `extFields`. A number or a Boolean keeps its text, because the signature covers that text.
    private mutating func fields() throws(RocketMQError) -> HeaderFields {
        if take("}") { return [:] }
        var writer = ByteWriter(capacity: bytes.count - position + 32)
        var count = 0
        repeat {
            count += 1
            guard count <= HeaderFields.maximumCount else { throw error("at most \(HeaderFields.maximumCount) fields") }
            let start = writer.count
            writer.uint16(0)
            try string(into: &writer)
            guard let length = UInt16(exactly: writer.count - start - 2) else { throw error("a shorter name") }
            writer.patch(length, at: start)
            try expect(":")
            writer.uint32(0)
            let valueStart = writer.count
            if isAt("\"") {
                try string(into: &writer)
            } else {
                let word = try word()
                if word.equals("null") {
                    writer.count = start
                    continue
                }
                writer.bytes(word)
            }
            writer.patch(UInt32(writer.count - valueStart), at: valueStart - 4)
        } while take(",")
        try expect("}")
        return HeaderFields(bytes: writer.finish())
    }

    private func error(_ expected: String) -> RocketMQError {
        .malformed("JSON header: expected \(expected) at byte \(position)")
    }

    private mutating func skipSpace() {
        while position < bytes.count, bytes[position] <= UInt8(ascii: " ") { position += 1 }
    }

    private mutating func isAt(_ mark: Unicode.Scalar) -> Bool {
        skipSpace()
        return position < bytes.count && bytes[position] == UInt8(ascii: mark)
    }

    private mutating func take(_ mark: Unicode.Scalar) -> Bool {
        guard isAt(mark) else { return false }
        position += 1
        return true
    }

    private mutating func expect(_ mark: Unicode.Scalar) throws(RocketMQError) {
        guard take(mark) else { throw error("'\(mark)'") }
    }

    /// Reads a number, `true`, `false` or `null`.
    private mutating func word() throws(RocketMQError) -> UnsafeRawBufferPointer {
        skipSpace()
        let start = position
        scan: while position < bytes.count {
            switch bytes[position] {
            case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "-"),
                UInt8(ascii: "+"), UInt8(ascii: "."), UInt8(ascii: "E"):
                position += 1
            default: break scan
            }
        }
        guard position > start else { throw error("a string or a number") }
        return UnsafeRawBufferPointer(rebasing: bytes[start..<position])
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
    private mutating func rawString() throws(RocketMQError) -> UnsafeRawBufferPointer {
        try expect("\"")
        let start = position
        while try isEscapeNext() { position = min(position + 1, bytes.count) }
        return UnsafeRawBufferPointer(rebasing: bytes[start..<(position - 1)])
    }

    /// Reads a string, and appends its content. The content need not be UTF-8: C++ clients send any bytes.
    private mutating func string(into writer: inout ByteWriter) throws(RocketMQError) {
        try expect("\"")
        while true {
            let start = position
            let isEscape = try isEscapeNext()
            writer.bytes(UnsafeRawBufferPointer(rebasing: bytes[start..<(position - 1)]))
            guard isEscape else { return }
            try escape(into: &writer)
        }
    }

    /// Moves past the next backslash or quotation mark. Returns true for a backslash.
    private mutating func isEscapeNext() throws(RocketMQError) -> Bool {
        var next = position
        while next < bytes.count, bytes[next] != UInt8(ascii: "\""), bytes[next] != UInt8(ascii: "\\") { next += 1 }
        guard next < bytes.count else { throw error("the end of a string") }
        position = next + 1
        return bytes[next] == UInt8(ascii: "\\")
    }

    private mutating func escape(into writer: inout ByteWriter) throws(RocketMQError) {
        guard position < bytes.count else { throw error("an escape") }
        position += 1
        switch Unicode.Scalar(bytes[position - 1]) {
        case "\"", "\\", "/": writer.uint8(bytes[position - 1])
        case "b": writer.uint8(0x08)
        case "t": writer.uint8(0x09)
        case "n": writer.uint8(0x0a)
        case "f": writer.uint8(0x0c)
        case "r": writer.uint8(0x0d)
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
            UTF8.encode(Unicode.Scalar(value) ?? "?") { writer.uint8($0) }
        default: throw error("an escape")
        }
    }

    private func codeUnit(at start: Int) -> UInt32? {
        guard start + 4 <= bytes.count else { return nil }
        var value: UInt32 = 0
        for index in start..<(start + 4) {
            guard let digit = bytes[index].hexadecimalValue else { return nil }
            value = value << 4 | UInt32(digit)
        }
        return value
    }
}

extension UInt8 {
    /// Value of this byte as a hexadecimal digit; nil if it is none.
    var hexadecimalValue: UInt8? {
        let (digit, letter) = (self &- UInt8(ascii: "0"), (self | 0x20) &- UInt8(ascii: "a"))
        return digit < 10 ? digit : letter < 6 ? letter + 10 : nil
    }
}
