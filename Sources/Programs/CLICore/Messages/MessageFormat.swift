import Glibc
import HoldfastBytes
import HoldfastClient
import HoldfastDigests
import HoldfastSystemIO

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
        Flag("format", "FORMAT", "output format for each message (see below)", default: #"%v\n"#),
        Flag(switch: "json", "print one JSON object per message"),
    ]
    static let help = #"""
        Placeholders in FORMAT:
          %v or %s   value          %V or %S   value size          %R   value size as four bytes
          %k         key            %K         key size            %t   topic
          %h         headers        %H         number of headers   %p   partition
          %d or %T   timestamp      %i         message number      %o   offset
          Modifiers  {hex} or {base64} after %v, %k or %h; %d{iso}; a format for each header, as in %h{%k=%v;}
          Escapes    %%, %{, %}, \n, \t, \r, \0, \\, \xNN
        """#

    private let parts: [FormatPart]
    private let isJSON: Bool
    /// Producers choose the bytes, so a terminal gets control characters only as escapes.
    let isTerminal = isatty(STDOUT_FILENO) == 1

    init(_ arguments: Arguments) throws(CommandError) {
        for flag in ["format", "print-key", "print-offset"] { try arguments.allowOne(of: "json", flag) }
        let format = try arguments.text("format")
        let prefix = (arguments.has("print-offset") ? "%p:%o\t" : "") + (arguments.has("print-key") ? "%k\t" : "")
        // `rpk topic consume` has the format "json".
        isJSON = arguments.has("json") || arguments.command == "consume" && format == "json"
        if isJSON, !prefix.isEmpty { throw .usage("JSON has the key and the offset; leave out the --print flags") }
        parts = try FormatPart.parse(prefix + format)
        // Otherwise '--format json' would remove messages from a queue, and print only that word.
        if !isJSON, parts.allSatisfy({ if case .bytes = $0 { true } else { false } }) {
            throw .usage("--format prints no part of a message; add a field such as %v, or use --json")
        }
    }

    /// Prints `message`, which is the `number`th of this command, counted from 1.
    func write(_ message: PrintedMessage, number: Int, to output: inout Output) throws(CommandError) {
        if isJSON { return try output.write(message.json.encoded + "\n") }
        for part in parts { try write(part, of: message, number: number, to: &output) }
    }

    private func write(
        _ part: FormatPart, of message: PrintedMessage, number: Int, to output: inout Output
    ) throws(CommandError) {
        switch part {
        case .bytes(let bytes): try output.write(bytes)
        case .date: try output.write(CalendarTime.iso(message.timestamp ?? -1))
        case .value(let encoding): try write(message.value, encoding, &output)
        case .key(let encoding): try write(message.key, encoding, &output)
        case .headers(let encoding):
            for (index, header) in message.headers.enumerated() {
                try write(Payload((index == 0 ? "" : ",") + header.name + "="), .text, &output)
                try write(header.value, encoding, &output)
            }
        case .eachHeader(let parts):
            var inner = message
            for header in message.headers {
                inner.key = Payload(header.name)
                inner.value = header.value
                for part in parts { try write(part, of: inner, number: number, to: &output) }
            }
        case .valueSize: try output.write("\(message.value?.count ?? -1)")
        case .binaryValueSize:
            var size = ByteWriter()
            size.uint32(UInt32(truncatingIfNeeded: message.value?.count ?? -1))
            try output.write(size.finish())
        case .keySize: try output.write("\(message.key?.count ?? -1)")
        case .headerCount: try output.write("\(message.headers.count)")
        case .topic: try output.write(message.topic)
        case .partition: try output.write("\(message.partition ?? -1)")
        case .offset: try output.write("\(message.offset ?? -1)")
        case .timestamp: try output.write("\(message.timestamp ?? -1)")
        case .number: try output.write("\(number)")
        }
    }

    private func write(_ payload: Payload?, _ encoding: ByteEncoding, _ output: inout Output) throws(CommandError) {
        guard let bytes = payload.map({ encoding.encode($0.bytes) }) else { return try output.write("null") }
        guard isTerminal else { return try output.write(bytes) }
        let lines = bytes.array.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        try output.write(lines.map { ByteString(Array($0)).escaped.printable }.joined(separator: "\n"))
    }
}
