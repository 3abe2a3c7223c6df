import Glibc
import HoldfastBytes
import HoldfastClient
import HoldfastSystemIO

/// Runs the command that the arguments name and prints errors. Exit codes: 0 success, 1 failure, 2 wrong arguments.
package struct CommandLineTool: Sendable {
    /// Name of the executable, for help pages and errors.
    private let program: String
    /// First line of the list of commands.
    private let title: String
    private let commands: [Command]
    /// Groups of the overview: a title, and the first words of its commands. Without groups, it lists every command.
    private let sections: KeyValuePairs<String, String>
    /// Names of all settings, for the "did you mean" hint after a misspelled one.
    private let settings: @Sendable () -> [String]
    /// Descriptions of all settings, for `help --json`.
    private let settingsReference: @Sendable () -> Document

    package init(
        program: String, title: String, commands: [Command], sections: KeyValuePairs<String, String> = [:],
        settings: @escaping @Sendable () -> [String] = { [] },
        settingsReference: @escaping @Sendable () -> Document = { [:] }
    ) {
        self.sections = sections
        self.settings = settings
        self.settingsReference = settingsReference
        self.program = program
        self.title = title
        self.commands = commands
    }

    /// Runs the command that the arguments of the process name, then exits with its exit code.
    package func main() -> Never {
        // Ignore SIGPIPE: otherwise, writing to a closed pipe or connection would terminate the process without a
        // message.
        signal(SIGPIPE, SIG_IGN)
        // If stdin, stdout or stderr is closed, a socket could get its descriptor number. Fill it with /dev/null,
        // opened in the opposite direction, so that using the stream still fails.
        for stream in STDIN_FILENO...STDERR_FILENO where fcntl(stream, F_GETFD) < 0 {
            _ = open("/dev/null", stream == STDIN_FILENO ? O_WRONLY : O_RDONLY)
        }
        // Read the raw arguments, because `CommandLine.arguments` would lose bytes that are not UTF-8.
        let words = (0..<Int(CommandLine.argc)).dropFirst().compactMap { CommandLine.unsafeArgv[$0] }.map {
            String(escapingInvalid: Array(UnsafeRawBufferPointer(start: $0, count: strlen($0))))
        }
        exitProcess(code: run(words))
    }

    func run(_ words: [String]) -> Int32 {
        defer { Progress.show(nil) }
        do throws(CommandError) {
            return try dispatch(words)
        } catch {
            switch error {
            case .usage(let reason):
                Console.error("\(program): \(reason)")
                return 2
            case .failed, .missing, .cluster:
                // Escape unprintable characters: the reason may quote a name that a client has chosen.
                let lines = error.reason.split(separator: "\n", omittingEmptySubsequences: false)
                Console.error("\(program): " + lines.map { String($0).printable }.joined(separator: "\n"))
                return 1
            case .outputClosed: return 0
            }
        }
    }

    private func dispatch(_ words: [String]) throws(CommandError) -> Int32 {
        guard let first = words.first else {
            Console.error(overview)
            return 2
        }
        if first == "--help" || first == "-h" || first == "help" {
            let topic = words.dropFirst().filter { $0 != "--help" }
            try Output.printAll(topic.isEmpty ? overview + "\n" : try help(for: Array(topic)))
            return 0
        }
        if words.dropFirst().first.map({ $0 == "--help" || $0 == "-h" }) == true {
            try Output.printAll(try help(for: [first]))
            return 0
        }
        let (command, rest) = try find(first == "--version" ? ["version"] + words.dropFirst() : words)
        if rest.prefix(while: { $0 != "--" }).contains(where: { $0 == "--help" || $0 == "-h" }) {
            try Output.printAll(command.helpPage(in: program))
            return 0
        }
        var parsed: Arguments?
        do throws(CommandError) {
            let arguments = try Arguments(rest, for: command)
            parsed = arguments
            return try command.run(arguments)
        } catch {
            var reason = error.reason + settingSuggestion(for: error.reason)
            switch (error, parsed) {
            case (.outputClosed, _): throw error
            case (.usage, _):
                let synopsis = command.synopsis(in: program)
                throw .usage("\(reason)\nusage: \(synopsis)\nRun '\(program) \(command.name) --help' for details.")
            case (.cluster(let cause), let arguments?):
                if cause.code == .notFound { reason += Command.suggestion(for: reason, arguments) }
                let selection = try ClusterSelection(arguments)
                if [.unreachable, .timedOut].contains(cause.code),
                    let outage = try Discovery(selection: selection).outage()
                {
                    reason = cause.code == .unreachable ? outage : reason + "\n" + outage
                    break
                }
                if let advice = try selection.advice(on: cause) { reason += "\n" + advice }
            case (.missing, let arguments?): reason += Command.suggestion(for: reason, arguments)
            default: break
            }
            throw .failed(reason)
        }
    }

    private func settingSuggestion(for reason: String) -> String {
        let parts = reason.split(separator: "'")
        // Nodes write "unknown setting 'NAME'" or "'NAME' is not one of …".
        let named = reason.hasPrefix("'") ? parts.first : parts.drop { !$0.hasSuffix("setting ") }.dropFirst().first
        guard !reason.hasSuffix("?"), let name = named,
            let near = Spelling.nearest(to: String(name), among: settings()), near != name
        else { return "" }
        return "; did you mean '\(near)'?"
    }

    /// Help page of a command, or of a group of commands such as `topic`.
    func help(for words: [String]) throws(CommandError) -> String {
        let name = words.joined(separator: " ")
        if name == "--all" { return fullList + "\n" }
        if name == "--json" { return reference.jsonValue.encoded + "\n" }
        if name == "flags" { return Self.common.details + "\n\n" + Self.common.table(of: Flag.cluster) }
        let group = commands.filter { $0.name.hasPrefix(name + " ") }
        if !group.isEmpty && !commands.contains(where: { $0.name == name }) {
            return TextTable(rows: group.map { [$0.name, $0.summary] }).text
                + "\nRun '\(program) \(name) COMMAND --help' for details.\n"
        }
        let (command, rest) = try find(words)
        if let extra = rest.first { throw .usage("there is no command '\(command.name) \(extra)'") }
        return command.helpPage(in: program)
    }

    /// The page `help flags`. It is a command, so that its flags get their synonyms.
    private static let common = Command(
        "flags", "", flags: Flag.cluster,
        details: """
            Commands that connect to a cluster accept these common flags. Each can also be set as an environment
            variable, such as HOLDFAST_BOOTSTRAP for --bootstrap. To save them, use 'holdfast context add'.
            """
    ) { _ throws(CommandError) in 0 }

    /// All help as data. The reference pages, the manual page and the packaged configuration are generated from it.
    private var reference: Document {
        let pages: [Document] = commands.map { command in
            let noun: Substring = command.name.prefix { $0 != " " }
            let section = sections.first { $0.value.split(separator: " ").contains(noun) }
            return command.reference(in: program, section: section?.key)
        }
        let titles: [String] = sections.map { $0.key }
        let common: Document = ["details": Self.common.details, "flags": Self.common.reference(of: Flag.cluster)]
        return [
            "title": title, "sections": titles, "commands": pages, "common": common, "settings": settingsReference(),
        ]
    }

    private func find(_ words: [String]) throws(CommandError) -> (Command, [String]) {
        guard let found = commands.named(by: words) else { throw .usage(unknown(words)) }
        return (found.command, found.rest)
    }

    private func unknown(_ words: [String]) -> String {
        let first = words.first ?? ""
        if first.hasPrefix("-") {
            return "unknown command '\(first)'; \(Synonyms.advice(withoutCommand: words))\n"
                + "'\(program) help' lists the commands"
        }
        let group = commands.filter { $0.name.hasPrefix(first + " ") }
        if !group.isEmpty {
            let choices = group.map { "'\($0.name)'" }.joined(separator: ", ")
            guard words.count > 1, !words[1].hasPrefix("-") else { return "'\(first)' needs a subcommand: \(choices)" }
            let verbs = group.map { String($0.name.dropFirst(first.count + 1)) }
            let near =
                Spelling.nearest(to: words[1], among: verbs).map { "did you mean '\(first) \($0)'?" }
                ?? commands.first { $0.name == words[1] }.map { "did you mean '\($0.name)'?" }
            return "unknown command '\(first) \(words[1])'; " + (near ?? "choose from \(choices)")
        }
        let names = commands.map(\.name)
        // "create topic" means "topic create".
        let swapped = words.prefix(2).reversed().joined(separator: " ")
        let best =
            names.first { Spelling.distance(swapped, $0) <= 1 }
            ?? Spelling.nearest(to: first, among: names.map { String($0.prefix { $0 != " " }) })
            ?? names.first { first.count >= 3 && $0.hasPrefix(first) }
        let near = best.map { "; did you mean '\($0)'?" } ?? ""
        return "unknown command '\(first)'\(near)\n'\(program) help' lists the commands"
    }

    /// All commands on one screen.
    var overview: String {
        if sections.isEmpty { return fullList }
        let names = commands.map(\.name)
        let rows = sections.flatMap { title, words -> [[String]] in
            let nouns = words.split(separator: " ").map(String.init)
            // A noun that is a command itself, or has only one verb, has its commands in the first line.
            let commands = { (noun: String) in names.filter { $0 == noun } + names.filter { $0.hasPrefix(noun + " ") } }
            let isShort = { (noun: String) in names.contains(noun) || commands(noun).count == 1 }
            let first = nouns.filter(isShort).flatMap(commands)
            let lines =
                [first.joined(separator: ", ")]
                + nouns.filter { !isShort($0) }.map { noun in
                    let verbs = names.filter { $0.hasPrefix(noun + " ") }.map { $0.dropFirst(noun.count + 1) }
                    return verbs.isEmpty ? "" : noun + " " + verbs.joined(separator: "|")
                }
            return lines.filter { !$0.isEmpty }.enumerated().map { [$0 == 0 ? title + ":" : "", $1] }
        }
        return """
            \(title)

            usage: \(program) COMMAND [flags]

            \(TextTable(rows: rows).text)
            Run '\(program) help COMMAND' for details, or '\(program) help --all' for a summary of each command.
            """
    }

    var fullList: String {
        let rows = commands.map { ["  " + $0.name, $0.summary] }
        return """
            \(title)

            usage: \(program) COMMAND [flags]

            commands:
            \(TextTable(rows: rows).text)
            Run '\(program) help COMMAND' or '\(program) COMMAND --help' for details.
            """
    }
}
