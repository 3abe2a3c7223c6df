import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastTestRigs

/// A backup with queues is restored a minute after it was made.
@Suite struct ExpiryHoldTests {
    private let rig: QueueRig
    private let held: [String]

    init() throws {
        rig = try QueueRig(count: 1)
        for name in ["ttl", "empty"] { try rig.declare(.init(name), ["x-message-ttl": .int32(10_000)]) }
        try rig.declare("unused", ["x-expires": .int32(10_000)])
        try rig.declare("auto", autoDelete: true)
        for name in ["own", "plain"] { try rig.declare(.init(name)) }
        for name in ["ttl", "unused", "auto", "plain"] { try rig.publish(["a", "b"], to: .init(name)) }
        try rig.publish(["a", "b"], to: "own", expiration: "10000")
        try rig.consume("auto", room: 1)
        var image = try rig.cluster.survivor().image
        held = image.state.holdExpiry().map(\.name.description).sorted()
        try rig.cluster.restore(image)
        rig.cluster.clock.advance(milliseconds: 60_000)
        try rig.cluster.start(rig.cluster.member(1))
        rig.cluster.run(milliseconds: 90_000)
    }

    @Test(.slow) func messagesAndQueuesStay() throws {
        #expect(held == ["auto", "own", "ttl", "unused"])
        for name in held { #expect(try rig.drain(.init(name)) == ["a", "b"], "\(name)") }
    }

    @Test(.slow) func newMessagesExpire() throws {
        try rig.declare("new", ["x-expires": .int32(1_000)])
        try rig.publish(["c"], to: "empty")
        rig.cluster.run(milliseconds: 11_000)
        #expect(try rig.drain("empty") == [] && !rig.exists("new"))
    }

    @Test(.slow) func theOperatorEndsTheHold() throws {
        _ = try rig.replica.leader?.propose(.backups(.resumeExpiry), waiter: Writer(rig.cluster), ticket: 0)
        rig.cluster.run(milliseconds: 3_000)
        for name in ["ttl", "own"] {
            let topic = try #require(try rig.replica.broker.topic(named: ByteString(name)))
            #expect(topic.partitions[0].logStartOffset == 2, "\(name) expires without a client")
        }
        #expect(try !rig.exists("unused") && !rig.exists("auto"))
    }
}
