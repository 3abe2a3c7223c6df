import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaGateway

/// Fetches of a client in the rack of a follower (KIP-392).
struct FollowerFetchTests {
    private let cluster: TestCluster
    private let leader: Int
    private let follower: Int
    private let producer: TestClient

    init() throws { try self.init(hasBucket: false) }

    private init(hasBucket: Bool) throws {
        cluster = try TestCluster(
            nodes: 3, racks: ["0", "1", "2"], hasBucket: hasBucket,
            node: {
                $0.tiering.minimumSegmentBytes = 1
                $0.tiering.checkInterval = .milliseconds(50)
            })
        leader = try cluster.elect()
        follower = (leader + 1) % 3
        producer = try cluster.connect()
        try producer.create("t")
        _ = try producer.produce(.batch(["a"]), to: "t")
        cluster.run(milliseconds: 1000)
    }

    private func fetch(
        at node: Int, _ topic: ByteString = "t", from offset: Int64 = 0, rack: Int? = nil,
        meanwhile: (() throws -> Void)? = nil
    ) throws -> FetchResponse.Partition {
        var request = FetchRequest.one(topic, from: offset, maxWaitMs: meanwhile == nil ? 0 : 60_000)
        (request.rackId, request.isolationLevel) = ("\(rack ?? follower)", 1)
        let client = try cluster.connect(to: node)
        try client.send(request)
        if let meanwhile { try meanwhile() } else { cluster.settle() }
        return try client.receive(FetchResponse.self).partitions[0]
    }

    private func redirects(_ result: FetchResponse.Partition, to node: Int) -> Bool {
        result.errorCode == .none && result.bytes.isEmpty && result.preferredReadReplica == node + 1
    }

    @Test func onlyTheFollowerInTheRackServes() throws {
        #expect(redirects(try fetch(at: leader), to: follower))
        #expect(try fetch(at: follower).values() == ["a"])
        for rack in [leader, 7] {
            #expect(try fetch(at: leader, rack: rack).values() == ["a"])
            #expect(try fetch(at: follower, rack: rack).errorCode == .notLeaderOrFollower)
        }
    }

    @Test(.slow) func theLeaderServesAConsumerThatKeepsReturning() throws {
        var request = FetchRequest.one("t", from: 0)
        request.rackId = "\(follower)"
        let served = try [0, 500, 500, 500, 500, 10_000].map { (pause: Int) -> Bool in
            cluster.run(milliseconds: pause)
            return try !producer.call(request, as: FetchResponse.self).partitions[0].bytes.isEmpty
        }
        #expect(served == [false, false, false, true, true, false])
    }

    @Test(.slow) func aFollowerServesRemoteRecordsAndLeavesThemToTheLeaderWhileItsDownloadsFail() throws {
        let rig = try Self(hasBucket: true)
        let bucket = try #require(rig.cluster.cluster.bucket)
        try rig.producer.create(
            "old", partitions: 1,
            configs: [
                .init(name: "remote.storage.enable", value: "true"), .init(name: "retention.ms", value: "-1"),
                .init(name: "local.retention.bytes", value: "1"),
            ])
        for value in ["a", "b"] { _ = try rig.producer.produce(.batch([value]), to: "old") }
        let replica = rig.cluster.gateways[rig.follower].node.replica
        for _ in 0..<200 where replica.broker.remoteUsage.bytes == 0 { rig.cluster.run(milliseconds: 100) }
        try #require(replica.broker.remoteUsage.bytes > 0)
        func fetchOld(from offset: Int64) throws -> FetchResponse.Partition {
            try rig.fetch(at: rig.follower, "old", from: offset) { rig.cluster.run(milliseconds: 200) }
        }
        bucket.faults.outage = .refused
        #expect(redirects(try fetchOld(from: 0), to: rig.leader))
        #expect(try fetchOld(from: 1).values() == ["b"])
        bucket.faults.outage = nil
        rig.cluster.run(milliseconds: 1_000)
        // This fetch repeats the download, but does not wait for it.
        #expect(redirects(try fetchOld(from: 0), to: rig.leader))
        #expect(try fetchOld(from: 0).values() == ["a"])
    }

    @Test(.slow) func onlyTheLeaderReportsErrors() throws {
        #expect(redirects(try fetch(at: follower, from: 5), to: leader))
        #expect(redirects(try fetch(at: follower, "missing"), to: leader))
        #expect(try fetch(at: leader, from: 5).errorCode == .offsetOutOfRange)
    }

    @Test(.slow) func aWaitingConsumerLearnsOfATransactionsEndWithoutAHeartbeat() throws {
        let writer = try TransactionClient(cluster)
        try writer.initialize()
        _ = try (writer.add("t", [0]), writer.produce(["b"], to: "t"))
        let woken = try fetch(at: follower, from: 1) {
            cluster.run(milliseconds: 300)
            _ = try writer.end(commits: false)
        }
        #expect(woken.abortedTransactions == [.init(producerId: writer.producer, firstOffset: 1)])
        #expect(try fetch(at: follower, from: 3) { _ = try producer.produce(.batch(["c"]), to: "t") }.values() == ["c"])
    }

    @Test(.slow) func aFollowerThatIsCutOffSendsConsumersBack() throws {
        cluster.isolate(follower)
        _ = try producer.produce(.batch(["b"]), to: "t")
        for _ in 0..<40 {
            let result = try fetch(at: follower, from: 2)
            #expect(redirects(result, to: leader) || result.errorCode == .notLeaderOrFollower)
            cluster.run(milliseconds: 100)
        }
        #expect(redirects(try fetch(at: follower), to: leader))
        #expect(try fetch(at: leader).values() == ["a", "b"])
        cluster.isolate(follower, false)
        cluster.run(milliseconds: 3000)
        #expect(redirects(try fetch(at: leader), to: follower))
    }

    @Test(.slow) func aFollowerWhoseDiskHangsSendsConsumersBack() throws {
        let nodes = cluster.cluster
        // The follower applies entries from memory, until the leader stops sending more.
        let entries = nodes.settings.raft.maximumInflightAppends + 10
        for tick in 0..<entries + 3500 / nodes.settings.tickMilliseconds {
            if tick < entries { try producer.send(.one(.batch(["b"]), to: "t")) }
            nodes.tick()
            for member in nodes.members where member.number != follower { while member.queue.runNext() {} }
            repeat { cluster.turn() } while nodes.network.deliverNext()
        }
        #expect(redirects(try fetch(at: follower, meanwhile: cluster.turn), to: leader))
        let last = try fetch(at: leader, from: Int64(entries))
        #expect(last.preferredReadReplica == -1)
        #expect(last.highWatermark == entries + 1)
        #expect(!last.bytes.isEmpty)
    }
}
