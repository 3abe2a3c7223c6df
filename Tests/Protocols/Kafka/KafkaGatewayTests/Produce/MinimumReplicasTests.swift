import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// `min.insync.replicas` above a majority. Records are acknowledged when that many nodes have them on disk, and refused
/// while fewer nodes are reachable from the leader.
struct MinimumReplicasTests {
    private func begin(_ minimum: Int = 3, node: (inout NodeSettings) -> Void = { _ in }) throws -> (
        cluster: TestCluster, leader: Int, client: TestClient
    ) {
        let cluster = try TestCluster.ready(nodes: 3, node: node)
        let leader = try cluster.elect()
        cluster.run(milliseconds: 200)
        let client = try cluster.connect(to: leader)
        try client.create("t", configs: [.init(name: "min.insync.replicas", value: "\(minimum)")])
        try client.create("plain")
        return (cluster, leader, client)
    }

    private func batch(_ sequence: Int32) -> ByteSlice {
        .batch(["\(sequence)"], producer: 5, epoch: 0, sequence: sequence)
    }

    private func end(_ cluster: TestCluster, _ position: Int) -> Int64? {
        cluster.gateways[position].node.replica.broker.topic(named: "t")?.partitions[0].endOffset
    }

    /// Runs until only disk work of the node at position `slow` is left. Time stands still.
    private func settle(_ cluster: TestCluster, withoutDiskOf slow: Int) {
        var isMoving = true
        while isMoving {
            isMoving = false
            for (position, member) in cluster.cluster.members.enumerated() {
                member.node?.endTurn()
                if position != slow, member.queue.runNext() { isMoving = true }
            }
            if cluster.cluster.network.deliverNext() { isMoving = true }
            for gateway in cluster.gateways { gateway.hub.endTurn() }
        }
    }

