/// Reason why a text cannot be read. The caller adds where the text comes from.
package struct TextError: Error, Equatable, CustomStringConvertible {
    package let description: String
    package init(_ description: String) { self.description = description }
}

/// The text of a file, a request or standard input, as an editor on any system saves it.
package struct UserText: Sendable {
    private static let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]
    private static let lineFeed = UInt8(ascii: "\n")
    private static let carriageReturn = UInt8(ascii: "\r")

    /// The whole text. Do not split it: to a `String`, CR LF is one character, and no "\n".
    package let string: String

    package init(_ string: String) { self.string = string }

    package init(_ bytes: ByteSlice) throws(TextError) {
        // Without its byte order mark, UTF-16 can be valid UTF-8, but then it has zeros.
        guard bytes.firstIndex(of: 0, from: 0) == nil,
            let text = Self.withoutMark(bytes).withUnsafeBytes({ String(validating: $0, as: UTF8.self) })
        else { throw TextError("not UTF-8 text; save it with the encoding UTF-8") }
        string = text
    }

    /// The lines without their ends, including empty ones.
    package var lines: [String] {
        get throws(TextError) {
            let parts = string.utf8.split(separator: Self.lineFeed, omittingEmptySubsequences: false)
            return try parts.enumerated().map { number, part throws(TextError) in
                let line = part.last == Self.carriageReturn ? part.dropLast() : part
                // An editor shows a new line there, so a comment would hide what follows it.
                if line.contains(Self.carriageReturn) {
                    throw TextError("line \(number + 1) has a lone carriage return; end the lines with LF or CR LF")
                }
                return String(decoding: line, as: UTF8.self)
            }
        }
    }

    /// `bytes` without a byte order mark at their start.
    package static func withoutMark(_ bytes: ByteSlice) -> ByteSlice {
        bytes.withUnsafeBytes { $0.starts(with: byteOrderMark) } ? bytes.dropFirst(byteOrderMark.count) : bytes
    }

    /// A line that was cut at LF, without the CR of CR LF.
    package static func withoutReturn(_ line: ByteSlice) -> ByteSlice {
        !line.isEmpty && line[line.count - 1] == carriageReturn ? line.slice(0, line.count - 1) : line
    }
}
