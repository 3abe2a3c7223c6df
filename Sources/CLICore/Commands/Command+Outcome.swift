import HoldfastBytes

extension Command {
    static let outcome = Command(
        "outcome", "check whether a record of an idempotent producer is stored",
        flags: [
            Flag("producer-id", "P", "id of the producer", need: .required),
            Flag("epoch", "E", "epoch of the producer", need: .required),
            Flag("sequence", "S", "sequence number of the record in its partition", need: .required),
            Flag("topic", "T", "topic of the record", need: .required),
            Flag("partition", "N", "partition of the record", need: .required),
            Flag("search-bytes", "BYTES", "how much of the partition to search at most", default: "67108864"),
            .json,
        ] + Flag.adminCluster,
        details: """
            Use this if a producer has not received the acknowledgement of a record. The answer is one of:

            committed  The record is stored by a majority of the nodes. The answer names its offset and log entry.
            pending    The record is not committed yet, but still can be: it waits for a majority in the leader's log,
                       or would be accepted if the producer sent it again.
            never      The record is not committed and will not be, even if the producer sends it again: the producer
                       has a newer epoch, or later records in the partition. This is true until the cluster forgets
                       the producer, one day after its last record in the partition.
            unknown    The records that would give the answer are deleted, cannot be read now, or are further back than
                       --search-bytes.

            A committed record may have been deleted since. The exit code is 0 for each of these answers.
            """
    ) { arguments throws(CommandError) in
        var query = try OutcomeQuery(arguments)
        let document = try query.request()
        try Output.printAll(arguments.has("json") ? document.encoded + "\n" : OutcomeQuery.describe(document) + "\n")
        return 0
    }
}

private struct OutcomeQuery {
    private var nodes: AdminNodes
    private let path: String

    init(_ arguments: Arguments) throws(CommandError) {
        nodes = try AdminNodes(arguments)
        let topic = try arguments.topic()
        path = "/outcome?producer-id=\(try arguments.integer("producer-id", in: 0...Int.max))"
            + "&epoch=\(try arguments.integer("epoch", in: 0...Int(Int16.max)))"
            + "&sequence=\(try arguments.integer("sequence", in: 0...Int(Int32.max)))"
            + "&topic=\(AdminNodes.percentEncoded(topic))"
            + "&partition=\(try arguments.integer("partition", in: 0...Int(Int32.max)))"
            + "&search-bytes=\(try arguments.integer("search-bytes", in: 0...1 << 40))"
    }

    mutating func request() throws(CommandError) -> JSONValue { try nodes.request(path) }

    static func describe(_ document: JSONValue) -> String {
        let outcome = document["outcome"]?.text ?? "?"
        var parts: [String] = []
        for (name, title) in [("offset", "offset"), ("index", "entry"), ("term", "term")] {
            if let number = document[name]?.int { parts.append("\(title) \(number)") }
        }
        let from = document["from"]?.int ?? 0
        switch document["reason"]?.text {
        case "deleted": parts.append("records below offset \(from) are deleted")
        case "search-bytes": parts.append("records below offset \(from) were not looked at")
        case "unreadable": parts.append("offset \(from) cannot be read now")
        default: break
        }
        return parts.isEmpty ? outcome : outcome + ": " + parts.joined(separator: ", ")
    }
}
