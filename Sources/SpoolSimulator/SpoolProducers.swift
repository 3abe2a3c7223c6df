import HoldfastAMQPGateway
import HoldfastAMQPWire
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

/// A producer for each protocol on the spool's machine. They end with its process, and never retry.
final class SpoolProducers {
    typealias Destination = SpoolHistory.Destination

    /// The cluster refuses batches of the topic `narrow` that are larger than this, in bytes.
    static let narrowBytes = 200
    static let narrow = Destination(topic: "narrow")
    static let queue = Destination(topic: "jobs")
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
    /// Message ids of each produce request, by correlation id.
    private var requests: [[Int]] = []
    /// Ids of all messages that were published by AMQP, in order.
    private var published: [Int] = []
    /// Number of published messages that are confirmed.
    private var confirmed = 0

    init(_ process: SpoolProcess, in run: SpoolRun) {
        self.run = run
        kafka = LocalSocket(to: process)
        amqp = LocalSocket(to: process, by: AMQPListener.plain.listener(needsLogin: false))
        rocketMQ = LocalSocket(to: process, by: RocketMQListener.plain.listener(needsLogin: false))
        let creations = [("spooled", UInt32(3)), ("narrow", 1)].map { name, count in
            let id = TopicID(high: 1, low: UInt64(count) + 1)
            return Command.topics(.create(name: name, id: id, partitionCount: count, configs: []))
        }
        process.kafka.hub.propose(creations) { _ in }
        output.protocolHeader()
        let handshake: [AMQPMethod] = [
            .connectionStartOk(properties: [:], mechanism: "PLAIN", response: "\0guest\0guest", locale: "en_US"),
            .connectionTuneOk(channelMax: 1, frameMax: 128 << 10, heartbeat: 0), .connectionOpen(host: "/"),
        ]
        for method in handshake { output.method(method, channel: 0) }
        let declaration = AMQPMethod.queueDeclare(name: ByteString(Self.queue.topic), options: .durable)
        for method in [.channelOpen, declaration, .confirmSelect()] { output.method(method, channel: 1) }
    }

    /// Sends a few messages by each protocol.
    func send() {
        produce()
        for _ in 0..<run.random.skewed(below: 6) { publish() }
        for piece in output.finish() { amqp.send(piece) }
        for _ in 0..<run.random.skewed(below: 4) { sendRocketMQ() }
    }

    func close() { for socket in [kafka, amqp, rocketMQ] { socket.close(isSilent: true) } }

    private func produce() {
        let destination = run.random.pick(Self.partitions)
        var (builder, numbers) = (RecordBatchBuilder(), [Int]())
        for _ in 0...run.random.skewed(below: 4) {
            let isLarge = run.random.chance(perMille: 100)
            let number = run.history.add(for: isLarge && destination == Self.narrow ? nil : destination)
            let value = "\(number) " + String(repeating: "x", count: isLarge ? Self.narrowBytes : 0)
            builder.append(key: nil, value: ByteSlice(utf8: value), timestamp: -1)
            numbers.append(number)
        }
        var (request, frame) = (ProduceRequest(transactionalId: nil, acks: -1, timeoutMs: 30_000), ByteWriter())
        request.append(
            topic: ByteSlice(utf8: destination.topic),
            partitions: [.init(index: destination.partition, records: builder.finish())])
        request.encodeFrame(into: &frame, version: Self.version, correlationId: Int32(requests.count))
        requests.append(numbers)
        kafka.send(frame.finish().dropFirst(4))
    }

    /// Sends one message, whose id is also the id of the request.
    private func sendRocketMQ() {
        let number = run.history.add(for: Self.rocketMQPartition)
        var header = SendRequest()
        (header.topic, header.partition) = (Self.rocketMQPartition.topic, Self.rocketMQPartition.partition)
        let body = ByteSlice(utf8: "\(number)")
        let command = RemotingCommand(header.code, opaque: Int32(number), fields: header.fields, body: body)
        rocketMQ.send(command.encoded.dropFirst(4))
    }

    /// Publishes one message. Most reach the queue; the rest are unroutable or name a missing exchange.
    private func publish() {
        let draw = run.random.below(20)
        let (exchange, isRouted): (ByteString, Bool) = (draw == 0 ? "missing" : "", draw > 5)
        let number = run.history.add(for: isRouted ? Self.queue : nil)
        let key = isRouted ? ByteString(Self.queue.topic) : "nowhere"
        output.method(.publish(exchange: exchange, key: key, isMandatory: draw < 12), channel: 1)
        output.content(properties: MessageProperties().encode(), body: ByteSlice(utf8: "\(number)"), channel: 1)
        published.append(number)
    }

    /// Records the acknowledgements that have arrived.
    func receive() throws {
        for chunk in kafka.received { responses.append(chunk) }
        for chunk in amqp.received { input.append(chunk) }
        for chunk in rocketMQ.received { sendResponses.append(chunk) }
        (kafka.received, amqp.received, rocketMQ.received) = ([], [], [])
        while let frame = try sendResponses.next() {
            let response = try RemotingCommand(frame: frame)
            if response.responseCode != .success { run.simulation.fail("spool: a send gets code \(response.code)") }
            run.history.confirm(Int(response.opaque))
        }
        while let frame = try responses.next() {
            let (correlation, response) = try ProduceResponse.decode(frame: frame, version: Self.version)
            guard response.partitions.first?.errorCode.isError == false else { continue }
            for number in requests[Int(correlation)] { run.history.confirm(number) }
        }
        while let frame = try input.next() {
            switch try AMQPMethod(frame.payload) {
            case .ack(let tag, _):
                for number in published[confirmed..<Int(tag)] { run.history.confirm(number) }
                confirmed = Int(tag)
            case .channelClose(let reply), .connectionClose(let reply):
                run.simulation.fail("spool: the publisher is refused: \(reply.text)")
            case .nack: run.simulation.fail("spool: the publisher gets a nack")
            default: break
            }
        }
    }
}
