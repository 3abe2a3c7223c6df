/// Lists the codes and names that a node stores, or sends to other nodes. `Tests/Formats` has this list for each
/// level, so a code that is added or renumbered without a level fails a test, wherever it is declared.
enum FormatRule {
    private static let folders = ["Sources/Core/", "Sources/Services/", "Sources/Base/Records/", "Sources/Base/Ports/"]
    private static let rawTypes: Set<String> = ["UInt8", "UInt16", "UInt32", "Int8", "Int16", "Int32"]
    /// Types that look like codes, but never leave the process.
    private static let local: Set<String> = ["BrokerChanges.Parts"]

    private struct Scope {
        /// Name of a type; nil for the body of a function, a property or a statement.
        var name: String?
        var isEnum = false
        var inherited: Set<String> = []
        var nextValue = 0
    }

    static func names(in files: [SourceFile]) -> [String] {
        let sources = files.filter { $0.isSwift && $0.module != nil && !$0.path.hasPrefix("Sources/Simulation/") }
        let coded = Set(sources.flatMap(codedTypes))
        return sources.flatMap { codes(in: $0, coded: coded) + arguments(in: $0) }
    }

    /// Types that an extension makes `BinaryCodable`.
    private static func codedTypes(in file: SourceFile) -> [String] {
        file.codeLines.filter { $0.hasPrefix("extension ") && $0.containsASCII(": BinaryCodable") }
            .map { String($0.dropFirst("extension ".count).prefix { $0 != ":" }) }
    }

    /// Arguments of queues and exchanges that the state machine reads. Earlier builds store them without effect.
    private static func arguments(in file: SourceFile) -> [String] {
        guard file.module == "Broker" else { return [] }
        let texts = file.lines.filter { $0.containsASCII("\"x-") }.flatMap { $0.split(separator: "\"") }
        return texts.filter { $0.hasPrefix("x-") && $0.count > 2 && !$0.contains(" ") }.map { "argument \($0)" }
    }

    private static func codes(in file: SourceFile, coded: Set<String>) -> [String] {
        let tokens = file.tokens
        let isStored = folders.contains { file.path.hasPrefix($0) }
        var scopes: [Scope] = []
        var found: [String] = []
        for (index, token) in tokens.enumerated() {
            if token.text == "{" { scopes.append(scope(openedAt: index, tokens)) }
            if token.text == "}" { _ = scopes.popLast() }
            guard token.text == "case" || token.text == "static", let scope = scopes.last, scope.name != nil else {
                continue
            }
            let type = scopes.compactMap(\.name).joined(separator: ".")
            let line = tokens[(index + 1)...].prefix { $0.text != "\n" }.map(\.text)
            let hasValues = !scope.inherited.isDisjoint(with: rawTypes)
            let isCoded = coded.contains(type) || scope.inherited.contains("BinaryCodable")
            let isSetting = file.module == "Broker" && scope.inherited.contains("String")
            if token.text == "case", scope.isEnum, isCoded || isSetting || isStored && hasValues {
                for (name, value) in cases(after: index, tokens) {
                    let number = value ?? scopes[scopes.count - 1].nextValue
                    scopes[scopes.count - 1].nextValue = number + 1
                    found.append("\(type).\(name)" + (hasValues ? " = \(number)" : ""))
                }
            } else if line.starts(with: ["let", "id", ":", "CallID", "="]) {
                found.append("call \(type) = \(line[5])")
            } else if isStored, scope.inherited.contains("OptionSet"), !local.contains(type), line.contains("rawValue")
            {
                found.append("\(type).\(line[1]) = " + line.drop { $0 != ":" }.dropFirst().dropLast().joined())
            }
        }
        return found
    }

    /// Reads the declaration before the brace at `index`.
    private static func scope(openedAt index: Int, _ tokens: [Token]) -> Scope {
        let start = tokens[..<index].lastIndex { ["\n", "{", "}"].contains($0.text) }.map { $0 + 1 } ?? 0
        let words = tokens[start..<index].map(\.text)
        guard let keyword = words.firstIndex(where: { ["enum", "struct", "class", "extension"].contains($0) }) else {
            return Scope()
        }
        let name = words[(keyword + 1)...].prefix { $0 != ":" && $0 != "<" && $0 != "where" }.joined()
        return Scope(name: name, isEnum: words[keyword] == "enum", inherited: Set(words.drop { $0 != ":" }))
    }

    /// Names and explicit values in the declaration of cases whose keyword is at `index`.
    private static func cases(after index: Int, _ tokens: [Token]) -> [(name: String, value: Int?)] {
        var found: [(name: String, value: Int?)] = []
        var depth = 0
        var previous = ","
        for token in tokens[(index + 1)...] {
            if token.text == "\n", previous == "," || depth > 0 { continue }
            if token.text == "\n" || token.text == "}" { break }
            depth += token.text == "(" ? 1 : token.text == ")" ? -1 : 0
            guard depth == 0, token.text != "`" else { continue }
            if previous == "," { found.append((token.text, nil)) }
            if previous == "=" { found[found.count - 1].value = Int(token.text) }
            previous = token.text
        }
        return found
    }
}
