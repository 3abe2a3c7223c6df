import HoldfastBytes

/// Parses RocketMQ's subset of SQL92 by recursive descent. Keywords may have any case; names of properties are exact.
struct FilterParser {
    private typealias Operand = FilterCondition.Operand

    private enum Token: Equatable {
        /// A keyword in upper case, an operator or a punctuation mark.
        case symbol(ByteString)
        case operand(Operand)
        case end
    }

    private static let maximumDepth = 32
    /// Maximum number of conditions that read a whole property. The cost of the others is bounded by their own size.
    private static let maximumScans = 24
    private static let keywords: Set<ByteString> = [
        "AND", "OR", "NOT", "BETWEEN", "IN", "IS", "NULL", "CONTAINS", "STARTSWITH", "ENDSWITH",
    ]

    /// The properties that the filter names, numbered from 0.
    private(set) var properties: [ByteString: Int] = [:]
    private var rest: ArraySlice<UInt8>
    private var token = Token.end
    private var tokenStart = 0
    private var scans = 0

    init(_ expression: ByteString) { rest = ArraySlice(expression.bytes) }

    mutating func parse() throws(FilterError) -> FilterCondition {
        try advance()
        let condition = try disjunction(depth: 0)
        guard token == .end else { throw expected("AND, OR or the end") }
        guard scans <= Self.maximumScans else {
            throw FilterError(
                "the filter is too costly: it uses CONTAINS or compares two properties \(scans) times; "
                    + "the limit is \(Self.maximumScans)")
        }
        return condition
    }

    // MARK: Grammar

    private mutating func disjunction(depth: Int) throws(FilterError) -> FilterCondition {
        var alternatives: [FilterCondition] = []
        repeat {
            var parts: [FilterCondition] = []
            repeat { parts.append(try factor(depth: depth)) } while try accept("AND")
            alternatives.append(parts.count == 1 ? parts[0] : .and(parts))
        } while try accept("OR")
        return alternatives.count == 1 ? alternatives[0] : .or(alternatives)
    }

    private mutating func factor(depth: Int) throws(FilterError) -> FilterCondition {
        guard depth <= Self.maximumDepth else {
            throw FilterError("the filter is nested more than \(Self.maximumDepth) deep")
        }
        if try accept("NOT") { return .not(try factor(depth: depth + 1)) }
        if try accept("(") {
            let inner = try disjunction(depth: depth + 1)
            try require(")")
            return inner
        }
        let left = try operand()
        if try accept("IS") {
            let isNegated = try accept("NOT")
            try require("NULL")
            return isNegated ? .not(.isNull(left)) : .isNull(left)
        }
        if try accept("NOT") {
            guard let inner = try predicate(left) else {
                throw expected("BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH")
            }
            return .not(inner)
        }
        if let condition = try predicate(left) { return condition }
        return try comparison(left)
    }

    private mutating func comparison(_ left: Operand) throws(FilterError) -> FilterCondition {
        if try accept("=") { return try equality(left) }
        if try accept("<>") { return .not(try equality(left)) }
        if try accept("<") { return try Self.less(left, operand()) }
        if try accept(">") { return try Self.less(operand(), left) }
        if try accept("<=") { return .not(try Self.less(operand(), left)) }
        if try accept(">=") { return .not(try Self.less(left, operand())) }
        // A name alone is most likely a tag, which was given as SQL by mistake. It would skip all messages.
        guard case .boolean = left else { throw expected("a comparison") }
        return .equal(left, .boolean(true))
    }

    private mutating func predicate(_ left: Operand) throws(FilterError) -> FilterCondition? {
        if try accept("STARTSWITH") { return .startsWith(left, try text()) }
        if try accept("ENDSWITH") { return .endsWith(left, try text()) }
        if try accept("CONTAINS") {
            scans += 1
            return .contains(left, SubstringSearch(try text()))
        }
        if try accept("BETWEEN") {
            let low = try operand()
            try require("AND")
            let high = try operand()
            if case (.number(let low), .number(let high)) = (low, high), high.isLess(than: low) {
                throw FilterError("the filter must name the lower bound of BETWEEN first")
            }
            return .not(.or([try Self.less(left, low), try Self.less(high, left)]))
        }
        guard try accept("IN") else { return nil }
        var choices: [FilterCondition] = []
        try require("(")
        repeat { choices.append(.equal(left, .text(try text()))) } while try accept(",")
        try require(")")
        return .or(choices)
    }

