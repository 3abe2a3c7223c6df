import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Transaction version 2 (KIP-890): batches add their partitions, and each transaction has its own epoch.
struct TransactionVersion2Tests {
    private func begin(nodes: Int = 1, timeoutMs: Int32 = 60_000) throws -> TransactionClient {
        let one = try TransactionClient(try TestCluster.ready(nodes: nodes))
        one.usesVersion2 = true
        try one.client.create("t")
        try one.initialize(timeoutMs: timeoutMs)
        return one
    }

    private func code(_ client: TestClient) throws -> KafkaErrorCode {
        try client.receive(ProduceResponse.self).partitions[0].errorCode
    }

    @Test func aTransactionNeedsOneEntryForItsRecordsAndOneForItsEnd() throws {
        let one = try begin()
        let replica = one.cluster.gateways[0].node.replica
        let before = replica.appliedIndex
        #expect(try one.produce(["a"], to: "t") == .none)
        #expect(try one.state == "Ongoing" && one.offsets("t") == [1, 0])
        #expect(try one.end(commits: true) == .none)
        #expect(replica.appliedIndex == before + 2 && one.epoch == 1)
        #expect(try one.commit("g", "t", 7) == .none)
        #expect(replica.broker.offsets(ofGroup: "g").isEmpty)
        #expect(try one.end(commits: true) == .none)
        #expect(replica.broker.offsets(ofGroup: "g").map(\.offset) == [7] && one.epoch == 2)
    }

    @Test func aLateBatchCannotJoinTheNextTransaction() throws {
        let one = try begin()
        let late = one.request(["late"], to: "t")
        #expect(try one.end(commits: false) == .none && one.epoch == 1, "an empty transaction can be aborted")
        #expect(try one.produce(["a"], to: "t") == .none)
        try one.client.send(late, version: 12)
        one.cluster.settle()
        #expect(try code(one.client) == .invalidProducerEpoch)
        #expect(try one.end(commits: true) == .none && one.offsets("t") == [2, 2])
    }

    @Test(arguments: [false, true]) func theNextLeaderRepeatsTheAnswerToAnEnd(commits: Bool) throws {
        let one = try begin(nodes: 3)
        _ = try one.produce(["a"], to: "t")
        #expect(try one.end(commits: commits) == .none)
        one.client = try one.cluster.connect(to: one.cluster.handOver())
        one.epoch = 0
        #expect(try one.end(commits: !commits).isError)
        #expect(try one.end(commits: commits) == .none && one.epoch == 1)
        #expect(try one.end(commits: true) == .invalidTxnState, "nothing has begun in the new epoch")
    }

    @Test func aProducerSurvivesATimeoutButNotItsSuccessor() throws {
        let one = try begin(timeoutMs: 1_000)
        _ = try one.produce(["a"], to: "t")
        one.cluster.run(milliseconds: 1_500)
        #expect(try one.produce(["b"], to: "t") == .invalidProducerEpoch)
        #expect(try one.commit("g", "t", 1) == .illegalGeneration)
        #expect(try one.end(commits: true) == .invalidProducerIdMapping)
        #expect(try one.end(commits: false) == .none && one.produce(["c"], to: "t") == .none)
        one.cluster.run(milliseconds: 1_500)
        try TransactionClient(one.cluster).initialize()
        #expect(try one.end(commits: false) == .invalidProducerIdMapping)
    }

    @Test(.slow) func aProducerWithAnOpenTransactionDoesNotExpire() throws {
        let one = try TransactionClient(
            try TestCluster.ready(node: {
                ($0.tasks.producerExpiration, $0.tasks.expirationCheckInterval) = (.seconds(1), .seconds(1))
            }))
        one.usesVersion2 = true
        try one.client.create("t")
        try one.initialize()
        #expect(try one.produce(["a"], to: "t") == .none)
        for number in 0..<10 {
            try one.client.create("other-\(number)")
            one.cluster.run(milliseconds: 2_000)
        }
        #expect(try one.produce(["b"], to: "t") == .none)
    }

    /// The batch and the end are proposed in one turn. The partition must get its marker all the same.
    @Test(arguments: [false, true]) func anEndCoversBatchesThatAreNotAppliedYet(isFenced: Bool) throws {
        let one = try begin()
        let other = try one.cluster.connect()
        try one.client.send(one.request(["a"], to: "t"), version: 12)
        if isFenced {
            try other.send(InitProducerIdRequest(transactionalId: "x", transactionTimeoutMs: 1_000))
        } else {
            try other.send(one.endRequest, version: 5)
        }
        one.cluster.settle()
        #expect(try code(one.client) == .none && one.offsets("t") == [2, 2])
    }

    /// The successor's epoch is in the log, but not applied. A batch that `apply` refused would spoil the next ones.
    @Test func aBatchDoesNotBeginATransactionBehindANewEpoch() throws {
        let one = try begin()
        let (successor, bystander) = (try one.cluster.connect(), try one.cluster.connect())
        try successor.send(InitProducerIdRequest(transactionalId: "x", transactionTimeoutMs: 1_000))
        try one.client.send(one.request(["a"], to: "t"), version: 12)
        try bystander.send(.one(.batch(["b"]), to: "t"))
        one.cluster.settle()
        #expect(try [code(one.client), code(bystander)] == [.concurrentTransactions, .none])
        #expect(try one.produce(["a"], to: "t") == .invalidProducerEpoch && one.offsets("t") == [1, 1])
    }

    /// The producer gets a new id after 32,766 transactions, and misses the answer that says so.
    @Test(.slow) func aProducerGoesOnWhenItsEpochsAreUsedUp() throws {
        let one = try begin()
        let replica = one.cluster.gateways[0].node.replica
        let renew = Command.transactions(.initialize(name: "x", timeoutMilliseconds: 60_000, expected: nil))
        for number in 1...Int16.max - 2 {
            _ = replica.leader?.propose(renew, waiter: IgnoringWaiter(), ticket: 0)
            if number % 64 == 0 { one.cluster.settle() }
        }
        try one.initialize()
        let (id, epoch) = (one.producer, one.epoch)
        #expect(try epoch == .max - 1 && one.produce(["a"], to: "t") == .none && one.end(commits: true) == .none)
        let next = one.producer
        #expect(next != id && one.epoch == 0)
        let restored = try Broker(snapshot: .joined(replica.broker.encodeSnapshot()))
        #expect(restored.transaction(named: "x")?.previous == ProducerIdentity(id: id, epoch: epoch))
        (one.producer, one.epoch) = (id, epoch)
        #expect(try one.produce(["late"], to: "t") == .invalidProducerEpoch)
        #expect(try one.end(commits: true) == .none && one.producer == next)
    }

    @Test func theFeaturesAreAnnounced() throws {
        let one = try TransactionClient(try TestCluster.ready())
        let versions: ApiVersionsResponse = try one.client.call(ApiVersionsRequest())
        let features = versions.finalizedFeatures.map { "\($0.name) \($0.maxVersionLevel)" }
        #expect(features == ["group.version 1", "transaction.version 2", "share.version 1", "metadata.version 30"])
        #expect(versions.finalizedFeaturesEpoch >= 0)
        #expect(versions.apiKeys.first { $0.apiKey == ApiKey.describeGroups.rawValue }?.maxVersion == 6)
    }
}
