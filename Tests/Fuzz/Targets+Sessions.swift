import HoldfastAMQPGateway
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulator
import HoldfastTestSupport

@testable import HoldfastGatewayCore
@testable import HoldfastLeaderProxy
@testable import HoldfastQueueSessions

extension FuzzTarget {
    /// The input is a list of `ProxyMessage`s, each after its length (u16). The length 0 opens a new channel.
    static let queueSession = FuzzTarget(
        "queue-session", "a node's messages about its queue clients; the leader's queues stay consistent",
        budget: .node, seeds: { [try sessionScript()] },
        run: { input in
            let cluster = try AMQPCluster()
            let hub = cluster.gateway.hub
            let open = { ProxyPipe.open(.queues, to: cluster.leader.id, count: 0, hub.proxy) }
            var (reader, channel) = (ByteReader(input), open())
            while let frame = accepted({ try reader.bytes(Int(try reader.uint16())) }) {
                if frame.isEmpty { channel = open() }
                guard let message = accepted({ try ProxyMessage(decoding: frame) }) else { continue }
                channel.send(message)
                cluster.nodes.settle()
            }
            let broken = hub.replica.leader?.queues?.checkInvariants()
            require(broken == nil, broken ?? "")
        })

    /// A session that publishes and consumes, and then attaches again with a claim.
    private static func sessionScript() throws -> ByteSlice {
        let name = QueueName(host: "/", name: "q")
        let queue = QueueDeclaration(
            name: name, isDurable: true, isAutoDelete: true, arguments: ["x-max-priority": .int8(3)])
        let consumer = ConsumerDescription(id: 1, tag: "c", options: ConsumerOptions(), prefetch: 2)
        let message = QueueMessage(exchange: "", routingKey: "q", properties: ByteSlice([0, 0]), body: ByteSlice([1]))
        var builder = MessageBatch.Builder()
        builder.append(RoutableMessage(message), .mandatory, at: .highest)
        let batch = builder.finish()
        // The receipt is for offset 0 of queue 0, and needs an ack.
        var receipt = ByteReader(ByteSlice([UInt8](repeating: 0, count: 29) + [1]))
        let client = ClientIdentity(principal: .user("a"), host: "", listener: ClientListener(name: "amqp"))
        let first = Attachment(client: client, clientName: "", host: "/", outbox: nil)
        var second = first
        second.channels = [
            .init(
                id: 1, lastTag: 1, sharedPrefetch: 3,
                consumers: [.init(description: consumer, queue: 0, wasActive: true, isLeaving: false)],
                claims: [Claim(tag: 1, consumer: 1, receipt: try Receipt(from: &receipt))])
        ]
        let operations: [ChannelOperation] = [
            .request(.declareQueue(queue, isExclusive: false)), .publish(batch), .publish(batch),
            .request(.consume(name, consumer)), .settle([Settlement(tags: 1...1, disposition: .fail)]), .stage(batch),
            .commit([Settlement(tags: 2...3, disposition: .ack)], isFromSpool: true), .limitConsumers(1),
            .resettle([Settlement(tags: 2...3, disposition: .requeue)], refusal: 1),
            .request(.purge(name)), .close(lastTag: 3, hasFailed: false), .request(.close),
        ]
        let numbered = operations.indices.map {
            SessionCommand.operation(number: UInt64($0 + 1), channel: 1, operations[$0])
        }
        var writer = ByteWriter()
        for (attachment, rest) in [(first, numbered[..<4]), (second, numbered[4...] + [.forget(through: 9), .end])] {
            for command in [.attach(attachment), .credit(1000)] + Array(rest) {
                var frame = ByteWriter()
                frame.beginMessage(at: .highest)
                ProxyMessage.session(.commands(1, [command], size: 0)).encodeHead(into: &frame)
                writer.uint16(UInt16(frame.count))
                writer.bytes(frame.finish())
            }
            writer.uint16(0)
        }
        return writer.finish()
    }
}
