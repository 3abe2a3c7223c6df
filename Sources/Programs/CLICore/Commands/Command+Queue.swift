import HoldfastBytes
import HoldfastReports

extension Command {
    static let queueFlag = Flag("queue", "NAME", "name of the queue", need: .required, isOperand: true)
    static let queueFlags = [.vhost, .json] + Flag.cluster

    static let queueList = Command(
        "queue list", "list queues",
        flags: [Flag("vhost", "NAME", "only this virtual host [all]"), .json] + Flag.cluster,
        details: """
            Columns:
              READY        messages ready for delivery
              UNACKED      messages held by consumers, or pending dead-lettering
              PENDING      messages that do not fit into a full queue yet; shown only if there are any
              IN/S, OUT/S  messages published and delivered per second
              REDELIVERED  deliveries with the 'redelivered' flag, under the current leader
              DEAD         messages dead-lettered
              DROPPED      messages removed without an ack; 'queue describe' shows why
              OLDEST       age of the oldest unacked message
            """,
        examples: ["holdfast queue list --vhost shop"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let queues = try admin.queues()
        let alarms = QueueText.alarms(ofQueues: queues)
        return try admin.print(queues, or: QueueText.table(ofQueues: queues) + alarms)
    }

    static let queueDescribe = Command(
        "queue describe", "show a queue's messages, consumers, arguments and bindings",
        flags: [queueFlag] + queueFlags,
        details: "The published, delivered and acked counters reset when the leader changes.",
        examples: ["holdfast queue describe jobs"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        let queue = try admin.describeQueue()
        return try admin.print(queue, or: QueueText.page(ofQueue: queue))
    }

    static let queueDeclare = Command(
        "queue declare", "create a durable queue if it does not exist", flags: [queueFlag, .argument] + queueFlags,
        examples: ["holdfast queue declare jobs --argument x-message-ttl=10m"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        let response = try admin.post("/queue/declare", [try admin.declaredArguments()])
        return try admin.print(response, or: "declared queue '\(try arguments.text("queue"))'\n")
    }

    static let queuePurge = Command(
        "queue purge", "delete the ready messages in a queue, or some of them",
        flags: [queueFlag] + MessageChoice.flags + [.yes] + queueFlags,
        details: """
            Messages held by consumers are kept. A purge of the whole queue also deletes the dead letters that have
            raised an alarm. Pending messages that did not fit into the full queue then enter it.
            """,
        examples: ["holdfast queue purge jobs", "holdfast queue purge dlq.jobs --offset 17"]
    ) { arguments throws(CommandError) in
        if let offsets = try MessageChoice.offsets(arguments) { return try deleteMessages(at: offsets, arguments) }
        var admin = try QueueAdmin(arguments, about: "queue")
        if arguments.needsConsent {
            let queue = try admin.queue()
            let dead = queue.deadLettersPending
            let more = dead > 0 ? " and up to " + NumberText.count(dead, "dead letter") : ""
            let pending = queue.pending
            let kept = pending > 0 ? ", and keep \(messages(pending)) in its pending list" : ""
            try arguments.confirm(
                "Delete \(messages(queue.ready))\(more) of \(title(of: queue))\(kept)",
                losesData: queue.ready + dead > 0)
        }
        let response = try admin.post("/queue/purge")
        let count = messages(response.messages)
        return try admin.print(response, or: "deleted \(count) from queue '\(try arguments.text("queue"))'\n")
    }

    static let queueDelete = Command(
        "queue delete", "delete a queue, its messages and its bindings",
        flags: [
            queueFlag, Flag(switch: "if-unused", "fail if the queue has consumers"),
            Flag(switch: "if-empty", "fail if the queue has messages"), .yes,
        ] + queueFlags,
        examples: ["holdfast queue delete jobs --if-empty"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        if arguments.needsConsent {
            let queue = try admin.queue()
            try arguments.confirm(
                "Delete \(title(of: queue)) with \(messages(in: [queue]))",
                losesData: messageCount(in: [queue]) > 0 && !arguments.has("if-empty"))
        }
        let response = try admin.post(
            "/queue/delete",
            [("ifUnused", .bool(arguments.has("if-unused"))), ("ifEmpty", .bool(arguments.has("if-empty")))])
        let count = NumberText.count(response.messages, "ready message")
        return try admin.print(response, or: "deleted queue '\(try arguments.text("queue"))' with \(count)\n")
    }

    static let queueResumeExpiry = Command(
        "queue resume-expiry", "resume the expiry of queues and messages after a restore",
        flags: [.yes, .json] + Flag.cluster,
        details: """
            After 'holdfast restore', messages outlive their TTL and unused queues are not deleted. This command turns
            expiry back on. Overdue messages then expire within seconds.
            """,
        examples: ["holdfast queue resume-expiry"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        if arguments.needsConsent, case let overview = try admin.overview(),
            (overview.alarms + overview.notices).contains(where: { $0.code == "expiry-held" })
        {
            let queues = try admin.queues()
            try arguments.confirm("Let unused queues and overdue messages expire, up to \(messages(in: queues))")
        }
        let response = try admin.post("/queue/resume-expiry")
        let text = response.wasHeld ? "expiry of queues and messages has resumed" : "expiry was not paused"
        try Output.printAll((arguments.has("json") ? response.jsonValue.encoded : text) + "\n")
        return 0
    }

    static let queueConsumers = Command(
        "queue consumers", "list the consumers of a queue", flags: [queueFlag] + queueFlags,
        examples: ["holdfast queue consumers jobs"]
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "queue")
        let queue = try admin.queue()
        let rows = queue.subscribers
        if queue.consumers > rows.count { Console.error("showing \(rows.count.grouped) of \(queue.consumers.grouped)") }
        let columns: [Report<SubscriberFields>.Column] = [
            ("TAG", \.tag), ("CLIENT", \.client), ("USER", \.user), ("HOST", \.host), ("ACKNOWLEDGES", \.acknowledges),
        ]
        return try admin.print(rows, or: TextTable(rows, columns).text)
    }

    private static func title(of queue: Report<QueueFields>) -> String {
        "queue '\(queue.cell(\.name))' in vhost '\(queue.cell(\.vhost))'"
    }

    static func messages(in queues: [Report<QueueFields>]) -> String {
        messages(messageCount(in: queues))
    }

    static func messageCount(in queues: [Report<QueueFields>]) -> Int64 {
        queues.flatMap { [$0.ready, $0.unacked, $0.pending] }.reduce(0, +)
    }

    static func messages(_ count: Int64) -> String { NumberText.count(count, "message") }
}
