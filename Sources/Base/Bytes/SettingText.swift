/// The syntax that all files of `name = value` lines share, and that of lists in values.
package enum SettingText {
    /// Whether a line is empty or a comment.
    package static func isBlank(_ line: String) -> Bool {
        line.unicodeScalars.first { !isSpace($0) }.map { $0 == "#" } ?? true
    }

    /// The name before the first "=", and all that follows it; nil if the line has no "=".
    package static func sides(of line: String) -> (name: String, rest: String)? {
        let sides = line[...].unicodeScalars.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        return sides.count == 2 ? (trimmed(String(sides[0])), String(sides[1])) : nil
    }

    /// The value in the rest of a line, without enclosing quotes and without a comment.
    package static func value(in rest: String) throws(TextError) -> String {
        let all = rest[...].unicodeScalars
        let text = all.drop(while: isSpace)
        guard let first = text.first else { return "" }
        if isTypographicQuote(first) {
            throw TextError("the value begins with the typographic quote \(first); use \" or none")
        }
        if isQuote(first) {
            guard let end = text.dropFirst().firstIndex(of: first), isBlank(String(text[end...].dropFirst())) else {
                throw TextError("put one pair of quotes around the whole value, or none")
            }
            return String(text[..<end].dropFirst())
        }
        guard let hash = all.firstIndex(of: "#") else { return trimmed(rest) }
        let before = trimmed(String(all[..<hash]))
        guard all[..<hash].last.map(isSpace) == true else {
            throw TextError(
                "'#' may start a comment or belong to the value; write \"\(trimmed(rest))\" in quotes, or put a space "
                    + "before '#' if the value is '\(before)'")
        }
        return before
    }

    /// A form of `value` that `value(in:)` reads back. The value must not need both kinds of quotes.
    package static func written(_ value: String) -> String {
        let scalars = value.unicodeScalars
        let beginsWithQuote = scalars.first.map { isQuote($0) || isTypographicQuote($0) } == true
        guard value != trimmed(value) || scalars.contains("#") || beginsWithQuote else { return value }
        return scalars.contains("\"") ? "'\(value)'" : "\"\(value)\""
    }

    /// A value without the spaces and quotes around it, which Docker keeps when it reads variables from a file.
    package static func unquoted(_ value: String) -> String {
        let text = trimmed(value)[...].unicodeScalars
        guard let quote = text.first, isQuote(quote), let end = text.dropFirst().firstIndex(of: quote),
            text.index(after: end) == text.endIndex
        else { return String(text) }
        return String(text[..<end].dropFirst())
    }

    /// Items that contain no spaces, such as addresses. Commas, semicolons or spaces separate them.
    package static func words(in list: String) -> [String] {
        list.unicodeScalars.split { $0 == "," || $0 == ";" || isSpace($0) }.map { unquoted(String($0)) }
    }

    /// Names that may contain spaces. Commas or semicolons separate them.
    package static func names(in list: String) throws(TextError) -> [String] {
        let names = list.unicodeScalars.split { $0 == "," || $0 == ";" }.map { unquoted(String($0)) }
        let hasQuotes = names.contains { $0.unicodeScalars.contains { $0 == "\"" || isTypographicQuote($0) } }
        if hasQuotes || list.hasPrefix("[") && list.hasSuffix("]") {
            throw TextError("'\(list)' is not a list such as: one, two")
        }
        if names == [list], list.unicodeScalars.contains(where: isSpace) {
            throw TextError(
                "'\(list)' may be one name or several; put commas between names, or one after a single name")
        }
        return names.filter { !$0.isEmpty }
    }

    package static func trimmed(_ text: String) -> String {
        var content = text[...].unicodeScalars.drop(while: isSpace)
        while content.last.map(isSpace) == true { content = content.dropLast() }
        return String(content)
    }

    private static func isSpace(_ scalar: Unicode.Scalar) -> Bool { scalar.properties.isWhitespace }
    private static func isTypographicQuote(_ scalar: Unicode.Scalar) -> Bool { "“”„‘«".unicodeScalars.contains(scalar) }
    private static func isQuote(_ scalar: Unicode.Scalar) -> Bool { scalar == "\"" || scalar == "'" }
}
