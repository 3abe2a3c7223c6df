/// The topics or groups that the user has chosen with regular expressions.
///
/// Kafka leaves out of its lists what a user may not see. So the import also asks for names that the pattern implies,
/// and a refusal shows that something may be hidden.
package struct NameSelection {
    static let probeName: String = "holdfast-import-probe"

    private let includes: (String) throws -> Bool
    private let excludes: (String) throws -> Bool
    /// Alternatives of the pattern that are plain names, as in `orders|payments.v1`.
    private var names: [String] = []
    /// Text with which each other alternative begins, such as `team-` for `team-.*`.
    private var prefixes: [String] = []

    /// `includes` must say whether `pattern` matches a whole name.
    package init(
        pattern: String = ".*", includes: @escaping (String) throws -> Bool = { _ in true },
        excludes: @escaping (String) throws -> Bool = { _ in false }
    ) {
        self.includes = includes
        self.excludes = excludes
        for alternative in Self.alternatives(of: pattern[...]) {
            let (text, isWhole) = Self.literalStart(of: alternative)
            if !isWhole { prefixes.append(text) } else if !text.isEmpty { names.append(text) }
        }
    }

    func contains(_ name: String) throws -> Bool { try includes(name) && !excludes(name) }

    /// Names that the user has spelled out.
    package func plainNames() throws -> [String] { try names.filter(contains) }

    /// Whether `name` matches one of the `plainNames`, in which a dot may stand for any character.
    static func isMatch(_ name: String, _ plain: String) -> Bool {
        name.utf8.elementsEqual(plain.utf8) { $0 == $1 || $1 == UInt8(ascii: ".") }
    }

    /// Returns `pattern` with its commas as separators of alternatives, as in `orders,payments`.
    package static func splittingAtCommas(_ pattern: String) -> String {
        split(pattern[...], at: ",").parts.map { $0.drop { $0 == " " } }.joined(separator: "|")
    }

    /// For each alternative that is no plain name, its prefix and a name with this prefix that nobody uses.
    package func probes() throws -> [(prefix: String, name: String)] {
        // An exclusion that matches two such different names excludes all.
        try prefixes.compactMap { prefix in
            try [Self.probeName, "Zq7"].map { (prefix, prefix + $0) }.first { try !excludes($0.1) }
        }
    }

    /// Splits at the separators outside of all brackets. `groups` counts the outermost parentheses.
    private static func split(_ pattern: Substring, at separator: Character) -> (parts: [Substring], groups: Int) {
        var depth = 0
        var isEscaped = false
        var groups = 0
        let parts = pattern.split(omittingEmptySubsequences: false) { character in
            defer { isEscaped = !isEscaped && character == "\\" }
            if isEscaped { return false }
            if "([{".contains(character) { depth += 1 }
            if ")]}".contains(character) { depth -= 1 }
            if character == ")", depth == 0 { groups += 1 }
            return character == separator && depth == 0
        }
        return (parts, groups)
    }

    private static func alternatives(of pattern: Substring) -> [Substring] {
        let (parts, groups) = split(pattern, at: "|")
        if parts.count > 1 { return parts.flatMap(alternatives) }
        var inner = pattern.dropFirst(pattern.hasPrefix("^") ? 1 : 0)
        if inner.hasSuffix("$"), !inner.hasSuffix("\\$") { inner.removeLast() }
        guard groups == 1, inner.hasPrefix("("), inner.hasSuffix(")") else { return [inner] }
        return alternatives(of: inner.dropFirst(inner.hasPrefix("(?:") ? 3 : 1).dropLast())
    }

    /// A dot counts as itself unless it is repeated, because people rarely escape the dots in a name.
    private static func literalStart(of alternative: Substring) -> (text: String, isWhole: Bool) {
        var text = ""
        var rest = alternative
        while var character = rest.popFirst() {
            let isEscape = character == "\\"
            if isEscape { character = rest.popFirst() ?? character }
            let isSpecial = isEscape ? character.isLetter || character.isNumber : "()[]{}*+?^$".contains(character)
            if isSpecial || rest.first.map("*+?{".contains) == true { return (text, false) }
            text.append(character)
        }
        return (text, true)
    }
}
