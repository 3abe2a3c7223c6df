import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

/// Tests the hub's operations through `NoteGateway`, which uses none of Kafka's types.
struct OperationTests {
    private let nodes: NoteCluster
    private let leader: Int
    private var follower: Int { (leader + 1) % 3 }

    init() throws {
        nodes = try NoteCluster()
        leader = try nodes.elect()
        try #require(nodes.ask("create memo", leader) == "created")
        nodes.cluster.run(milliseconds: 500)
    }

    private var permissions: Permissions { nodes.hubs[leader].authorizer.nodePermissions }

    private func crash(_ position: Int) { nodes.cluster.crash(nodes.cluster.members[position], losesPower: false) }

    private func configure(_ name: ByteString, _ value: ByteString?) -> [OperationError?] {
        var results: [OperationError?] = []
        nodes.hubs[leader].topics.configure("memo", [ConfigChange(name: name, value: value)], for: permissions) {
            results.append($0)
        }
        #expect(nodes.cluster.run(until: { !results.isEmpty }))
        return results
    }

    @Test func invalidChangesOfTopicsAreRefused() {
        #expect(nodes.ask("create memo", leader) == "\(OperationError.refused(.topicExists(name: "memo")))")
        #expect(nodes.ask("create a*b", leader).hasPrefix("refused"))
        #expect(nodes.ask("create __consumer_offsets", leader).hasPrefix("reservedTopic"))
        #expect(configure("colour", "red") == [.refused(.unknownConfig(name: "colour"))])
        #expect(configure("colour", nil) == [nil])
    }

    @Test func aTopicGrowsAndIsDeleted() {
        let hub = nodes.hubs[leader]
        var results: [OperationError?] = []
        hub.topics.addPartitions(to: "memo", total: 3, for: permissions) { results.append($0) }
        #expect(nodes.cluster.run(until: { results.count == 1 }))
        #expect(hub.broker.topic(named: "memo")?.partitions.count == 3)
        for count in 2...3 {
            hub.topics.delete("memo", for: permissions) { results.append($0) }
            #expect(nodes.cluster.run(until: { results.count == count }))
        }
        #expect(results == [nil, nil, .unknownTopic])
    }

    @Test func aMajorityAcknowledgesARecord() {
        #expect(nodes.ask("produce memo one", follower) == "relayed stored at 0")
        crash(follower)
        #expect(nodes.ask("produce memo two", leader) == "stored at 1")
    }

    @Test func noRecordIsAcknowledgedWithoutAMajority() throws {
        let hub = nodes.hubs[leader]
        let key = PartitionKey(topic: try #require(hub.broker.topicNumber(named: "memo")), partition: 0)
        for position in 0..<3 where position != leader { crash(position) }
        // The hub is called directly, because a `LeaderRequest` would already fail at its read barrier.
        var results: [Result<AppendedRecords, OperationError>] = []
        let before = hub.replica.view.flushedIndex
        let grant = try #require(permissions.grant(.write, .topic, "memo"))
        hub.partitions.append(noteBatch("one", hub), to: key, with: grant, level: .quorum) { results.append($0) }
        nodes.cluster.settle()
        #expect(hub.replica.view.flushedIndex > before && results.isEmpty)
        #expect(nodes.cluster.run(until: { !results.isEmpty }))
        #expect(results == [.failure(.notLeader)])
    }

    @Test(.slow) func aQuorumWriteNeedsTheCopiesThatTheTopicAsksFor() {
        #expect(configure("min.insync.replicas", "3") == [nil])
        #expect(nodes.ask("produce memo one", leader) == "stored at 0")
        crash(follower)
        nodes.cluster.run(milliseconds: 10_000)
        #expect(nodes.ask("produce memo two", leader) == "notEnoughReplicas")
    }

    @Test func aPollWakesOnARecord() {
        let polls = [leader, follower].map { nodes.send("poll memo 0 60000", to: $0) }
        nodes.cluster.run(milliseconds: 1000)
        #expect(polls.allSatisfy { $0.received.isEmpty })
        #expect(nodes.ask("produce memo one", leader) == "stored at 0")
        nodes.cluster.run(milliseconds: 500)
        #expect(polls.allSatisfy { $0.received == "1 batches, next 1\n" })
        #expect(nodes.ask("poll memo 0 60000", leader) == "1 batches, next 1")
    }

    @Test func aPollEndsAtItsDeadline() {
        let poll = nodes.send("poll memo 0 1000", to: leader)
        nodes.cluster.run(milliseconds: 900)
        #expect(poll.received.isEmpty)
        nodes.cluster.run(milliseconds: 200)
        #expect(poll.received == "0 batches, next 0\n")
    }

    @Test func committedOffsetsAreFetchedThroughAnyNode() {
        #expect(nodes.ask("fetch readers", leader) == "[]")
        #expect(nodes.ask("commit memo readers 7", leader) == "committed")
        #expect(nodes.ask("fetch readers", follower) == "relayed [7]")
        #expect(nodes.ask("commit missing readers 7", leader) == "\(OperationError.refused(.unknownPartition))")
    }

    @Test(.slow, arguments: [("", CommittedOffset.permanentMetadata.description), ("own", "own")])
    func aPermanentOffsetStaysSoUnlessACommitHasMetadata(given: String, stored: String) throws {
        let hub = nodes.hubs[leader]
        let key = PartitionKey(topic: try #require(hub.broker.topicNumber(named: "memo")), partition: 0)
        for (offset, metadata) in [(Int64(5), CommittedOffset.permanentMetadata), (2, ByteString(given))] {
            let committed = CommittedOffset(key: key, offset: offset, metadata: metadata)
            hub.offsets.commit([committed], group: "g", for: permissions) { _ in }
            nodes.cluster.run(milliseconds: 200)
        }
        #expect(hub.broker.offsets(ofGroup: "g").map { "\($0.offset) \($0.metadata)" } == ["2 \(stored)"])
    }

    @Test(.slow) func aWaitForAnEntryEndsWhenItIsAppliedOrAtTheDeadline() {
        let hub = nodes.hubs[follower]
        var results: [Bool] = []
        let (next, deadline) = (nodes.hubs[leader].replica.appliedIndex + 1, hub.now + .seconds(2))
        for index in [next + 1000, next] {
            hub.acknowledgements.whenApplied(index, deadline: deadline) { results.append($0) }
        }
        #expect(results.isEmpty)
        #expect(nodes.ask("produce memo one", leader) == "stored at 0")
        nodes.cluster.run(milliseconds: 500)
        #expect(results == [true])
        nodes.cluster.run(milliseconds: 2000)
        #expect(results == [true, false])
    }
}
