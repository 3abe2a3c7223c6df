import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport

extension FuzzTarget {
    /// Input: a byte that gives the size of the chunks, then the stream.
    static let amqpFrames = FuzzTarget(
        "amqp-frames", "streams of AMQP frames; the size of the chunks does not change the frames",
        budget: .stream,
        seeds: { amqpScripts.map { .joined([ByteSlice([5]), $0]) } },
        run: { input in
            var choices = ByteReader(input)
            let size = choices.choice() + 1
            let stream = choices.part(input.count)
            let frames = split(stream, intoChunksOf: size)
            require(frames == split(stream, intoChunksOf: input.count + 1), "chunks do not matter")
            let written = ByteSlice.frames {
                for case let frame? in frames { $0.frame(frame.kind, frame.payload, channel: frame.channel) }
            }
            require(written == stream.slice(0, written.count), "frames survive encoding")
        })

    static let amqpTable = FuzzTarget(
        "amqp-table", "field tables and message properties; those that decode survive encoding",
        seeds: {
            [FieldTable.sample.encoded, FieldTable.nested(depth: 64).encoded, MessageProperties.sample.encode()]
        },
        run: { input in
            if let table = accepted({ try FieldTable(input) }) {
                require(try FieldTable(table.encoded) == table, "\(table) survives encoding")
            }
            let attributes = accepted { try MessageProperties(input) }?.attributes
            require(accepted { try MessageAttributes(input) } == attributes, "both decoders find the same attributes")
            if let properties = accepted({ try MessageProperties(input) }) {
                require(try MessageProperties(properties.encode()) == properties, "\(properties) survive encoding")
            }
        })

    static let amqpMethod = FuzzTarget(
        "amqp-method", "AMQP methods; those that decode survive encoding",
        seeds: { AMQPMethod.samples.map(\.payload) },
        run: { input in
            guard let method = accepted({ try AMQPMethod(input) }) else { return }
            require(try AMQPMethod(method.payload) == method, "\(method) survives encoding")
        })

    /// Input: a list of chunks. Each is a byte that says who sends it and what follows, then the counted bytes.
    /// Two clients have opened channel 1, and the third has sent nothing yet.
    static let amqpSession = FuzzTarget(
        "amqp-session", "AMQP sessions: the node serves other clients, and keeps nothing of those that have left",
        maximumLength: 2048, budget: .node,
        seeds: {
            let chunk = { (choice: UInt8, bytes: ByteSlice) in ByteSlice.joined([ByteSlice([choice]), bytes.counted]) }
            return amqpScripts.map { chunk(0, $0) } + [chunk(2, .joined([.login(), .opening()]))]
                + zip(amqpScripts, amqpScripts.dropFirst()).map { .joined([chunk(4, $0), chunk(1, $1)]) }
        },
        run: { input in
            let cluster = try AMQPCluster(node: { $0.cacheBytes = 4096 })
            let clients = [try cluster.connect(declaring: "q"), try cluster.connect(), cluster.dial()]
            var choices = ByteReader(input)
            while !choices.isAtEnd {
                let choice = choices.choice()
                let client = clients[min(choice & 3, 2)]
                client.send(choices.counted())
                if choice & 8 != 0 { client.disconnect() }
                if choice & 4 == 0 { cluster.settle() }
            }
            cluster.settle()
            // Every reply decodes. The third client may have got the protocol header instead.
            for client in clients.prefix(2) { _ = try client.replies() }
            for client in clients { client.disconnect() }
            let other = try cluster.connect()
            let served = try other.call(.methods(.queueDeclare(name: "")), .methods(.get(queue: "", noAck: true)))
            require(served.last?.method == .getEmpty, "another client is served")
            other.disconnect()
            let (metrics, fault) = (cluster.gateway.metrics, cluster.leader.fault)
            require(fault == nil, "no client stops a node: \(String(describing: fault))")
            require(metrics.heldBytes == 0 && metrics.channels == 0, "sessions keep nothing: \(metrics)")
            let totals = cluster.gateway.hub.replica.leader?.queues?.totals
            require(totals?.unacked == 0 && totals?.consumers == 0, "queues keep nothing for them")
        })

    /// The frames of `stream`, and nil for an error.
    private static func split(_ stream: ByteSlice, intoChunksOf size: Int) -> [AMQPFrame?] {
        var splitter = FrameSplitter(maximumFrame: 1024)
        var frames: [AMQPFrame?] = []
        for start in stride(from: 0, to: stream.count, by: size) {
            splitter.append(stream.slice(start, min(size, stream.count - start)))
            do {
                while let frame = try splitter.next() { frames.append(frame) }
            } catch {
                return frames + [nil]
            }
        }
        return frames
    }

    private static var amqpScripts: [ByteSlice] {
        let arguments: FieldTable = [
            "x-message-ttl": .int64(5), "x-max-length": .int64(2), "x-max-length-bytes": .int64(99),
            "x-expires": .int64(900), "x-delivery-limit": .int64(1), "x-max-priority": .int64(3),
            "x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("q"),
            "x-single-active-consumer": .bool(true),
        ]
        let death: FieldTable = ["queue": .text("d"), "reason": .text("expired"), "count": .int64(1)]
        let headers: FieldTable = ["CC": .array([.text("q")]), "x-death": .array([.table(death)])]
        let replies: ByteString = "amq.rabbitmq.reply-to"
        let scripts: [[ByteSlice]] = [
            [.methods(.confirmSelect()), .publish("a", "b"), .publish("c", to: "n", isMandatory: true), .get, .ack(1)],
            [.methods(.qos(size: 0, count: 1, isGlobal: true)), .consume(), .publish("a", "b"), .ack(1)],
            [.publish("a"), .get, .methods(.txSelect), .ack(1), .publish("b"), .methods(.txCommit, .txRollback)],
            [
                .methods(.queueDeclare(name: "d", arguments: arguments)),
                .publish("a", "b", "c", to: "d") { ($0.headers, $0.expiration, $0.priority) = (headers, "10", 2) },
                .methods(.get(queue: "d", noAck: false), .reject(tag: 1, requeue: false)),
            ],
            [
                .methods(.exchangeDeclare(name: "e", type: "topic"), .queueDeclare(name: "", options: .exclusive)),
                .methods(.queueBind(queue: "", exchange: "e", key: "*.#")), .publish("a", to: "a.b", by: "e"),
                .consume(""),
            ],
            [
                .methods(.queueBind(queue: "q", exchange: "amq.match", key: "", arguments: ["x-match": .text("any")])),
                .publish("a", by: "amq.match") { $0.headers = .sample },
            ],
            [.consume(replies, .noAck), .publish("a") { $0.replyTo = replies }],
        ]
        return scripts.map(ByteSlice.joined) + AMQPMethod.samples.map { .methods($0, on: $0.id >> 16 == 10 ? 0 : 1) }
    }
}
