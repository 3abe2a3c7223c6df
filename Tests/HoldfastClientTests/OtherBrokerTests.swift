import HoldfastAMQPWire
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastLockstep
import HoldfastRecords
import Testing

@testable import HoldfastClient

/// Behaviour that Apache Kafka 4.3.1 and RabbitMQ 4.2.5 have shown.
@Suite(.lockstep, .timeLimit(.minutes(60))) struct OtherBrokerTests {
    @Test(arguments: [false, true]) func theGroupsOfAllCoordinatorsAreListed(isOneDead: Bool) async throws {
        let harness = try ConsumerHarness(0) { cluster in
            cluster.topics["__consumer_offsets"] = FakeCluster.nodes.map { .init(leader: $0) }
            cluster.rotatesController = !isOneDead
            guard isOneDead else { return }
            (cluster.down, cluster.staleTopics) = ([3], (cluster.topics, .zero + .seconds(10)))
            cluster.topics["__consumer_offsets"]?[2].leader = 1
            cluster.unlisted = [3]
        }
        for _ in 0..<3 { expect(try await harness.client.admin.listGroups().map(\.name), ["g0", "g1", "g2"]) }
    }

    @Test func aClientWaitsForTheTopicsAndPartitionsThatItHasCreated() async throws {
        let harness = try ConsumerHarness(0)
        let (admin, producer) = (harness.client.admin, harness.client.producer())
        let lag = { try await harness.cluster(after: 5) { $0.staleTopics = ($0.topics, $0.now + .seconds(1)) } }
        try await lag()
        try await admin.createTopic("a")
        expect(await errorCode { _ = try await admin.topicConfigs("a") }, nil)
        expect(await errorCode { _ = try await admin.topicConfigs("missing") }, .notFound)
        try await lag()
        try await admin.createTopic("b")
        expect(await errorCode { _ = try await admin.describeTopic("b") }, nil)
        try await lag()
        try await admin.addPartitions(to: "t", total: 2)
        expect(await errorCode { try await producer.send(.init(topic: "t", partition: 1, value: nil)) }, nil)
    }

    @Test func aProducerWithoutAcknowledgementsFollowsTheLeader() throws {
        let harness = try ProducerHarness { $0.acks = .none }
        harness.warmUp()
        harness.cluster.moveLeader(to: 2)
        for number in 1...4 {
            harness.send("v\(number)")
            harness.advance(.milliseconds(100))
        }
        expect(try harness.cluster.values().suffix(2), ["v3", "v4"])
    }

    @Test func anEmptyErrorMessageIsLeftOut() {
        expect(HoldfastError(kafka: .notCoordinator, "group 'g'", "").description, "group 'g' (NOT_COORDINATOR)")
    }

    @Test func onlyTheMethodThatIsNotImplementedFailsForGood() throws {
        let network = try FakeNetwork(FakeCluster())
        let engine = try ClientEngine(ClientSettings(bootstrap: [], amqp: ["rabbit:5672"]), network: network)
        defer { engine.stop() }
        let (client, delete) = (AMQPClient(engine), AMQPMethod.queueDelete(name: "q", ifUnused: false, ifEmpty: true))
        var codes: [HoldfastError.Code?] = []
        let loops = [delete, .queueDeclare(name: "q")].map { client.call("", $0) { codes.append($0.error?.code) } }
        var frames = FrameWriter(maximumFrame: 4096)
        frames.method(.connectionStart(properties: [:], mechanisms: "PLAIN", locales: ""), channel: 0)
        frames.method(.connectionOpenOk, channel: 0)
        frames.method(.connectionClose(.init(code: ReplyCode.notImplemented.rawValue, method: delete.id)), channel: 0)
        for piece in frames.finish() {
            piece.withUnsafeBytes { network.lastHandler?.receiveBuffer().copyMemory(from: $0) }
            network.lastHandler?.onReceived(piece.count)
        }
        expect(codes, [.unsupported])
        expect(loops.map(\.isActive), [false, true])
    }
}
