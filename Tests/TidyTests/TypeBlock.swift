/// Declaration or extension of a type, from its keyword to its closing brace.
struct TypeBlock {
    private static let keywords: Set<String> = ["class", "struct", "enum", "actor", "protocol", "extension"]

    /// With the names of the enclosing types: `Outer.Inner`.
    let name: String
    let isExtension: Bool
    let firstLine: Int
    let lines: Int
    let storedProperties: Int

    static func all(in tokens: [Token]) -> [TypeBlock] {
        var blocks: [TypeBlock] = []
        var enclosing: [(name: String, close: Int)] = []
        for index in tokens.indices where starts(tokens, index) {
            guard let open = tokens[index...].firstIndex(where: { $0.text == "{" }) else { break }
            let close = end(ofGroupAt: open, tokens)
            enclosing.removeAll { $0.close < index }
            let header = tokens[(index + 1)..<open].prefix { ![":", "<", "where", "\n"].contains($0.text) }
            let name = (enclosing.last.map { $0.name + "." } ?? "") + header.map(\.text).joined()
            enclosing.append((name, close))
            blocks.append(
                TypeBlock(
                    name: name, isExtension: tokens[index].text == "extension", firstLine: tokens[index].line,
                    lines: tokens[close].line - tokens[index].line + 1,
                    storedProperties: storedProperties(in: (open + 1)..<max(close, open + 1), tokens)))
        }
        return blocks
    }

    private static func starts(_ tokens: [Token], _ index: Int) -> Bool {
        guard keywords.contains(tokens[index].text), !["import", ".", "`"].contains(tokens.text(at: index - 1)),
            let first = tokens.text(at: index + 1).first
        else { return false }
        return first.isUppercase || (first == "[" && tokens[index].text == "extension")
    }

    /// Index of the bracket that closes the one at `open`; `open` itself if that token is no opening bracket.
    private static func end(ofGroupAt open: Int, _ tokens: [Token]) -> Int {
        var depth = 0
        for index in open..<tokens.count {
            switch tokens[index].text {
            case "(", "[", "{": depth += 1
            case ")", "]", "}": depth -= 1
            default: break
            }
            if depth <= 0 { return index }
        }
        return tokens.count - 1
    }

    private static func storedProperties(in body: Range<Int>, _ tokens: [Token]) -> Int {
        // Each statement is the indexes of its tokens. A group in brackets is represented by its opening bracket.
        var statements: [[Int]] = [[]]
        var index = body.lowerBound
        while index < body.upperBound {
            let text = tokens[index].text
            if text == ";" || (text == "\n" && tokens.text(at: index - 1) != ",") {
                statements.append([])
            } else if text != "\n" {
                statements[statements.count - 1].append(index)
            }
            index = end(ofGroupAt: index, tokens) + 1
        }
        return statements.reduce(0) { $0 + storedProperties(declaredBy: $1, tokens) }
    }

    private static func storedProperties(declaredBy statement: [Int], _ tokens: [Token]) -> Int {
        let texts = statement.map { tokens[$0].text }
        guard let keyword = texts.firstIndex(where: { $0 == "var" || $0 == "let" }),
            !texts[..<keyword].contains(where: { $0 == "static" || $0 == "class" })
        else { return 0 }
        if let brace = texts.firstIndex(of: "{"), !texts[..<brace].contains("=") {
            let accessor = tokens.text(at: tokens.indexAfterNewlines(from: statement[brace] + 1))
            if accessor != "willSet" && accessor != "didSet" { return 0 }
        }
        var count = 0
        for position in (keyword + 1)..<texts.count where position == keyword + 1 || texts[position - 1] == "," {
            let index = statement[position]
            if texts[position] == "(" {
                // After a comma, a tuple may also be a generic argument. Then no type or value follows it.
                let close = end(ofGroupAt: index, tokens)
                guard [":", "="].contains(tokens.text(at: close + 1)) else { continue }
                count += tokens[index..<close].count(where: \.isWord)
            } else if position == keyword + 1 || texts[position].first?.isLowercase == true {
                if !["any", "some"].contains(texts[position]) { count += 1 }
            }
        }
        return count
    }
}
