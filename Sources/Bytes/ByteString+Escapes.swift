// Names may contain any bytes, but JSON, metrics and terminals accept only text. In such text, `\xNN` stands for a
// byte.

extension ByteString {
    /// The bytes as text; `init(escaped:)` reverses this. Invalid UTF-8 is escaped, and so is a backslash that looks
    /// like the start of an escape.
    package var escaped: String {
        guard bytes.contains(Self.backslash) else { return String(escapingInvalid: bytes) }
        return String(
            escapingInvalid: bytes.indices.flatMap {
                Self.escapedByte(at: $0, in: bytes) == nil ? [bytes[$0]] : Array(String(escaping: bytes[$0]).utf8)
            })
    }

    package init(escaped text: String) {
        let given = Array(text.utf8)
        var (bytes, position) = ([UInt8](), 0)
        while position < given.count {
            let byte = Self.escapedByte(at: position, in: given)
            bytes.append(byte ?? given[position])
            position += byte == nil ? 1 : 4
        }
        self.init(bytes)
    }

    private static let backslash = UInt8(ascii: "\\")

    /// Value of the escape that begins at `position`; nil if there is none.
    private static func escapedByte(at position: Int, in bytes: [UInt8]) -> UInt8? {
        guard bytes[position] == backslash, position + 3 < bytes.count, bytes[position + 1] == UInt8(ascii: "x"),
            let high = Character(Unicode.Scalar(bytes[position + 2])).hexDigitValue,
            let low = Character(Unicode.Scalar(bytes[position + 3])).hexDigitValue
        else { return nil }
        return UInt8(high << 4 | low)
    }
}

extension String {
    fileprivate init(escaping byte: UInt8) {
        self = (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16, uppercase: true)
    }

    /// Decodes UTF-8. Each invalid byte becomes `\xNN`.
    package init(escapingInvalid bytes: [UInt8]) {
        if let text = String(validating: bytes, as: UTF8.self) {
            self = text
            return
        }
        var (text, rest) = ("", bytes[...])
        while let first = rest.first {
            let length = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4
            let character = String(validating: rest.prefix(length), as: UTF8.self)
            text += character ?? String(escaping: first)
            rest = rest.dropFirst(character == nil ? 1 : length)
        }
        self = text
    }

    /// The text with `\xNN` for the bytes of each unprintable character.
    package var printable: String {
        guard unicodeScalars.contains(where: \.isUnprintable) else { return self }
        return unicodeScalars.map { $0.isUnprintable ? $0.utf8.map(String.init(escaping:)).joined() : String($0) }
            .joined()
    }
}

extension Unicode.Scalar {
    /// Whether the character controls a terminal, or changes how a viewer shows the rest of the line.
    package var isUnprintable: Bool {
        if isASCII { return value < 0x20 || value == 0x7f }
        switch properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator, .surrogate, .unassigned, .privateUse: return true
        default: return false
        }
    }
}
