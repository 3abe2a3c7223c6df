import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaGateway

/// Copy of the committed offsets in the topic `__consumer_offsets` (setting `offsets-topic`).
struct OffsetsTopicTests {
    private static let topic: ByteString = "__consumer_offsets"

    private func commit(_ client: TestClient, _ group: ByteString, _ offset: Int64) throws {
        let response: OffsetCommitResponse = try client.call(
            OffsetCommitRequest(
                groupId: group,
                topics: [
                    .init(
                        name: "t",
                        partitions: [
                            .init(partitionIndex: 0, committedOffset: offset, committedMetadata: "note")
                        ])
                ]))
        #expect(response.topics[0].partitions[0].errorCode == .none)
    }

    /// Copied offsets as "group topic-partition=offset note". A delete marker is only "group topic-partition".
    private func published(_ client: TestClient, from offset: Int64 = 0) throws -> [String] {
        try client.fetch(Self.topic, from: offset).allRecords().map { record in
            var key = ByteReader(try #require(record.key))
            #expect(try key.int16() == 1)
            let group = try key.kafkaString(flexible: false)
            let place = "\(group) \(try key.kafkaString(flexible: false))-\(try key.int32())"
            try key.requireEnd()
            guard let bytes = record.value else { return place }
            var value = ByteReader(bytes)
            #expect(try value.int16() == 3)
            let offset = try value.int64()
            _ = try value.int32()
            let note = try value.kafkaString(flexible: false)
            #expect(try value.int64() > 0)
            try value.requireEnd()
            return "\(place)=\(offset) \(note)"
        }
    }

    /// The offsets are too large for one batch.
    @Test(.slow) func manyOffsetsAreCopiedInSeveralRounds() throws {
        let cluster = try TestCluster.ready(kafka: { $0.publishesOffsets = true })
        let client = try cluster.connect()
        try client.create("t", partitions: 400)
        let note = String(repeating: "n", count: 4000)
        let response: OffsetCommitResponse = try client.call(
            OffsetCommitRequest(
                groupId: "g",
                topics: [
                    .init(
                        name: "t",
                        partitions: (0..<400).map {
                            .init(partitionIndex: $0, committedOffset: 1, committedMetadata: ByteString(note))
                        })
                ]))
        #expect(response.topics[0].partitions.allSatisfy { $0.errorCode == .none })
        cluster.run(milliseconds: 6_000)
        #expect(try client.offset(of: -1, in: Self.topic).offset == 400)
    }

    @Test(.slow) func committedOffsetsAreCopiedToTheTopic() throws {
        let cluster = try TestCluster.ready(nodes: 3, kafka: { $0.publishesOffsets = true })
        let client = try cluster.connect()
        try client.create("t")
        try commit(client, "g", 5)
        try commit(client, "g", 6)
        cluster.run(milliseconds: 2_500)
        #expect(try published(client) == ["g t-0=6 note"])
        let metadata: MetadataResponse = try client.call(MetadataRequest(topics: nil))
        #expect(metadata.topics.filter(\.isInternal).map(\.name) == [Self.topic])
        #expect(try client.produce(.batch(["a"]), to: Self.topic).errorCode == .invalidTopicException)
        try commit(client, "h", 1)
        let deleted: DeleteGroupsResponse = try client.call(DeleteGroupsRequest(groupsNames: ["g"]))
        #expect(deleted.results[0].errorCode == .none)
        cluster.run(milliseconds: 1_100)
        #expect(try published(client, from: 1) == ["h t-0=1 note", "g t-0"])
        cluster.run(milliseconds: 2_500)
        #expect(try published(client, from: 3) == [])
        // The next leader does not know what its predecessor has copied, so it copies all offsets again.
        let old = try cluster.elect()
        cluster.isolate(old)
        cluster.run(milliseconds: 4_000)
        let leader = try #require(
            cluster.gateways.indices.first {
                $0 != old && cluster.gateways[$0].node.replica.leader != nil
            })
        #expect(try published(try cluster.connect(to: leader), from: 3) == ["h t-0=1 note"])
    }
}
