import HoldfastCLICore
import HoldfastServer

/// `Broker` has a type of this name, too.
typealias Command = HoldfastCLICore.Command

extension Command {
    /// All commands, in the order in which `holdfast help` lists them.
    static let all: [Command] =
        [format, serve] + clientCommands
        + [completion, verify, spool, spoolStatus, backup, restore, recover, version, token, help]
}

extension CommandLineTool {
    package static let holdfast = CommandLineTool(
        program: "holdfast",
        title: "Holdfast \(Version.text): a message broker that keeps every acknowledged message.",
        commands: Command.all)
}
