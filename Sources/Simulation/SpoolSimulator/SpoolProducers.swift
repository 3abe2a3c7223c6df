import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastRocketMQGateway
import HoldfastRocketMQWire
import HoldfastSimulatedIO
import HoldfastSimulator

/// A producer for each protocol on the spool's machine. They end with its process, and never retry. Some of their
/// messages belong to the `MixedWorkload`.
final class SpoolProducers {
    typealias Destination = SpoolHistory.Destination

    /// Number of a message in the `SpoolHistory`, or in the `MixedWorkload`.
    private enum Sent {
        case own(Int)
        case mixed(Int)
    }

    /// The cluster refuses batches of the topic `narrow` that are larger than this, in bytes.
    static let narrowBytes = 200
    static let narrow = Destination(topic: "narrow")
    static let queue = Destination(topic: ByteString(Simulation.guestQueue))
    static let partitions = [Destination(topic: "spooled"), Destination(topic: "spooled", partition: 1), narrow]
    /// Partition of the RocketMQ producer. It is no other producer's, because protocols share no order.
    static let rocketMQPartition = Destination(topic: "spooled", partition: 2)
    private static let version: Int16 = 9

    private unowned let run: SpoolRun
    private let kafka: LocalSocket
    private let amqp: LocalSocket
    private let rocketMQ: LocalSocket
    private var sendResponses = FrameAssembler(maximumFrame: 1 << 20, bufferSize: 2048)
    private var responses = FrameAssembler(maximumFrame: 1 << 20, bufferSize: 2048)
    private var input = FrameSplitter(maximumFrame: 128 << 10)
    private var output = FrameWriter()
    /// Messages of each produce request, by correlation id.
    private var requests: [[Sent]] = []
    /// Messages of RocketMQ's sends, by the id of the request.
    private var sends: [Sent] = []
    /// All messages that were published by AMQP, in order.
    private var published: [Sent] = []
    /// Number of published messages that are confirmed.
    private var confirmed = 0

    init(_ process: SpoolProcess, in run: SpoolRun) {
        self.run = run
        kafka = LocalSocket(to: process)
        amqp = LocalSocket(to: process, by: AMQPListener.plain.listener(needsAuthentication: false))
        rocketMQ = LocalSocket(to: process, by: RocketMQListener.plain.listener(needsAuthentication: false))
        // The spool has not learned the cluster's topics yet. It maps its partitions onto those of the cluster.
        let topics: [(ByteString, UInt32)] = [
            ("spooled", 3), ("narrow", 1), (MixedStore.topic.name, 3), (MixedStore.queue.name, 1),
            (MixedStore.stream.name, 1),
        ]
        let creations = topics.enumerated().map { number, topic in
            let id = TopicID(high: 1, low: UInt64(number) + 1)
            return Command.topics(.create(name: topic.0, id: id, partitionCount: topic.1, configs: []))
        }
        process.kafka.hub.submit(creations, for: process.kafka.hub.authorizer.nodePermissions) { _ in }
        output.protocolHeader()
        let handshake: [AMQPMethod] = [
            .connectionStartOk(properties: [:], mechanism: "PLAIN", response: "\0guest\0guest", locale: "en_US"),
            .connectionTuneOk(channelMax: 1, frameMax: 128 << 10, heartbeat: 0), .connectionOpen(host: "/"),
        ]
        for method in handshake { output.method(method, channel: 0) }
        let declaration = AMQPMethod.queueDeclare(name: Self.queue.topic, options: .durable)
        for method in [.channelOpen, declaration, .confirmSelect()] { output.method(method, channel: 1) }
    }

    /// Sends a few messages by each protocol. `perMille` is the chance for the producers' own messages.
    func send(perMille: Int) {
        if run.random.chance(perMille: perMille) {
            produce()
            for _ in 0..<run.random.skewed(below: 6) { publish() }
            for _ in 0..<run.random.skewed(below: 4) { sendRocketMQ() }
        }
        if let mixed = run.simulation.mixed, mixed.maySend, run.random.chance(perMille: 50) { send(for: mixed) }
        for piece in output.finish() { amqp.send(piece) }
    }

    func close() { for socket in [kafka, amqp, rocketMQ] { socket.close(isSilent: true) } }

    /// Returns the number of one of the producers' own messages; nil for any other body.
    static func number(in body: ByteSlice) -> Int? {
        body.text.first == "s" ? Int(body.text.dropFirst().prefix { $0 != " " }) : nil
    }

    private static func body(of number: Int, padding: Int = 0) -> ByteSlice {
        ByteSlice(utf8: "s\(number) " + String(repeating: "x", count: padding))
    }

