import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulator
import HoldfastTestSupport
import Testing

/// An open Kafka transaction has a message with the id "a" in the queue "q".
struct UndecidedRepeatTests {
    private let cluster: AMQPCluster
    private let client: AMQPClient
    private let repeated = ByteSlice.publish("repeat") { $0.messageID = "a" }

    init() throws {
        let cluster = try AMQPCluster()
        let client = try cluster.connect(declaring: "other")
        try client.declare("q", [], ["x-dedup-window-ms": .int32(600_000)])
        cluster.apply(.transactions(.initialize(name: "t", timeoutMilliseconds: 600_000, expected: nil)))
        let hub = cluster.gateway.hub
        let producer = try #require(hub.broker.transaction(named: "t")).producer
        let topic = try #require(hub.broker.topicNumber(named: "q"))
        let leader = try #require(hub.replica.leader)
        let batch = ByteSlice.batch(
            keyed: [(nil, "original")], headers: [.init(name: "message-id", value: ByteSlice(utf8: "a"))],
            producer: producer.id, epoch: producer.epoch, sequence: 0, attributes: RecordBatch.transactionalBit)
        var ids = ProducedIDs(try #require(leader.idHasher(ofTopic: topic)))
        try ids.add(batch, try RecordBatchHeader(batch), body: batch.dropFirst(RecordBatchHeader.size))
        _ = leader.admit(batch, to: PartitionKey(topic: topic, partition: 0), mayJoin: true, ids: ids)
        cluster.settle()
        (self.cluster, self.client) = (cluster, client)
    }

    @Test func confirmedRepeatsGetTheirNacksAfterOneWait() throws {
        try client.call(.methods(.confirmSelect(noWait: false)))
        #expect(try client.call(repeated, repeated, .publish("later", to: "other")).isEmpty)
        cluster.nodes.run(milliseconds: 6000)
        let methods = try client.replies().map(\.method)
        #expect(methods.contains { if case .nack(2, _, _) = $0 { true } else { false } })
        #expect(methods.contains { if case .ack(3, _) = $0 { true } else { false } })
        #expect(try client.drain("other") == ["later"])
        #expect(cluster.gateway.hub.replica.leader?.hasOpenTransactions == true)
    }

    @Test(arguments: [false, true]) func aRepeatWithoutAConfirmClosesItsChannel(inTransaction: Bool) throws {
        if inTransaction { try client.call(.methods(.txSelect)) }
        #expect(try client.ending(after: repeated, inTransaction ? .methods(.txCommit) : .empty) == "open")
        cluster.nodes.run(milliseconds: 6000)
        guard case .channelClose(let reply)? = try client.replies().last?.method else {
            throw TestError("the channel is still open")
        }
        #expect(reply.code == ReplyCode.preconditionFailed.rawValue)
        #expect(cluster.gateway.hub.replica.leader?.hasOpenTransactions == true)
    }
}
