import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastTestTiers
import Testing

/// Members of a consumer group in the classic protocol.
struct GroupMembershipTests {
    private func cluster(nodes: Int = 1, delay: Int = 0) throws -> TestCluster {
        try TestCluster.ready(nodes: nodes, kafka: { $0.groups.initialRebalanceDelayMilliseconds = delay })
    }

    @Test func aSingleMemberJoinsAndGetsItsAssignment() throws {
        let member = try GroupClient(try cluster())
        let joined = try member.join()
        #expect(joined.errorCode == .none && joined.generationId == 1 && joined.leader == member.id)
        #expect(joined.protocolName == "range" && joined.members.map(\.memberId) == [member.id])
        let synced = try member.sync([member.id: "all of it"])
        #expect(synced.errorCode == .none && synced.assignment == ByteSlice(utf8: "all of it"))
        #expect(try member.heartbeat() == .none)
    }

    /// From version 4 on, a client gets an id first and then joins with it (KIP-394). If it gives up in between, the
    /// group does not have to wait for it.
    @Test func aNewMemberFirstGetsAnID() throws {
        let member = try GroupClient(try cluster())
        try member.send(version: 4)
        let first: JoinGroupResponse = try member.client.receive()
        #expect(first.errorCode == .memberIdRequired && first.memberId.hasPrefix("test-"))
        member.id = first.memberId
        #expect(try member.join(version: 4).errorCode == .none)
        let old = try GroupClient(member.cluster, group: "old")
        try old.send(version: 3)
        let joined: JoinGroupResponse = try old.client.receive()
        #expect(joined.errorCode == .none && joined.memberId.hasPrefix("test-"))
    }

    @Test func aSecondMemberStartsARebalance() throws {
        let first = try GroupClient(try cluster())
        try first.comeUp()
        let second = try GroupClient(first.cluster)
        try second.takeID()
        try second.send()
        #expect(try first.heartbeat() == .rebalanceInProgress)
        #expect(second.client.connection.isSilent, "it waits for the first member")
        try first.send()
        let firstJoined: JoinGroupResponse = try first.client.receive()
        let secondJoined: JoinGroupResponse = try second.client.receive()
        #expect(firstJoined.generationId == 2 && secondJoined.generationId == 2)
        #expect(firstJoined.members.map(\.memberId) == [first.id, second.id] && secondJoined.members.isEmpty)
        first.generation = 2
        second.generation = 2
        try second.sendSync([:])
        #expect(second.client.connection.isSilent, "the leading member has not assigned yet")
        #expect(try first.sync([first.id: "1", second.id: "2"]).assignment == ByteSlice(utf8: "1"))
        let synced: SyncGroupResponse = try second.client.receive()
        #expect(synced.assignment == ByteSlice(utf8: "2"))
    }

    /// Otherwise each of the first members would cause a rebalance (KIP-134).
    @Test(.slow) func theFirstMembersWaitForMore() throws {
        let cluster = try cluster(delay: 3_000)
        let members = try (0..<3).map { _ in try GroupClient(cluster) }
        for member in members {
            try member.takeID()
            try member.send()
            cluster.run(milliseconds: 1_000)
        }
        cluster.run(milliseconds: 3_000)
        for member in members {
            let joined: JoinGroupResponse = try member.client.receive()
            #expect(joined.generationId == 1)
        }
    }

    @Test func aMemberThatLeavesIsNotWaitedFor() throws {
        let (first, second) = try pair()
        #expect(try second.leave() == .none)
        #expect(try first.heartbeat() == .rebalanceInProgress)
        let joined = try first.join()
        #expect(joined.generationId == 3 && joined.members.map(\.memberId) == [first.id])
        #expect(try second.heartbeat() == .unknownMemberId)
    }

    @Test(.slow) func aMemberWithoutHeartbeatsIsRemoved() throws {
        let (first, second) = try pair()
        for _ in 0..<4 {
            first.cluster.run(milliseconds: 2_000)
            _ = try first.heartbeat()
        }
        #expect(try first.heartbeat() == .rebalanceInProgress)
        #expect(try first.join().members.map(\.memberId) == [first.id])
        #expect(try second.heartbeat() == .unknownMemberId)
    }

    @Test(.slow) func aMemberThatDoesNotRejoinInTimeIsRemoved() throws {
        let (first, second) = try pair()
        try first.send()
        for _ in 0..<12 {
            first.cluster.run(milliseconds: 1_000)
            _ = try second.heartbeat()
        }
        let joined: JoinGroupResponse = try first.client.receive()
        #expect(joined.generationId == 3 && joined.members.map(\.memberId) == [first.id])
    }

