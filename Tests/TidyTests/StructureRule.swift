/// Rules that keep each concern in one place.
enum StructureRule {
    /// The only file that may convert units of time by a number.
    private static let timeFile = "Sources/Bytes/Time.swift"
    /// Ratios between units of time, from nanoseconds to days.
    private static let timeFactors: Set<Double> = [
        60, 1_440, 3_600, 86_400, 1e3, 60e3, 3_600e3, 86_400e3, 1e6, 60e6, 3_600e6, 86_400e6, 1e9, 60e9, 3_600e9,
        86_400e9,
    ]
    private static let protocols = ["kafka", "amqp", "rocketmq"]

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
