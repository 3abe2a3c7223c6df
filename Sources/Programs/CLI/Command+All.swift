import HoldfastCLICore
import HoldfastConfiguration

/// Selects the command line's `Command`; the module `HoldfastBroker` has a type of the same name.
typealias Command = HoldfastCLICore.Command

extension Command {
    /// All commands, in the order in which `holdfast help` lists them.
    static let all: [Command] =
        [dev, format, serve] + clientCommands
        + [
            completion, verify, spool, spoolStatus, backup, backupList, backupPrune, restore, restoreTopic, recover,
            skipEntry,
        ]
        + [version, token, newKey, help]
}

extension CommandLineTool {
    package static let holdfast = CommandLineTool(
        program: "holdfast",
        title: "Holdfast \(Version.text): a message broker that keeps every acknowledged message.",
        commands: Command.all,
        sections: [
            "Messages": "produce consume publish find trace outcome bench import",
            "Topics": "topic group half transaction",
            "Queues": "queue exchange vhost policy definitions", "Clients": "connection channel quota",
            "Access": "token new-key user acl permission", "Cluster": "status health doctor limits alarm cluster",
            "Nodes": "dev format serve spool", "Backups": "backup verify restore restore-topic recover skip-entry",
            "Setup": "completion version help context",
        ],
        settings: { Setting.namesOfAllKinds }, settingsReference: { Setting.reference })
}
