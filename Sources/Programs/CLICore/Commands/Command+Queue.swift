import HoldfastBytes
import HoldfastReports

extension Command {
    static let queueFlag = Flag("queue", "NAME", "name of the queue", need: .required, isOperand: true)
    private static let queueFlags = [.vhost, .json] + Flag.cluster

    static let queueList = Command(
        "queue list", "list the queues",
        flags: [Flag("vhost", "NAME", "only this virtual host [all]"), .json] + Flag.cluster,
        details: """
            READY        messages that wait for a consumer
            UNACKED      messages that consumers hold, or that wait to become dead letters
            WAITING      messages that wait for room in a full queue; shown only if there are some
            IN/S, OUT/S  messages published and delivered per second
            REDELIVERED  deliveries with the flag 'redelivered', under the current leader
            DEAD         messages moved out as dead letters, under the current leader
            DROPPED      messages removed without an ack, under the current leader; 'queue describe' says why
            OLDEST       age of the oldest message that is not acked
            """
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let queues = try admin.queues()
        let alarms = QueueText.alarms(ofQueues: queues)
        return try admin.print(queues, or: QueueText.table(ofQueues: queues) + alarms)
    }

    static let queueDescribe = Command(
        "queue describe", "show a queue's messages, consumers, arguments and bindings", flags: [queueFlag] + queueFlags,
        details: "The counts of published, delivered, acked and dropped messages restart at 0 when the leader changes."
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        let queue = try admin.describeQueue()
        return try admin.print(queue, or: QueueText.page(ofQueue: queue))
    }

    static let queueDeclare = Command(
        "queue declare", "create a durable queue, unless it exists", flags: [queueFlag, .argument] + queueFlags,
        details: "Example: holdfast queue declare jobs --argument x-message-ttl=10m"
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        let response = try admin.post("/queue/declare", [try admin.declaredArguments()])
        return try admin.print(response, or: "declared queue '\(try arguments.text("queue"))'\n")
    }

    static let queuePurge = Command(
        "queue purge", "delete the ready messages of a queue", flags: [queueFlag, .yes] + queueFlags,
        details: """
            Dead letters that have raised an alarm are deleted, too. Messages that consumers hold stay. Messages that
            wait for room then enter the queue.
            """
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        if arguments.asksFirst {
            let queue = try admin.queue()
            let dead = queue.deadLettersWaiting
            let more = dead > 0 ? " and up to " + NumberText.count(dead, "dead letter") : ""
            let waiting = queue.waitingForRoom
            let kept = waiting > 0 ? ", and keep \(messages(waiting)) in its waiting list" : ""
            try arguments.confirm("Delete \(messages(queue.ready))\(more) of \(title(of: queue))\(kept)")
        }
        let response = try admin.post("/queue/purge")
        let count = messages(response.messages)
        return try admin.print(response, or: "deleted \(count) of queue '\(try arguments.text("queue"))'\n")
    }

    static let queueDelete = Command(
        "queue delete", "delete a queue, its messages and its bindings",
        flags: [
            queueFlag, Flag(switch: "if-unused", "refuse if the queue has consumers"),
            Flag(switch: "if-empty", "refuse if the queue has messages"), .yes,
        ] + queueFlags
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        if arguments.asksFirst {
            let queue = try admin.queue()
            try arguments.confirm("Delete \(title(of: queue)) with \(messages(in: [queue]))")
        }
        let response = try admin.post(
            "/queue/delete",
            [("ifUnused", .bool(arguments.has("if-unused"))), ("ifEmpty", .bool(arguments.has("if-empty")))])
        let count = NumberText.count(response.messages, "ready message")
        return try admin.print(response, or: "deleted queue '\(try arguments.text("queue"))' with \(count)\n")
    }

    static let queueRedrive = Command(
        "queue redrive", "move dead letters back to the queues they came from",
        flags: [queueFlag, Flag("limit", "N", "move at most this many messages [all that are there now]")] + queueFlags,
        details: """
            NAME is the queue that holds the dead letters. Each message moves in one log entry, so it is never in both
            queues, and never in neither. The exit code is 1 if a message that should move stays, for example because
            its queue is gone. A message that a client has published to NAME stays, whatever its header x-death says.

            Example: holdfast queue redrive dlq.jobs
            """
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        let limit = arguments.has("limit") ? Int64(try arguments.integer("limit", in: 1...Int.max)) : .max
        // Move at most as many messages as are there now. A moved message may fail and be dead-lettered again at once,
        // so the loop might otherwise never end.
        let wanted = min(limit, try admin.queue().ready)
        var moved: Int64 = 0
        var left: Int64 = 0
        while moved < wanted {
            let response = try admin.post("/queue/redrive", [("limit", .integer(min(wanted - moved, 1000)))])
            left = response.left
            if response.moved <= 0 { break }
            moved += response.moved
        }
        let isStuck = moved < wanted && left > 0
        let text =
            "moved \(messages(moved)); \(left) left in queue '\(try arguments.text("queue"))'\n"
            + (isStuck ? "The broker has not dead-lettered these messages, or their queue is full or deleted.\n" : "")
        _ = try admin.print([\.moved: moved, \.left: left] as Report<ChangeFields>, or: text)
        return isStuck ? 1 : 0
    }

    static let queueResumeExpiry = Command(
        "queue resume-expiry", "let the queues and messages of a restored backup expire",
        flags: [.json] + Flag.cluster,
        details: """
            After 'holdfast restore', messages stay beyond their time to live, and unused queues are not deleted. This
            command ends that. Messages that are too old then expire within seconds.
            """
    ) { arguments throws(CommandError) in
        var nodes = try AdminNodes(arguments)
        let response = try nodes.request("/queue/resume-expiry", posting: .object([]))
        let text = response.wasHeld ? "queues and messages expire again" : "expiry was not held"
        try Output.printAll((arguments.has("json") ? response.jsonValue.encoded : text) + "\n")
        return 0
    }

    static let queueConsumers = Command(
        "queue consumers", "list the consumers of a queue", flags: [queueFlag] + queueFlags
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        let queue = try admin.queue()
        let rows = queue.subscribers
        if queue.consumers > rows.count { Console.error("these are \(rows.count) of \(queue.consumers)") }
        let columns: [Report<SubscriberFields>.Column] = [
            ("TAG", \.tag), ("CLIENT", \.client), ("USER", \.user), ("HOST", \.host), ("ACKNOWLEDGES", \.acknowledges),
        ]
        return try admin.print(rows, or: TextTable(rows, columns).text)
    }

    private static func title(of queue: Report<QueueFields>) -> String {
        "queue '\(queue.cell(\.name))' in vhost '\(queue.cell(\.vhost))'"
    }

    static func messages(in queues: [Report<QueueFields>]) -> String {
        messages(queues.flatMap { [$0.ready, $0.unacked, $0.waitingForRoom] }.reduce(0, +))
    }

    private static func messages(_ count: Int64) -> String { NumberText.count(count, "message") }
}
