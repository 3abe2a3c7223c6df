// Names may contain any bytes, but JSON, metrics and terminals accept only text. In such text, `\xNN` stands for a
// byte.

extension ByteString {
    /// The bytes as text; `init(escaped:)` reverses this. Invalid UTF-8 is escaped, and so is a backslash that looks
    /// like the start of an escape.
    package var escaped: String {
        guard contains(ascii: "\\") else { return description }
        let bytes = bytes
        return String(
            escapingInvalid: bytes.indices.flatMap {
                Self.escapedByte(at: $0, in: bytes) == nil ? [bytes[$0]] : Array(String(escaping: bytes[$0]).utf8)
            })
    }

    package init(escaped text: String) { self = ByteString(text).unescaped }

    /// The text with a byte in place of each `\xNN`.
    package var unescaped: ByteString {
        guard contains(ascii: "\\") else { return self }
        let given = self.bytes
        var bytes = [UInt8]()
        var position = 0
        while position < given.count {
            let byte = Self.escapedByte(at: position, in: given)
            bytes.append(byte ?? given[position])
            position += byte == nil ? 1 : 4
        }
        return ByteString(bytes)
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
        var text = ""
        var rest = bytes[...]
        while let first = rest.first {
            let length = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4
            let character = String(validating: rest.prefix(length), as: UTF8.self)
            text += character ?? String(escaping: first)
            rest = rest.dropFirst(character == nil ? 1 : length)
        }
        self = text
    }

    /// The text with `\xNN` for the bytes of each character that `InvisibleCharacters` finds.
    package var printable: String {
        if utf8.allSatisfy({ $0 >= 0x20 && $0 < 0x7f }) { return self }
        var text = ""
        var invisible = InvisibleCharacters()
        for scalar in unicodeScalars {
            if invisible.includes(next: scalar) {
                for byte in scalar.utf8 { text += String(escaping: byte) }
            } else {
                text.unicodeScalars.append(scalar)
            }
        }
        return text
    }
}

/// Finds the characters of a text that a reader would not see, or that change how a viewer shows the rest of the line.
/// The web UI has the same rule.
package struct InvisibleCharacters {
    /// Number of combining marks that one letter may carry. No script needs more, and more would cover other lines.
    private static let maximumMarks = 6

    /// Number of further marks that would be visible. A mark needs a visible letter before it.
    private var allowedMarks = 0

    package init() {}

    /// Whether the next character of the text must be shown as an escape.
    package mutating func includes(next scalar: Unicode.Scalar) -> Bool {
        let properties = scalar.properties
        var isInvisible = scalar.value < 0x20 || scalar.value == 0x7f
        if !scalar.isASCII {
            // U+2800 is the blank pattern of Braille.
            isInvisible = properties.isDefaultIgnorableCodePoint || scalar.value == 0x2800
            switch properties.generalCategory {
            case .control, .format, .surrogate, .unassigned, .privateUse, .spaceSeparator, .lineSeparator,
                .paragraphSeparator:
                isInvisible = true
            case .nonspacingMark where !isInvisible, .spacingMark where !isInvisible, .enclosingMark:
                allowedMarks -= 1
                return allowedMarks < 0
            default: break
            }
        }
        allowedMarks = isInvisible ? 0 : Self.maximumMarks
        return isInvisible
    }
}

extension ByteString {
    /// The name as an operator can safely paste it into a shell, in double quotes if necessary; nil if that is unsafe.
    package var shellWord: String? {
        let text = escaped
        guard count <= 255, text.first != "-" else { return nil }
        if text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "._-%:/@".contains($0)) }) { return text }
        return text.allSatisfy { $0.isLetter || $0.isNumber || " ._-%:/@+,=#".contains($0) } ? "\"\(text)\"" : nil
    }
}
