import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRecords
import HoldfastSimulator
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
            #expect(risks(of: client) == (reason == nil ? [] : [.unsupportedFeature]))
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
