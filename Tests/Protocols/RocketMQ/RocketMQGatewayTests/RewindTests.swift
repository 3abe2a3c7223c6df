import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

extension RemotingCommand {
    /// A pull of a C++ push consumer. It has an offset to commit once the consumer has finished a message.
    fileprivate static func push(from offset: Int64, done: Int64 = 0) -> RemotingCommand {
        pull(from: offset) { ($0.flags, $0.commitOffset) = (done > 0 ? .commitsOffset : [], done) }.speaking(.cpp)
    }
}

struct RewindTests {
    enum Obstacle: CaseIterable { case noTarget, refusingTarget, noPermission, noMemory }

    private let cluster: RocketMQCluster

    init() throws {
        cluster = try RocketMQCluster(
            node: { $0.limits[.pulls] = 30 }, rocketMQ: { $0.consumers.rewindPause = .milliseconds(500) },
            clients: { $0.access.isEnforced = true })
        try cluster.append(kafka: .batch(["a", "b", "c"]))
        try cluster.allow("ann", .read, .topic, "t")
        try cluster.allow("ann", .read, .group, "g")
    }

    private func connect(to machine: Machine? = nil) throws -> RocketMQClient {
        try cluster.connect(to: machine, user: "ann")
    }

    private func sendBack(_ offset: Int64, _ language: Language = .cpp) throws -> RemotingCommand {
        .sendBack(Locator(try cluster.key(), offset: offset).rawValue, level: -1).speaking(language)
    }

    /// Gets the probe at the end of the repeated messages, and answers it as a consumer that has finished them.
    private func finishReplay(_ client: RocketMQClient, at end: Int64) throws {
        let marker = end + Replay.markerDistance
        #expect(try client.pull(.push(from: end, done: end)) == "20 next \(marker)")
        #expect(try client.pull(.push(from: marker, done: marker)) == "20 next \(end)")
    }

    /// Gets the probe before a rewind, and answers it as a consumer without unfinished messages.
    private func rewind(_ client: RocketMQClient, from end: Int64) throws -> String {
        let marker = end + Replay.markerDistance
        #expect(try client.pull(.push(from: end, done: end)) == "20 next \(marker)")
        return try client.pull(.push(from: marker, done: marker))
    }

    /// Makes send-backs fail. The result removes the obstacle.
    private func set(_ obstacle: Obstacle, at gateway: RocketMQGateway) throws -> () throws -> Void {
        switch obstacle {
        case .noTarget:
            try cluster.declareQueue(".DLQ.g")
            return { try cluster.apply(.topics(.delete(try cluster.key(".DLQ.g").topic))) }
        case .refusingTarget:
            try cluster.createTopic(".DLQ.g", ["max.message.bytes": "70"])
            return { try cluster.apply(.topics(.delete(try cluster.key(".DLQ.g").topic))) }
        case .noPermission:
            let rule = AclRule(principal: .user("ann"), host: "*", operation: .read, isDenial: false)
            let binding = AclBinding(resource: AclResource(type: .group, name: "g"), rule: rule)
            try cluster.apply(.access(.remove([binding])))
            return { try cluster.allow("ann", .read, .group, "g") }
        case .noMemory:
            let memory = gateway.hub.replica.quotas.charge(1 << 30, of: .pendingRequests, for: .cluster)
            return { memory.release() }
        }
    }

    @Test(.slow, arguments: Obstacle.allCases) func aMessageComesAgainAfterItsSendBackHasFailed(obstacle: Obstacle)
        throws
    {
        let (client, second) = (try connect(), try connect())
        #expect(try client.pull(.push(from: 0)) == "0 next 3 a b c")
        let remove = try set(obstacle, at: client.gateway)
        let silent = second.post(try sendBack(1, .go))
        #expect(try second.code(try sendBack(1)) != .success)
        #expect(try second.take { $0.opaque == silent }.isEmpty)
        try remove()
        #expect(try client.code(.commit(3).speaking(.cpp)) == .serviceNotAvailable)
        let start = client.gateway.hub.now
        #expect(try rewind(client, from: 3) == "20 next 1")
        #expect(client.gateway.hub.now - start >= .milliseconds(500) && client.gateway.metrics.rewinds == 1)
        #expect(try client.pull(.push(from: 1, done: 3)) == "0 next 3 b c" && client.offset(.queryOffset()) == 0)
        try finishReplay(client, at: 3)
        #expect(try client.code(.commit(3).speaking(.cpp)) == .success && cluster.committedOffset == 3)
    }