    private mutating func equality(_ left: Operand) throws(FilterError) -> FilterCondition {
        let right = try operand()
        if case (.property, .property) = (left, right) { scans += 1 }
        return .equal(left, right)
    }

    private static func less(_ left: Operand, _ right: Operand) throws(FilterError) -> FilterCondition {
        switch (left, right) {
        case (.text, _), (_, .text), (.boolean, _), (_, .boolean):
            throw FilterError("the filter can use <, <=, >, >= and BETWEEN only with numbers")
        default: return .less(left, right)
        }
    }

    private mutating func operand() throws(FilterError) -> Operand {
        guard case .operand(let operand) = token else { throw expected("a property or a value") }
        try advance()
        return operand
    }

    private mutating func text() throws(FilterError) -> ByteSlice {
        guard case .operand(.text(let text)) = token else { throw expected("a string in single quotes") }
        try advance()
        return text
    }

    private mutating func accept(_ symbol: ByteString) throws(FilterError) -> Bool {
        guard token == .symbol(symbol) else { return false }
        try advance()
        return true
    }

    private mutating func require(_ symbol: ByteString) throws(FilterError) {
        guard try accept(symbol) else { throw expected("'\(symbol)'") }
    }

    private func expected(_ what: String) -> FilterError {
        FilterError("the filter needs \(what) at position \(tokenStart + 1)")
    }

    // MARK: Tokens

    private mutating func advance() throws(FilterError) {
        repeat {
            _ = take { $0 <= " " }
            tokenStart = rest.startIndex
        } while try skipComment()
        guard let first = rest.first else {
            token = .end
            return
        }
        switch Unicode.Scalar(first) {
        case "'": token = .operand(.text(try quotedText()))
        case "0"..."9", ".", "+", "-":
            guard let number = FilterNumber(take("0123456789.+-eE".unicodeScalars.contains)) else {
                throw expected("a number")
            }
            _ = skip("L") || skip("l")
            token = .operand(.number(number))
        case "<", ">", "=": token = .symbol(ByteString(take { ("<"...">").contains($0) }))
        case let letter where Self.isInName(letter): token = word(ByteString(take(Self.isInName)))
        default: token = .symbol(ByteString([rest.removeFirst()]))
        }
    }

    private static func isInName(_ letter: Unicode.Scalar) -> Bool {
        switch letter {
        case "a"..."z", "A"..."Z", "0"..."9", "_", "$": true
        default: false
        }
    }

    private mutating func word(_ name: ByteString) -> Token {
        let keyword = name.uppercased()
        if Self.keywords.contains(keyword) { return .symbol(keyword) }
        if keyword == "TRUE" || keyword == "FALSE" { return .operand(.boolean(keyword == "TRUE")) }
        let position = properties[name] ?? properties.count
        properties[name] = position
        return .operand(.property(position))
    }

    /// Reads a text in single quotes. Two quotes inside it stand for one.
    private mutating func quotedText() throws(FilterError) -> ByteSlice {
        var text: [UInt8] = []
        rest.removeFirst()
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "'"), !skip("'") { return ByteSlice(text) }
            text.append(byte)
        }
        throw expected("a closing quote for the text")
    }

    private mutating func skipComment() throws(FilterError) -> Bool {
        if skip("--") {
            _ = take { $0 != "\n" && $0 != "\r" }
            return true
        }
        guard skip("/*") else { return false }
        while !skip("*/") {
            if rest.popFirst() == nil { throw expected("an end for the comment") }
        }
        return true
    }

    private mutating func skip(_ text: String) -> Bool {
        guard rest.starts(with: text.utf8) else { return false }
        rest.removeFirst(text.utf8.count)
        return true
    }

    private mutating func take(_ belongs: (Unicode.Scalar) -> Bool) -> ByteSlice {
        let taken = rest.prefix { belongs(Unicode.Scalar($0)) }
        rest = rest[taken.endIndex...]
        return taken.isEmpty ? .empty : ByteSlice(taken)
    }
}
