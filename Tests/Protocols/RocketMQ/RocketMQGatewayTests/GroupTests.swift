import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

struct GroupTests {
    // MARK: Members

    @Test(.slow) func membersOfAllNodesAreListedAndToldOfChanges() throws {
        let cluster = try RocketMQCluster(rocketMQ: { $0.consumers.memberLifetime = .seconds(3) })
        let (a, b, b2) = (try cluster.connect(), try cluster.connect(to: cluster.leader), try cluster.connect())
        #expect(try a.code(.listMembers) == .systemError)
        for (client, id) in [(b, "b"), (b2, "b"), (a, "a")] { try client.call(.join(id)) }
        cluster.settle()
        #expect(try a.members() == ["a", "b"] && a.takeRebalances() > 0 && b.takeRebalances() > 0)
        #expect(try cluster.hub.offsets.hasMembers("g"))
        // Neither a new version of a subscription nor the end of one of two connections changes the group.
        try a.call(.join("a") { $0.subscriptions[0].version = 5 })
        b2.disconnect()
        cluster.settle()
        #expect(try a.takeRebalances() == 0)
        try b.call(RemotingCommand(.unregisterClient, fields: ["clientID": "b", "consumerGroup": "g"]))
        cluster.settle()
        #expect(try a.members() == ["a"] && a.takeRebalances() == 1)
        cluster.run(milliseconds: 3200)
        #expect(try !cluster.hub.offsets.hasMembers("g"))
    }

    @Test(.slow) func schedule13ANewLeaderWaitsForTheReportsOfOtherNodes() throws {
        let cluster = try RocketMQCluster(count: 5, rocketMQ: { $0.consumers.reportWait = .seconds(2) })
        let (a, b) = (try cluster.connect(), try cluster.connect(to: cluster.followers[1]))
        for (client, id) in [(a, "a"), (b, "b")] { try client.call(.join(id)) }
        cluster.isolate(cluster.followers[1])
        #expect(try cluster.hub.replica.beginTransfer(to: cluster.followers[0].id))
        cluster.awaitSecondLeader()
        let list = a.post(.listMembers)
        cluster.run(milliseconds: 200)
        cluster.isolate(cluster.followers[1], false)
        #expect(try ConsumerList(body: try a.response(to: list).body).clientIDs == ["a", "b"])
        cluster.nodes.crash(cluster.followers[1], losesPower: false)
        cluster.run(milliseconds: 4000)
        #expect(try a.members() == ["a"])
    }

    @Test func report10DifferentFiltersInAGroupAreCountedAndLogged() throws {
        let cluster = try RocketMQCluster()
        let gateway = try #require(cluster.leader.rocketMQ)
        var warnings: [String] = []
        gateway.onWarning = { text, _ in warnings.append(text) }
        try cluster.connect().call(.join("a", filter: "x||y"))
        try cluster.connect().call(.join("b", filter: "y || x"))
        try cluster.connect().call(.join("c", filter: "q") { $0.model = .broadcasting })
        try cluster.connect().call(.join("d", filter: "z"))
        cluster.run(milliseconds: 500)
        #expect(gateway.metrics.filterConflicts == 1 && warnings.count == 1)
        #expect(Set(warnings.joined().split(separator: " ")).isSuperset(of: ["g", "'x||y'", "'z'"]))
    }

    @Test func aConflictOfFiltersOutlastsItsMembersAndOneOfTopicsDoesNot() throws {
        let cluster = try RocketMQCluster(count: 1)
        let gateway = try #require(cluster.leader.rocketMQ)
        let (a, b, c) = (try cluster.connect(), try cluster.connect(), try cluster.connect())
        try a.call(.join("a"))
        try b.call(.join("b") { $0.subscriptions.append(Subscription(topic: "%RETRY%g")) })
        cluster.run(milliseconds: 500)
        #expect(gateway.groupConflicts == [])
        try b.call(.join("b", filter: "paid"))
        try c.call(.join("c") { $0.subscriptions[0].topic = "u" })
        cluster.run(milliseconds: 500)
        #expect(gateway.groupConflicts.filter { $0.endedAt == nil }.map(\.kind) == [.filters, .topics])
        for client in [b, c] { client.disconnect() }
        cluster.run(milliseconds: 500)
        #expect(gateway.groupConflicts.map(\.kind) == [.filters] && gateway.groupConflicts[0].endedAt != nil)
    }

