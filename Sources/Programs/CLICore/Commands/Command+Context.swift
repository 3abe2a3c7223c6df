import HoldfastBytes

/// Commands for contexts. A context is a cluster whose addresses and credentials are saved under a name.
extension Command {
    private static let contextFlag = Flag("context", "NAME", "name of the context", need: .required, isOperand: true)

    static let contextUse = Command(
        "context use", "select the context that commands use by default", flags: [contextFlag],
        details: """
            Commands select a cluster in this order:
              1. flags, such as --bootstrap or --context
              2. environment variables, such as HOLDFAST_BOOTSTRAP or HOLDFAST_CONTEXT
              3. the context selected with this command
              4. 'local', the cluster that 'cluster/up' starts on this machine
            """,
        examples: ["holdfast context use production"]
    ) { arguments throws(CommandError) in
        let name = try arguments.text("context")
        try ContextFile.update { file throws(CommandError) in try file.choose(name) }
        try Output.printAll("commands now use context '\(name)'\n")
        return 0
    }

    static let contextList = Command(
        "context list", "list saved contexts; * marks the current one", flags: [.json],
        examples: ["holdfast context list"]
    ) { arguments throws(CommandError) in
        let file = try ContextFile.read()
        let chosen = file.chosen ?? Context.local.name
        try list(
            file.all, arguments, titles: ["", "CONTEXT", "KAFKA", "ADMIN"],
            row: { context in
                [
                    context.name == chosen ? "*" : "", context.name, context.values["bootstrap"] ?? "-",
                    context.values["admin"] ?? "-",
                ]
            },
            json: { [("name", .text($0.name)), ("chosen", .bool($0.name == chosen))] + $0.publicValues })
        return 0
    }

    static let contextShow = Command(
        "context show", "show the settings of a context, except its password",
        flags: [Flag("context", "NAME", "name of the context [the current one]", isOperand: true), .json],
        examples: ["holdfast context show production"]
    ) { arguments throws(CommandError) in
        let file = try ContextFile.read()
        let context = try file.context(arguments.given("context") ?? file.chosen ?? Context.local.name)
        let values = [("name", JSONValue.text(context.name))] + context.publicValues
        try Output.printAll(
            arguments.has("json")
                ? JSONValue.object(values).encoded + "\n"
                : TextTable(rows: values.map { [$0.0, $0.1.text ?? ""] }).text)
        return 0
    }

    static let contextAdd = Command(
        "context add", "save the addresses and credentials of a cluster as a named context",
        flags: [contextFlag] + addFlags,
        details: """
            With --login, the command prompts for the password or reads it from the first line of standard input;
            HOLDFAST_PASSWORD is ignored. With --password-file, only the path of the file is saved. Repeating the
            command changes nothing, and it never overwrites a context that has other values.

            Contexts are stored in $XDG_CONFIG_HOME/holdfast/contexts, usually ~/.config/holdfast/contexts. Only you can
            read this file.
            """,
        examples: ["holdfast context add production --bootstrap node1:9092,node2:9092,node3:9092"]
    ) { arguments throws(CommandError) in
        let name = try arguments.text("context")
        guard Context.isName(name) else {
            throw .usage("'\(name)' is not a valid name: use only letters, digits, '-', '_' and '.'")
        }
        guard arguments.has("bootstrap") || arguments.has("admin") else { throw .usage("give --bootstrap or --admin") }
        for kind in PortKind.allCases where arguments.has(kind.rawValue) {
            _ = try kind.ports(try arguments.text(kind.rawValue), "--" + kind.rawValue)
        }
        var context = Context(name: name, values: [:])
        for flag in addFlags { context.values[flag.name] = arguments.given(flag.name) }
        for file in ["tls-ca", "client-certificate", "client-key", "password-file", "key-file", "token-file"] {
            context.values[file] = try context.values[file].map(TextFile.absolutePath)
        }
        // Kubernetes replaces a token by changing a link, so the links in this path must stay.
        if let file = context.values["oauth-token-file"], !file.hasPrefix("/") {
            context.values["oauth-token-file"] = try TextFile.absolutePath(".") + "/" + file
        }
        if let user = context.values["login"], context.values["password-file"] == nil {
            context.values["password"] = try Password.readInput("password of \(user): ")
        }
        try ContextFile.update { file throws(CommandError) in
            if !file.contexts.contains(context) { try file.add(context) }
        }
        try Output.printAll("added '\(name)'; to use it by default: holdfast context use \(name)\n")
        return 0
    }

    static let contextRemove = Command(
        "context remove", "delete a saved context", flags: [contextFlag],
        examples: ["holdfast context remove staging"]
    ) { arguments throws(CommandError) in
        let name = try arguments.text("context")
        try ContextFile.update { file throws(CommandError) in try file.remove(name) }
        try Output.printAll("removed '\(name)'\n")
        return 0
    }

    /// Cluster flags that a context can save, without their defaults: `context add` saves only given values.
    private static let addFlags = Flag.cluster.filter { Context.settings.contains($0.name) }.map { flag in
        flag.placeholder.map { Flag(flag.name, $0, flag.help) } ?? Flag(switch: flag.name, flag.help)
    }
}

extension Context {
    /// All values, for output. The text "(kept)" stands for a saved password, which must not be shown.
    fileprivate var publicValues: [(String, JSONValue)] {
        Self.settings.compactMap { name in
            guard let value = values[name] else { return nil }
            return (name, .text(name == "password" ? "(kept)" : value))
        }
    }
}
