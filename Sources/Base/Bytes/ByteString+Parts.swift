// Counts and positions are in bytes. A separator is an ASCII character.

extension ByteString {
    package func hasPrefix(_ prefix: ByteString) -> Bool {
        if let own = inlineKey, let other = prefix.inlineKey {
            let first = own.0 ^ other.0
            let second = own.1 ^ other.1
            let equalBits = first == 0 ? 64 &+ second.leadingZeroBitCount : first.leadingZeroBitCount
            return other.1 & 15 <= own.1 & 15 && equalBits >= 8 &* Int(other.1 & 15)
        }
        return prefix.count <= count && withUnsafeBytes { own in prefix.withUnsafeBytes { own.starts(with: $0) } }
    }

    package func hasSuffix(_ suffix: ByteString) -> Bool {
        withUnsafeBytes { own in suffix.withUnsafeBytes { own.suffix($0.count).elementsEqual($0) } }
    }

    package func contains(ascii character: Unicode.Scalar) -> Bool {
        withUnsafeBytes { $0.contains(UInt8(ascii: character)) }
    }

    package func prefix(_ length: Int) -> ByteString { length >= count ? self : part(0..<length) }
    package func dropFirst(_ length: Int = 1) -> ByteString { part(Swift.min(length, count)..<count) }

    package func dropLast(_ length: Int = 1) -> ByteString { part(0..<Swift.max(count - length, 0)) }

    private func part(_ range: Range<Int>) -> ByteString {
        withUnsafeBytes { ByteString(copying: UnsafeRawBufferPointer(rebasing: $0[range])) }
    }

    /// The longest prefix of at most `length` bytes that does not end inside a character of UTF-8.
    package func clipped(to length: Int) -> ByteString {
        var end = length
        while end < count, end > Swift.max(length - 3, 0), self[end] & 0xc0 == 0x80 { end -= 1 }
        return prefix(end)
    }

    /// The decimal digits at the beginning.
    package var leadingDigits: ByteString { prefix(firstIndex { $0 &- UInt8(ascii: "0") > 9 } ?? count) }

    /// The text without the spaces and control characters at both ends.
    package var trimmed: ByteString {
        guard let first = firstIndex(where: { $0 > 0x20 }), let last = lastIndex(where: { $0 > 0x20 }) else {
            return ByteString()
        }
        return part(first..<last + 1)
    }

    package func split(
        separator: Unicode.Scalar, maxSplits: Int = .max, omittingEmptySubsequences omitsEmpty: Bool = true
    ) -> [ByteString] {
        withUnsafeBytes {
            $0.split(separator: UInt8(ascii: separator), maxSplits: maxSplits, omittingEmptySubsequences: omitsEmpty)
                .map { ByteString(copying: UnsafeRawBufferPointer(rebasing: $0)) }
        }
    }

    package func replacing(_ old: Unicode.Scalar, with new: Unicode.Scalar) -> ByteString {
        contains(ascii: old) ? mapBytes { $0 == UInt8(ascii: old) ? UInt8(ascii: new) : $0 } : self
    }

    /// The text with its ASCII letters in lower case. All other bytes stay.
    package func lowercased() -> ByteString { mapBytes { $0 &- UInt8(ascii: "A") < 26 ? $0 | 0x20 : $0 } }

    /// The text with its ASCII letters in upper case. All other bytes stay.
    package func uppercased() -> ByteString { mapBytes { $0 &- UInt8(ascii: "a") < 26 ? $0 & ~0x20 : $0 } }

    private func mapBytes(_ transform: (UInt8) -> UInt8) -> ByteString {
        withUnsafeBytes { $0.map(transform) }.withUnsafeBytes { ByteString(copying: $0) }
    }
}

extension Sequence<ByteString> {
    package func joined(separator: ByteString) -> ByteString {
        var bytes: [UInt8] = []
        for (position, part) in enumerated() {
            if position > 0 { separator.withUnsafeBytes { bytes.append(contentsOf: $0) } }
            part.withUnsafeBytes { bytes.append(contentsOf: $0) }
        }
        return ByteString(bytes)
    }
}

extension FixedWidthInteger {
    /// Parses a decimal number; nil if the text is none, or if the number does not fit.
    package init?(_ text: ByteString) { self.init(text.description, radix: 10) }
}

extension CaseIterable where Self: RawRepresentable<String> {
    /// The case whose raw value has exactly these bytes; nil if there is none.
    package init?(named name: ByteString) {
        guard let found = Self.allCases.first(where: { ByteString($0.rawValue) == name }) else { return nil }
        self = found
    }
}