    /// Both connections always send heartbeats. `pulls` lists those that pull, one for each round.
    @Test(arguments: [([0, 1, 0, 1], true), ([0, 0, 0, 0], false), ([0, 1, 1, 0], false)])
    func twoClientsWithOneIDAreToldFromOneWithTwoConnections(pulls: [Int], isConflict: Bool) throws {
        let cluster = try RocketMQCluster()
        let clients = [try cluster.connect(), try cluster.connect(to: cluster.leader)]
        try clients[0].call(.send("m"))
        for position in pulls {
            try clients[position].call(.pull(from: 0))
            for client in clients { try client.call(.join("same")) }
            cluster.run(milliseconds: 300)
        }
        #expect(cluster.leader.rocketMQ?.groupConflicts.map(\.kind) == (isConflict ? [.clientID] : []))
    }

    @Test(.slow) func withoutALeaderNoResponseMisleadsAClient() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        try client.call(.join("a"))
        cluster.isolate(cluster.followers[0])
        client.post(.queryOffset().speaking(.java))
        client.post(.listMembers.speaking(.go))
        let list = client.post(.listMembers.speaking(.java))
        #expect(try client.offset(.queryOffset().speaking(.cpp)) == -2)
        #expect(try client.response(to: list).responseCode == .systemError)
        #expect(try client.take(where: \.isResponse).isEmpty)
    }

    @Test func largeBodiesTakeTurnsAndDelayNoSmallOne() throws {
        let cluster = try RocketMQCluster(count: 1)
        let filter = String(repeating: "x", count: BodyBudget.bytesPerTick)
        let (a, b, gone) = (try cluster.connect(), try cluster.connect(), try cluster.connect())
        let leave = RemotingCommand(.unregisterClient, fields: ["clientID": "a", "producerGroup": "none"])
        for request in [.join("a", filter: filter), leave] { a.post(request) }
        for client in [gone, b] { client.post(.lock(filter)) }
        gone.disconnect()
        #expect(try [a, b].map(\.isReading) == [false, false] && cluster.connect().code(.join("c")) == .success)
        #expect(try a.take(where: \.isResponse).count == 1 && b.take().isEmpty)
        cluster.run(milliseconds: 300)
        #expect(try [a, b].map { try $0.take(where: \.isResponse).count } == [1, 1])
        #expect(a.isReading && b.isReading && a.gateway.heldBytes == 0)
    }

    // MARK: Offsets

    @Test func aQueryDoesNotOvertakeAnOffsetThatWaitsForAnEarlierCall() throws {
        let cluster = try RocketMQCluster()
        for machine in [cluster.leader, cluster.followers[0]] {
            let client = try cluster.connect(to: machine)
            for request in [.commit(4), .queryOffset(), RemotingCommand.commit(1)] { client.post(request) }
            #expect(try client.offset(.queryOffset()) == 1)
        }
    }

    @Test(.slow) func offsetsInPullsOnlyRiseAndDuplicatesAreNotLogged() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        let pull = { (offset: Int64) in
            try client.call(.pull(from: 0) { ($0.flags, $0.commitOffset) = (.commitsOffset, offset) })
            cluster.run(milliseconds: 1200)
            return try cluster.committedOffset
        }
        #expect(try [5, 3].map(pull) == [5, 5])
        try client.call(.commit(2))
        #expect(try cluster.hub.broker.offsets(ofGroup: "g").map(\.metadata) == ["hf.keep"])
        let index = try cluster.hub.replica.appliedIndex
        for offset: Int64 in [2, -2] { #expect(try client.code(.commit(offset)) == .success) }
        #expect(try cluster.hub.replica.appliedIndex == index && client.offset(.queryOffset()) == 2)
    }

    @Test func aStoppingNodePassesOnItsOffsetsAndServesNoMoreMessages() throws {
        let cluster = try RocketMQCluster(rocketMQ: { $0.consumers.offsetInterval = .seconds(3600) })
        try cluster.append(kafka: .batch(["a", "b", "c"]))
        let client = try cluster.connect()
        let pull = { (offset: Int64) in
            RemotingCommand.pull(from: offset) { ($0.flags, $0.commitOffset) = (.commitsOffset, offset) }
        }
        try client.call(pull(1))
        client.gateway.onStopping()
        #expect(client.gateway.hub.proxy.pendingBytes > 0)
        cluster.settle()
        #expect(try cluster.committedOffset == 1)
        client.post(pull(2))
        cluster.settle()
        #expect(try cluster.committedOffset == 2 && client.take(where: \.isResponse).isEmpty)
    }

    @Test(.slow) func schedule4ANodeThatReturnsHasDroppedItsOldOffset() throws {
        let cluster = try RocketMQCluster(rocketMQ: { $0.consumers.offsetLifetime = .seconds(1) })
        let client = try cluster.connect()
        cluster.isolate(cluster.followers[0])
        #expect(try client.code(.commit(1)) == .serviceNotAvailable)
        try cluster.connect(to: cluster.leader).call(.commit(9))
        cluster.isolate(cluster.followers[0], false)
        cluster.run(milliseconds: 1000)
        #expect(try client.offset(.queryOffset()) == 9 && client.gateway.metrics.droppedOffsets == 1)
    }

    @Test func schedule14AGroupBeginsInAllPartitionsAtOnceAndReadsNewOnesFromTheirStart() throws {
        let cluster = try RocketMQCluster(rocketMQ: { $0.consumers.youngPartitionBytes = 100 })
        let client = try cluster.connect()
        let large = ByteSlice.batch(Array(repeating: "b", count: 9))
        try cluster.append(kafka: .batch(["a"]))
        #expect(try client.offset(.queryOffset()) == 0)
        for partition: UInt32 in [0, 1] { try cluster.append(kafka: large, to: "t", partition) }
        #expect(try client.code(.queryOffset()) == .queryNotFound)
        try client.call(.join("a"))
        #expect(try client.offset(.queryOffset()) == 10)
        try cluster.apply(.topics(.addPartitions(topic: try cluster.key().topic, total: 3)))
        for partition: UInt32 in [1, 2] { try cluster.append(kafka: large, to: "t", partition) }
        #expect(try [1, 2].map { try client.offset(.queryOffset(partition: $0)) } == [9, 0])
    }

    @Test func fewSearchesByTimeRunAtOnce() throws {
        let cluster = try RocketMQCluster(count: 1)
        try cluster.append(kafka: .batch(["a", "b"], timestamp: 1_699_999_999_000))
        let client = try cluster.connect()
        let fields: HeaderFields = ["topic": "t", "queueId": 0, "timestamp": 1_699_999_999_001]
        let requests = (0..<100).map { _ in client.post(RemotingCommand(.searchOffsetByTimestamp, fields: fields)) }
        // Each search begins with a call, which counts about 512 bytes.
        #expect(client.gateway.hub.proxy.pendingBytes < 5 * 512)
        #expect(try requests.allSatisfy { try OffsetResponse(try client.response(to: $0).fields).offset == 1 })
    }

    @Test func aPartitionsOffsetsAreFoundByPositionAndTime() throws {
        let cluster = try RocketMQCluster()
        try cluster.append(kafka: .batch(["a", "b", "c"], timestamp: 1_699_999_999_000))
        try cluster.apply(.records(.delete(try cluster.key(), before: 1)))
        let client = try cluster.connect()
        let request = { (code: RequestCode, time: Int64, boundary: String) in
            RemotingCommand(code, fields: ["topic": "t", "queueId": 0, "timestamp": time, "boundaryType": boundary])
        }
        #expect(try [.getMinOffset, .getMaxOffset].map { try client.offset(request($0, 0, "")) } == [1, 3])
        #expect(try client.offset(RemotingCommand(.getMaxOffset, fields: ["topic": "%DLQ%g", "queueId": 0])) == 0)
        let times: [(Int64, String)] = [(.min, ""), (1_699_999_999_002, ""), (.max, ""), (1_699_999_999_001, "UPPER")]
        #expect(try times.map { try client.offset(request(.searchOffsetByTimestamp, $0, $1)) } == [1, 2, 3, 1])
        let first = try client.call(request(.getEarliestMessageStoreTime, 0, ""))
        #expect(try TimestampResponse(first.fields).timestamp == 1_699_999_999_001)
    }

    @Test func onlyTheLastSubscriptionOfATopicReachesTheLeader() throws {
        let cluster = try RocketMQCluster(count: 1)
        try cluster.connect().call(.join("a") { $0.subscriptions.append(Subscription(topic: "t", expression: "x")) })
        cluster.settle()
        let member = cluster.leader.rocketMQ?.consumers.members.members(of: "g").first
        #expect(member?.consumer.subscriptions.map(\.expression) == ["x"])
    }
}
