import Glibc
import HoldfastBytes
import HoldfastReports

/// Commands that move or delete some of a queue's messages.
extension Command {
    private static let limitFlag = Flag("limit", "N", "maximum number of messages to move [all that are there now]")

    static let queueMove = Command(
        "queue move", "move messages to another queue",
        flags: [queueFlag, Flag("to", "QUEUE", "target queue, in the same virtual host", need: .required)]
            + MessageChoice.flags + [limitFlag] + queueFlags,
        details: """
            The ready messages move oldest first, with all their properties. Each is always in exactly one of the two
            queues. The command needs permission to read NAME and to write to QUEUE. It stops at a full target, and the
            exit code is 1 if a chosen message has not moved. 'queue peek' shows what --contains and --id choose.
            """,
        examples: [
            "holdfast queue move billing_error --to billing", "holdfast queue move error --to billing --id 4711",
        ]
    ) { arguments throws(CommandError) in
        try move("/queue/move", [("to", .string(try arguments.text("to")))], arguments)
    }

    static let queueRedrive = Command(
        "queue redrive", "move dead letters back to their original queues",
        flags: [queueFlag] + MessageChoice.flags + [limitFlag] + queueFlags,
        details: """
            NAME is the dead-letter queue. Unroutable messages that it keeps are routed again. Each message is always in
            exactly one place. The command needs permission to read NAME and to write to each target. The exit code is
            1 if a chosen message has not moved, for example because its queue is full or deleted.

            Messages that a client has published to NAME stay, regardless of their x-death header. For the error queues
            of MassTransit, NServiceBus and Spring, use 'holdfast queue move'.
            """,
        examples: ["holdfast queue redrive dlq.jobs", "holdfast queue redrive dlq.jobs --contains 4711"]
    ) { arguments throws(CommandError) in
        try move("/queue/redrive", [], arguments)
    }

    static func deleteMessages(at offsets: [Int64], _ arguments: Arguments) throws(CommandError) -> Int32 {
        let name = try arguments.text("queue")
        if !offsets.isEmpty { try arguments.confirm("Delete \(messages(Int64(offsets.count))) of queue '\(name)'") }
        var run = try TransferRun("/queue/delete-messages", [], limit: .max, arguments)
        try run.transfer(offsets)
        let text = "deleted \(messages(run.moved)) from queue '\(name)'\n" + (run.problem ?? "")
        _ = try run.admin.print([\.messages: run.moved] as Report<ChangeFields>, or: text)
        return run.problem == nil ? 0 : 1
    }

    private static func move(_ path: String, _ members: [(String, JSONValue)], _ arguments: Arguments)
        throws(CommandError) -> Int32
    {
        let limit = arguments.has("limit") ? Int64(try arguments.integer("limit", in: 1...Int.max)) : .max
        var run = try TransferRun(path, members, limit: limit, arguments)
        try run.transfer(try MessageChoice.offsets(arguments))
        let name = try arguments.text("queue")
        var text = "moved \(messages(run.moved)); \(run.left.grouped) left in queue '\(name)'\n" + (run.problem ?? "")
        if run.held > 0 { text += "Consumers hold \(messages(run.held)) more, which may return to the queue.\n" }
        if members.isEmpty, run.obstacle != nil {
            let known = try run.admin.queue().wayBack.flatMap { $0.contains(" --to ") ? $0 : nil }
            let host = arguments.given("vhost").map { " --vhost \(ByteString($0).shellWord ?? "VHOST")" } ?? ""
            let command = known ?? "holdfast queue move \(ByteString(name).shellWord ?? "NAME")\(host) --to QUEUE"
            text += "To choose the target yourself: \(command.printable)\n"
        }
        _ = try run.admin.print(
            [\.moved: run.moved, \.left: run.left, \.held: run.held, \.obstacle: run.obstacle] as Report<ChangeFields>,
            or: text)
        return run.problem == nil ? 0 : 1
    }
}

/// Sends the requests that move or delete the chosen messages.
private struct TransferRun {
    private static let messagesPerRequest: Int64 = 20_000
    private static let offsetsPerRequest = 1_000

    var admin: QueueAdmin
    private let path: String
    private let members: [(String, JSONValue)]
    private let limit: Int64
    private(set) var moved: Int64 = 0
    private(set) var left: Int64 = 0
    private(set) var held: Int64 = 0
    private(set) var obstacle: String?
    /// Number of chosen messages; nil if all are meant.
    private var chosen: Int64?

    init(_ path: String, _ members: [(String, JSONValue)], limit: Int64, _ arguments: Arguments) throws(CommandError) {
        admin = try QueueAdmin(arguments, about: "queue")
        self.path = path
        self.members = members
        self.limit = limit
    }

    /// A line that says why not all chosen messages have left the queue; nil if they have, or if the limit was reached.
    var problem: String? {
        if moved == limit { return nil }
        if let obstacle { return "Some messages stay because \(obstacle.printable).\n" }
        guard let chosen, moved < max(chosen, 1) else { return nil }
        return chosen == 0
            ? "No message matches.\n"
            : "\(Command.messages(chosen - moved)) not found among the ready ones: held by a consumer, or gone.\n"
    }

    mutating func transfer(_ offsets: [Int64]?) throws(CommandError) {
        guard let offsets else { return try send([]) }
        chosen = Int64(offsets.count)
        if offsets.isEmpty { left = try admin.queue().ready }
        // In a move, later messages must not overtake one that stays.
        for start in stride(from: 0, to: offsets.count, by: Self.offsetsPerRequest)
        where obstacle == nil || members.isEmpty {
            try send([("offsets", .array(offsets[start...].prefix(Self.offsetsPerRequest).map { .integer($0) }))])
        }
    }

    private mutating func send(_ choice: [(String, JSONValue)]) throws(CommandError) {
        var range: [(String, JSONValue)] = []
        while moved < limit {
            let count = JSONValue.integer(min(limit - moved, Self.messagesPerRequest))
            let response: Report<ChangeFields>
            do { response = try admin.post(path, members + choice + range + [("limit", count)]) } catch {
                if moved > 0 {
                    Console.error("at least \(Command.messages(moved)) had left the queue before this error")
                }
                throw error
            }
            moved += response.moved
            left = response.left
            held = response.held
            obstacle = response.obstacle ?? obstacle
            guard let next = response.next else { return }
            range = [("from", .integer(next)), ("before", .integer(response.end))]
            // The user's rate quota is used up.
            if response.moved == 0 { usleep(100_000) }
        }
    }
}
