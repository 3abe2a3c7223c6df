/// Flags of other tools that have one meaning here. `Synonyms` has the table.
struct FlagSynonym: Sendable {
    enum Meaning: Equatable {
        /// The same as the flag with this name.
        case flag(String)
        /// A switch for what the command does anyway, unless it has the flag `unless`.
        case usual(unless: String?)
        /// A flag without an equivalent. The text says what to type instead.
        case refused(String)
    }

    /// Notation of a value in the other tools.
    enum Notation { case same, offset, header, escapedText }

    let words: [String]
    let meaning: Meaning
    /// Names of the commands to which this row applies; nil for all.
    private let commands: [String]?
    private let notation: Notation

    init(_ words: String, _ meaning: Meaning, in commands: [String]? = nil, value notation: Notation = .same) {
        self.words = words.split(separator: " ").map(String.init)
        self.meaning = meaning
        self.commands = commands
        self.notation = notation
    }

    func applies(to command: Command) -> Bool {
        guard commands?.contains(command.name) ?? true else { return false }
        guard case .flag(let name) = meaning else { return true }
        return command.flags.contains { $0.name == name }
    }

    /// Translates the value of the flag `word` into the notation of this program.
    func translate(_ value: String, of word: String) throws(CommandError) -> String {
        switch notation {
        case .same: return value
        case .offset: return try Self.start(value, word)
        case .header: return try Self.header(value, word)
        case .escapedText: return ByteEscapes.text(of: value)
        }
    }

    /// `kcat` writes a header as NAME=VALUE, and `rpk` as NAME:VALUE.
    private static func header(_ value: String, _ word: String) throws(CommandError) -> String {
        guard let colon = value.firstIndex(of: ":"), !value[..<colon].contains("=") else { return value }
        let pair = "\(value[..<colon])=\(value[colon...].dropFirst())"
        guard value.contains("=") else { return pair }
        throw .usage("\(word) '\(value)' is ambiguous; write --header '\(pair)' or --header '\(value)'")
    }

    private static func start(_ value: String, _ word: String) throws(CommandError) -> String {
        let names = ["beginning": "earliest", "start": "earliest", ":end": "earliest", "end": "latest"]
        if let name = names[value] { return name }
        if value == "earliest" || value == "latest" || Int64(value) != nil && !value.hasPrefix("+") { return value }
        if value == "stored" { throw .usage("\(word) stored: write --group NAME, which continues at its offsets") }
        if value.hasPrefix("s@"), UInt64(value.dropFirst(2)) != nil { return String(value.dropFirst()) }
        if value.hasPrefix("@"), let time = time(value.dropFirst()) { return time }
        throw .usage(
            "\(word) '\(value)': write beginning, end, OFFSET or -N. "
                + "For a range, write --since TIME and --until TIME, or --from OFFSET and --count N")
    }

    /// Translates a time of `rpk`: milliseconds since 1970, a negative duration, or a date in UTC.
    private static func time(_ text: Substring) -> String? {
        if UInt64(text) != nil { return text.count == 13 ? "@\(text)" : nil }
        let colons = text.count { $0 == ":" }
        if text.hasPrefix("-") { return colons == 0 && Int(text) == nil ? String(text.dropFirst()) : nil }
        guard text.dropFirst(4).hasPrefix("-") else { return nil }
        if text.count == 10, colons == 0 { return "\(text)Z" }
        return text.hasSuffix("Z") && colons == 2 ? String(text) : nil
    }
}

extension Command {
    /// Other names of this command.
    var otherNames: [String] { Synonyms.names(ofCommand: name) }

    /// Row of `Synonyms.flags` for `word`; nil if there is none, or if this command has a flag of that name.
    func synonym(_ word: String) -> FlagSynonym? {
        // Commands without a cluster, such as `serve`, pass their words on as they are.
        guard flags.contains(where: { $0.name == "bootstrap" }), ownFlag(word) == nil else { return nil }
        return Synonyms.flags.first { $0.words.contains(word) && $0.applies(to: self) }
    }

    /// Flag that `word` names, by its name, its alias or a synonym.
    func flag(_ word: String) -> Flag? {
        guard case .flag(let name)? = synonym(word)?.meaning else { return ownFlag(word) }
        return flags.first { $0.name == name }
    }

    /// Synonyms that this command accepts for `flag`.
    func synonyms(of flag: Flag) -> [String] {
        let meaning = FlagSynonym.Meaning.flag(flag.name)
        return Synonyms.flags.filter { $0.meaning == meaning }.flatMap(\.words).filter {
            synonym($0)?.meaning == meaning
        }
    }

    /// Switches that this command accepts, although they only name what it does anyway.
    var usualSwitches: [String] { Synonyms.flags.flatMap(\.words).filter { isUsual($0) } }

    func isUsual(_ word: String) -> Bool {
        if case .usual? = synonym(word)?.meaning { return true }
        return false
    }

    private func ownFlag(_ word: String) -> Flag? {
        flags.first { word == "--" + $0.name || word == $0.alias.map { "--" + $0 } }
    }
}

extension [Command] {
    /// Command that the first one or two of `words` name, and the words after them.
    func named(by words: [String]) -> (command: Command, rest: [String])? {
        for length in [2, 1] where words.count >= length {
            let name = words[..<length].joined(separator: " ")
            let found = first { $0.name == name } ?? first { $0.otherNames.contains(name) }
            if let found { return (found, [String](words[length...])) }
        }
        return nil
    }
}