    @Test func anOffsetThatWaitsBehindAFailingSendBackStopsAtItsMessage() throws {
        let client = try connect()
        _ = try set(.refusingTarget, at: client.gateway)
        for request in [.push(from: 0), try sendBack(1), .commit(3).speaking(.cpp)] { client.post(request) }
        cluster.run(milliseconds: 300)
        #expect(try cluster.committedOffset == 1)
        // A consumer that begins again gets the message anyway, so the ceiling ends.
        try connect(to: cluster.leader).call(.commit(3))
        #expect(try client.offset(.queryOffset().speaking(.cpp)) == 3)
        #expect(try client.pull(.push(from: 3, done: 3)) == "19 next 3")
    }

    @Test func neitherAStrangerNorAMissingOriginalRewindsAConsumer() throws {
        let client = try connect()
        try client.call(.push(from: 0))
        #expect(try cluster.connect(user: "eve").code(try sendBack(1)) == .noPermission)
        try cluster.apply(.records(.delete(try cluster.key(), before: 1)))
        #expect(try [.cpp, .go].map { try client.code(try sendBack(0, $0)) } == [.systemError, .systemError])
        #expect(try client.pull(.push(from: 3, done: 3)) == "19 next 3")
    }

    @Test func schedule9AMessageComesAgainIfItsSendBackDiesWithTheNode() throws {
        let first = try connect()
        try first.call(.push(from: 0))
        try first.call(.commit(1).speaking(.cpp))
        first.post(try sendBack(1))
        cluster.nodes.crash(cluster.followers[0], losesPower: false)
        let second = try connect(to: cluster.followers[1])
        #expect(try second.code(.commit(3).speaking(.cpp)) == .serviceNotAvailable)
        #expect(try rewind(second, from: 3) == "20 next 1")
        #expect(try second.pull(.push(from: 1, done: 1)) == "0 next 3 b c")
        try finishReplay(second, at: 3)
        #expect(try second.pull(.push(from: 3, done: 3)) == "19 next 3" && second.offset(.queryOffset()) == 3)
    }

    @Test func schedule11AnOldOffsetDoesNotPassTheLastRepeatedBatch() throws {
        let (client, marker) = (try connect(), 3 + Replay.markerDistance)
        try client.call(.commit(1))
        #expect(try rewind(client, from: 3) == "20 next 1")
        #expect(try client.pull(.push(from: 1, done: 3)) == "0 next 3 b c")
        // The consumer still works on the batch, so it keeps its old offset at each probe.
        #expect(try client.pull(.push(from: 3, done: 3)) == "20 next \(marker)")
        #expect(try client.pull(.push(from: marker, done: 3)) == "20 next 3")
        #expect(try [3, marker].allSatisfy { try client.code(.commit($0).speaking(.cpp)) == .serviceNotAvailable })
        #expect(try client.offset(.queryOffset()) == 1 && client.gateway.metrics.rewinds == 1)
        // The node dies with the next send-back, and in the middle of a probe.
        cluster.nodes.crash(cluster.followers[0], losesPower: false)
        let second = try connect(to: cluster.followers[1])
        #expect(try second.pull(.push(from: marker, done: 3)) == "20 next \(marker)")
        #expect(try second.pull(.push(from: marker, done: marker)) == "20 next 1")
    }

    @Test(.slow, arguments: [false, true]) func noMessageComesAgainWhileItsFirstCopyIsUnfinished(hasCeiling: Bool)
        throws
    {
        let (client, marker) = (try connect(), 3 + Replay.markerDistance)
        try client.call(.commit(1))
        if hasCeiling {
            try client.call(.push(from: 1))
            _ = try set(.refusingTarget, at: client.gateway)
            #expect(try client.code(try sendBack(1)) != .success)
        }
        // The consumer still works on c, so it does not take the marker as its offset.
        for offset in [3, marker, marker] {
            #expect(try client.pull(.push(from: offset, done: 2)) == "20 next \(marker)")
        }
        #expect(try client.gateway.metrics.rewinds == 0 && client.offset(.queryOffset()) == 1)
        #expect(try client.pull(.push(from: marker, done: marker)) == "20 next 1")
    }

