import HoldfastBytes

extension Command {
    static let find = Command(
        "find", "find messages by key or by RocketMQ's message id",
        flags: [
            Flag("topic", "NAME", "topic to search; an offset message id needs none", isOperand: true),
            Flag("key", "KEY", "the record's key, or one of the keys of a RocketMQ message"),
            Flag("id", "ID", "message id (UNIQ_KEY) or offset message id"),
            Flag("partition", "N", "search only this partition [the first 64]"),
            Flag("limit", "N", "stop after this many messages", default: "20"), .json,
        ] + Flag.adminCluster,
        details: """
            There is no index: one node reads the topic from its end, until it has found enough. Consumers notice
            nothing. The exit code is 1 if no message is found. A delayed or half message is found only after it has
            reached its topic.

            Example: holdfast find orders --key 4711
            """
    ) { arguments throws(CommandError) in
        guard arguments.has("key") || arguments.has("id") else { throw .usage("give --key or --id") }
        guard arguments.has("topic") || arguments.has("id") else { throw .usage("name the topic to search") }
        var admin = try QueueAdmin(arguments)
        let limit = try arguments.integer("limit", in: 1...Int.max)
        var filter = ["key", "id", "partition"].compactMap { name in arguments.given(name).map { (name, $0) } }
        if arguments.has("topic") { filter.append(("topic", try arguments.topic())) }
        var (messages, page) = ([JSONValue](), JSONValue.null)
        repeat {
            let cursor = page["from"]?.text.map { [("before", $0)] } ?? []
            page = try admin.get("/messages", filter + cursor + [("limit", "\(min(limit - messages.count, 50))")])
            messages += (page["messages"]?.elements ?? []).map { message in
                guard case .object(let members) = message else { return message }
                return .object([("topic", page["topic"] ?? .null)] + members)
            }
            if page["unreadable"]?.int ?? 0 > 0 { Console.error("some batches cannot be read, and were left out") }
        } while page["more"]?.flag == true && messages.count < limit
        if let count = page["partitionsLeftOut"]?.int, count > 0 {
            Console.error("\(count) partitions were not searched; name each with --partition")
        }
        let rows = messages.map { message -> [String] in
            let fields = message["rocketmq"]
            let cells = [message["topic"], message["partition"], message["offset"], message["key"]?["data"]]
                + ["id", "tags", "retries"].map { fields?[$0] }
            return cells.map(QueueText.cell) + [String(QueueText.cell(message["value"]?["data"]).prefix(60))]
        }
        let titles = ["TOPIC", "PARTITION", "OFFSET", "KEY", "ID", "TAGS", "RETRIES", "VALUE"]
        let text = messages.isEmpty ? "no message is found\n" : TextTable(rows: [titles] + rows).text
        _ = try admin.print(.array(messages), or: text)
        return messages.isEmpty ? 1 : 0
    }
}
