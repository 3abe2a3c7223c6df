import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords
import HoldfastTestSupport

@testable import HoldfastGatewayCore
@testable import HoldfastKafkaGateway

extension FuzzTarget {
    /// Input: a list of requests. Each is a byte that says how it arrives, then the frame with its length in front.
    static let kafkaSession = FuzzTarget(
        "kafka-session", "Kafka sessions: the node answers or closes the connection, and serves other clients",
        maximumLength: 2048, budget: .node,
        seeds: {
            let requests = sessionRequests
            let logins = ["user", LongField.accents(64_000)].map { name in
                let proof = SaslAuthenticateRequest.with { $0.authBytes = ByteSlice(utf8: "\0\(name)\0password") }
                let frames = [frame(SaslHandshakeRequest.with { $0.mechanism = "PLAIN" }), frame(proof)]
                return ByteSlice.joined(frames.map { request(4, $0) })
            }
            return requests.map { .joined([request(0, $0)]) } + [.joined(requests.map { request(1, $0) })] + logins
        },
        run: { input in
            let cluster = try TestCluster.ready(node: { $0.cacheBytes = 4096 })
            let first = try cluster.connect()
            try first.create("t", partitions: 2)
            _ = try first.produce(sampleBatch(count: 2), to: "t")
            let (client, stranger) = (try cluster.connect(), try cluster.connect(by: .sasl))
            var choices = ByteReader(input)
            while !choices.isAtEnd {
                let arrival = choices.choice()
                let frame = choices.counted()
                // A connection never delivers an empty frame.
                if frame.isEmpty { continue }
                if arrival & 2 == 0 {
                    (arrival & 4 == 0 ? client : stranger).connection.deliver(frame)
                } else {
                    let gateway = cluster.gateways[0]
                    gateway.hub.handleForwarded(forwarded(frame), by: gateway) { _ in }
                }
                if arrival & 1 == 0 { cluster.settle() }
            }
            cluster.run(milliseconds: 50)
            client.disconnect()
            stranger.disconnect()
            cluster.run(milliseconds: 20)
            let member = cluster.cluster.members[0]
            require(member.fault == nil, "no client stops a node: \(String(describing: member.fault))")
            require(try first.fetch("t", from: 0).errorCode != .unknownServerError, "another client is served")
            first.disconnect()
        })

    /// The frame as another node forwards it.
    private static func forwarded(_ frame: ByteSlice) -> ByteSlice {
        let listener = KafkaListener.plain.listener
        let client = ClientIdentity(principal: Principal.anonymous, host: "h", listener: listener)
        return ForwardedRequest(client: client, frame: frame).encoded(at: .highest)
    }

    private static func request(_ arrival: UInt8, _ frame: ByteSlice) -> ByteSlice {
        .joined([ByteSlice([arrival]), frame.counted])
    }

    private static var sessionRequests: [ByteSlice] {
        let topic = CreateTopicsRequest.Topic(
            name: "u", numPartitions: 1, replicationFactor: -1, assignments: [],
            configs: [.init(name: "message.timestamp.type", value: "LogAppendTime")])
        return [
            frame(ApiVersionsRequest()), frame(CreateTopicsRequest(topics: [topic])),
            frame(ProduceRequest.one(sampleBatch(count: 2), to: "t")),
            frame(ProduceRequest.one(sampleBatch(count: 2), to: "t", acks: 0)),
            frame(ProduceRequest.one(sampleBatch(count: 3, producer: 0, epoch: 0, sequence: 0), to: "t", partition: 1)),
            frame(FetchRequest.one("t", from: 0)), frame(FetchRequest.one("t", from: 2, maxWaitMs: 20)),
            frame(heartbeat(epoch: 0)), frame(heartbeat(epoch: 1)), frame(heartbeat(epoch: -1)),
            frame(ListOffsetsRequest.one(-1, in: "t")), frame(ListOffsetsRequest.one(1000, in: "t")),
        ]
            + ApiCase.all.map { api in
                let header = KafkaRequestHeader(apiKey: api.key, apiVersion: api.versions.upperBound, correlationId: 3)
                return .joined([
                    ByteWriter.bytes { header.encode(into: &$0) },
                    api.request.encodedBytes(TestValues(counting: 1), version: api.versions.upperBound),
                ])
            }
    }

    private static func heartbeat(epoch: Int32) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest(
            groupId: "g", memberId: "a", memberEpoch: epoch, rebalanceTimeoutMs: 1_000, subscribedTopicNames: ["t"],
            topicPartitions: [])
    }

    private static func frame(_ request: some KafkaRequestBody) -> ByteSlice {
        ByteWriter.bytes {
            request.encodeFrame(into: &$0, version: request.newestVersion, correlationId: 9)
        }.dropFirst(4)
    }
}
