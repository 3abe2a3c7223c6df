import HoldfastCPcre2

/// Maps the subject of a certificate to a user, like Kafka's `ssl.principal.mapping.rules` (KIP-371).
///
/// Commas separate the rules. `RULE:pattern/replacement/` applies if the pattern matches the whole subject, and may end
/// with `L` or `U` for lower or upper case. `DEFAULT` keeps the subject. The first rule that applies decides.
package struct SubjectMapping {
    private static let maximumRules = 64
    /// Maximum number of steps for one subject, in all rules together. Ordinary rules need a few for each byte.
    private static let maximumSteps = 200_000

    /// Nil stands for `DEFAULT`.
    private var rules: [Rule?] = []

    package init(_ text: String) throws(NamePatternError) {
        var rest = Array(text.utf8)[...]
        while true {
            rest = rest.drop { Self.isSpace($0) || $0 == UInt8(ascii: ",") }
            if rest.isEmpty { break }
            if Self.skip("DEFAULT", in: &rest) {
                rules.append(nil)
            } else {
                guard Self.skip("RULE:", in: &rest), let pattern = Self.part(of: &rest),
                    let replacement = Self.part(of: &rest)
                else { throw NamePatternError("rule \(rules.count + 1) is not RULE:pattern/replacement/ or DEFAULT") }
                let rule = try Rule(pattern, replacement)
                if Self.skip("L", in: &rest) {
                    rule.changeCase = { $0.lowercased() }
                } else if Self.skip("U", in: &rest) {
                    rule.changeCase = { $0.uppercased() }
                }
                rules.append(rule)
            }
            guard rest.drop(while: Self.isSpace).first ?? UInt8(ascii: ",") == UInt8(ascii: ",") else {
                throw NamePatternError("a comma must follow rule \(rules.count)")
            }
        }
        guard (1...Self.maximumRules).contains(rules.count) else {
            throw NamePatternError("there must be 1 to \(Self.maximumRules) rules")
        }
    }

    /// Returns the user's name. Throws if no rule applies, or if the rules need too many steps.
    package func user(of subject: String) throws(NamePatternError) -> String {
        if subject.isEmpty { throw NamePatternError("the subject is empty or too long") }
        var budget = Self.maximumSteps
        for rule in rules {
            guard let rule else { return subject }
            guard let user = try rule.apply(to: Array(subject.utf8), budget: &budget) else { continue }
            if user.isEmpty { throw NamePatternError("a rule gives an empty name") }
            return user
        }
        throw NamePatternError("no rule applies")
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte <= UInt8(ascii: " ") }

    private static func skip(_ word: String, in rest: inout ArraySlice<UInt8>) -> Bool {
        guard rest.starts(with: word.utf8) else { return false }
        rest.removeFirst(word.utf8.count)
        return true
    }

    /// Takes the bytes up to the next slash that no backslash escapes; nil if there is none.
    private static func part(of rest: inout ArraySlice<UInt8>) -> [UInt8]? {
        var part: [UInt8] = []
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "/") { return part }
            part.append(byte)
            if byte == UInt8(ascii: "\\"), let escaped = rest.popFirst() { part.append(escaped) }
        }
        return nil
    }
}

private final class Rule {
    var changeCase: (String) -> String = { $0 }
    private let replacement: [UInt8]
    private let pattern: MeteredPattern
    private let memory: MatchMemory

    init(_ text: [UInt8], _ replacement: [UInt8]) throws(NamePatternError) {
        guard max(text.count, replacement.count) <= MeteredPattern.maximumBytes else {
            throw NamePatternError("a pattern or a replacement is longer than \(MeteredPattern.maximumBytes) bytes")
        }
        let options = UInt32(PCRE2_ANCHORED) | UInt32(PCRE2_ENDANCHORED) | UInt32(PCRE2_NEVER_UTF)
        let pattern: MeteredPattern
        do { pattern = try MeteredPattern(text, options: options) } catch {
            throw NamePatternError("'\(String(decoding: text, as: UTF8.self))': \(error)")
        }
        self.replacement = replacement
        self.pattern = pattern
        memory = MatchMemory(capturing: pattern)
    }

    /// Returns nil if the pattern does not match. As in Kafka, `$N` stays as it is if the pattern has no such group.
    func apply(to subject: [UInt8], budget: inout Int) throws(NamePatternError) -> String? {
        let result = pattern.match(subject, in: memory, budget: &budget)
        if result == PCRE2_ERROR_NOMATCH { return nil }
        guard result > 0, let bounds = pcre2_get_ovector_pointer_8(memory.data) else {
            throw NamePatternError(MeteredPattern.errorMessage(for: result))
        }
        var rest = replacement[...]
        var name = [UInt8]()
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "$"), let group = takeGroup(from: &rest) {
                // A group that took no part in the match has negative bounds.
                let start = bounds[2 * group]
                let end = bounds[2 * group + 1]
                if group < result, 0 <= start, start <= end { name += subject[start..<end] }
            } else {
                name.append(byte == UInt8(ascii: "\\") ? rest.popFirst() ?? byte : byte)
            }
        }
        return changeCase(String(decoding: name, as: UTF8.self))
    }

    /// Takes the longest number that names a group of the pattern.
    private func takeGroup(from rest: inout ArraySlice<UInt8>) -> Int? {
        var group: Int?
        while let digit = rest.first.map({ Int($0) - Int(UInt8(ascii: "0")) }), (0...9).contains(digit) {
            let longer = (group ?? 0) * 10 + digit
            guard longer < pcre2_get_ovector_count_8(memory.data) else { break }
            group = longer
            rest.removeFirst()
        }
        return group
    }
}
