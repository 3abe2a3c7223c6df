import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Fetch and ListOffsets for records in sealed segments, whose indexes are on disk.
struct SealedFetchTests {
    private func begin(nodes: Int = 1) throws -> (TestCluster, TestClient) {
        let cluster = try TestCluster.ready(nodes: nodes, node: TestCluster.sealsEarly)
        let client = try cluster.connect()
        try client.create("t", partitions: 2)
        return (cluster, client)
    }

    private func value(_ number: Int) -> String { "value \(number) " + String(repeating: "x", count: 700) }

    private func fill(_ cluster: TestCluster, _ client: TestClient, _ count: Int = 240) throws {
        for number in 0..<count {
            _ = try client.produce(
                .batch([value(number)], timestamp: Int64(1_000 + number)), to: "t", partition: Int32(number % 2))
            if number % 20 == 19 { cluster.run(milliseconds: 20) }
        }
        cluster.run(milliseconds: 100)
    }

    private func replica(_ cluster: TestCluster) throws -> Replica {
        cluster.gateways[try cluster.elect()].node.replica
    }

    @Test(.slow) func aConsumerFromTheBeginningGetsEverything() throws {
        let (cluster, client) = try begin()
        try fill(cluster, client)
        let size = try replica(cluster).broker.indexSize
        #expect(size.checkpoints > 10 && size.rows < 60)
        for partition in Int32(0)..<2 {
            var offset: Int64 = 0
            var found: [String] = []
            var fetches = 0
            while offset < 120 {
                let fetched = try client.fetch("t", partition: partition, from: offset)
                #expect(fetched.errorCode == .none)
                let records = try fetched.allRecords()
                let last = try #require(records.last, "a fetch must return records")
                found += try fetched.values()
                offset = last.offset + 1
                fetches += 1
            }
            #expect(found == stride(from: Int(partition), to: 240, by: 2).map(value))
            #expect(fetches < 40)
        }
        #expect(try replica(cluster).brokerMetrics.indexLookUps > 10)
    }

    /// `minBytes` is more than the topic has. A fetch that must read an index is answered without a wait for more.
    @Test(.slow) func aFetchOfOldRecordsDoesNotWait() throws {
        let (cluster, client) = try begin()
        try fill(cluster, client)
        var request = FetchRequest(maxWaitMs: 60_000, minBytes: 1 << 20, maxBytes: 4 << 20)
        request.append(
            topic: ByteSlice(utf8: "t"),
            partitions: [
                .init(index: 0, fetchOffset: 3, maxBytes: 1 << 20), .init(index: 1, fetchOffset: 40, maxBytes: 1 << 20),
            ])
        let response: FetchResponse = try client.call(request)
        #expect(response.partitions.map(\.errorCode) == [.none, .none])
        #expect(try response.partitions[0].values().first == value(6))
        #expect(try response.partitions[1].values().first == value(81))
    }

    @Test(.slow) func offsetsAreFoundByTimeInSealedSegments() throws {
        let (cluster, client) = try begin()
        try fill(cluster, client)
        let key = PartitionKey(topic: 0, partition: 1)
        for trimmed in [Int64(0), 5, 37, 119] {
            if trimmed > 0 {
                let waiter = IgnoringWaiter()
                _ = try replica(cluster).leader?.propose(
                    .records(.delete(key, before: trimmed)), waiter: waiter, ticket: 0)
                cluster.settle()
            }
            for wanted in stride(from: Int64(990), to: 1_250, by: 7) {
                let found = try client.offset(of: wanted, in: "t", partition: 1)
                let expected = (trimmed..<120).first { 1_000 + 2 * $0 + 1 >= wanted }
                #expect(found.errorCode == .none && found.offset == expected ?? -1, "time \(wanted), start \(trimmed)")
            }
            let largest = try client.offset(of: -3, in: "t", partition: 1)
            #expect(largest.offset == 119 && largest.timestamp == 1_239)
        }
    }

    /// The record with the largest timestamp is deleted, but its segment is not.
    @Test func deletedRecordsDoNotCountForTheLargestTimestamp() throws {
        let (cluster, client) = try begin()
        let timestamps: [Int64] = [5_000, 9_000] + (0..<100).map { 1_000 + $0 * 3 % 200 }
        for timestamp in timestamps {
            _ = try client.produce(.batch([value(1)], timestamp: timestamp), to: "t", partition: 1)
        }
        cluster.run(milliseconds: 200)
        let key = PartitionKey(topic: 0, partition: 1)
        for trimmed in 0..<Int64(5) {
            let waiter = IgnoringWaiter()
            _ = try replica(cluster).leader?.propose(.records(.delete(key, before: trimmed)), waiter: waiter, ticket: 0)
            cluster.settle()
            let rest = timestamps[Int(trimmed)...]
            let expected = rest.firstIndex(of: rest.max() ?? 0)
            let found = try client.offset(of: -3, in: "t", partition: 1)
            #expect(found.offset == expected.map { Int64($0) }, "start \(trimmed)")
        }
    }

