import HoldfastBytes
import HoldfastReports

extension Command {
    static let outcome = Command(
        "outcome", "check whether a message is stored, by its id or its sequence number",
        flags: [
            Flag("topic", "T", "topic of the record; 'queue describe' names the topic of a queue", need: .required),
            Flag("message-id", "ID", "id of the message, if the topic has deduplication; \\xNN is one byte"),
            Flag("producer-id", "P", "id of the idempotent producer"),
            Flag("epoch", "E", "epoch of the producer"),
            Flag("sequence", "S", "sequence number of the record in its partition"),
            Flag("partition", "N", "partition of the record"),
            Flag("search-bytes", "BYTES", "how much of the partition to search at most", default: "67108864"),
            .json,
        ] + Flag.cluster,
        details: """
            Use this if a producer has not received the acknowledgement of a record. Name the record by
            --message-id, or by --producer-id, --epoch, --sequence and --partition. The answer is one of:

            committed  A majority has the record, and so do min.insync.replicas nodes. The answer names its offset.
            pending    The record is not committed yet, but still can be: it waits for a majority in the leader's log,
                       or would be accepted if the producer sent it again. Or it may still lack some of its copies.
            never      The record is not committed and will not be, even if the producer sends it again: the producer
                       has a newer epoch, or later records in the partition. This is true until the cluster forgets
                       the producer, one day after its last record in the partition.
            unknown    The records that would give the answer are deleted, cannot be read now, or are further back than
                       --search-bytes. With --message-id: deduplication is off, or its memory limit is reached.
            absent     Only with --message-id: the topic does not remember this id, so it would store the message.

            A committed record may have been deleted since. The exit code is 0 for each of these answers.
            """
    ) { arguments throws(CommandError) in
        var query = try OutcomeQuery(arguments)
        let document = try query.request()
        let text = arguments.has("json") ? document.jsonValue.encoded : OutcomeQuery.describe(document)
        try Output.printAll(text + "\n")
        return 0
    }
}

private struct OutcomeQuery {
    private var nodes: AdminNodes
    private let path: String

    init(_ arguments: Arguments) throws(CommandError) {
        nodes = try AdminNodes(arguments)
        let topic = try arguments.topic()
        if arguments.has("message-id") {
            let others = ["producer-id", "epoch", "sequence", "partition", "search-bytes"]
            if let other = others.first(where: arguments.has) { throw .usage("--message-id takes no --\(other)") }
            let id = AdminNodes.percentEncoded(try arguments.text("message-id"))
            path = "/outcome?topic=\(AdminNodes.percentEncoded(topic))&message-id=\(id)"
            return
        }
        guard arguments.has("producer-id") else {
            throw .usage("give --message-id, or --producer-id, --epoch, --sequence and --partition")
        }
        path =
            "/outcome?producer-id=\(try arguments.integer("producer-id", in: 0...Int.max))"
            + "&epoch=\(try arguments.integer("epoch", in: 0...Int(Int16.max)))"
            + "&sequence=\(try arguments.integer("sequence", in: 0...Int(Int32.max)))"
            + "&topic=\(AdminNodes.percentEncoded(topic))"
            + "&partition=\(try arguments.integer("partition", in: 0...Int(Int32.max)))"
            + "&search-bytes=\(try arguments.integer("search-bytes", in: 0...1 << 40))"
    }

    mutating func request() throws(CommandError) -> Report<OutcomeFields> {
        try nodes.request(path, as: OutcomeFields.self)
    }

    static func describe(_ document: Report<OutcomeFields>) -> String {
        let outcome = document.outcome
        var parts: [String] = []
        let numbers = [
            ("partition", document.partition), ("offset", document.offset), ("entry", document.index),
            ("term", document.term),
        ]
        for (title, number) in numbers {
            if let number { parts.append("\(title) \(number)") }
        }
        if let window = document.windowMilliseconds {
            parts.append("no message with this id was stored in the last \(window) ms while deduplication was on")
        }
        let from = document.from
        switch document.reason {
        case "deleted": parts.append("records below offset \(from) are deleted")
        case "search-bytes": parts.append("records below offset \(from) were not looked at")
        case "unreadable": parts.append("offset \(from) cannot be read now")
        case "open-transaction": parts.append("its transaction is open")
        case "too-few-copies": parts.append("a majority has it, but perhaps fewer nodes than min.insync.replicas")
        case "dedup-off": parts.append("deduplication is off; set holdfast.dedup.window.ms for later messages")
        case "generated-id": parts.append("a UNIQ_KEY counts only with its body; search for the message by this id")
        case "window-shortened": parts.append("the memory limit has shortened the window")
        default: break
        }
        return parts.isEmpty ? outcome : outcome + ": " + parts.joined(separator: ", ")
    }
}
