import HoldfastBytes
import HoldfastReports

extension Command {
    static let trace = Command(
        "trace", "show whether a message is committed and which nodes have it on disk",
        flags: [
            Flag("topic", "NAME", "topic of the message", isOperand: true),
            Flag("queue", "NAME", "queue of the message, instead of a topic"), .vhost,
            Flag("partition", "N", "partition of the message", default: "0"),
            Flag("offset", "OFFSET", "offset of the message", need: .required), .json,
        ] + Flag.cluster,
        details: """
            Use 'holdfast find' or 'holdfast queue peek' to get the offset. The exit code is 1 if the message is not
            stored.
            """,
        examples: ["holdfast trace orders --partition 2 --offset 4711"]
    ) { arguments throws(CommandError) in
        if arguments.has("topic") == arguments.has("queue") { throw .usage("specify either a topic or a --queue") }
        let place = try ["partition", "offset"].map { name throws(CommandError) in
            (name, "\(try arguments.integer(name, in: 0...Int.max))")
        }
        var admin = try QueueAdmin(arguments)
        let topic = try admin.selectTopic()
        let trace = try admin.get("/trace", [("topic", topic)] + place, as: TraceFields.self)
        let facts: [Report<TraceFields>.Column] = [
            ("state", \.state), ("transaction", \.transaction), ("has left its queue", \.settled),
            ("log entry", \.index), ("term", \.entryTerm), ("quorum size", \.majority),
        ]
        var text = TextTable(rows: facts.filter { trace.json($0.1) != .null }.map { [$0.0, trace.cell($0.1)] }).text
        if trace.fromLeader == false { text += "No leader has responded, so this may be out of date.\n" }
        let isStored = trace.state == "committed"
        let columns: [Report<TracedNodeFields>.Column] = [
            ("NODE", \.id), ("VOTER", \.voter), ("ON DISK", \.onDisk), ("APPLIED", \.applied),
        ]
        if isStored { text += "\n" + TextTable(trace.nodes, columns).text }
        _ = try admin.print(trace, or: text)
        return isStored ? 0 : 1
    }
}
