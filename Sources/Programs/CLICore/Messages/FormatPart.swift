import HoldfastBytes

/// One piece of a format string. The fields are those of `kcat -f` and `rpk topic consume -f`.
enum FormatPart: Sendable {
    case bytes(ByteSlice)
    case value(ByteEncoding)
    case key(ByteEncoding)
    /// All headers as NAME=VALUE, with commas between them.
    case headers(ByteEncoding)
    /// A format that is printed for each header, with the header's name as the key.
    case eachHeader([FormatPart])
    case valueSize, keySize, headerCount, topic, partition, offset, timestamp, date
    /// Size of the value as a big-endian 32-bit integer.
    case binaryValueSize
    /// Position of the message in the output, from 1.
    case number

    private static let plain: [Substring: FormatPart] = [
        "%v": .value(.text), "%s": .value(.text), "%k": .key(.text), "%h": .headers(.text), "%V": .valueSize,
        "%S": .valueSize, "%R": .binaryValueSize, "%K": .keySize, "%H": .headerCount, "%t": .topic, "%p": .partition,
        "%o": .offset, "%d": .timestamp, "%T": .timestamp, "%d{iso}": .date, "%i": .number,
    ]

    static func parse(_ format: String) throws(CommandError) -> [FormatPart] {
        var parts: [FormatPart] = []
        var fields: Set<Substring> = []
        var rest = format[...]
        while !rest.isEmpty {
            var word = rest.prefix { $0 != "%" && $0 != "\\" }
            if !word.isEmpty {
                parts.append(.bytes(ByteSlice(utf8: String(word))))
            } else if let escape = ByteEscapes.first(in: rest) {
                word = rest.prefix(escape.length)
                parts.append(.bytes(ByteSlice([escape.byte])))
            } else if ["%%", "%{", "%}"].contains(rest.prefix(2)) {
                word = rest.prefix(2)
                parts.append(.bytes(ByteSlice(utf8: String(word.dropFirst()))))
            } else {
                word = firstField(of: rest)
                fields.insert(word.prefix(2))
                parts.append(try field(word))
            }
            rest = rest.dropFirst(word.count)
        }
        if fields.contains("%T"), !fields.isDisjoint(with: ["%v", "%V", "%d"]) {
            throw .usage("--format: %T is the timestamp in kcat, and the topic's length in rpk; write %d for the time")
        }
        return parts
    }

    /// The first two characters of `text`, and the braces after them with all that they enclose.
    private static func firstField(of text: Substring) -> Substring {
        guard text.dropFirst(2).first == "{" else { return text.prefix(2) }
        var depth = 0
        for (position, character) in text.enumerated().dropFirst(2) {
            if character == "{" { depth += 1 }
            if character == "}" { depth -= 1 }
            if depth == 0 { return text.prefix(position + 1) }
        }
        return text
    }

    private static func field(_ word: Substring) throws(CommandError) -> FormatPart {
        if let part = plain[word] { return part }
        let modifier = word.hasSuffix("}") ? String(word.dropFirst(3).dropLast()) : ""
        switch (word.prefix(2), ByteEncoding(rawValue: modifier)) {
        case ("%v", let encoding?), ("%s", let encoding?): return .value(encoding)
        case ("%k", let encoding?): return .key(encoding)
        case ("%h", let encoding?): return .headers(encoding)
        case ("%h", nil) where modifier.contains("%"): return .eachHeader(try parse(modifier))
        default: throw .usage("--format: '\(word)' is not a known field\n\(MessageFormat.help)")
        }
    }
}
