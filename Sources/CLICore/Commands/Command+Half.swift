import HoldfastBytes

extension Command {
    static let halfList = Command(
        "half list", "list the half messages of RocketMQ transactions, oldest first",
        flags: [
            Flag(switch: "parked", "list those that no producer has decided in time, instead of the open ones"),
            Flag("limit", "N", "list at most this many", default: "1000"), .json,
        ] + Flag.adminCluster,
        details: "AGE counts from the send of an open message, and from the parking of a parked one."
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let limit = try arguments.integer("limit", in: 1...Int.max)
        let state = arguments.has("parked") ? "parked" : "open"
        var (messages, next, now) = ([JSONValue](), Int64?(0), Int64.zero)
        while let from = next, messages.count < limit {
            let count = min(limit - messages.count, 500)
            let page = try admin.get("/half-messages", [("state", state), ("from", "\(from)"), ("limit", "\(count)")])
            messages += page["messages"]?.elements ?? []
            (next, now) = (page["next"]?.int, page["time"]?.int ?? 0)
        }
        let rows = messages.map { message in
            let age = Duration.milliseconds(max(now &- (message["time"]?.int ?? now), 0))
            return ["offset", "transactionId", "producerGroup", "topic", "partition", "checks"].map {
                QueueText.cell(message[$0])
            } + ["\(age.wholeSeconds) s"]
        }
        let titles = ["OFFSET", "TRANSACTION", "PRODUCER GROUP", "TOPIC", "PARTITION", "CHECKS", "AGE"]
        let text = TextTable(rows: [titles] + rows).text + (next == nil ? "" : "There are more; raise --limit.\n")
        return try admin.print(.array(messages), or: text)
    }

    static let halfCommit = ending("commit", "deliver a parked half message to its topic", done: "committed")
    static let halfRollback = ending("rollback", "discard a parked half message", done: "rolled back")

    private static func ending(_ verb: String, _ summary: String, done: String) -> Command {
        Command(
            "half \(verb)", summary,
            flags: [
                Flag("offset", "OFFSET", "offset in 'holdfast half list --parked'", need: .required, isOperand: true),
                Flag("transaction", "ID", "transaction id in the same row", need: .required), .json,
            ] + Flag.adminCluster,
            details: "This cannot be undone. Look up first what has become of the producer's own transaction."
        ) { arguments throws(CommandError) in
            var admin = try QueueAdmin(arguments)
            let (offset, id) = (try arguments.integer("offset", in: 0...Int.max), try arguments.text("transaction"))
            let response = try admin.post(
                "/half-message/\(verb)", [("offset", .number(offset)), ("transactionId", .string(id))])
            let result = response["topicDeleted"]?.flag == true ? "dropped, because its topic is deleted" : done
            return try admin.print(response, or: "the message is \(result)\n")
        }
    }
}
