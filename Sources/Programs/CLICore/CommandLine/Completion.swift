/// Finds completions for the last word of a command line, in the table of commands and flags.
package struct Completion {
    package struct Candidate: Equatable {
        package let word: String
        package let help: String
    }

    let commands: [Command]
    /// Looks up values for a flag, such as names of topics. `cluster` has the flags that say which cluster to ask.
    let known: (_ flag: String, _ cluster: [String]) -> [String]

    package init(commands: [Command], known: @escaping (String, [String]) -> [String] = { _, _ in [] }) {
        self.commands = commands
        self.known = known
    }

    /// Completions for the last of `words`; the shell offers file names if there are none.
    /// - Parameter words: command line without `holdfast`. The last word is incomplete and may be empty.
    package func candidates(for words: [String]) -> [Candidate] {
        let typed = words.last ?? ""
        let before = Array(words.dropLast())
        let found = all(after: before).filter { $0.word.hasPrefix(typed) }
        // A synonym is offered only if nothing else fits, so that no list has one thing twice.
        if found.isEmpty, !typed.isEmpty { return synonyms(after: before).filter { $0.word.hasPrefix(typed) } }
        let others = found.filter { !$0.word.hasPrefix("--") }
        // For an empty word, flags are offered only if there is nothing else.
        return typed.isEmpty && !others.isEmpty ? others : found
    }

    private func synonyms(after words: [String]) -> [Candidate] {
        if let (command, _) = commands.named(by: words) {
            return command.flags.flatMap { flag in
                command.synonyms(of: flag).map { Candidate(word: $0, help: flag.help) }
            }
        }
        let start = words.joined(separator: " ") + " "
        return commands.flatMap { command in
            let names = command.otherNames.filter { $0.hasPrefix(start) }
            return names.map { Candidate(word: String($0.dropFirst(start.count)), help: command.summary) }
        }
    }

    private func all(after words: [String]) -> [Candidate] {
        if words == ["help"] { return next([]) + [Candidate(word: "flags", help: "list the common flags")] }
        // "holdfast help topic …" continues like "holdfast topic …".
        let words = words.first == "help" ? Array(words.dropFirst()) : words
        guard let (command, rest) = commands.named(by: words) else { return next(words) }
        // If the previous word is a flag that takes a value, complete the value.
        if let last = rest.last, let flag = command.flag(last), flag.placeholder != nil {
            return values(of: flag, command, rest)
        }
        let operands = command.flags.filter(\.isOperand)
        let given = rest.indices.count { index in
            !rest[index].hasPrefix("-") && !(index > 0 && command.flag(rest[index - 1])?.placeholder != nil)
        }
        let used = Set(rest.compactMap { command.flag($0)?.name })
        let flags = command.flags.filter { $0.need == .repeated || !used.contains($0.name) }
        // A command may also be the first word of another one, as "spool" is of "spool status".
        return next(words) + (operands.indices.contains(given) ? values(of: operands[given], command, rest) : [])
            + flags.map { Candidate(word: "--" + $0.name, help: $0.help) }
    }

    /// Next words of the commands that begin with `words`: after "topic", for example "create".
    private func next(_ words: [String]) -> [Candidate] {
        var found: [Candidate] = []
        for command in commands {
            let names = command.name.split(separator: " ").map(String.init)
            guard names.count > words.count, names.starts(with: words) else { continue }
            let word = names[words.count]
            // Offer each word once, although several commands begin with it.
            if found.contains(where: { $0.word == word }) { continue }
            found.append(Candidate(word: word, help: names.count == words.count + 1 ? command.summary : "\(word) …"))
        }
        return found
    }

    private func values(of flag: Flag, _ command: Command, _ words: [String]) -> [Candidate] {
        var cluster: [String] = []
        for index in words.indices {
            guard let flag = command.flag(words[index]), flag.isClusterFlag else { continue }
            cluster += words[index...].prefix(flag.placeholder == nil ? 1 : 2)
        }
        return (flag.choices + known(flag.name, cluster)).map { Candidate(word: $0, help: flag.help) }
    }
}
