/// Bans `String` and `Substring` as the key of a dictionary or the element of a set, wherever names from clients live.
/// Such a key is hashed by Unicode's normal form: two names can become one, and one name can take seconds.
///
/// The check reads types that are written out, and literals and calls whose keys are plainly texts.
enum KeyRule {
    private static let modules: Set<String> = [
        "Broker", "Records", "Node", "Queues", "GatewayCore", "KafkaGateway", "AMQPGateway", "RocketMQGateway",
        "KafkaWire", "AMQPWire", "RocketMQWire", "HTTP2", "ClientSockets", "Spool", "Server", "Access",
        "AdminCore", "Configuration", "Listeners", "Monitoring", "Definitions", "AdminAPI", "ManagementAPI",
        "Operations", "QueueSessions", "LeaderProxy", "Replication", "Backup",
    ]
    /// Beginnings of paths that may have such keys, each with its reason.
    static let exceptions = [
        "Sources/Programs/Configuration/": "the operator writes the node's settings",
        "Sources/Programs/Monitoring/Credentials.swift": "the keys are names of the node's settings",
        "Sources/Protocols/RocketMQ/RocketMQGateway/RocketMQSettings.swift":
            "the keys are names of the node's listeners",
        "Sources/Programs/Spool/Store/SpoolFile.swift": "the keys are members of the spool's own file",
    ]
    private static let textTypes: Set<String> = ["String", "Substring"]
    /// Generic types whose first argument is hashed.
    private static let tables: Set<String> = ["Set", "Dictionary", "Tally"]
    /// Members that turn bytes into a `String`.
    private static let conversions: Set<String> = ["description", "escaped", "validText", "printable", "text"]

    static func check(_ file: SourceFile) -> [Violation] {
        guard let module = file.module, modules.contains(module), !exceptions.keys.contains(where: file.path.hasPrefix)
        else { return [] }
        return file.tokens.indices.filter {
            isKeyType(file.tokens, $0) || isUntypedLiteral(file, $0) || isBuiltFromTexts(file.tokens, $0)
        }.map { file.violation(file.tokens[$0].line, "key", "a String is a key; use ByteString") }
    }

    /// Matches `[String: A]`, `[String?: A]`, `[[String]: A]` and `Set<String>`.
    private static func isKeyType(_ tokens: [Token], _ index: Int) -> Bool {
        guard textTypes.contains(tokens[index].text), tokens.text(at: index + 1) != "(" else { return false }
        var (before, after) = (index - 1, index + 1)
        if tokens.text(at: after) == "?" { after += 1 }
        if tokens.text(at: before) == "[", tokens.text(at: after) == "]" { (before, after) = (before - 1, after + 1) }
        if tokens.text(at: before) == "<" { return tables.contains(tokens.text(at: before - 1)) }
        return tokens.text(at: before) == "[" && tokens.text(at: after) == ":"
    }

    /// Matches `let a = ["b": 1]` and `let a: Set = ["b"]`, where the compiler infers `String`.
    private static func isUntypedLiteral(_ file: SourceFile, _ index: Int) -> Bool {
        let tokens = file.tokens
        guard tokens[index].text == "=", tokens.text(at: index + 1) == "[" else { return false }
        let isSet = tokens.text(at: index - 1) == "Set"
        guard isSet || ["let", "var"].contains(tokens.text(at: index - 2)) else { return false }
        let text = file.lines[(tokens[index].line - 1)...].prefix(2).joined().filter { $0 != " " }
        let literal = text.drop { $0 != "=" }.dropFirst(2)
        return literal.first == "\"" && (isSet || literal.dropFirst().drop { $0 != "\"" }.hasPrefix("\":"))
    }

    /// Matches a call such as `Dictionary(grouping: a, by: \.name.description)` or `Set(a.map(String.init))`.
    private static func isBuiltFromTexts(_ tokens: [Token], _ index: Int) -> Bool {
        guard ["Set", "Dictionary"].contains(tokens[index].text), tokens.text(at: index + 1) == "(" else {
            return false
        }
        let end = tokens[index...].firstIndex { $0.text == "\n" } ?? tokens.count
        return (index..<end).contains {
            textTypes.contains(tokens[$0].text)
                || tokens.text(at: $0 - 1) == "." && conversions.contains(tokens[$0].text)
        }
    }
}
