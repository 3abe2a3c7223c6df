import HoldfastAMQPGateway
import HoldfastAMQPMessages
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// An open Kafka transaction has a message with the id "a" in the queue "q".
struct UndecidedDuplicateTests {
    private let cluster: AMQPCluster
    private let client: AMQPClient
    private let duplicate = ByteSlice.publish("duplicate") { $0.messageID = "a" }

    init() throws {
        let cluster = try AMQPCluster()
        (self.cluster, client) = (cluster, try cluster.connect(declaring: "other"))
        try client.declare("q", [], ["x-dedup-window-ms": .int32(600_000)])
        try beginTransaction("a", by: .anonymous)
    }

    private func apply(_ command: TransactionCommand, by user: Principal) {
        let hub = cluster.gateway.hub
        hub.submit([.transactions(command)], for: hub.authorizer.nodePermissions, by: user) { _ in }
        cluster.settle()
    }

    /// Writes a message to "q". `id` is its id, and also the transactional id.
    private func beginTransaction(_ id: ByteString, by user: Principal) throws {
        apply(.initialize(name: id, timeoutMilliseconds: 600_000, expected: nil), by: user)
        let hub = cluster.gateway.hub
        let producer = try #require(hub.broker.transaction(named: id)).producer
        let topic = try #require(hub.broker.topicNumber(named: "q"))
        let leader = try #require(hub.replica.leader)
        let batch = ByteSlice.batch(
            keyed: [(nil, "original")], headers: [.init(name: "message-id", value: ByteSlice(id))],
            producer: producer.id, epoch: producer.epoch, sequence: 0, attributes: RecordBatch.transactionalBit)
        var ids = ProducedIDs(try #require(leader.idHasher(ofTopic: topic)))
        try ids.add(batch, try RecordBatchHeader(batch), body: batch.dropFirst(RecordBatchHeader.size))
        _ = leader.admit(batch, to: PartitionKey(topic: topic, partition: 0), mayJoin: true, ids: ids)
        cluster.settle()
    }

    private func abortTransaction(_ id: ByteString, by user: Principal) throws {
        let producer = try #require(cluster.gateway.hub.broker.transaction(named: id)).producer
        apply(.end(TransactionEnd(name: id, producer: producer, commits: false, next: .keep)), by: user)
    }

    /// Commits like a spool: a message with the id for "q", one for "other", and a progress message.
    private func commitAsSpool(_ id: ByteString) throws {
        try client.declare("holdfast.spool.test", [], [:])
        try client.call(.methods(.txSelect))
        let spooled = ByteSlice.publish("spooled") { $0.messageID = id }
        let progress = ByteSlice.publish("", to: "holdfast.spool.test") { $0.headers = [Outbox.outcomeHeader: .void] }
        #expect(try client.call(spooled, .publish("later", to: "other"), progress, .methods(.txCommit)).isEmpty)
        cluster.nodes.run(milliseconds: 6000)
    }

    @Test(.slow) func anotherUsersTransactionDoesNotStopASpool() throws {
        try abortTransaction("a", by: .anonymous)
        try beginTransaction("b", by: .user("eve"))
        try commitAsSpool("b")
        try #require(try client.replies().map(\.method) == [.txCommitOk])
        #expect(try client.drain("other") == ["later"])
        try abortTransaction("b", by: .user("eve"))
        cluster.nodes.run(milliseconds: 500)
        #expect(try client.drain() == ["spooled"])
    }

    @Test(.slow) func aSpoolOutwaitsATransactionOfItsOwnUser() throws {
        try commitAsSpool("a")
        #expect(try client.replies().isEmpty)
        try abortTransaction("a", by: .anonymous)
        cluster.nodes.run(milliseconds: 500)
        #expect(try client.replies().map(\.method) == [.txCommitOk])
    }

    @Test(.slow) func waitsForSeveralTransactionsAddUp() throws {
        try beginTransaction("b", by: .user("eve"))
        try client.call(.methods(.confirmSelect(noWait: false)))
        #expect(try client.call(duplicate, .publish("second") { $0.messageID = "b" }).isEmpty)
        cluster.nodes.run(milliseconds: 4000)
        try abortTransaction("a", by: .anonymous)
        cluster.nodes.run(milliseconds: 2000)
        #expect(try client.replies().contains { if case .nack(2, _, _) = $0.method { true } else { false } })
    }

    @Test(.slow) func confirmedDuplicatesGetTheirNacksAfterOneWait() throws {
        try client.call(.methods(.confirmSelect(noWait: false)))
        #expect(try client.call(duplicate, duplicate, .publish("later", to: "other")).isEmpty)
        cluster.nodes.run(milliseconds: 6000)
        let methods = try client.replies().map(\.method)
        #expect(methods.contains { if case .nack(2, _, _) = $0 { true } else { false } })
        #expect(methods.contains { if case .ack(3, _) = $0 { true } else { false } })
        #expect(try client.drain("other") == ["later"])
        #expect(cluster.gateway.hub.replica.leader?.hasOpenTransactions == true)
    }

    @Test(.slow, arguments: [false, true]) func aDuplicateWithoutAConfirmClosesItsChannel(inTransaction: Bool) throws {
        if inTransaction { try client.call(.methods(.txSelect)) }
        #expect(try client.ending(after: duplicate, inTransaction ? .methods(.txCommit) : .empty) == "open")
        cluster.nodes.run(milliseconds: 6000)
        guard case .channelClose(let reply)? = try client.replies().last?.method else {
            throw TestError("the channel is still open")
        }
        #expect(reply.code == ReplyCode.preconditionFailed.rawValue)
        #expect(cluster.gateway.hub.replica.leader?.hasOpenTransactions == true)
    }
}
