/// Finds files that no other file uses.
enum DeadFileRule {
    private static let typeKeywords: Set<String> = [
        "struct", "class", "enum", "protocol", "actor", "typealias", "func", "let", "var",
    ]

    private static let modifiers: Set<String> = [
        "private", "fileprivate", "package", "internal", "public", "static", "final", "mutating", "nonisolated",
        "borrowing", "consuming", "indirect", "lazy", "unowned", "weak", "override", "class",
    ]

    private static let foundByName = ["conftest.py", "__init__.py", "README.md"]

    /// Declarations of a file that others can use.
    private struct Offer {
        /// Names declared at the top level, or directly inside an extension.
        var names: Set<String> = []
        /// Whether others may use the file without such a name: through an initialiser, operator, subscript or
        /// conformance of an extension, as an entry point, or as public API.
        var isUsedUnnamed = false
    }

    /// Finds Swift files below Sources of which no other file uses a declaration. Use in a test counts; private
    /// declarations do not.
    static func checkSources(_ files: [SourceFile]) -> [Violation] {
        var users: [String: Int] = [:]
        for file in files {
            for word in Set(file.tokens.lazy.filter(\.isWord).map(\.text)) { users[word, default: 0] += 1 }
        }
        let swift = files.filter { $0.isSwift && $0.module != nil }
        return swift.compactMap { file in
            let offer = offer(of: file)
            let isUsed = offer.names.contains { users[$0, default: 0] > 1 }
            if file.name == "main.swift" || offer.isUsedUnnamed || isUsed { return nil }
            return file.violation(0, "dead file", "nothing it declares is used by another file")
        }
    }

    private static func offer(of file: SourceFile) -> Offer {
        let tokens = file.tokens
        var offer = Offer()
        var depth = 0
        var inExtension = false
        for index in tokens.indices {
            let text = tokens[index].text
            switch text {
            case "{": depth += 1
            case "}": depth -= 1
            case "extension" where depth == 0:
                inExtension = true
                if hasConformance(tokens, index) { offer.isUsedUnnamed = true }
            case "main" where tokens.text(at: index - 1) == "@", "public" where depth == 0:
                offer.isUsedUnnamed = true
            case "init" where depth == 1 && inExtension, "subscript" where depth == 1 && inExtension:
                offer.isUsedUnnamed = true
            case _ where typeKeywords.contains(text) && (depth == 0 || depth == 1 && inExtension):
                if depth == 0 { inExtension = false }
                if isPrivate(tokens, index) { break }
                if text == "func", !(tokens.indices.contains(index + 1) && tokens[index + 1].isWord) {
                    offer.isUsedUnnamed = true
                }
                offer.names.insert(tokens.text(at: index + 1))
            default: break
            }
        }
        return offer
    }

    /// Whether the declaration with its keyword at index `keyword` is private to its file.
    private static func isPrivate(_ tokens: [Token], _ keyword: Int) -> Bool {
        var index = keyword - 1
        while modifiers.contains(tokens.text(at: index)) {
            if tokens.text(at: index).hasSuffix("private") { return true }
            index -= 1
        }
        return false
    }

    private static func hasConformance(_ tokens: [Token], _ keyword: Int) -> Bool {
        var index = keyword + 1
        var brackets = 0
        while index < tokens.count, tokens[index].text != "{" {
            if tokens[index].text == "[" { brackets += 1 }
            if tokens[index].text == "]" { brackets -= 1 }
            if tokens[index].text == ":", brackets == 0 { return true }
            index += 1
        }
        return false
    }

    /// Finds scripts that no other file names. A command in cluster/ must be named with its folder, as in cluster/up.
    static func checkScripts(_ files: [SourceFile]) -> [Violation] {
        let outside = files.filter { $0.module == nil && !$0.path.hasPrefix("Tests/") }
        let mentions = outside.map(mentions(in:))
        let paths = Set(outside.map { $0.path[...] })
        return outside.indices.compactMap { index in
            let file = outside[index]
            guard ["cluster", "docker"].contains(file.components[0]) else { return nil }
            // pytest, Python and readers find these by their names.
            if file.name.hasPrefix("test_") || foundByName.contains(file.name) { return nil }
            // Helm reads all files of a chart.
            if file.path.hasPrefix("docker/helm/") { return nil }
            // cluster/dev/planted applies each patch, and reads the plan of that name or of the folder.
            if file.name.hasSuffix(".patch") || file.name == "folder.plan" { return nil }
            if file.name.hasSuffix(".plan"), paths.contains(file.path.dropLast("plan".count) + "patch") { return nil }
            let isCommand = (file.components.count == 2 || file.components[1] == "dev") && !file.name.contains(".")
            let wanted = isCommand ? file.path : file.name
            let isNamed = mentions.indices.contains { $0 != index && mentions[$0].contains(wanted) }
            return isNamed ? nil : file.violation(0, "dead file", "no other file names \(wanted)")
        }
    }

    /// All words of a file, also without their folders, and the files of the Python modules that it imports.
    private static func mentions(in file: SourceFile) -> Set<String> {
        var found: Set<String> = []
        for line in file.lines {
            let words = line.split { !($0.isLetter || $0.isNumber || "._-/".contains($0)) }
            for word in words {
                found.insert(String(word))
                if let last = word.split(separator: "/").last { found.insert(String(last)) }
            }
            guard words.count > 1, words[0] == "from" || words[0] == "import" else { continue }
            // `from package.module import name`, `from package import module`.
            for word in words.dropFirst() {
                if let module = word.split(separator: ".").last { found.insert(module + ".py") }
            }
        }
        return found
    }
}
