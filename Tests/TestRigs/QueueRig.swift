import HoldfastAMQPMessages
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestSupport
import Testing

@testable import HoldfastNode
@testable import HoldfastQueues

/// A simulated cluster, and a client of its leader's queue manager without a protocol. Each call waits for its answer.
final class QueueRig {
    /// A consumer that keeps what it gets. `room` is the number of messages that it still takes.
    final class Taker: QueueConsumer {
        var room: Int
        var queue: QueueID = 0
        /// Tests that need this number set it.
        var unacked = 0
        private(set) var got: [Delivery] = []
        private(set) var isCancelled = false

        init(room: Int) { self.room = room }

        var hasCapacity: Bool { room > 0 }
        var credit: Int { room }
        var bodies: [String] { got.map(\.message.body.text) }

        func deliver(_ delivery: Delivery) {
            room -= 1
            got.append(delivery)
        }

        func onServed() {}
        func onQueueDeleted() { isCancelled = true }
    }

    let cluster: SimulatedCluster

    init(count: Int = 3, _ change: (inout NodeSettings) -> Void = { _ in }) throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 64 << 10
        change(&settings)
        cluster = try SimulatedCluster(count: count, seed: 29, settings: settings)
        try awaitLeader()
    }

    private func awaitLeader() throws {
        try #require(cluster.run(until: { self.cluster.leader != nil }))
    }

    var replica: Replica { get throws { try #require(cluster.leader?.node?.replica) } }
    var manager: QueueManager { get throws { try #require(try replica.leader?.queues) } }

    func name(_ name: ByteString) -> QueueName { QueueName(host: "/", name: name) }

    /// Opens a session, and returns its id.
    func newClient() throws -> QueueClient {
        let client = QueueClient(try replica.broker.sessions.count + 1)
        try manager.change(client, .open(node: 1))
        cluster.settle()
        return client
    }

    func ask<Value>(_ request: (QueueManager, @escaping QueueReply<Value>) -> Void) throws -> Value {
        var result: Result<Value, QueueError>?
        request(try manager) { result = $0 }
        cluster.settle()
        try #require(cluster.run(until: { result != nil }))
        return try #require(result).get()
    }

    func declare(
        _ queue: ByteString, _ arguments: FieldTable = [:], autoDelete: Bool = false,
        exclusiveTo client: QueueClient = 0, owner: ByteString = ""
    ) throws {
        let declaration = QueueDeclaration(
            name: name(queue), isDurable: true, isAutoDelete: autoDelete, arguments: arguments, owner: owner)
        _ = try ask { $0.declare(declaration, isExclusive: client != 0, by: client, $1) }
    }

    func bind(
        _ queue: ByteString, to exchange: ByteString, key: ByteString = "", _ arguments: FieldTable = [:]
    ) throws {
        let binding = BindingRequest(
            source: name(exchange), target: .queue, destination: queue, key: key, arguments: arguments)
        try ask { $0.bind(binding, by: 0, $1) }
    }

    func publish(_ body: String, to queue: ByteString, headers: FieldTable?) throws {
        var properties = MessageProperties()
        properties.headers = headers
        #expect(try manager.publish(try route(body, to: queue, properties)))
        cluster.settle()
    }

    /// Stores a Kafka client's record, without the checks of the gateway.
    func produce(_ value: ByteString, to queue: String, headers: [(name: ByteString, value: ByteSlice)]) throws {
        var builder = RecordBatchBuilder()
        let headers = headers.map { RecordHeader(name: $0.name, value: $0.value) }
        builder.append(key: nil, value: ByteSlice(value), headers: headers, timestamp: 0)
        let key = PartitionKey(queue: try #require(try replica.broker.topicNumber(named: ByteString(queue))))
        _ = try replica.leader?.admit(builder.finish(), to: key)
        cluster.settle()
    }

    /// The header `hf.amqp`, as a Kafka client could write it.
    func envelope(_ describe: (inout MessageProperties) -> Void = { _ in }) -> (name: ByteString, value: ByteSlice) {
        var properties = MessageProperties()
        describe(&properties)
        let message = QueueMessage(exchange: "forged", routingKey: "", properties: properties.encode(), body: .empty)
        return (QueueMessage.envelopeHeader, message.envelope)
    }

    func route(
        _ body: String, to queue: ByteString, by exchange: ByteString = "", _ properties: MessageProperties = .init()
    ) throws -> Publication {
        let message = QueueMessage(
            exchange: exchange, routingKey: queue, properties: properties.encode(), body: ByteSlice(utf8: body))
        return try manager.route(try AMQPProperties.prepare(message, properties), host: "/")
    }

    /// Publishes in one turn of the event loop. Returns for each message whether it was taken.
    @discardableResult func publish(
        _ bodies: [String], to queue: ByteString, expiration: ByteString? = nil
    ) throws -> [Bool] {
        var properties = MessageProperties()
        properties.expiration = expiration
        defer { cluster.settle() }
        return try bodies.map { try manager.publish(try route($0, to: queue, properties)) }
    }

    @discardableResult func consume(
        _ queue: ByteString, room: Int = .max, priority: Int64 = 0, isExclusive: Bool = false
    ) throws -> Taker {
        let taker = Taker(room: room)
        var options = ConsumerOptions()
        (options.priority, options.isExclusive) = (priority, isExclusive)
        taker.queue = try ask { $0.consume(name(queue), with: taker, options: options, by: 1, $1) }
        return taker
    }

    func get(_ queue: ByteString, acknowledges: Bool = true) throws -> Delivery? {
        var options = ConsumerOptions()
        options.acknowledges = acknowledges
        let delivery = try ask { $0.get(name(queue), options, by: 0, $1) }?.delivery
        if delivery != nil, !acknowledges { try settle([delivery], .ack) }
        return delivery
    }

    /// Takes all ready messages for good, and returns their bodies.
    func drain(_ queue: ByteString) throws -> [String] {
        var bodies: [String] = []
        while let delivery = try get(queue, acknowledges: false) { bodies.append(delivery.message.body.text) }
        return bodies
    }

    func settle(_ deliveries: [Delivery?], _ disposition: Disposition) throws {
        for delivery in deliveries { try manager.settle(try #require(delivery?.receipt), disposition) }
        try manager.flush()
        cluster.settle()
    }

    /// Moves at most `limit` messages of a queue.
    func move(_ queue: ByteString, to destination: Transfer.Destination = .origin, limit: Int = 9) throws
        -> TransferResult
    {
        try ask { $0.transfer(from: name(queue), Transfer(to: destination, limit: limit), $1) }
    }

    func exists(_ queue: ByteString) throws -> Bool { try manager.report(of: name(queue)) != nil }

    func report(_ queue: ByteString) throws -> QueueReport { try #require(try manager.report(of: name(queue))) }

    /// Stops the leader, waits for another one, and starts the old one again.
    func changeLeader() throws {
        let old = try #require(cluster.leader)
        cluster.crash(old, losesPower: false)
        try awaitLeader()
        try cluster.start(old)
    }
}

extension Delivery {
    var headers: FieldTable? { get throws { try MessageProperties(message.properties).headers } }

    /// Reason why the message is in `dlq.<queue>`.
    var problem: Obstacle? {
        get throws {
            let all: [Obstacle] = [
                .noExchange, .missingExchange, .noRoute, .targetFull, .cycle, .denied, .tooCostly, .headersTooLarge,
                .unreadable, .diskQuota, .rejected, .noBinding,
            ]
            let text = try headers?["x-dlq-reason"]?.text?.description
            return all.first { $0.text == text }
        }
    }
}

extension FieldTable {
    /// Arguments of a queue whose dead letters go to the queue `target`.
    static func deadLetters(to target: ByteString, _ more: FieldTable = [:]) -> FieldTable {
        var arguments = more
        arguments["x-dead-letter-exchange"] = .text("")
        arguments["x-dead-letter-routing-key"] = .text(target)
        return arguments
    }
}

extension TransferResult {
    var counts: (moved: Int, left: Int) { (moved, left) }
}
