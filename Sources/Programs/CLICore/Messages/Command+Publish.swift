import HoldfastBytes
import HoldfastClient

extension Command {
    static let publish = Command.awaiting(
        "publish", "send each line of standard input to an exchange or a queue",
        flags: [
            Flag("exchange", "EXCHANGE", "name of the exchange", isOperand: true),
            Flag("key", "KEY", "routing key for lines that have none [empty]"),
            Flag("queue", "NAME", "publish to this queue instead of an exchange"), .vhost,
            Flag("property", "NAME=VALUE", "AMQP property to set on every message (see below)", need: .repeated),
        ] + MessageInput.flags + Flag.cluster,
        details: """
            The exit code is 1 if a message is rejected or unroutable. A lost connection can cause duplicates.

            Properties: \(Message.propertyNames).
            """,
        examples: ["echo hello | holdfast publish events --key order.paid --property expiration=10m"]
    ) { arguments in
        for flag in ["exchange", "key"] { try arguments.allowOne(of: "queue", flag) }
        guard let exchange = arguments.has("queue") ? "" : arguments.given("exchange") else {
            throw CommandError.usage("specify an exchange or a --queue")
        }
        let input = try MessageInput(arguments)
        let properties = try arguments.pairs("property")
        // A wrong property is reported before any input is read.
        _ = try Message(ProducerRecord(topic: "", value: nil), properties)
        let client = try queueClient(arguments)
        var count = 0
        defer { Console.error("published " + NumberText.count(count, "message")) }
        try await client.closing {
            if let queue = arguments.given("queue") { _ = try await client.queue(queue).counts() }
            try await input.forEachBatch { batch in
                for start in stride(from: 0, to: batch.count, by: 1_000) {
                    let messages = try batch[start...].prefix(1_000).map {
                        (
                            try Message($0.record, $0.properties + properties),
                            arguments.given("queue") ?? $0.record.key?.text ?? ""
                        )
                    }
                    let results = try await client.publish(routed: messages, exchange: exchange)
                    for case .success in results { count += 1 }
                    for result in results { try result.get() }
                }
            }
        }
        return 0
    }

    static let queueTake = Command.awaiting(
        "queue take", "print messages from a queue and remove them",
        flags: [
            queueFlag, Flag("count", "N|all", "stop after N messages [1, or all with --follow]"),
            Flag(switch: "follow", "wait for new messages when the queue is empty"), .vhost,
        ] + MessageFormat.flags + Flag.cluster,
        details: """
            A message is acknowledged once it has been read from the output pipe or synced to the output file. A reader
            such as 'head' may discard what it has read, so use --count to limit the command. To inspect messages
            without removing them, use 'holdfast queue peek'.

            The key of a message is its routing key. The exit code is 1 if the queue has no ready messages.

            \(MessageFormat.help)
            """,
        examples: ["holdfast queue take jobs --count 10"]
    ) { arguments in
        let name = try arguments.text("queue")
        let format = try MessageFormat(arguments)
        let follows = arguments.has("follow")
        let given = arguments.given("count")
        var limit = follows || given == "all" ? Int.max : 1
        var count = 0
        if given ?? "all" != "all" { limit = try arguments.integer("count", in: 1...Int.max) }
        let client = try queueClient(arguments)
        let queue = client.queue(name)
        try await client.closing {
            // Messages that arrive later stay. Otherwise a pipe back into this queue would never end.
            let ready = try await queue.counts().messages
            try Interruption.shutDown(client)
            count =
                follows
                ? try await queue.consume(prefetch: 1) { try await take(limit, of: $0, name, format, batchSize: 1) }
                : try await queue.take {
                    try await take(min(limit, max(ready, 1)), of: $0, name, format, batchSize: 256)
                }
        }
        if count == 0, !follows { throw CommandError.failed("queue '\(name)' has no ready message") }
        return 0
    }

