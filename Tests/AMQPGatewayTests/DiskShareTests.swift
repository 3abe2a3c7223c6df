import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastSimulator
import Testing

/// The queue "q" has 2 MB, and 300 kB are free above the watermark.
struct DiskShareTests {
    private static let blocked = AMQPMethod.connectionBlocked(reason: "low on disk")

    private func fill(by user: ByteString?) throws -> (cluster: AMQPCluster, owner: AMQPClient) {
        let cluster = try AMQPCluster(node: { $0.minimumFreeBytes = 64 << 10 })
        let owner = try cluster.connect(declaring: "q", user: user)
        for _ in 0..<20 { try owner.call(.publish(String(repeating: "x", count: 100_000))) }
        cluster.nodes.run(milliseconds: 500)
        cluster.leader.disk.capacity = cluster.leader.disk.usedBytes + 64 << 10 + 300_000
        cluster.nodes.run(milliseconds: 1_000)
        return (cluster, owner)
    }

    @Test(arguments: [false, true]) func onlyTheLargestOwnerWaitsAndLosesNothing(isTransaction: Bool) throws {
        let (cluster, eve) = try fill(by: "eve")
        if isTransaction { try eve.call(.methods(.txSelect)) }
        try eve.expect([Self.blocked], for: .publish("waits"), isTransaction ? .methods(.txCommit) : .empty)
        let ann = try cluster.connect(declaring: "r", user: "ann")
        try ann.expect([], for: .publish("a", to: "r"))
        #expect(try ann.drain("r") == ["a"])
        try ann.call(.methods(.queuePurge(name: "q")))
        cluster.nodes.run(milliseconds: 1_000)
        #expect(try eve.replies().map(\.method).contains(.connectionUnblocked))
        #expect(try ann.drain() == ["waits"])
    }

    @Test func aPublisherWithConfirmsWaitsForNoOtherUser() throws {
        let (cluster, _) = try fill(by: "eve")
        let ann = try cluster.connect(declaring: "r", user: "ann")
        let bindings = ByteSlice.methods(
            .queueBind(queue: "q", exchange: "amq.fanout", key: ""),
            .queueBind(queue: "r", exchange: "amq.fanout", key: ""))
        try ann.call(bindings, .methods(.confirmSelect(noWait: true)))
        try ann.expect([.nack(tag: 1, multiple: false, requeue: false)], for: .publish("a", by: "amq.fanout"))
        try ann.expect([.ack(tag: 2, multiple: false)], for: .publish("b", to: "r"))
        #expect(try ann.drain("r") == ["a", "b"])
    }

    @Test func deadLettersWaitForTheShareOfTheirTarget() throws {
        let (cluster, _) = try fill(by: "eve")
        let ann = try cluster.connect(user: "ann")
        try ann.declare(
            "r", [],
            ["x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("q"), "x-message-ttl": .int32(1)])
        try ann.call(.publish("expired", to: "r"))
        cluster.nodes.run(milliseconds: 500)
        try ann.call(.methods(.queuePurge(name: "q")))
        cluster.nodes.run(milliseconds: 10_000)
        #expect(try ann.drain() == ["expired"])
    }

    @Test func aClusterWithoutLoginsUsesAllOfTheDisk() throws {
        let (cluster, client) = try fill(by: nil)
        try client.call(.methods(.confirmSelect(noWait: true)))
        try client.expect([.ack(tag: 1, multiple: false)], for: .publish("a"))
        #expect(cluster.gateway.hub.replica.diskShares.isShort)
    }
}
