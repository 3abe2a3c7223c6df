import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulator
import HoldfastTestSupport

extension FuzzTarget {
    /// Input: a record batch.
    static let deadLetters = FuzzTarget(
        "dead-letters", "a stored batch that a share consumer rejects, so that the leader reads and copies its records",
        budget: .decompression,
        seeds: {
            // The leader compares the name of this header with those that it adds, which is slow with `String`.
            let header = RecordHeader(name: ByteString(LongField.accents(100_000)), value: nil)
            let batch = sampleBatch(count: 4)
            return [batch, try batch.compressed(.lz4), .batch(keyed: [("k", "v")], headers: [header])]
        },
        run: { input in
            let cluster = try TestCluster.ready()
            let (client, member) = (try cluster.connect(), cluster.cluster.members[0])
            defer { cluster.cluster.crash(member, losesPower: false) }
            try client.create("t")
            cluster.run(milliseconds: 50)
            let joined: ShareGroupHeartbeatResponse = try client.call(
                ShareGroupHeartbeatRequest.with {
                    $0.groupId = "g"
                    $0.memberId = "m"
                    $0.subscribedTopicNames = ["t"]
                })
            guard let id = joined.content.assignment?.first?.topicId else { throw TestError("\(joined)") }
            guard try client.produce(input, to: "t").errorCode == .none else { return }
            var topics = [ShareTopic(topicId: id, partitions: [SharePartitionAcknowledgements()])]
            try client.send(
                ShareFetchRequest(
                    groupId: "g", memberId: "m", maxWaitMs: 30, minBytes: 1, maxRecords: 10, topics: topics))
            cluster.run(milliseconds: 100)
            let fetched: ShareFetchResponse = try client.receive()
            topics[0].partitions[0].batches = fetched.topics.flatMap(\.partitions).flatMap(\.acquiredRecords).map {
                .init(
                    firstOffset: $0.firstOffset, lastOffset: $0.lastOffset,
                    types: [ShareAcknowledgeType.reject.rawValue])
            }
            try client.send(
                ShareAcknowledgeRequest.with {
                    $0.groupId = "g"
                    $0.memberId = "m"
                    $0.shareSessionEpoch = 1
                    $0.topics = topics
                })
            cluster.run(milliseconds: 300)
            require(member.fault == nil, "no record stops a node: \(String(describing: member.fault))")
            client.disconnect()
        })
}
