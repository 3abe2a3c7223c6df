import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Bad input ends its own channel or connection, stores nothing, and leaves no memory behind.
struct BadInputTests {
    private static let publish = ByteSlice.methods(.publish(exchange: "", key: "q"))
    private static let qos = ByteSlice.methods(.qos(size: 0, count: 1, isGlobal: false))

    private static func message(headers: ByteSlice) -> ByteSlice {
        .beginning(size: 0, properties: .joined([ByteSlice([0x20, 0]), headers]))
    }

    private func check(_ cases: [(input: [ByteSlice], ending: String)]) throws {
        let cluster = try AMQPCluster()
        let other = try cluster.connect(declaring: "q")
        let held = cluster.gateway.metrics.heldBytes
        for (number, (input, ending)) in cases.enumerated() {
            let client = try cluster.connect()
            #expect(try client.ending(after: .joined(input)) == ending, "case \(number)")
            client.disconnect()
        }
        #expect(try other.call(.publish("after")).isEmpty && other.drain() == ["after"])
        let metrics = cluster.gateway.metrics
        #expect(metrics.heldBytes == held && metrics.connections == 1 && metrics.channels == 1)
    }

    @Test func malformedFramesAreFrameErrors() throws {
        let inputs: [[ByteSlice]] = [
            [.beginning(size: 3), .frame(.body, [1, 2, 3, 4])],
            [.beginning(size: 3), .frame(.body, [1, 2]), .frame(.body, [3, 4])],
            [.beginning(size: 9000), .frame(.body, Array(repeating: 0, count: 9000))],
            [Self.qos.slice(0, Self.qos.count - 1), ByteSlice([0])], [ByteSlice([9, 0, 1, 0, 0, 0, 0, 206])],
            [.frame(.method, [])], [.frame(.method, [0, 90, 0, 10, 0])], [Self.publish, .frame(.header, [0, 60])],
            [Self.message(headers: FieldTable.nested(depth: 65).encoded)],
            [.methods(.queueDeclare(name: "d", arguments: .nested(depth: 65, inArrays: true)))],
        ]
        try check(inputs.map { ($0, "connection 501") })
    }

    @Test(.slow) func aTableThatIsCutAtAnyByteIsAFrameError() throws {
        let table = FieldTable.sample
        try check(table.cutsInsideFields.map { ([Self.message(headers: table.cut(after: $0))], "connection 501") })
    }

    @Test func methodsOutOfPlaceCloseTheConnection() throws {
        try check([
            ([.frame(.heartbeat, [])], "connection 505"), ([.frame(.body, [], on: 0)], "connection 505"),
            ([Self.publish, .frame(.header, [0, 50] + Array(repeating: 0, count: 12))], "connection 505"),
            ([.methods(.txSelect, on: 0)], "connection 504"), ([.methods(.qosOk)], "connection 503"),
            ([.methods(.connectionOpen(host: "/"), on: 0)], "connection 504"),
            ([.methods(.connectionOpen(host: "/"))], "connection 503"),
            ([.consume(), .consume()], "connection 530"),
            ((2...33).map { .methods(.channelOpen, on: $0) }, "connection 530"),
            ([.frame(.method, [0, 60, 3, 0])], "connection 540"),
            ([.methods(.publish(exchange: "", key: "q", isImmediate: true))], "connection 540"),
            ([.methods(.qos(size: 1, count: 0, isGlobal: false))], "connection 540"),
            ([.methods(.recover(requeue: false))], "connection 540"),
            ([.methods(.channelFlow(isActive: false))], "connection 540"),
        ])
    }

    @Test func refusedRequestsCloseTheChannel() throws {
        let refused: [[ByteSlice]] = [
            [.ack(0)], [.ack(7)], [.ack(7, multiple: true)], [.methods(.reject(tag: .max, requeue: true))],
            [.methods(.txSelect), .ack(7)], [.methods(.txCommit)], [.methods(.txRollback)],
            [.methods(.txSelect, .confirmSelect())], [.methods(.confirmSelect(), .txSelect)],
            [.beginning(size: 16 << 20 + 1)], [.beginning(size: .max)], [.publish("x") { $0.userID = "other" }],
            [.methods(.exchangeDeclare(name: "e", type: "odd"))], [.consume("amq.rabbitmq.reply-to")],
            [.publish("x") { $0.replyTo = "amq.rabbitmq.reply-to" }],
            [.methods(.consume(queue: "q", consumer: "", arguments: ["x-priority": .text("high")]))],
        ]
        try check(
            refused.map { ($0, "channel 406") } + [
                ([.methods(.get(queue: "", noAck: true))], "channel 404"), ([.consume("missing")], "channel 404"),
                ([.publish("x", by: "missing")], "channel 404"),
                ([.methods(.queueDeclare(name: "amq.q"))], "channel 403"),
                ([.beginning(size: 2), .frame(.body, [1])], "open"),
            ])
    }

    /// Each kind of frame in each state of a channel. "-" means that nothing is answered.
    @Test(.slow) func everyStateOfAChannelHasAnAnswerToEveryFrame() throws {
        let close = ByteSlice.methods(.channelClose(CloseReply()))
        let inputs: [ByteSlice] = [
            .methods(.channelOpen), close, .methods(.channelCloseOk), Self.qos,
            ByteSlice.beginning(size: 1).dropFirst(Self.publish.count), .frame(.body, [1]),
        ]
        let table: [(state: String, way: [ByteSlice], answers: [String])] = [
            ("closed", [close], ["ok", "504", "-", "504", "505", "505"]),
            ("open", [], ["504", "ok", "503", "ok", "505", "505"]),
            ("awaits a header", [Self.publish], ["505", "505", "505", "505", "-", "505"]),
            ("awaits a body", [.beginning(size: 2)], ["505", "505", "505", "505", "505", "-"]),
            ("closed by the server", [.ack(7)], ["-", "ok", "-", "-", "-", "-"]),
            ("closed by both", [.ack(7), close], ["ok", "504", "-", "504", "505", "505"]),
            ("error answered", [.ack(7), .methods(.channelCloseOk)], ["ok", "504", "-", "504", "505", "505"]),
        ]
        let cluster = try AMQPCluster()
        for (state, way, expected) in table {
            let answers = try inputs.map { input in
                let client = try cluster.connect()
                try client.call(.joined(way))
                guard let answer = try client.call(input).last?.method else { return "-" }
                return if case .connectionClose(let reply) = answer { "\(reply.code)" } else { "ok" }
            }
            #expect(answers == expected, "\(state)")
        }
    }

    @Test func anErrorNamesItsMethodAndTheClientsAnswerEndsTheConnection() throws {
        let client = try AMQPCluster().connect()
        let reply = CloseReply(code: 540, text: "NOT_IMPLEMENTED - immediate=true", method: 60 << 16 | 40)
        try client.expect([.connectionClose(reply)], for: .methods(.publish(exchange: "", key: "", isImmediate: true)))
        try client.expect([], for: Self.qos)
        #expect(client.socket.closeReason == nil)
        try client.expect([], for: .methods(.connectionCloseOk, on: 0))
        #expect(client.socket.closeReason == "NOT_IMPLEMENTED - immediate=true")
    }
}
