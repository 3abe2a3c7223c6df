import HoldfastBytes
import HoldfastReports

extension Command {
    static let find = Command(
        "find", "find messages by key, content or RocketMQ message id",
        flags: [
            Flag("topic", "NAME", "topic to search; optional with an offset message id", isOperand: true),
            Flag("key", "KEY", "the record's key, or one of the keys of a RocketMQ message"),
            Flag("id", "ID", "message id (UNIQ_KEY) or offset message id"),
            Flag("contains", "TEXT", "text to search for"), Flag("since", "TIME", "skip messages older than this"),
            Flag("partition", "N", "search only this partition [the first 64]"),
            Flag("limit", "N", "stop after this many messages", default: "20"), .json,
        ] + Flag.cluster,
        details: """
            There is no index: one node scans the topic backwards until it has enough matches. Consumers are not
            affected. Delayed and half messages can be found only after they reach their topic. The exit code is 1 if
            nothing matches.
            """,
        examples: ["holdfast find orders --key 4711"]
    ) { arguments throws(CommandError) in
        guard ["key", "id", "contains"].contains(where: arguments.has) else {
            throw .usage("specify --key, --id or --contains")
        }
        guard arguments.has("topic") || arguments.has("id") else { throw .usage("specify the topic to search") }
        return try search(arguments) ? 0 : 1
    }

    static let queuePeek = Command(
        "queue peek", "show the newest messages in a queue without removing them",
        flags: [
            queueFlag, Flag("contains", "TEXT", "show only messages that contain this text"),
            Flag("id", "ID", "show only messages with this message id"),
            Flag("limit", "N", "stop after this many messages", default: "20"), .vhost, .json,
        ] + Flag.cluster,
        details: "Consumers are not affected. --json also shows properties, headers and dead-letter reasons.",
        examples: ["holdfast queue peek jobs --limit 5"]
    ) { arguments throws(CommandError) in
        _ = try search(arguments)
        return 0
    }

    /// Number of requests in a row that may fail at the same record.
    private static let readAttempts = 3

    /// Prints the messages that the flags describe. Returns whether there are any.
    private static func search(_ arguments: Arguments) throws(CommandError) -> Bool {
        let limit = try arguments.integer("limit", in: 1...Int.max)
        var filter = ["key", "id", "contains", "partition"].compactMap { name in
            arguments.given(name).map { (name, $0) }
        }
        if let time = try arguments.time("since") { filter.append(("time", "\(time)")) }
        var admin = try QueueAdmin(arguments)
        if arguments.has("topic") || arguments.has("queue") { filter.append(("topic", try admin.selectTopic())) }
        var messages = [Report<MessageFields>]()
        var page = Report<MessagePageFields>.absent
        var failures = 0
        repeat {
            let cursor = page.from.map { [("before", $0)] } ?? []
            let count = [("limit", "\(min(limit - messages.count, 50))")]
            page = try admin.get("/messages", filter + cursor + count, as: MessagePageFields.self)
            let topic: Report<MessageFields> = [\.topic: page.topic]
            messages += page.messages.map { topic + $0 }
            let hasUnreadable = page.unreadable > 0
            // A failed read does not move the cursor. A slow download goes on, so the next request may find it.
            let isStuck = hasUnreadable && page.from == page.before
            failures = isStuck ? failures + 1 : 0
            if page.skipped > 0 { Console.error("some batches cannot be read, and were skipped") }
        } while page.more && messages.count < limit && failures < readAttempts
        // The limit has ended the search before a failed read was retried.
        if failures == 0, page.unreadable > page.skipped {
            Console.error("some records cannot be read now, and were skipped")
        }
        if case let count = page.partitionsLeftOut, count > 0 {
            Console.error("the search skipped \(NumberText.count(count, "partition")); use --partition")
        }
        let rows = messages.map { message -> [String] in
            let key = message.key?.cell(\.data) ?? "-"
            let value = String((message.value?.cell(\.data) ?? "-").prefix(60))
            let place = message.cells(\.topic, \.partition, \.offset)
            var details = (message.rocketmq ?? .absent).cells(\.id, \.tags, \.retries)
            if let amqp = message.amqp, amqp.properties.messageId != nil {
                details[0] = amqp.properties.cell(\.messageId)
            }
            return place + [key] + details + [value]
        }
        let titles = ["TOPIC", "PARTITION", "OFFSET", "KEY", "ID", "TAGS", "RETRIES", "VALUE"]
        let text = messages.isEmpty ? "no message found\n" : TextTable(rows: [titles] + rows).text
        if failures == 0 || !messages.isEmpty { _ = try admin.print(messages, or: text) }
        guard failures == 0 else {
            throw .failed("the search is incomplete: older records cannot be read now; see 'holdfast status'")
        }
        return !messages.isEmpty
    }
}