    @Test func anEmptyGroupContinuesItsGenerations() throws {
        let member = try GroupClient(try cluster())
        try member.comeUp()
        #expect(try member.leave() == .none)
        member.cluster.settle()
        let stored = member.cluster.gateways[0].node.replica.broker.group(named: "g")
        #expect(stored?.generation.members.isEmpty == true && stored?.generation.number == 2)
        member.id = ""
        #expect(try member.join().generationId == 3)
    }

    /// A new process with the same instance id takes over the member's assignment (KIP-345).
    @Test func aStaticMemberComesBackWithoutARebalance() throws {
        let cluster = try cluster()
        let first = try GroupClient(cluster, instance: "i")
        try first.send()
        let joined: JoinGroupResponse = try first.client.receive()
        first.take(joined)
        _ = try first.sync([first.id: "mine"])
        let again = try GroupClient(cluster, instance: "i")
        try again.send()
        let back: JoinGroupResponse = try again.client.receive()
        #expect(back.errorCode == .none && back.generationId == 1 && back.skipAssignment && back.memberId != first.id)
        again.take(back)
        #expect(try again.sync([:]).assignment == ByteSlice(utf8: "mine"))
        #expect(try first.heartbeat() == .fencedInstanceId)
    }

    /// 1. Two new processes join with the same instance id, before the log has either.
    /// 2. The second one replaces the first. If the first learned the new member id, both could commit offsets.
    ///
    /// Found by the simulator (seed 4).
    @Test func twoProcessesOfAStaticMemberDoNotShareAnID() throws {
        let cluster = try cluster()
        let first = try GroupClient(cluster, instance: "i")
        try first.send()
        first.take(try first.client.receive())
        _ = try first.sync([first.id: "mine"])
        let second = try GroupClient(cluster, instance: "i")
        let third = try GroupClient(cluster, instance: "i")
        for process in [second, third] { try process.client.send(process.request) }
        cluster.settle()
        let refused: JoinGroupResponse = try second.client.receive()
        #expect(refused.errorCode == .fencedInstanceId)
        let taken: JoinGroupResponse = try third.client.receive()
        #expect(taken.errorCode == .none && taken.memberId != refused.memberId)
        third.take(taken)
        #expect(try third.sync([:]).assignment == ByteSlice(utf8: "mine"))
    }

    @Test func aPendingMemberCannotClaimAnInstanceID() throws {
        let owner = try GroupClient(try cluster(), instance: "i")
        try owner.send()
        owner.take(try owner.client.receive())
        _ = try owner.sync([owner.id: "mine"])
        let other = try GroupClient(owner.cluster)
        try other.takeID()
        var request = other.request
        request.groupInstanceId = "i"
        #expect(try other.client.call(request, as: JoinGroupResponse.self).errorCode == .fencedInstanceId)
        #expect(try owner.heartbeat() == .none)
    }

    @Test func unknownMembersAndOldGenerationsAreRefused() throws {
        let cluster = try cluster()
        let member = try GroupClient(cluster)
        try member.comeUp()
        let stranger = try GroupClient(cluster)
        stranger.id = "nobody"
        stranger.generation = 1
        #expect(try stranger.heartbeat() == .unknownMemberId)
        #expect(try stranger.sync([:]).errorCode == .unknownMemberId)
        #expect(try stranger.join().errorCode == .unknownMemberId)
        #expect(try stranger.leave() == .unknownMemberId)
        member.generation = 0
        #expect(try member.heartbeat() == .illegalGeneration)
        #expect(try member.sync([:]).errorCode == .illegalGeneration)
    }

    @Test func invalidJoinRequestsAreRefused() throws {
        let cluster = try cluster()
        let member = try GroupClient(cluster)
        try member.comeUp()
        func refusal(_ change: (inout JoinGroupRequest) -> Void) throws -> KafkaErrorCode {
            let other = try GroupClient(cluster)
            var request = other.request
            change(&request)
            return try other.client.call(request, as: JoinGroupResponse.self).errorCode
        }
        #expect(try refusal { $0.groupId = "" } == .invalidGroupId)
        #expect(try refusal { $0.sessionTimeoutMs = 1 } == .invalidSessionTimeout)
        #expect(try refusal { $0.protocols = [] } == .inconsistentGroupProtocol)
        #expect(try refusal { $0.protocolType = "connect" } == .inconsistentGroupProtocol)
        #expect(try refusal { $0.protocols = [.init(name: "other", metadata: .empty)] } == .inconsistentGroupProtocol)
    }

