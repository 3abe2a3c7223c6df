import Glibc
import HoldfastBytes
import HoldfastBlockingClient
import HoldfastSystemIO

/// Runs the command that the arguments name and prints errors. Exit codes: 0 success, 1 failure, 2 wrong arguments.
package struct CommandLineTool: Sendable {
    /// Name of the executable, for help pages and errors.
    private let program: String
    /// First line of the list of commands.
    private let title: String
    private let commands: [Command]

    package init(program: String, title: String, commands: [Command]) {
        self.program = program
        self.title = title
        self.commands = commands
    }

    /// Runs the command that the arguments of the process name, then ends the process with its exit code.
    package func main() -> Never {
        // Ignore SIGPIPE: otherwise, writing to a closed pipe or connection would end the process without a message.
        signal(SIGPIPE, SIG_IGN)
        // Read the raw arguments, because `CommandLine.arguments` would lose bytes that are not UTF-8.
        let words = (0..<Int(CommandLine.argc)).dropFirst().compactMap { CommandLine.unsafeArgv[$0] }.map {
            String(escapingInvalid: Array(UnsafeRawBufferPointer(start: $0, count: strlen($0))))
        }
        endProcess(code: run(words))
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
            case .failed, .cluster:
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
            switch error {
            case .usage(let reason):
                let synopsis = command.synopsis(in: program)
                throw .usage("\(reason)\nusage: \(synopsis)\n'\(program) \(command.name) --help' explains it")
            case .cluster(let clusterError):
                let advice = try parsed.flatMap { arguments throws(CommandError) in
                    try ClusterSelection(arguments, .kafka).advice(on: clusterError)
                }
                throw .failed(clusterError.description + (advice.map { "\n" + $0 } ?? ""))
            case .failed, .outputClosed: throw error
            }
        }
    }

    /// Help page of a command, or of a group of commands such as `topic`.
    func help(for words: [String]) throws(CommandError) -> String {
        let name = words.joined(separator: " ")
        let group = commands.filter { $0.name.hasPrefix(name + " ") }
        if !group.isEmpty && !commands.contains(where: { $0.name == name }) {
            return group.map { $0.helpPage(in: program) }.joined(separator: "\n")
        }
        let (command, rest) = try find(words)
        if let extra = rest.first { throw .usage("there is no command '\(command.name) \(extra)'") }
        return command.helpPage(in: program)
    }

    private func find(_ words: [String]) throws(CommandError) -> (Command, [String]) {
        for length in [2, 1] where words.count >= length {
            let name = words[..<length].joined(separator: " ")
            if let command = commands.first(where: { $0.name == name }) {
                return (command, Array(words[length...]))
            }
        }
        throw .usage(unknown(words))
    }

    private func unknown(_ words: [String]) -> String {
        let first = words.first ?? ""
        let group = commands.filter { $0.name.hasPrefix(first + " ") }
        if !group.isEmpty {
            let choices = group.map { "'\($0.name)'" }.joined(separator: ", ")
            guard words.count > 1, !words[1].hasPrefix("-") else { return "'\(first)' needs one more word: \(choices)" }
            return "unknown command '\(first) \(words[1])'; there is \(choices)"
        }
        let names = commands.map(\.name)
        let near = Spelling.nearest(to: first, among: names).map { "; did you mean '\($0)'?" } ?? ""
        return "unknown command '\(first)'\(near)\n'\(program) help' lists the commands"
    }

    var overview: String {
        let rows = commands.map { ["  " + $0.name, $0.summary] }
        return """
            \(title)

            usage: \(program) COMMAND [flags]

            commands:
            \(TextTable(rows: rows).text)
            '\(program) help COMMAND' or '\(program) COMMAND --help' explains one of them.
            """
    }
}
