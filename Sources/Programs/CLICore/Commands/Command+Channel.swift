import HoldfastBytes
import HoldfastReports
import HoldfastSystemIO

extension Command {
    static let channelList = Command(
        "channel list", "list the AMQP channels with the most unacked messages", flags: [.json] + Flag.cluster,
        examples: ["holdfast channel list"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let channels = try admin.list("/channels", \.channels)
        let columns: [Report<ChannelFields>.Column] = [
            ("NODE", \.node), ("CONNECTION", \.connection), ("NUMBER", \.number), ("CLIENT", \.client),
            ("USER", \.user), ("VHOST", \.vhost), ("PREFETCH", \.prefetch), ("UNACKED", \.unacked),
            ("CONSUMERS", \.consumers),
        ]
        return try admin.print(channels, or: TextTable(channels, columns).text)
    }

    static let connectionList = Command(
        "connection list", "list client connections across all nodes and protocols",
        flags: [
            Flag(
                "search", "TEXT", "show only clients whose name, user, host or listener contains this text"), .json,
        ]
            + Flag.cluster,
        details: "Connections that differ only by port are shown in one row.",
        examples: ["holdfast connection list --search billing"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let search = [("search", arguments.given("search") ?? ""), ("limit", "1000")]
        let list = try admin.getAll("/connections", search, as: ListFields.self, rows: \.connections, total: \.total)
        list.warnOfMissingNodes()
        if list.cut { Console.error("there are more clients; narrow the list with --search") }
        let clients = list.connections
        let columns: [Report<ConnectionFields>.Column] = [
            ("NODE", \.node), ("PROTOCOL", \.protocol), ("CLIENT", \.client), ("USER", \.user), ("HOST", \.host),
            ("TLS", \.tls), ("COUNT", \.count),
        ]
        let table = TextTable(clients, columns, more: ["IN", "OUT", "SINCE", "RISKS"]) { client in
            let risks = client.risks.isEmpty ? "-" : client.risks.joined(separator: ",").printable
            return [
                NumberText.bytes(client.bytesIn), NumberText.bytes(client.bytesOut), CalendarTime.iso(client.since),
                risks,
            ]
        }
        return try admin.print(clients, or: table.text)
    }

    static let connectionClose = Command(
        "connection close", "close an AMQP connection and requeue its unacked messages",
        flags: [
            Flag("connection", "HOST:PORT", "client address from 'channel list'", need: .required, isOperand: true),
            Flag("node", "ID", "node that the client is connected to", need: .required), .json,
        ] + Flag.cluster,
        examples: ["holdfast connection close 10.0.0.7:51234 --node 2"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let connection = try arguments.text("connection")
        let node = try arguments.text("node")
        let done = try admin.post("/connection/close", [("connection", .string(connection)), ("node", .string(node))])
        return try admin.print(done, or: "closed \(connection)\n")
    }
}