    /// The last member has left, but the log still has it until the change is committed.
    @Test func aMemberThatHasLeftDoesNotComeBack() throws {
        let member = try GroupClient(try cluster())
        try member.comeUp()
        try member.client.send(LeaveGroupRequest(groupId: "g", members: [.with { $0.memberId = member.id }]))
        member.cluster.stall(milliseconds: 300)
        let next = try GroupClient(member.cluster)
        try next.client.send(next.request)
        member.cluster.settle()
        let told: JoinGroupResponse = try next.client.receive()
        next.id = told.memberId
        #expect(told.errorCode == .memberIdRequired)
        #expect(try next.join().members.map(\.memberId) == [next.id])
        #expect(next.generation == 3)
    }

    @Test func largeSubscriptionsAndAssignmentsAreRefused() throws {
        let cluster = try TestCluster.ready(kafka: {
            $0.groups.initialRebalanceDelayMilliseconds = 0
            $0.groups.maximumBytes = 200
        })
        let member = try GroupClient(cluster)
        var request = member.request
        request.protocols[0].metadata = ByteSlice(Array(repeating: 1, count: 201))
        #expect(try member.client.call(request, as: JoinGroupResponse.self).errorCode == .groupMaxSizeReached)
        _ = try member.join()
        let large = String(repeating: "x", count: 201)
        #expect(try member.sync([member.id: large]).errorCode == .unknownServerError)
        #expect(try member.sync([member.id: "small"]).errorCode == .none)
    }

    @Test func theNumberOfMembersIsLimited() throws {
        let cluster = try TestCluster.ready(kafka: { $0.groups.maximumMembers = 2 })
        for _ in 0..<2 { try GroupClient(cluster).takeID() }
        let third = try GroupClient(cluster)
        try third.send()
        let refused: JoinGroupResponse = try third.client.receive()
        #expect(refused.errorCode == .groupMaxSizeReached)
    }

    /// The members continue with the new coordinator without a rebalance.
    @Test(.slow) func aGroupSurvivesAChangeOfCoordinator() throws {
        let cluster = try cluster(nodes: 3)
        let member = try GroupClient(cluster)
        try member.comeUp()
        let old = try cluster.elect()
        cluster.isolate(old)
        #expect(try member.heartbeat() == .none, "the old leader does not know yet that it is deposed")
        cluster.run(milliseconds: 3_000)
        #expect(try member.heartbeat() == .notCoordinator)
        let moved = try GroupClient(cluster)
        moved.id = member.id
        moved.generation = 1
        #expect(try moved.heartbeat() == .none)
        #expect(try moved.sync([:]).assignment == ByteSlice(utf8: "everything"))
    }

    @Test(.slow) func waitingMembersAreSentToTheNewCoordinator() throws {
        let cluster = try cluster(nodes: 3)
        let first = try GroupClient(cluster)
        try first.comeUp()
        let second = try GroupClient(cluster)
        try second.takeID()
        try second.send()
        cluster.isolate(try cluster.elect())
        cluster.run(milliseconds: 3_000)
        let joined: JoinGroupResponse = try second.client.receive()
        #expect(joined.errorCode == .notCoordinator)
    }

    /// Clients do not retry a refused LeaveGroup. Their partitions would have no reader until the session expires.
    @Test func leaveGroupIsForwardedToTheNewCoordinator() throws {
        let cluster = try cluster(nodes: 3)
        let member = try GroupClient(cluster)
        try member.comeUp()
        try cluster.handOver()
        #expect(try member.heartbeat() == .notCoordinator)
        #expect(try member.leave() == .none)
        let next = try GroupClient(cluster)
        #expect(try next.join().members.map(\.memberId) == [next.id], "the other member has left")
    }

    @Test func followersNameTheCoordinatorAndRefuseMembers() throws {
        let cluster = try cluster(nodes: 3)
        let leader = try cluster.elect()
        cluster.run(milliseconds: 100)
        let client = try cluster.connect(to: (leader + 1) % 3)
        let found = try client.call(
            FindCoordinatorRequest(coordinatorKeys: ["g", ""]), as: FindCoordinatorResponse.self)
        #expect(found.coordinators.map(\.nodeId) == [Int32(leader) + 1, -1])
        #expect(found.coordinators[1].errorCode == .invalidGroupId)
        let member = try GroupClient(cluster, to: (leader + 1) % 3)
        try member.send()
        let joined: JoinGroupResponse = try member.client.receive()
        #expect(joined.errorCode == .notCoordinator)
    }

    private func pair() throws -> (GroupClient, GroupClient) {
        let first = try GroupClient(try cluster())
        try first.comeUp()
        let second = try GroupClient(first.cluster)
        try second.takeID()
        try second.send()
        try first.send()
        first.take(try first.client.receive())
        second.take(try second.client.receive())
        try second.sendSync([:])
        _ = try first.sync([first.id: "1", second.id: "2"])
        let _: SyncGroupResponse = try second.client.receive()
        return (first, second)
    }
}