    private func send(for mixed: MixedWorkload) {
        let (store, partition) = mixed.chooseLog()
        let destination = Destination(topic: store.name, partition: partition)
        switch run.random.pick([Feature.kafka, .rocketmq, .amqp]) {
        case .kafka:
            let message = mixed.sendToSpool(for: store, by: .kafka)
            var builder = RecordBatchBuilder()
            message.append(to: &builder)
            produce([.mixed(message.number)], builder.finish(), to: destination)
        case .rocketmq:
            let message = mixed.sendToSpool(for: store, by: .rocketmq)
            send(.mixed(message.number), message.body, message.properties(), to: destination)
        default:
            let publication = mixed.publishToSpool()
            output.method(.publish(exchange: publication.exchange, key: publication.key, isMandatory: true), channel: 1)
            output.content(properties: publication.properties.encode(), body: publication.message.body, channel: 1)
            published.append(.mixed(publication.message.number))
        }
    }

    private func produce() {
        let destination = run.random.pick(Self.partitions)
        var builder = RecordBatchBuilder()
        var numbers = [Sent]()
        for _ in 0...run.random.skewed(below: 4) {
            let isLarge = run.random.chance(perMille: 100)
            let number = run.history.add(for: isLarge && destination == Self.narrow ? nil : destination)
            builder.append(
                key: nil, value: Self.body(of: number, padding: isLarge ? Self.narrowBytes : 0), timestamp: -1)
            numbers.append(.own(number))
        }
        produce(numbers, builder.finish(), to: destination)
    }

    private func produce(_ messages: [Sent], _ batch: ByteSlice, to destination: Destination) {
        var request = ProduceRequest(transactionalId: nil, acks: -1, timeoutMs: 30_000)
        var frame = ByteWriter()
        request.append(
            topic: ByteSlice(destination.topic),
            partitions: [.init(index: destination.partition, records: batch)])
        request.encodeFrame(into: &frame, version: Self.version, correlationId: Int32(requests.count))
        requests.append(messages)
        kafka.send(frame.finish().dropFirst(4))
    }

    private func sendRocketMQ() {
        let number = run.history.add(for: Self.rocketMQPartition)
        send(.own(number), Self.body(of: number), PropertyList(), to: Self.rocketMQPartition)
    }

    private func send(_ message: Sent, _ body: ByteSlice, _ properties: PropertyList, to destination: Destination) {
        var header = SendRequest()
        header.topic = destination.topic
        header.partition = destination.partition
        header.properties = properties
        let command = RemotingCommand(header.code, opaque: Int32(sends.count), fields: header.fields, body: body)
        sends.append(message)
        rocketMQ.send(command.encoded.dropFirst(4))
    }

    /// Publishes one message. Most reach the queue; the rest are unroutable or name a missing exchange.
    private func publish() {
        let draw = run.random.below(20)
        let exchange: ByteString = draw == 0 ? "missing" : ""
        let isRouted: Bool = draw > 5
        let number = run.history.add(for: isRouted ? Self.queue : nil)
        let key = isRouted ? Self.queue.topic : "nowhere"
        output.method(.publish(exchange: exchange, key: key, isMandatory: draw < 12), channel: 1)
        output.content(properties: MessageProperties().encode(), body: Self.body(of: number), channel: 1)
        published.append(.own(number))
    }

    private func confirm(_ message: Sent) {
        switch message {
        case .own(let number): run.history.confirm(number)
        case .mixed(let number): run.simulation.mixed?.onAcknowledged([number])
        }
    }

    /// Records the acknowledgements that have arrived.
    func receive() throws {
        for chunk in kafka.received { responses.append(chunk) }
        for chunk in amqp.received { input.append(chunk) }
        for chunk in rocketMQ.received { sendResponses.append(chunk) }
        kafka.received = []
        amqp.received = []
        rocketMQ.received = []
        while let frame = try sendResponses.next() {
            let response = try RemotingCommand(frame: frame)
            if response.responseCode != .success { run.simulation.fail("spool: a send gets code \(response.code)") }
            confirm(sends[Int(response.opaque)])
        }
        while let frame = try responses.next() {
            let (correlation, response) = try ProduceResponse.decode(frame: frame, version: Self.version)
            guard response.partitions.first?.errorCode.isError == false else { continue }
            for message in requests[Int(correlation)] { confirm(message) }
        }
        while let frame = try input.next() {
            switch try AMQPMethod(frame.payload) {
            case .ack(let tag, _):
                for message in published[confirmed..<Int(tag)] { confirm(message) }
                confirmed = Int(tag)
            case .channelClose(let reply), .connectionClose(let reply):
                run.simulation.fail("spool: the publisher is refused: \(reply.text)")
            case .nack: run.simulation.fail("spool: the publisher gets a nack")
            default: break
            }
        }
    }
}
