import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// A client that needs what Holdfast lacks learns why. So does the operator.
struct UnsupportedTests {
    private func risks(of client: AMQPClient) -> [ClientRisk.Kind] {
        client.socket.link?.riskyClients.map(\.risk.kind) ?? []
    }

    @Test func aRefusalIsLoggedAndItsClientNamed() throws {
        let cluster = try AMQPCluster(amqp: { $0.maximumTransactionOperations = 1 })
        _ = try cluster.connect(declaring: "q")
        var log: [String] = []
        cluster.gateway.onWarning = { log.append($1) }
        let cases: [(input: ByteSlice, reason: String?)] = [
            (.methods(.exchangeDeclare(name: "e", type: "x-local-random")), "x-local-random"),
            (.methods(.queueDeclare(name: "r", arguments: ["x-delayed-retry-type": .text("all")])), "delay retries"),
            (.methods(.consume(queue: "q", consumer: "", arguments: ["x-jms-selector": .text("a")])), "filter"),
            (.methods(.queueBind(queue: "q", exchange: "amq.rabbitmq.trace", key: "#")), "no traces"),
            (.joined([.methods(.txSelect), .publish("a", "b")]), "at most 1 operations"),
            (.methods(.queueDeclare(name: "missing", options: .passive)), nil),
        ]
        for (input, reason) in cases {
            log = []
            let client = try cluster.connect()
            guard case .channelClose(let reply) = try client.call(input).last?.method else {
                throw TestError("the channel is still open")
            }
            #expect(reply.text.description.contains(reason ?? "no queue"))
            #expect(log == (reason == nil ? [] : [reply.text.description]))
            #expect(risks(of: client) == (reason == nil ? [] : [.refused]))
        }
    }

    @Test(arguments: [1, 100]) func aClientOfVersion1GetsAnErrorInItsOwnProtocol(chunkSize: Int) throws {
        let cluster = try AMQPCluster()
        var log: [String] = []
        cluster.gateway.onWarning = { log.append($1) }
        let client = cluster.dial(needsAuthentication: true)
        func call(_ bytes: [UInt8]) -> [UInt8] {
            for start in stride(from: 0, to: bytes.count, by: chunkSize) {
                client.send(ByteSlice(Array(bytes[start...].prefix(chunkSize))))
            }
            return client.socket.received.takeAll().array
        }
        let sasl: [UInt8] = Array("AMQP".utf8) + [3, 1, 0, 0]
        let plain: [UInt8] = Array("AMQP".utf8) + [0, 1, 0, 0]
        #expect(call(sasl).starts(with: sasl) && log == [Version1Refusal.reason])
        let outcome = call([0, 0, 0, 12, 2, 1, 0, 0, 0, 0x53, 0x41, 0x45])
        #expect(outcome == [0, 0, 0, 16, 2, 1, 0, 0, 0, 0x53, 0x44, 0xc0, 3, 1, 0x50, 0])
        let last = call(plain)
        #expect(last.starts(with: plain) && last.reversed().starts(with: Version1Refusal.reason.utf8.reversed()))
        #expect(client.socket.closeReason == Version1Refusal.reason)
    }

    @Test func theLogNamesOtherProtocols() throws {
        let cluster = try AMQPCluster()
        let starts = [
            "GET / HT": "HTTP", "CONNECT\n": "STOMP", "\u{10}a\0\u{4}MQTT": "MQTT", "\u{16}\u{3}......": "TLS",
            "\0\0\0a\0\u{11}\0\u{1}": "stream protocol", "\0\0\0a\0\u{12}\0\u{3}": "Kafka",
            "AMQP\0\u{1}\0\0": "AMQP 1.0",
        ]
        for (start, name) in starts {
            let client = cluster.dial()
            client.send(ByteSlice(utf8: start))
            #expect(client.socket.closeReason?.contains(name) == true)
        }
    }

    @Test func aConsumerWhoseDeliveriesStopIsNamed() throws {
        let cluster = try AMQPCluster(amqp: { $0.maximumHeldBytesPerConnection = 8 << 10 })
        let (publisher, consumer) = (try cluster.connect(declaring: "q"), try cluster.connect())
        try consumer.call(.consume())
        for isNamed in [false, true] {
            try publisher.call(.publish("a", "b", "c", "d"))
            cluster.nodes.run(milliseconds: 250)
            #expect(risks(of: consumer) == (isNamed ? [.lateAcks] : []))
        }
    }
}
