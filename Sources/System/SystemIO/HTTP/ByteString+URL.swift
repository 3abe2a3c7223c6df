import HoldfastBytes

extension ByteString {
    /// Escapes all bytes but ASCII letters, digits and `marks`.
    package func percentEncoded(keeping marks: ByteString) -> ByteString {
        let parts = bytes.map { byte -> String in
            let character = Character(Unicode.Scalar(byte))
            let isKept = character.isASCII && (character.isLetter || character.isNumber || marks.contains(byte))
            return isKept ? String(character) : (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }
        return ByteString(parts.joined())
    }
}