    @Test func theMarkerOfAnEarlierProbeProvesNothing() throws {
        let client = try connect()
        let (old, new) = (3 + Replay.markerDistance, 3 + 2 * Replay.markerDistance)
        // The client does not take 0 as its offset, so it keeps the marker.
        #expect(try rewind(client, from: 3) == "20 next 0")
        #expect(try client.pull(.push(from: 0, done: old)) == "0 next 3 a b c")
        #expect(try client.pull(.push(from: 3, done: old)) == "20 next \(new)")
        #expect(try client.pull(.push(from: new, done: old)) == "20 next 3")
        #expect(try client.code(.commit(3).speaking(.cpp)) == .serviceNotAvailable)
    }

    @Test(.slow, arguments: [false, true]) func aConsumerThatGoesOnAtANewConnectionMayBeInAReplay(isNew: Bool) throws {
        let client = try connect()
        try client.call(.commit(1))
        if isNew { try client.call(.queryOffset().speaking(.cpp)) }
        #expect(try client.pull(.push(from: 1, done: 1)) == "0 next 3 b c")
        cluster.settle()
        let response = try client.pull(.push(from: 3, done: 3))
        #expect(response == (isNew ? "19 next 3" : "20 next \(3 + Replay.markerDistance)"))
        #expect(try client.offset(.queryOffset()) == (isNew ? 3 : 1))
    }

    @Test func aConsumerCommitsItsProgressDuringAReplayAndNeedsNoProbeAfterIt() throws {
        let client = try connect()
        #expect(try rewind(client, from: 3) == "20 next 0")
        #expect(try client.pull(.push(from: 0, done: 3)) == "0 next 3 a b c")
        try cluster.append(kafka: .batch(["d"]))
        cluster.settle()
        #expect(try client.pull(.push(from: 3, done: 3)) == "0 next 4 d" && client.offset(.queryOffset()) == 0)
        #expect(try client.pull(.push(from: 4, done: 2)) == "19 next 4" && client.offset(.queryOffset()) == 2)
        #expect(try client.pull(.push(from: 4, done: 4)) == "19 next 4" && client.offset(.queryOffset()) == 4)
    }

    @Test func schedule10AConsumerThatBeginsAtTheEndGoesBackToTheGroupsOffset() throws {
        let (client, orderly) = (try connect(), try connect())
        try client.call(.commit(1))
        #expect(try client.pull(.push(from: 3)) == "19 next 3")
        #expect(try rewind(client, from: 3) == "20 next 1")
        try orderly.call(.lock("a"))
        cluster.settle()
        #expect(try orderly.pull(.push(from: 3)) == "20 next 1")
    }

    @Test func orderlyConsumersAndPullConsumersKeepTheirPlace() throws {
        let (puller, orderly) = (try connect(), try connect())
        try puller.call(.join("p") { $0.kind = .pull })
        #expect(try puller.pull(.push(from: 1)) == "0 next 3 b c")
        #expect(try puller.code(.commit(1).speaking(.cpp)) == .success)
        try orderly.call(.lock("a"))
        cluster.settle()
        #expect(try orderly.pull(.push(from: 2, done: 2)) == "0 next 3 c" && orderly.offset(.queryOffset()) == 2)
    }

    @Test func theNodeRemembersALimitedNumberOfPartitions() throws {
        try cluster.allow("ann", .read, .group, "*")
        let client = try connect()
        for group in 0..<8 { try client.call(.pull(from: 0) { $0.group = "g\(group)" }.speaking(.cpp)) }
        #expect((1...3).contains(client.gateway.consumers.rewinds.count))
        client.disconnect()
        #expect(client.gateway.consumers.rewinds.count == 0)
    }
}
