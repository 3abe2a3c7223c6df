import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastTestGateways
import HoldfastTestSupport

/// A Kafka client at the leader, for the group "g" and the first partition of "t".
final class KafkaGroupClient {
    private final class Socket: ClientConnection {
        var clientHost: ByteString = "127.0.0.1"
        var queuedBytes = 0
        var received: [ByteSlice] = []

        func send(_ pieces: [StoredBytes]) { for case .memory(let slice) in pieces { received.append(slice) } }
        func setReading(_ enabled: Bool) {}
        func close(reason: String) {}
    }

    private let cluster: RocketMQCluster
    private let socket: Socket
    private let link: ClientLink

    init(_ cluster: RocketMQCluster) throws {
        guard let gateway = cluster.leader.kafka else { throw TestError("the node is down") }
        let socket = Socket()
        (self.cluster, self.socket) = (cluster, socket)
        link = gateway.hub.open(socket, by: KafkaListener.plain.listener, of: gateway, user: nil)
    }

    private func call<Response: KafkaResponseBody>(_ request: some KafkaRequestBody, version: Int16) throws -> Response
    {
        var writer = ByteWriter()
        request.encodeFrame(into: &writer, version: version, correlationId: 1)
        socket.received = []
        link.receive(writer.finish().dropFirst(4).detached())
        cluster.run(milliseconds: 300)
        if socket.received.isEmpty { throw TestError("no \(Response.apiKey) response") }
        return try Response.decode(frame: ByteSlice.joined(socket.received).dropFirst(4), version: version).body
    }

    /// Does what `kafka-consumer-groups --reset-offsets` does. Returns whether it has succeeded.
    func commit(_ offset: Int64) throws -> Bool {
        let request = OffsetCommitRequest(
            groupId: "g",
            topics: [
                .init(
                    name: "t", partitions: [.init(partitionIndex: 0, committedOffset: offset, committedMetadata: nil)])
            ])
        let response: OffsetCommitResponse = try call(request, version: 8)
        return response.topics.flatMap(\.partitions).map(\.errorCode) == [.none]
    }

    /// Does what `kafka-share-groups --reset-offsets` does. Returns whether it has succeeded.
    func resetShareGroup(to offset: Int64) throws -> Bool {
        let request = AlterShareGroupOffsetsRequest.with {
            $0.groupId = "g"
            $0.topics = [.init(name: "t", partitions: [.init(index: 0, startOffset: offset)])]
        }
        let response: AlterShareGroupOffsetsResponse = try call(request, version: 0)
        return response.errorCode == .none && response.topics.flatMap(\.partitions).map(\.errorCode) == [.none]
    }

    /// Joins as a share consumer.
    func joinShareGroup() throws {
        let request = ShareGroupHeartbeatRequest.with {
            $0.groupId = "g"
            $0.memberId = "m"
            $0.subscribedTopicNames = ["t"]
        }
        let response: ShareGroupHeartbeatResponse = try call(request, version: 1)
        guard response.content.errorCode == .none else { throw TestError("\(response)") }
    }

    /// Joins as an ordinary consumer.
    func join() throws {
        let request = ConsumerGroupHeartbeatRequest(
            groupId: "g", memberId: "m", memberEpoch: 0, rebalanceTimeoutMs: 60_000, subscribedTopicNames: ["t"],
            topicPartitions: [])
        let response: ConsumerGroupHeartbeatResponse = try call(request, version: 1)
        guard response.errorCode == .none else { throw TestError("\(response)") }
    }
}
