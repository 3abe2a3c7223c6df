import HoldfastBytes

extension Command {
    static let channelList = Command(
        "channel list", "list the AMQP channels with the most unacked messages", flags: [.json] + Flag.adminCluster
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let channels = try admin.getAll("/channels", rows: "channels", total: "total")["channels"]?.elements ?? []
        let columns = ["node", "connection", "number", "client", "user", "vhost", "prefetch", "unacked", "consumers"]
        let rows = channels.map { channel in columns.map { QueueText.cell(channel[$0]) } }
        return try admin.print(.array(channels), or: TextTable(rows: [columns.map { $0.uppercased() }] + rows).text)
    }

    static let connectionClose = Command(
        "connection close", "close an AMQP connection, and requeue its unacked messages",
        flags: [
            Flag("connection", "HOST:PORT", "the client, as in 'channel list'", need: .required, isOperand: true),
            Flag("node", "ID", "node that has the connection", need: .required), .json,
        ] + Flag.adminCluster
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let (connection, node) = (try arguments.text("connection"), try arguments.text("node"))
        let done = try admin.post("/connection/close", [("connection", .string(connection)), ("node", .string(node))])
        return try admin.print(done, or: "closed \(connection)\n")
    }
}