    @Test func recordsAreAcknowledgedWhenAllNodesHaveThem() throws {
        let (cluster, leader, client) = try begin()
        try client.send(.one(batch(0), to: "t"))
        settle(cluster, withoutDiskOf: (leader + 1) % 3)
        // The record is committed, but not acknowledged yet.
        #expect(end(cluster, leader) == 1)
        #expect(client.connection.isSilent)
        cluster.settle()
        let answer: ProduceResponse = try client.receive()
        #expect(answer.partitions[0].errorCode == .none && answer.partitions[0].baseOffset == 0)
        for gateway in cluster.gateways { #expect(gateway.node.replica.raft.flushedIndex >= 3) }
    }

    /// `acks=1` and topics without the setting need a majority only. But responses keep the order of the requests.
    @Test func onlyAcksAllOnTopicsWithTheSettingWaitsForAllNodes() throws {
        let (cluster, leader, client) = try begin()
        let other = try cluster.connect(to: leader)
        try client.send(.one(.batch(["a"]), to: "t", acks: 1))
        try client.send(.one(.batch(["b"]), to: "t"))
        try client.send(.one(.batch(["c"]), to: "plain"))
        try other.send(.one(.batch(["d"]), to: "plain"))
        settle(cluster, withoutDiskOf: (leader + 1) % 3)
        #expect(try client.receive(ProduceResponse.self).partitions[0].errorCode == .none)
        #expect(client.connection.isSilent)
        #expect(try other.receive(ProduceResponse.self).partitions[0].errorCode == .none)
        cluster.settle()
        #expect(try client.receive(ProduceResponse.self).partitions[0].baseOffset == 1)
        #expect(try client.receive(ProduceResponse.self).partitions[0].baseOffset == 0)
    }

    /// In one turn, the leader learns of the third copy, is cut off, denies a request and runs its timers.
    @Test func anAcknowledgementTakesNoUnverifiedDenialAlong() throws {
        let cluster = try TestCluster.ready(nodes: 3, clients: { $0.access.isEnforced = true })
        let leader = try cluster.elect()
        let hub = cluster.gateways[leader].hub
        let rule = AclRule(principal: .user("ann"), host: "*", operation: .all, isDenial: false)
        let binding = AclBinding(resource: AclResource(type: .topic, name: "t"), rule: rule)
        hub.submit([.access(.add([binding]))], for: hub.authorizer.nodePermissions) { _ in }
        cluster.run(milliseconds: 200)
        let client = try cluster.connect(user: "ann")
        try client.create("t", configs: [.init(name: "min.insync.replicas", value: "3")])
        try client.send(.one(.batch(["a"]), to: "t"))
        settle(cluster, withoutDiskOf: (leader + 1) % 3)
        let slow = cluster.cluster.members[(leader + 1) % 3]
        while slow.queue.runNext() { slow.endTurn() }
        while cluster.cluster.network.deliverNext() {}
        cluster.isolate(leader)
        try client.send(.one(.batch(["a"]), to: "secret"))
        try #require(client.connection.isSilent)
        cluster.stall(milliseconds: 100)
        cluster.run(milliseconds: 5_000)
        #expect(client.connection.frameCount == 0 && client.connection.closeReason != nil)
    }

    @Test func recordsAreRefusedWhileANodeIsCutOff() throws {
        let (cluster, leader, client) = try begin()
        cluster.isolate((leader + 1) % 3)
        #expect(try client.produce(batch(0), to: "t").errorCode == .notEnoughReplicas)
        #expect(end(cluster, leader) == 0)
        #expect(try client.produce(.batch(["a"]), to: "t", acks: 1).errorCode == .none)
        #expect(try client.produce(.batch(["a"]), to: "plain").errorCode == .none)
        #expect(cluster.gateways[leader].metrics.notEnoughReplicas == 1)
        cluster.isolate((leader + 1) % 3, false)
        cluster.run(milliseconds: 1000)
        #expect(try client.produce(batch(0), to: "t").baseOffset == 1)
    }

    @Test(arguments: [1, 2]) func valuesUpToAMajorityChangeNothing(minimum: Int) throws {
        let (cluster, leader, client) = try begin(minimum)
        cluster.isolate((leader + 1) % 3)
        #expect(try client.produce(batch(0), to: "t").errorCode == .none)
    }

    @Test func aValueAboveTheNumberOfVotersAsksForAllOfThem() throws {
        let (cluster, leader, client) = try begin(4)
        try client.send(.one(batch(0), to: "t"))
        settle(cluster, withoutDiskOf: (leader + 1) % 3)
        #expect(client.connection.isSilent)
        cluster.settle()
        #expect(try client.receive(ProduceResponse.self).partitions[0].errorCode == .none)
        cluster.isolate((leader + 1) % 3)
        cluster.run(milliseconds: 2000)
        #expect(try client.produce(batch(1), to: "t").errorCode == .notEnoughReplicas, "a lost voter still counts")
    }

    @Test(arguments: [false, true]) func onlyAnOperatorsRemovalLowersTheCap(isReplacement: Bool) throws {
        let (cluster, leader, client) = try begin()
        let replica = cluster.gateways[leader].node.replica
        replica.change(.remove(MemberID((leader + 1) % 3 + 1)), isReplacement: isReplacement) { _ in }
        cluster.run(milliseconds: 500)
        try #require(replica.membership.activeVoterCount == 2)
        #expect(try client.produce(batch(0), to: "t").errorCode == (isReplacement ? .notEnoughReplicas : .none))
    }

    @Test func aSingleNodeAcceptsRecordsAndCommitsWithAnyValue() throws {
        let cluster = try TestCluster.ready()
        let client = try cluster.connect()
        try client.create("t", configs: [.init(name: "min.insync.replicas", value: "2")])
        #expect(try client.produce(.batch(["a"]), to: "t").errorCode == .none)
        #expect(try openTransaction(cluster).end(commits: true) == .none)
    }

    @Test func aCrashedNodeDoesNotCount() throws {
        let (cluster, leader, client) = try begin()
        let silent = (leader + 1) % 3
        let replica = cluster.gateways[leader].node.replica
        #expect(replica.membership.activeVoterCount == 3)
        cluster.cluster.crash(cluster.cluster.members[silent], losesPower: false)
        cluster.run(milliseconds: 2000)
        #expect(replica.membership.activeVoterCount == 2 && replica.isLeader)
        #expect(try client.produce(batch(0), to: "t").errorCode == .notEnoughReplicas)
    }

    /// 1. A majority stores the batch. The third node is cut off, and the client gets an error.
    /// 2. The third node is back, but its disk is slow. The client sends the batch again.
    /// 3. The batch is acknowledged when the third node has it. It is stored only once.
    @Test func aRetriedBatchIsAcknowledgedOnlyWithAllCopies() throws {
        let (cluster, leader, client) = try begin()
        let lost = (leader + 1) % 3
        try client.send(.one(batch(0), to: "t"))
        cluster.turn()
        cluster.isolate(lost)
        cluster.run(milliseconds: 50)
        let answer: ProduceResponse = try client.receive()
        #expect(answer.partitions[0].errorCode == .notEnoughReplicasAfterAppend)
        #expect(end(cluster, leader) == 1)
        #expect(cluster.gateways[leader].metrics.notEnoughReplicasAfterAppend == 1)
        #expect(try client.produce(batch(0), to: "t").errorCode == .notEnoughReplicas)
        cluster.isolate(lost, false)
        cluster.cluster.network.refreshConnections()
        settle(cluster, withoutDiskOf: lost)
        for _ in 0..<20 {
            cluster.cluster.clock.advance(milliseconds: 10)
            for member in cluster.cluster.members { member.node?.tick() }
            settle(cluster, withoutDiskOf: lost)
        }
        try client.send(.one(batch(0), to: "t"))
        settle(cluster, withoutDiskOf: lost)
        #expect(client.connection.isSilent)
        cluster.run(milliseconds: 500)
        let again: ProduceResponse = try client.receive()
        #expect(again.partitions[0].errorCode == .none && again.partitions[0].baseOffset == 0)
        #expect(end(cluster, leader) == 1)
    }

    @Test func eachTopicHasItsOwnErrorCode() throws {
        let (cluster, leader, client) = try begin()
        var request = ProduceRequest(acks: -1, timeoutMs: 1000)
        for topic in ["t", "plain"] {
            let records = ByteSlice.batch([topic])
            request.append(topic: ByteSlice(utf8: topic), partitions: [.init(index: 0, records: records)])
        }
        try client.send(request)
        cluster.turn()
        cluster.isolate((leader + 1) % 3)
        cluster.run(milliseconds: 50)
        let answer: ProduceResponse = try client.receive()
        #expect(answer.partitions.map(\.errorCode) == [.notEnoughReplicasAfterAppend, .none])
        #expect(answer.partitions.map(\.baseOffset) == [-1, 0])
        #expect(cluster.gateways[leader].metrics.notEnoughReplicasAfterAppend == 1)
    }

    @Test func theClientsTimeoutEndsTheWait() throws {
        let (cluster, leader, client) = try begin()
        try client.send(.one(batch(0), to: "t", timeoutMs: 300))
        let slow = (leader + 1) % 3
        for _ in 0..<40 {
            settle(cluster, withoutDiskOf: slow)
            cluster.cluster.clock.advance(milliseconds: 10)
            for (position, member) in cluster.cluster.members.enumerated() {
                member.node?.tick()
                cluster.gateways[position].hub.tick()
            }
        }
        settle(cluster, withoutDiskOf: slow)
        let answer: ProduceResponse = try client.receive()
        #expect(answer.partitions[0].errorCode == .notEnoughReplicasAfterAppend)
        #expect(end(cluster, leader) == 1)
    }

    /// Only a leader knows which nodes have the record.
    @Test func aDeposedLeaderSendsTheProducerToItsSuccessor() throws {
        let (cluster, leader, client) = try begin()
        try client.send(.one(batch(0), to: "t"))
        settle(cluster, withoutDiskOf: (leader + 1) % 3)
        #expect(end(cluster, leader) == 1 && client.connection.isSilent)
        for other in [0, 1, 2] where other != leader {
            #expect(cluster.gateways[leader].node.replica.isLeader)
            cluster.isolate(other)
        }
        for _ in 0..<200 {
            settle(cluster, withoutDiskOf: (leader + 1) % 3)
            cluster.cluster.clock.advance(milliseconds: 10)
            for member in cluster.cluster.members { member.node?.tick() }
        }
        settle(cluster, withoutDiskOf: (leader + 1) % 3)
        #expect(!cluster.gateways[leader].node.replica.isLeader)
        let answer: ProduceResponse = try client.receive()
        #expect(answer.partitions[0].errorCode == .notLeaderOrFollower)
    }

    // MARK: Transactions

    /// Begins a transaction with a record in the topic "t".
    private func openTransaction(_ cluster: TestCluster, usesVersion2: Bool = false) throws -> TransactionClient {
        let producer = try TransactionClient(cluster)
        producer.usesVersion2 = usesVersion2
        try producer.initialize()
        if !usesVersion2 { try #require(try producer.add("t", [0]) == [.none]) }
        try #require(try producer.produce(["a"], to: "t") == .none)
        return producer
    }

    @Test func aCommitIsAcknowledgedWhenAllNodesHaveIt() throws {
        let (cluster, leader, _) = try begin()
        let producer = try openTransaction(cluster)
        try producer.client.send(producer.endRequest, version: 3)
        settle(cluster, withoutDiskOf: (leader + 1) % 3)
        #expect(end(cluster, leader) == 2 && producer.client.connection.isSilent)
        cluster.settle()
        #expect(try producer.client.receive(EndTxnResponse.self).errorCode == .none)
    }

    @Test(arguments: [false, true]) func noLeaderAcknowledgesACommitWithoutItsCopies(usesVersion2: Bool) throws {
        let (cluster, leader, _) = try begin()
        let (producer, lost) = (try openTransaction(cluster, usesVersion2: usesVersion2), (leader + 2) % 3)
        cluster.isolate(lost)
        for _ in 0..<2 { #expect(try producer.end(commits: true) == .coordinatorNotAvailable) }
        #expect(try producer.state == "CompleteCommit")
        producer.client = try cluster.connect(to: cluster.handOver())
        #expect(try producer.end(commits: true) == .coordinatorNotAvailable)
        cluster.isolate(lost, false)
        cluster.run(milliseconds: 1000)
        #expect(try producer.end(commits: true) == .none && producer.offsets("t") == [2, 2])
    }

    /// The cluster has room for four transactional ids.
    @Test func anIDIsEvictedOnlyWhenItsCommitHasItsCopies() throws {
        let (cluster, leader, _) = try begin { $0.limits[.transactions] = 6_000 }
        let (producer, lost) = (try openTransaction(cluster), (leader + 1) % 3)
        func takeIDs(_ numbers: Range<Int>) throws {
            for number in numbers {
                #expect(try TransactionClient(cluster, name: ByteString("job-\(number)")).initialize() == .none)
            }
        }
        cluster.isolate(lost)
        #expect(try producer.end(commits: true) == .coordinatorNotAvailable)
        try takeIDs(0..<8)
        #expect(try producer.end(commits: true) == .coordinatorNotAvailable)
        cluster.isolate(lost, false)
        cluster.run(milliseconds: 1000)
        try takeIDs(8..<16)
        #expect(cluster.gateways[leader].hub.broker.transaction(named: producer.name) == nil)
        #expect(try producer.end(commits: true) == .none)
    }

    @Test func aLowerSettingEndsTheWaitOfACommit() throws {
        let (cluster, leader, _) = try begin()
        let (producer, hub) = (try openTransaction(cluster), cluster.gateways[leader].hub)
        cluster.isolate((leader + 1) % 3)
        #expect(try producer.end(commits: true) == .coordinatorNotAvailable)
        let topic = try #require(hub.broker.topicNumber(named: "t"))
        let reset = Command.topics(.configure(topic: topic, changes: [], replacesAll: true))
        hub.submit([reset], for: hub.authorizer.nodePermissions) { _ in }
        cluster.settle()
        #expect(try producer.end(commits: true) == .none)
    }

    @Test func onlyTopicsWithRecordsCountForACommitUnlessItHasNone() throws {
        let (cluster, leader, _) = try begin()
        let producer = try openTransaction(cluster)
        cluster.isolate((leader + 1) % 3)
        #expect(try producer.end(commits: false) == .none, "an abort needs only a majority")
        try producer.initialize()
        #expect(try producer.add("t", [0]) + producer.add("plain", [0]) == [.none, .none])
        #expect(try producer.produce(["b"], to: "t") == .notEnoughReplicas)
        #expect(try producer.produce(["b"], to: "plain") == .none && producer.end(commits: true) == .none)
        #expect(try producer.add("t", [0]) == [.none] && producer.end(commits: true) == .coordinatorNotAvailable)
    }
}
