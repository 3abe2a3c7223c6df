import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastTestSupport
import Testing

/// Errors after a timeout or a fencing. spring-kafka skips records after PRODUCER_FENCED, Kafka Streams exits at
/// TRANSACTION_ABORTABLE and INVALID_TXN_STATE, and Flink restores a checkpoint only with PRODUCER_FENCED.
struct StaleProducerTests {
    private func begin(version2: Bool, withOffsets: Bool) throws -> TransactionClient {
        let one = try TransactionClient(try TestCluster.ready())
        one.usesVersion2 = version2
        try one.client.create("t")
        try one.initialize(timeoutMs: 1_000)
        if !version2 { _ = try one.add("t", [0]) }
        if !version2, withOffsets { _ = try one.add(group: "g") }
        try #require(try one.produce(["a"], to: "t") == .none)
        if withOffsets { try #require(try one.commit("g", "t", 1) == .none) }
        return one
    }

    @Test(arguments: [false, true]) func aConsumingProducerRepeatsItsWorkAfterATimeout(version2: Bool) throws {
        let one = try begin(version2: version2, withOffsets: true)
        one.cluster.run(milliseconds: 1_500)
        // After a failover, the producer has a new connection.
        one.client = try one.cluster.connect()
        #expect(try one.end(commits: true) == .invalidProducerIdMapping)
        #expect(try one.commit("g", "t", 2) == .illegalGeneration)
        #expect(try one.produce(["b"], to: "t") == .invalidProducerEpoch)
        if !version2 {
            let codes = try one.add("t", [0]) + [one.add(group: "g"), one.end(commits: false)]
            #expect(codes.allSatisfy { $0 == .invalidProducerIdMapping })
        }
        #expect(try one.initialize(isSame: true) == .none)
        #expect(one.cluster.gateways[0].hub.broker.offsets(ofGroup: "g").isEmpty)
    }

    @Test func aFencedConsumingProducerRepeatsItsWorkInVersion2() throws {
        let one = try begin(version2: true, withOffsets: true)
        try TransactionClient(one.cluster).initialize()
        #expect(try one.commit("g", "t", 2) == .illegalGeneration)
        #expect(try [true, false].allSatisfy { try one.end(commits: $0) == .invalidProducerIdMapping })
        #expect(try one.initialize(isSame: true) == .producerFenced)
    }

    @Test(arguments: [false, true]) func inVersion1OnlyAFencedJavaProducerRepeatsItsWork(isJava: Bool) throws {
        let one = try begin(version2: false, withOffsets: false)
        let software = ApiVersionsRequest(
            clientSoftwareName: isJava ? "apache-kafka-java" : "librdkafka", clientSoftwareVersion: "1")
        _ = try one.client.call(software, as: ApiVersionsResponse.self)
        try TransactionClient(one.cluster).initialize()
        let codes =
            try one.add("t", [0]) + [one.add(group: "g"), one.end(commits: false), one.initialize(isSame: true)]
        #expect(codes.allSatisfy { $0 == (isJava ? .invalidProducerIdMapping : .producerFenced) })
    }

    /// Kafka Connect and applications that elect a single writer rely on this error.
    @Test(arguments: [false, true]) func aFencedProducerWithoutOffsetsIsToldSo(version2: Bool) throws {
        let one = try begin(version2: version2, withOffsets: false)
        try TransactionClient(one.cluster).initialize()
        #expect(try one.end(commits: true) == .producerFenced)
    }

    @Test(arguments: [false, true]) func aCommitFromACheckpointIsFenced(version2: Bool) throws {
        let one = try begin(version2: version2, withOffsets: false)
        one.cluster.run(milliseconds: 1_500)
        #expect(try one.end(commits: true) == .invalidProducerIdMapping)
        one.client = try one.cluster.connect()
        #expect(try one.end(commits: true) == .producerFenced)
    }

    @Test func olderVersionsOfStreamsGetTheErrorOfKafka() throws {
        let one = try begin(version2: false, withOffsets: true)
        one.cluster.run(milliseconds: 1_500)
        one.client.clientID = "app-1-StreamThread-1-producer"
        #expect(try [one.add(group: "g"), one.end(commits: true)] == [.producerFenced, .producerFenced])
    }

    @Test(arguments: [false, true]) func aBatchBehindAnUnappliedAbortHasTheWrongEpoch(version2: Bool) throws {
        let one = try begin(version2: version2, withOffsets: false)
        let successor = try one.cluster.connect()
        try successor.send(InitProducerIdRequest(transactionalId: "x", transactionTimeoutMs: 1_000))
        try one.client.send(one.request(["b"], to: "t"), version: version2 ? 12 : 9)
        one.cluster.settle()
        #expect(try one.client.receive(ProduceResponse.self).partitions[0].errorCode == .invalidProducerEpoch)
    }
}
