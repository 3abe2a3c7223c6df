import HoldfastCPcre2

/// Maps the subject of a certificate to a user, like Kafka's `ssl.principal.mapping.rules` (KIP-371).
///
/// Commas separate the rules. `RULE:pattern/replacement/` applies if the pattern matches the whole subject, and may end
/// with `L` or `U` for lower or upper case. `DEFAULT` keeps the subject. The first rule that applies decides.
package struct SubjectMapping {
    private static let maximumRules = 64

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

    /// Returns the user's name. Throws if no rule applies, or if a rule needs too many steps.
    package func user(of subject: String) throws(NamePatternError) -> String {
        if subject.isEmpty { throw NamePatternError("the subject is empty or too long") }
        for rule in rules {
            guard let rule else { return subject }
            guard let user = try rule.apply(to: Array(subject.utf8)) else { continue }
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
    /// Maximum number of steps for one subject. Ordinary rules need a few for each byte.
    private static let maximumSteps: UInt32 = 20_000

    var changeCase: (String) -> String = { $0 }
    private let replacement: [UInt8]
    private let code: OpaquePointer
    private let match: OpaquePointer
    private let limits: OpaquePointer

    init(_ pattern: [UInt8], _ replacement: [UInt8]) throws(NamePatternError) {
        guard max(pattern.count, replacement.count) <= NamePattern.maximumBytes else {
            throw NamePatternError("a pattern or a replacement has more than \(NamePattern.maximumBytes) bytes")
        }
        let options = UInt32(PCRE2_ANCHORED) | UInt32(PCRE2_ENDANCHORED) | UInt32(PCRE2_NEVER_UTF)
        var (errorCode, errorOffset) = (Int32(0), 0)
        guard let code = pcre2_compile_8(pattern, pattern.count, options, &errorCode, &errorOffset, nil) else {
            let text = String(decoding: pattern, as: UTF8.self)
            throw NamePatternError("'\(text)': \(NamePattern.errorMessage(for: errorCode)), at byte \(errorOffset)")
        }
        guard let match = pcre2_match_data_create_from_pattern_8(code, nil),
            let limits = pcre2_match_context_create_8(nil)
        else { fatalError("SubjectMapping: no memory") }
        pcre2_set_match_limit_8(limits, Self.maximumSteps)
        pcre2_set_heap_limit_8(limits, 1_024)
        (self.replacement, self.code, self.match, self.limits) = (replacement, code, match, limits)
    }

    deinit {
        pcre2_match_context_free_8(limits)
        pcre2_match_data_free_8(match)
        pcre2_code_free_8(code)
    }

    /// Returns nil if the pattern does not match. As in Kafka, `$N` stays as it is if the pattern has no such group.
    func apply(to subject: [UInt8]) throws(NamePatternError) -> String? {
        let result = pcre2_match_8(code, subject, subject.count, 0, 0, match, limits)
        if result == PCRE2_ERROR_NOMATCH { return nil }
        guard result > 0, let bounds = pcre2_get_ovector_pointer_8(match) else {
            throw NamePatternError(NamePattern.errorMessage(for: result))
        }
        var (rest, name) = (replacement[...], [UInt8]())
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "$"), let group = takeGroup(from: &rest) {
                // A group that took no part in the match has negative bounds.
                let (start, end) = (bounds[2 * group], bounds[2 * group + 1])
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
            guard longer < pcre2_get_ovector_count_8(match) else { break }
            group = longer
            rest.removeFirst()
        }
        return group
    }
}
