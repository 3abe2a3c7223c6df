import HoldfastBytes

extension Command {
    static let channelList = Command(
        "channel list", "list the AMQP channels with the most unacked messages", flags: [.json] + Flag.cluster
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let channels = try admin.getAll("/channels", rows: "channels", total: "total")["channels"]?.elements ?? []
        let columns = ["node", "connection", "number", "client", "user", "vhost", "prefetch", "unacked", "consumers"]
        let rows = channels.map { channel in columns.map { QueueText.cell(channel[$0]) } }
        return try admin.print(.array(channels), or: TextTable(rows: [columns.map { $0.uppercased() }] + rows).text)
    }

    static let connectionList = Command(
        "connection list", "list the clients of all nodes and protocols",
        flags: [Flag("search", "TEXT", "only clients whose name, user, host or listener has this text"), .json]
            + Flag.cluster,
        details: "Connections that differ only in their ports share one row."
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let search = [("search", arguments.given("search") ?? ""), ("limit", "1000")]
        let list = try admin.getAll("/connections", search, rows: "connections", total: "total")
        for node in list["missing"]?.elements ?? [] { Console.error("node \(node.encoded) has not answered") }
        if list["cut"]?.flag == true { Console.error("there are more clients; narrow the list with --search") }
        let clients = list["connections"]?.elements ?? []
        let columns = ["node", "protocol", "client", "user", "host", "tls", "count"]
        let rows = clients.map { client -> [String] in
            let sizes = ["bytesIn", "bytesOut"].map { NumberText.bytes(client[$0]?.int ?? 0) }
            let risks = (client["risks"]?.elements ?? []).map(QueueText.cell).joined(separator: ",")
            let rest = [TimeText.iso(client["since"]?.int ?? -1), risks.isEmpty ? "-" : risks]
            return columns.map { QueueText.cell(client[$0]) } + sizes + rest
        }
        let titles = columns.map { $0.uppercased() } + ["IN", "OUT", "SINCE", "RISKS"]
        return try admin.print(.array(clients), or: TextTable(rows: [titles] + rows).text)
    }

    static let connectionClose = Command(
        "connection close", "close an AMQP connection, and requeue its unacked messages",
        flags: [
            Flag("connection", "HOST:PORT", "the client, as in 'channel list'", need: .required, isOperand: true),
            Flag("node", "ID", "node that has the connection", need: .required), .json,
        ] + Flag.cluster
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let connection = try arguments.text("connection")
        let node = try arguments.text("node")
        let done = try admin.post("/connection/close", [("connection", .string(connection)), ("node", .string(node))])
        return try admin.print(done, or: "closed \(connection)\n")
    }
}
