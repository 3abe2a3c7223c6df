import HoldfastBytes
import HoldfastReports

extension Command {
    static let find = Command(
        "find", "find messages by key, by text or by RocketMQ's message id",
        flags: [
            Flag("topic", "NAME", "topic to search; an offset message id needs none", isOperand: true),
            Flag("key", "KEY", "the record's key, or one of the keys of a RocketMQ message"),
            Flag("id", "ID", "message id (UNIQ_KEY) or offset message id"),
            Flag("contains", "TEXT", "text in the message"), Flag("since", "TIME", "leave out older messages"),
            Flag("partition", "N", "search only this partition [the first 64]"),
            Flag("limit", "N", "stop after this many messages", default: "20"), .json,
        ] + Flag.cluster,
        details: """
            There is no index: one node reads the topic from its end, until it has found enough. Consumers notice
            nothing. The exit code is 1 if no message is found. A delayed or half message is found only after it has
            reached its topic.

            Example: holdfast find orders --key 4711
            """
    ) { arguments throws(CommandError) in
        guard ["key", "id", "contains"].contains(where: arguments.has) else {
            throw .usage("give --key or --id, or --contains")
        }
        guard arguments.has("topic") || arguments.has("id") else { throw .usage("name the topic to search") }
        return try search(arguments) ? 0 : 1
    }

    static let queuePeek = Command(
        "queue peek", "show the newest messages of a queue, and leave them there",
        flags: [
            queueFlag, Flag("contains", "TEXT", "only messages with this text"),
            Flag("limit", "N", "stop after this many messages", default: "20"), .vhost, .json,
        ] + Flag.cluster,
        details: "Consumers notice nothing. --json also shows properties, headers, and why a dead letter has died."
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
            if page.skipped > 0 { Console.error("some batches cannot be read, and were left out") }
        } while page.more && messages.count < limit && failures < readAttempts
        // The limit has ended the search before a failed read was repeated.
        if failures == 0, page.unreadable > page.skipped {
            Console.error("some records cannot be read now, and were left out")
        }
        if case let count = page.partitionsLeftOut, count > 0 {
            Console.error("the search has left out \(NumberText.count(count, "partition")); use --partition")
        }
        let rows = messages.map { message -> [String] in
            let key = message.key?.cell(\.data) ?? "-"
            let value = String((message.value?.cell(\.data) ?? "-").prefix(60))
            let place = message.cells(\.topic, \.partition, \.offset)
            let details = (message.rocketmq ?? .absent).cells(\.id, \.tags, \.retries)
            return place + [key] + details + [value]
        }
        let titles = ["TOPIC", "PARTITION", "OFFSET", "KEY", "ID", "TAGS", "RETRIES", "VALUE"]
        let text = messages.isEmpty ? "no message is found\n" : TextTable(rows: [titles] + rows).text
        if failures == 0 || !messages.isEmpty { _ = try admin.print(messages, or: text) }
        guard failures == 0 else {
            throw .failed("the search is incomplete: older records cannot be read now; see 'holdfast status'")
        }
        return !messages.isEmpty
    }
}