    /// The records are deleted while the fetch reads the index, and their segment soon after.
    @Test(.slow, arguments: [0, 1, 2, 3, 5, 8]) func aDeletionDuringAFetchReturnsNoWrongRecords(_ steps: Int) throws {
        let (cluster, client) = try begin()
        try fill(cluster, client)
        let replica = try replica(cluster)
        let first = replica.log.firstIndex
        for _ in 0..<steps { cluster.cluster.step() }
        try client.send(.one("t", partition: 1, from: 10))
        let waiter = IgnoringWaiter()
        for partition in UInt32(0)..<2 {
            _ = replica.leader?.propose(
                .records(.delete(PartitionKey(topic: 0, partition: partition), before: 110)), waiter: waiter, ticket: 0)
        }
        for _ in 0..<steps { cluster.cluster.step() }
        cluster.settle()
        let answer = try client.receive(FetchResponse.self).partitions[0]
        switch answer.errorCode {
        case .none: #expect(try answer.values().first == value(21))
        // The records were found, and then deleted before they were read. The next fetch reports that.
        case .offsetOutOfRange, .kafkaStorageError: break
        default: Issue.record("unexpected error: \(answer.errorCode)")
        }
        let other = try cluster.connect()
        for number in 0..<45 { _ = try other.produce(.batch([value(number)]), to: "t", partition: 0) }
        cluster.run(milliseconds: 100)
        #expect(replica.log.firstIndex > first, "old segments must be deleted")
        #expect(try client.fetch("t", partition: 1, from: 10).errorCode == .offsetOutOfRange)
        #expect(try client.fetch("t", partition: 1, from: 110).values().first == value(221))
    }

    /// Bytes on disk change while the node runs, and the background check is off. The first fetch finds the damage. The
    /// node sends no damaged bytes, and repairs them. Damage beside the batch does not concern the fetch.
    @Test(.slow, arguments: [0, 100, 169, 177, 300]) func damagedBytesAreNotServed(_ position: Int) throws {
        let cluster = try TestCluster.ready(
            nodes: 3,
            node: {
                $0.cacheBytes = 2048
                $0.scrubInterval = .milliseconds(1 << 30)
            })
        let client = try cluster.connect()
        try client.create("t", partitions: 2)
        try fill(cluster, client, 120)
        let replica = try replica(cluster)
        let disk = cluster.cluster.members[try cluster.elect()].disk
        let damaged: UInt64 = 10
        let location = try #require(replica.log.location(of: damaged))
        // In the entry's header or table, or in the batch's base offset, leader epoch or record.
        disk.damage("group-0/00000000000000000001.log") {
            $0[Int(location.headerOffset) + position] ^= 1
        }
        var offset: Int64 = 0
        var found: [String] = []
        var refusals = 0
        while offset < 60 {
            let fetched = try client.fetch("t", partition: 0, from: offset)
            if fetched.errorCode == .kafkaStorageError {
                #expect(fetched.bytes.isEmpty)
                refusals += 1
                try #require(refusals < 100)
                cluster.run(milliseconds: 10)
                continue
            }
            found += try fetched.values()
            offset = try #require(try fetched.allRecords().last).offset + 1
        }
        #expect(found == stride(from: 0, to: 120, by: 2).map(value))
        guard position > 100 else { return #expect(refusals == 0) }
        #expect(refusals > 0 && replica.metrics.damagedEntries == 1 && replica.metrics.repairedEntries == 1)
    }

    /// The index is damaged, and the segment cannot be read to build it again. A later fetch succeeds.
    @Test(.slow) func anIndexThatCannotBeReadIsARetriableError() throws {
        let (cluster, client) = try begin()
        try fill(cluster, client)
        let disk = cluster.cluster.members[0].disk
        let name = try #require(try disk.list("group-0").map(\.name).first { $0.hasSuffix(".rows") })
        disk.damage("group-0/" + name) { $0[4] ^= 1 }
        disk.faults = Array(repeating: .init(operation: "read"), count: 5)
        #expect(try client.fetch("t", partition: 1, from: 0).errorCode == .kafkaStorageError)
        cluster.run(milliseconds: 11_000)
        #expect(try client.fetch("t", partition: 1, from: 0).values().first == value(1))
    }
}
