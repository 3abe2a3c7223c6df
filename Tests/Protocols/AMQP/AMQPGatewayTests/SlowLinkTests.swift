import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastLogStore
import HoldfastNode
import HoldfastQueueSessions
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

/// Links between nodes that need seconds for the clients' messages.
struct SlowLinkTests {
    private let cluster: AMQPCluster
    private let follower: Machine
    private let publisher: AMQPClient
    private let body = String(repeating: "x", count: 100_000)

    init() throws {
        let cluster = try AMQPCluster(count: 3, node: { $0.log.segmentBytes = 1 << 20 })
        self.cluster = cluster
        follower = try #require(cluster.follower)
        publisher = try cluster.connect(declaring: "q")
    }

    private var terms: [UInt64?] { cluster.nodes.members.map { $0.node?.replica.term } }

    private func confirms(after milliseconds: Int) throws -> Int {
        cluster.nodes.run(milliseconds: milliseconds)
        return try publisher.replies().count { if case .ack = $0.method { true } else { false } }
    }

    /// Each message needs two seconds to reach the followers.
    @Test func largeMessagesDeposeNoLeader() throws {
        try publisher.call(.methods(.confirmSelect(noWait: false)))
        let before = terms
        cluster.nodes.network.bandwidths[cluster.leader.id] = 500
        for _ in 1...3 {
            publisher.send(.publish(body))
            let counts = [try confirms(after: 1_500), try confirms(after: 1_000)]
            #expect(counts == [0, 1])
        }
        #expect(terms == before)
    }

    /// The follower needs 20 seconds to copy a burst.
    @Test func clientsOfAFollowerThatCopiesKeepTheirExclusiveQueues() throws {
        let consumer = try cluster.connect(to: follower)
        try consumer.declare("replies", [.exclusive])
        try consumer.call(.consume("replies"))
        cluster.nodes.network.bandwidths[follower.id] = 1_000
        for _ in 1...20 { try publisher.call(.publish(body)) }
        for number in 1...30 {
            publisher.send(.publish("\(number)", to: "replies"))
            cluster.nodes.run(milliseconds: 500)
            let delivered = try consumer.replies().delivered
            #expect(delivered == ["\(number)"])
        }
        let applied = [follower, cluster.leader].compactMap { $0.node?.replica.appliedIndex }
        let resumed = follower.gateways?.proxy.queues.resumedCount
        #expect(applied[0] + 30 < applied[1] && resumed == 0)
    }

    @Test(.slow, arguments: [false, true])
    func aNewConnectionAtAFollowerThatCopiesWaitsOnlyForChangesOfAccess(isAccessChanged: Bool) throws {
        cluster.nodes.network.bandwidths[follower.id] = 1_000
        for _ in 1...20 { try publisher.call(.publish(body)) }
        if isAccessChanged { cluster.apply(.virtualHosts(.adopt(["shop"]))) }
        let client = cluster.dial(follower)
        client.send(.login(), .opening())
        cluster.nodes.run(milliseconds: 4_000)
        let isOpen = try client.replies().contains { $0.method == .connectionOpenOk }
        let applied = [follower, cluster.leader].compactMap { $0.node?.replica.appliedIndex }
        #expect(isOpen != isAccessChanged && applied[0] < applied[1])
    }

    /// The messages before the session need twelve seconds to reach the followers.
    @Test(.slow) func aNewConnectionDoesNotWaitForSlowCommits() throws {
        cluster.nodes.network.bandwidths[cluster.leader.id] = 500
        for _ in 1...6 { publisher.send(.publish(body)) }
        cluster.nodes.run(milliseconds: 500)
        let client = cluster.dial()
        client.send(.login(), .opening())
        cluster.nodes.run(milliseconds: 6_000)
        #expect(try client.replies().last?.method == .channelOpenOk && client.socket.closeReason == nil)
    }

    /// The deliveries hold up the statuses of the follower's other channels for seconds.
    @Test(.slow) func aBusyRelayIsNotSilent() throws {
        let consumer = try cluster.connect(to: follower)
        for _ in 1...15 { try publisher.call(.publish(body)) }
        cluster.nodes.network.bandwidths[follower.id] = 2_000
        consumer.send(.consume("q"))
        cluster.nodes.run(milliseconds: 12_000)
        let count = try consumer.replies().delivered.count
        let resumed = follower.gateways?.proxy.queues.resumedCount
        #expect(count == 15 && resumed == 0)
    }
}
