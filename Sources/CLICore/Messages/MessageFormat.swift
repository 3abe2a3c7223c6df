import Glibc
import HoldfastBytes
import HoldfastClient
import HoldfastDigests

/// A record or a queue's message, as `consume` and `queue take` print it.
struct PrintedMessage {
    var topic: String
    var partition: Int32?
    var offset: Int64?
    var timestamp: Int64?
    var key: Payload?
    var value: Payload?
    var headers: [Header]
    /// Exchange and properties of a queue's message.
    var amqp: JSONValue?

    var json: JSONValue {
        let headers = headers.map { JSONValue.object([("name", .string($0.name)), ("value", Self.json($0.value))]) }
        let place: [(String, JSONValue)] =
            amqp.map { [("amqp", $0)] }
            ?? [("topic", .string(topic)), ("partition", .number(partition)), ("offset", .number(offset))]
        return .object(
            place + [
                ("timestamp", .number(timestamp)), ("key", Self.json(key)), ("value", Self.json(value)),
                ("headers", .array(headers)),
            ])
    }

    private static func json(_ payload: Payload?) -> JSONValue {
        guard let bytes = payload?.bytes else { return .null }
        return bytes.validText.map { .string($0) } ?? .object([("base64", .string(Base64.encode(bytes)))])
    }
}

/// Prints messages as JSON, or by a format string.
struct MessageFormat {
    static let flags = [
        Flag("format", "FORMAT", "what to print for each message, see below", default: #"%v\n"#),
        Flag(switch: "json", "print one JSON object for each message"),
    ]
    static let help = #"""
        FORMAT has %v value, %k key, %V and %K their sizes, %h headers, %t topic, %p partition, %o offset,
        %d timestamp, %% and \n, \t, \r, \0, \\. Also %v{hex}, %v{base64}, the same for %k and %h, and %d{iso}.
        """#

    private enum Part {
        case text(String)
        case field(Character, ByteEncoding)
        case date
    }

    private var parts: [Part] = []
    private let isJSON: Bool
    /// Producers choose the bytes, so a terminal gets control characters only as escapes.
    let isTerminal = isatty(STDOUT_FILENO) == 1

    init(_ arguments: Arguments) throws(CommandError) {
        for flag in ["format", "print-key", "print-offset"] { try arguments.allowOne(of: "json", flag) }
        isJSON = arguments.has("json")
        let prefix = (arguments.has("print-offset") ? "%p:%o\t" : "") + (arguments.has("print-key") ? "%k\t" : "")
        var rest = (prefix + (try arguments.text("format")))[...]
        let escapes: [Substring: String] = [
            "\\n": "\n", "\\t": "\t", "\\r": "\r", "\\0": "\0", "\\\\": "\\", "%%": "%",
        ]
        while !rest.isEmpty {
            var word = rest.prefix { $0 != "%" && $0 != "\\" }
            if !word.isEmpty {
                parts.append(.text(String(word)))
            } else if let text = escapes[rest.prefix(2)] {
                word = rest.prefix(2)
                parts.append(.text(text))
            } else {
                word = rest.prefix(rest.dropFirst(2).first == "{" ? rest.prefix { $0 != "}" }.count + 1 : 2)
                parts.append(try Self.field(word))
            }
            rest = rest.dropFirst(word.count)
        }
        // Otherwise '--format json' would remove messages from a queue, and print only that word.
        if parts.allSatisfy({ if case .text = $0 { true } else { false } }) {
            throw .usage("--format prints nothing of a message; add a field such as %v, or use --json")
        }
    }

    private static func field(_ word: Substring) throws(CommandError) -> Part {
        if word == "%d{iso}" { return .date }
        for letter in "vkhVKtpod" where word == "%\(letter)" { return .field(letter, .text) }
        for letter in "vkh" {
            for encoding in ByteEncoding.allCases where word == "%\(letter){\(encoding.rawValue)}" {
                return .field(letter, encoding)
            }
        }
        throw .usage("--format: '\(word)' has no meaning\n\(help)")
    }

    func write(_ message: PrintedMessage, to output: inout Output) throws(CommandError) {
        if isJSON { return try output.write(message.json.encoded + "\n") }
        for part in parts {
            switch part {
            case .text(let text): try output.write(text)
            case .date: try output.write(TimeText.iso(message.timestamp ?? -1))
            case .field("v", let encoding): try write(message.value, encoding, &output)
            case .field("k", let encoding): try write(message.key, encoding, &output)
            case .field("h", let encoding):
                for (index, header) in message.headers.enumerated() {
                    try write(Payload((index == 0 ? "" : ",") + header.name + "="), .text, &output)
                    try write(header.value, encoding, &output)
                }
            case .field("V", _): try output.write("\(message.value?.count ?? -1)")
            case .field("K", _): try output.write("\(message.key?.count ?? -1)")
            case .field("t", _): try output.write(message.topic)
            case .field("p", _): try output.write("\(message.partition ?? -1)")
            case .field("o", _): try output.write("\(message.offset ?? -1)")
            case .field: try output.write("\(message.timestamp ?? -1)")
            }
        }
    }

    private func write(_ payload: Payload?, _ encoding: ByteEncoding, _ output: inout Output) throws(CommandError) {
        guard let bytes = payload.map({ encoding.encode($0.bytes) }) else { return try output.write("null") }
        guard isTerminal else { return try output.write(bytes) }
        let lines = bytes.array.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        try output.write(lines.map { ByteString(Array($0)).escaped.printable }.joined(separator: "\n"))
    }
}