    /// One sync of an output file, and one commit of the acks, serve up to `batchSize` messages.
    private static func take(
        _ limit: Int, of deliveries: Deliveries, _ queue: String, _ format: MessageFormat, batchSize: Int
    ) async throws -> Int {
        var output = Output()
        var count = 0
        var hasMore = true
        let handover = Handover()
        Progress.show("")
        while hasMore, count < limit {
            var batch: [Delivery] = []
            var bytes = 0
            while hasMore, batch.count < min(handover.isOneByOne ? 1 : batchSize, limit - count), bytes < 8 << 20 {
                let delivery = try await deliveries.next()
                hasMore = delivery != nil
                bytes += delivery?.body.count ?? 0
                if let delivery { batch.append(delivery) }
            }
            if batch.isEmpty { break }
            do throws(CommandError) {
                for (position, delivery) in batch.enumerated() {
                    try format.write(PrintedMessage(delivery, of: queue), number: count + position + 1, to: &output)
                }
                try output.flush()
                try handover.wait()
            } catch {
                for delivery in batch { try await delivery.release() }
                throw error
            }
            for delivery in batch { try await delivery.ack() }
            count += batch.count
        }
        return count
    }

    private static func queueClient(_ arguments: Arguments) throws -> Holdfast {
        var settings = try KafkaCluster(arguments, .amqp).settings
        // The selection of the cluster has checked already whether these ports may get the password.
        settings.virtualHost = try arguments.text("vhost")
        settings.allowsClearAMQPPassword = true
        Progress.show("waiting for the cluster")
        return try Holdfast(settings)
    }
}

extension PrintedMessage {
    fileprivate init(_ delivery: Delivery, of queue: String) {
        let origin: [(String, JSONValue)] = [
            ("exchange", .string(delivery.exchange)), ("redelivered", .bool(delivery.isRedelivered)),
            ("properties", .object(delivery.message.properties)),
        ]
        self.init(
            topic: queue, timestamp: delivery.message.timestamp, key: Payload(delivery.routingKey),
            value: delivery.body, headers: delivery.headers, amqp: .object(origin))
    }
}

extension Holdfast {
    /// Runs `body`, and then closes the connections in order.
    nonisolated(nonsending) fileprivate func closing(
        _ body: nonisolated(nonsending) () async throws -> Void
    ) async throws {
        var failure: (any Error)?
        do { try await body() } catch { failure = error }
        do { try await shutdown() } catch { failure = failure ?? error }
        if let failure { throw failure }
    }
}

extension Message {
    private static var texts: [(name: String, path: WritableKeyPath<Message, String?>)] {
        [
            ("message-id", \.id), ("content-type", \.contentType), ("content-encoding", \.contentEncoding),
            ("correlation-id", \.correlationID), ("reply-to", \.replyTo), ("type", \.type), ("app-id", \.appID),
        ]
    }

    fileprivate static let propertyNames = (texts.map(\.name) + ["priority", "expiration"]).joined(separator: ", ")

    fileprivate init(_ record: ProducerRecord, _ properties: [(name: String, value: String)]) throws(CommandError) {
        self.init(record.value ?? Payload(""), headers: record.headers)
        timestamp = record.timestamp
        for (name, value) in properties {
            if let known = Self.texts.first(where: { $0.name == name }) {
                self[keyPath: known.path] = value
            } else if name == "priority", let number = UInt8(value) {
                priority = number
            } else if name == "expiration", let time = Int(Command.withoutUnit(value, of: "ms")), time >= 0 {
                timeToLive = .milliseconds(time)
            } else {
                throw .usage("the property \(name)=\(value) is not valid; the names are \(Self.propertyNames)")
            }
        }
    }

    fileprivate var properties: [(String, JSONValue)] {
        let numbers: [(String, JSONValue)] = [
            ("priority", .number(priority)),
            ("expiration", .number(timeToLive.map { Int64(($0 / .milliseconds(1)).rounded()) })),
        ]
        return (Self.texts.map { ($0.name, .text(self[keyPath: $0.path])) } + numbers).filter { $0.1 != .null }
    }
}
