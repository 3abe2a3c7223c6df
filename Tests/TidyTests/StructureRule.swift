/// Limits on the size of types and folders, and rules that keep each concern in one place.
enum StructureRule {
    static let storedProperties = 25
    static let typeLines = 1_200
    static let folderFiles = 30

    /// The only file that may convert units of time by a number.
    private static let timeFile = "Sources/Bytes/Time.swift"
    /// Ratios between units of time, from nanoseconds to days.
    private static let timeFactors: Set<Double> = [
        60, 1_440, 3_600, 86_400, 1e3, 60e3, 3_600e3, 86_400e3, 1e6, 60e6, 3_600e6, 86_400e6, 1e9, 60e9, 3_600e9,
        86_400e9,
    ]
    private static let protocols = ["kafka", "amqp", "rocketmq"]

    /// `Raft` and plain lists of settings or metrics are exempt.
    static func checkStoredProperties(_ file: SourceFile) -> [Violation] {
        guard file.module != nil else { return [] }
        return TypeBlock.all(in: file.tokens).compactMap { type in
            let isList = ["Settings", "Configuration", "Metrics"].contains { type.name.hasSuffix($0) }
            guard type.storedProperties > storedProperties, type.name != "Raft", !isList else { return nil }
            let words = "\(type.name) has \(type.storedProperties) stored properties, \(storedProperties) are allowed"
            return file.violation(type.firstLine, "limit", words)
        }
    }

    /// Counts the lines of each type over all its extensions, also those in other modules. `Raft` is exempt, and so
    /// are the types that have one extension for each request or command.
    static func checkTypeLines(_ files: [SourceFile]) -> [Violation] {
        let blocks = files.flatMap { file in
            file.module.map { module in TypeBlock.all(in: file.tokens).map { (file, module, $0) } } ?? []
        }
        var declaring: [String: [String]] = [:]
        for (_, module, block) in blocks where !block.isExtension { declaring[block.name, default: []].append(module) }
        var totals: [String: (lines: Int, path: String)] = [:]
        for (file, module, block) in blocks where !["Raft", "KafkaSession", "Command"].contains(block.name) {
            let candidates = declaring[block.name] ?? []
            let imported = candidates.first { candidate in
                file.codeLines.contains { $0.hasSuffix("import Holdfast" + candidate) }
            }
            let owner = candidates.contains(module) ? module : imported ?? candidates.first ?? "Swift"
            totals["\(owner).\(block.name)", default: (0, file.path)].lines += block.lines
        }
        return totals.filter { $0.value.lines > typeLines }.sorted { $0.key < $1.key }.map { name, total in
            let words = "\(name) has \(total.lines) lines with its extensions, \(typeLines) are allowed"
            return Violation(path: total.path, line: 0, rule: "limit", words: words)
        }
    }

    static func checkFolders(_ files: [SourceFile]) -> [Violation] {
        let folders = Dictionary(grouping: files) { $0.components.dropLast().joined(separator: "/") }
        return folders.filter { $0.value.count > folderFiles }.sorted { $0.key < $1.key }.map { folder, files in
            Violation(path: folder, line: 0, rule: "limit", words: "\(files.count) files, \(folderFiles) are allowed")
        }
    }

    /// Finds a ratio between units of time as a factor or divisor. Where it is no time, give the number a name.
    static func checkTimeUnits(_ file: SourceFile) -> [Violation] {
        guard file.module != nil, file.path != timeFile else { return [] }
        let tokens = file.tokens.filter { $0.text != "\n" }
        return tokens.indices.compactMap { index in
            let text = tokens[index].text
            guard text.first?.isNumber == true, let number = Double(text.filter { $0 != "_" }),
                timeFactors.contains(number)
            else { return nil }
            let before = tokens.text(at: index - (tokens.text(at: index - 1) == "=" ? 2 : 1))
            var next = index + 1
            if tokens.text(at: next) == ".", tokens.text(at: next + 1) == "0" { next += 2 }
            if tokens.text(at: next) == "&" { next += 1 }
            guard [before, tokens.text(at: next)].contains(where: ["*", "/", "%"].contains) else { return nil }
            return file.violation(tokens[index].line, "time", "\(text) as a factor: use Duration or TimeUnit")
        }
    }

    /// Outside its own module, `raft.propose` has exactly one caller.
    static func checkProposals(_ files: [SourceFile]) -> [Violation] {
        let calls = files.filter { $0.module != nil && $0.module != "Raft" }.flatMap { file in
            let tokens = file.tokens.filter { !["\n", "?", "!"].contains($0.text) }
            return tokens.indices.filter {
                tokens[$0].text == "raft" && tokens.text(at: $0 + 1) == "." && tokens.text(at: $0 + 2) == "propose"
            }.map { file.violation(tokens[$0].line, "propose", "one of several callers of raft.propose") }
        }
        if calls.isEmpty { return [Violation(path: "Sources", line: 0, rule: "propose", words: "no caller found")] }
        return calls.count == 1 ? [] : calls
    }

    /// Gateways use the node's operations, and not the parts behind them.
    static func checkGateway(_ file: SourceFile) -> [Violation] {
        guard let module = file.module, module.hasSuffix("Gateway") || module == "GatewayCore" else { return [] }
        return file.tokens.filter { ["raft", "log", "admission"].contains($0.text) }.map {
            file.violation($0.line, "gateway", "names `\($0.text)`")
        }
    }

    /// Outside its list of gateways, `Server` names a protocol only in comments and in longer texts.
    static func checkServer(_ file: SourceFile) -> [Violation] {
        guard file.module == "Server", file.isSwift, !file.path.hasPrefix("Sources/Server/Protocols/") else {
            return []
        }
        var found = file.tokens.indices.compactMap { index -> Violation? in
            let token = file.tokens[index]
            let isImport =
                file.tokens.text(at: index - 1) == "import"
                && (token.text.hasSuffix("Gateway") || token.text.hasSuffix("Wire"))
            let word = token.text.lowercased()
            guard isImport || (token.isWord && protocols.contains { word.contains($0) }) else { return nil }
            return file.violation(token.line, "protocol", "names `\(token.text)`")
        }
        for (index, line) in file.lines.enumerated() where line.contains("\"") {
            let code = line[..<(line.firstRange(of: "// ")?.lowerBound ?? line.endIndex)].lowercased()
            for name in protocols where code.contains("\"\(name)\"") {
                found.append(file.violation(index + 1, "protocol", "has the literal \"\(name)\""))
            }
        }
        return found
    }
}
