import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport

@testable import HoldfastClient

extension FuzzTarget {
    /// Input: a byte that selects a publisher, a consumer or a consumer that pulls. Then a list of chunks from the
    /// broker. Each is a byte that says what follows it, then the counted bytes.
    static let clientAMQP = FuzzTarget(
        "client-amqp", "the Swift client's publishers and consumers of queues, with any frames from the broker",
        maximumLength: 2048, budget: .node,
        seeds: {
            brokerScripts.map { application, frames in
                .joined([ByteSlice([application])] + frames.flatMap { [ByteSlice([0]), $0.counted] })
            }
        },
        run: { input in
            var settings = ClientSettings(bootstrap: [], amqp: ["node:5672"])
            settings.maximumResponseBytes = 1 << 20
            let network = ScriptedNetwork()
            let engine = try ClientEngine(settings, network: network)
            var choices = ByteReader(input)
            let application = choices.choice() % 3
            let end = application == 0 ? publish(engine) : subscribe(engine, prefetch: application == 1 ? 5 : nil)
            while !choices.isAtEnd {
                let choice = choices.choice()
                network.streams.last?.deliver(choices.counted())
                if choice & 1 != 0 { network.streams.last?.hangUp() }
                network.run(engine, for: choice & 2 != 0 ? .seconds(1) : .zero)
            }
            end()
            network.stop(engine)
        })

    /// Publishes three messages. Returns the function that ends the publisher.
    private static func publish(_ engine: ClientEngine) -> () -> Void {
        let publisher = PublisherMachine(engine)
        let message = QueueMessage(exchange: "", routingKey: "q", properties: ByteSlice([0, 0]), body: ByteSlice([1]))
        var outcomes = 0
        for _ in 0..<3 { publisher.publish(message, isMandatory: true) { _ in outcomes += 1 } }
        return {
            publisher.abort(.shutDown)
            require(outcomes == 3, "each message has one outcome")
        }
    }

    /// Decodes and acknowledges all deliveries. Returns the function that ends the subscription.
    private static func subscribe(_ engine: ClientEngine, prefetch: UInt16?) -> () -> Void {
        let client = HoldfastClient.AMQPClient(engine)
        let machine = SubscriptionMachine(client, queue: "q", prefetch: prefetch)
        machine.onEvent = { event in
            guard case .delivery(let tag, let reply) = event else { return }
            _ = accepted { Message(reply.body, try MessageProperties(reply.properties)) }
            machine.settle(tag, .ack)
            if prefetch == nil { machine.pull() }
        }
        machine.start()
        if prefetch == nil { machine.pull() }
        return {
            machine.close { _ in }
            client.disconnect()
        }
    }

    /// The broker's chunks for each application: one whole conversation, and each method in its middle.
    private static var brokerScripts: [(application: UInt8, frames: [ByteSlice])] {
        let server: FieldTable = ["product": .text("Holdfast"), "cluster_name": .text("cluster")]
        let opening: [ByteSlice] = [
            .methods(.connectionStart(properties: server, mechanisms: "PLAIN EXTERNAL", locales: "en_US"), on: 0),
            .methods(.connectionTune(channelMax: 9, frameMax: 4096, heartbeat: 1), .connectionOpenOk, on: 0),
            .methods(.channelOpenOk),
        ]
        let content = ByteSlice.frames {
            $0.content(properties: MessageProperties.sample.encode(), body: ByteSlice([1]), channel: 1)
        }
        let conversations: [[ByteSlice]] = [
            [
                .methods(.returned(code: 312, text: "", exchange: "", key: "q")), content,
                .methods(.ack(tag: 2, multiple: true), .nack(tag: 3, multiple: false, requeue: false)),
            ],
            [
                .methods(.qosOk, .consumeOk(consumer: "c")),
                .methods(.deliver(consumer: "c", tag: 1, isRedelivered: false, exchange: "", key: "q")), content,
            ],
            [
                .methods(.queueDeclareOk(name: "q", messages: 1, consumers: 0)),
                .methods(.getOk(tag: 1, isRedelivered: false, exchange: "", key: "q", messages: 0)), content,
                .methods(.getEmpty),
            ],
        ]
        let others = AMQPMethod.samples.map { ByteSlice.methods($0, on: $0.id >> 16 == 10 ? 0 : 1) }
        return conversations.enumerated().flatMap { application, frames in
            ([frames] + others.map { [frames[0], $0] }).map { (UInt8(application), opening + $0) }
        }
    }
}
