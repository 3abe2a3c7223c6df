import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastOperations
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaGateway

/// Many groups, members and offsets cause no long turn of the event loop.
struct LargeGroupTests {
    /// Stores a classic group with members "m0", "m1" and so on, as an earlier leader would have done.
    private func store(_ name: ByteString, members count: Int, in cluster: TestCluster) throws {
        let members = (0..<count).map {
            GroupMember(
                id: "m\($0)", instance: nil, clientID: "c", clientHost: "/h", rebalanceTimeoutMilliseconds: 10_000,
                sessionTimeoutMilliseconds: 6_000, subscription: .empty, assignment: .empty)
        }
        let generation = GroupGeneration(
            group: name, number: 1, protocolType: "consumer", protocolName: "range", leader: "m0", members: members)
        let hub = cluster.gateways[try cluster.elect()].hub
        hub.submit([.groups(.store(generation))], for: hub.authorizer.nodePermissions) { _ in }
        cluster.settle()
    }

    @Test(.slow) func aNewLeaderLoadsItsGroupsInSteps() throws {
        let cluster = try TestCluster.ready(nodes: 3, node: { $0.log.segmentBytes = 4 << 20 })
        for number in 0..<10 { try store("g\(number)", members: 1_000, in: cluster) }
        let gateway = cluster.gateways[try cluster.handOver()]
        #expect(gateway.coordinator.refusal == nil && (1..<10).contains(gateway.coordinator.unloadedCount))
        #expect(gateway.coordinator.active("g0") == nil)
        let member = try GroupClient(cluster, group: "g0")
        (member.id, member.generation) = ("m7", 1)
        #expect(try member.heartbeat() == .none, "a request loads its group")
        cluster.run(milliseconds: 8_000)
        #expect(
            gateway.hub.broker.storedGroups.map(\.memberCount) == Array(repeating: 0, count: 10), "all sessions end")
    }

    @Test(.slow) func manyMembersLeaveInSeveralTurns() throws {
        let cluster = try TestCluster.ready(node: { $0.log.segmentBytes = 4 << 20 })
        try store("g", members: 1_000, in: cluster)
        let before = cluster.gateways[0].hub.scans.exhaustedTurns
        let request = LeaveGroupRequest(
            groupId: "g",
            members: (0..<250).map { number in
                .with {
                    $0.memberId = "m\(number)"
                    $0.groupInstanceId = nil
                }
            })
        let response: LeaveGroupResponse = try cluster.connect().call(request)
        #expect(response.members.map(\.errorCode) == Array(repeating: KafkaErrorCode.none, count: 250))
        #expect(cluster.gateways[0].hub.scans.exhaustedTurns > before)
        #expect(cluster.gateways[0].coordinator.active("g")?.size == 750)
    }

    @Test func smallRequestsToALargeGroupShareTheBudget() throws {
        let cluster = try TestCluster.ready(node: { $0.log.segmentBytes = 4 << 20 })
        try store("g", members: 1_000, in: cluster)
        let client = try cluster.connect()
        let request = HeartbeatRequest.with {
            $0.groupId = "g"
            $0.generationId = 1
            $0.memberId = "m999"
            $0.groupInstanceId = nil
        }
        for _ in 0..<300 { try client.send(request) }
        cluster.turn()
        #expect((1..<300).contains(client.connection.frameCount))
        cluster.settle()
        for _ in 0..<300 { #expect(try client.receive(HeartbeatResponse.self).errorCode == .none) }
    }

    @Test func theAssignorGetsALimitedNumberOfPartitions() throws {
        let cluster = try TestCluster.ready(kafka: { $0.groups.maximumPartitions = 4 })
        try cluster.connect().create("t", partitions: 3)
        let (first, second) = (try ConsumerClient(cluster, "a"), try ConsumerClient(cluster, "b"))
        let other = try ConsumerClient(cluster, "c")
        (first.topics, second.topics, other.topics) = (["t", "u"], ["u"], ["missing"])
        #expect(try other.beat().errorCode == .none)
        #expect(try first.beat().errorCode == .none && first.partitions == [0, 1, 2])
        try cluster.connect().create("u", partitions: 2)
        for _ in 0..<2 { #expect(try first.beat().errorCode == .groupMaxSizeReached) }
        #expect(cluster.gateways[0].metrics.incompleteAssignments > 0)
        #expect(try second.beat().errorCode == .groupMaxSizeReached)
        #expect(try other.beat().errorCode == .none, "this member misses no topic")
        first.topics = ["t"]
        #expect(try first.beat().errorCode == .none && first.partitions == [0, 1, 2])
    }

    @Test func aMemberWhosePatternNoLongerFitsGetsAnError() throws {
        let cluster = try TestCluster.ready(kafka: { $0.groups.maximumSubscriptions = 1 })
        try cluster.connect().create("t1")
        let member = try ConsumerClient(cluster, "a")
        (member.topics, member.pattern) = ([], "t.*")
        #expect(try member.beat().errorCode == .none)
        try cluster.connect().create("t2")
        #expect(try member.beat().errorCode == .groupMaxSizeReached)
    }

    @Test func largeTopicsAreDeletedInParts() throws {
        let cluster = try TestCluster.ready()
        let hub = cluster.gateways[0].hub
        for name in ["a", "b", "c"] as [ByteString] { try cluster.connect().create(name, partitions: 10_000) }
        var (topicCounts, results) = ([Int](), [Bool]())
        hub.proposer.submitInParts(
            hub.broker.topicNumbers.map { .topics(.delete($0)) }, for: hub.authorizer.nodePermissions, deadline: nil,
            willPropose: { _ in topicCounts.append(hub.broker.topicCount) },
            completion: { results = $0.map { OperationError($0) == nil } })
        cluster.settle()
        #expect(topicCounts == [3, 3, 1] && results == [true, true, true])
    }

    @Test func theCostlyCommandsOfManyRequestsTakeTurns() throws {
        let cluster = try TestCluster.ready()
        let hub = cluster.gateways[0].hub
        for name in ["a", "b", "c"] as [ByteString] { try cluster.connect().create(name, partitions: 10_000) }
        var (proposed, results) = (0, [Bool]())
        for topic in hub.broker.topicNumbers {
            hub.proposer.submitInParts(
                [.topics(.delete(topic))], for: hub.authorizer.nodePermissions, deadline: nil,
                willPropose: { _ in proposed += 1 }, completion: { results.append(OperationError($0[0]) == nil) })
        }
        cluster.turn()
        #expect(proposed == 2)
        cluster.run(milliseconds: 100)
        #expect(results == [true, true, true])
    }

    @Test(.slow) func theCostlyCommandsOfOneUserDoNotHoldUpAnother() throws {
        let cluster = try TestCluster.ready()
        let hub = cluster.gateways[0].hub
        for number in 0..<9 { try cluster.connect().create("t\(number)", partitions: 10_000) }
        var order: [ByteString] = []
        for (position, topic) in hub.broker.topicNumbers.enumerated() {
            let user: ByteString = position < 8 ? "eve" : "ann"
            hub.proposer.submitInParts(
                [.topics(.delete(topic))], for: hub.authorizer.nodePermissions, by: .user(user), deadline: nil,
                willPropose: { _ in order.append(user) }, completion: { _ in })
        }
        cluster.run(milliseconds: 500)
        #expect(try order.count == 9 && #require(order.firstIndex(of: "ann")) < 5)
    }

    @Test func aSmallRequestPassesOnlyTheRequestsOfOtherUsers() throws {
        let cluster = try TestCluster.ready()
        let hub = cluster.gateways[0].hub
        for name in ["a", "b", "c"] as [ByteString] { try cluster.connect().create(name, partitions: 10_000) }
        var (proposed, completed) = ([ByteString](), 0)
        func submit(_ commands: [Command], by user: ByteString) {
            hub.proposer.submitInParts(
                commands, for: hub.authorizer.nodePermissions, by: .user(user), deadline: nil,
                willPropose: { _ in proposed.append(user) }, completion: { _ in completed += 1 })
        }
        submit(hub.broker.topicNumbers.map { .topics(.delete($0)) }, by: "eve")
        for (number, user) in [(1, "eve"), (2, "ann")] as [(UInt64, ByteString)] {
            let id = TopicID(high: 9, low: number)
            submit([.topics(.create(name: user, id: id, partitionCount: 3, configs: []))], by: user)
        }
        #expect(proposed == ["eve", "eve", "ann"])
        cluster.run(milliseconds: 500)
        #expect(completed == 3 && hub.broker.topicCount == 2)
    }

    @Test func aCommitDoesNotPassAnEarlierDeletionOfItsConnection() throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let leader = try cluster.elect()
        let client = try cluster.connect(to: leader)
        try client.create("t")
        func commit(_ offset: Int64) -> OffsetCommitRequest {
            let partition = OffsetCommitRequest.Partition(partitionIndex: 0, committedOffset: offset)
            return OffsetCommitRequest(groupId: "g", topics: [.init(name: "t", partitions: [partition])])
        }
        let _: OffsetCommitResponse = try client.call(commit(1))
        try client.send(DeleteGroupsRequest(groupsNames: ["g"]))
        try client.send(commit(2))
        cluster.settle()
        #expect(try client.receive(DeleteGroupsResponse.self).results[0].errorCode == .none)
        #expect(try client.receive(OffsetCommitResponse.self).topics[0].partitions[0].errorCode == .none)
        #expect(cluster.gateways[leader].hub.broker.offsets(ofGroup: "g").map(\.offset) == [2])
    }

    @Test func allOffsetsOfALargeGroupAreFetchedInOrder() throws {
        let cluster = try TestCluster.ready(node: { $0.log.segmentBytes = 4 << 20 })
        try cluster.connect().create("t", partitions: 1_025)
        let member = try GroupClient(cluster)
        _ = try member.commit(Dictionary(uniqueKeysWithValues: (0..<1_025).map { (Int32($0), Int64($0)) }))
        #expect(try member.committed().topics.map { $0.partitions.map(\.committedOffset) } == [Array(0..<1_025)])
    }
}
