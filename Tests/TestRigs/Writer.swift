import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestSupport
import Testing

/// A producer without a protocol. It proposes to the leader and counts the outcomes.
final class Writer: CommitWaiter {
    private let cluster: SimulatedCluster
    private(set) var acknowledged = 0
    private(set) var unknown = 0
    private var topic: UInt32 = 0
    private var created: UInt32?
    private var name = "t"

    init(_ cluster: SimulatedCluster, topic name: ByteString = "t", configs: [ConfigEntry] = []) throws {
        self.cluster = cluster
        self.name = name.description
        try #require(cluster.run(until: { cluster.leader != nil }))
        try createTopic(configs: configs)
    }

    /// Continues the topic of another writer, in a copy of its cluster.
    init(_ cluster: SimulatedCluster, continuing other: Writer) {
        self.cluster = cluster
        topic = other.topic
    }

    var key: PartitionKey { PartitionKey(topic: topic, partition: 0) }

    func createTopic(configs: [ConfigEntry] = []) throws {
        created = nil
        let command = Command.topics(
            .create(
                name: ByteString(name),
                id: TopicID(high: name.utf8.reduce(0) { $0 + UInt64($1) }, low: UInt64(topic) + 1),
                partitionCount: 1, configs: configs))
        try propose(command)
        _ = cluster.run(until: { self.created != nil })
        topic = try #require(created)
    }

    func propose(_ command: Command) throws {
        let replica = try #require(cluster.leader?.node?.replica)
        guard case .appended = replica.leader?.propose(command, waiter: self, ticket: 1) else {
            Issue.record("the leader refused a proposal")
            return
        }
        cluster.settle()
    }

    func recreateTopic() throws {
        try propose(.topics(.delete(topic)))
        try createTopic()
    }

    func produce(_ value: String, at member: SimulatedCluster.Member? = nil) throws {
        try produce(batch: .batch([value], timestamp: 1_700_000_000_000), at: member)
    }

    func produce(batch: ByteSlice, at member: SimulatedCluster.Member? = nil) throws {
        let node = try #require((member ?? cluster.leader)?.node)
        let leader = try #require(node.replica.leader)
        let outcome = leader.admit(batch, to: key)
        guard case .accepted = outcome else {
            Issue.record("refused: \(String(describing: outcome))")
            return
        }
        leader.wait(for: leader.openEntryIndex, waiter: self, ticket: 0)
        node.endTurn()
    }

    /// Produces one record after the other, with 10 ms for each.
    func produce(_ values: [String]) throws {
        for value in values {
            try produce(value)
            cluster.run(milliseconds: 10)
        }
    }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        switch outcome {
        case .applied(.topicCreated(let number)): created = number
        case .applied(.produced(let rejected)): acknowledged += rejected.isEmpty ? 1 : 0
        case .applied: break
        case .unknown: unknown += 1
        }
    }

    func endOffset(at member: SimulatedCluster.Member) -> Int64? {
        member.node?.replica.broker.partition(key)?.endOffset
    }

    /// Locates stored batches in memory, or by the index of a segment.
    private func locate(
        _ key: PartitionKey, from offset: Int64, at replica: Replica, _ cluster: SimulatedCluster,
        into ranges: inout [StoredRange]
    ) throws {
        guard case .missing(let place) = replica.reader.locate(key, from: offset, maximumBytes: 1 << 30, into: &ranges)
        else {
            return
        }
        var loaded: OffsetIndex?
        replica.reader.loadOffsetIndex(key, at: place) { loaded = $0 }
        cluster.settle()
        let rows = try #require(loaded, "rows of offset \(offset), entry \(place.index) and on")
        _ = replica.reader.locate(key, from: offset, maximumBytes: 1 << 30, held: rows, into: &ranges)
    }

    /// The values of all records, in order.
    func readAll(at member: SimulatedCluster.Member, _ cluster: SimulatedCluster) throws -> [String] {
        let replica = try #require(member.node?.replica)
        let partition = try #require(replica.broker.partition(key))
        var ranges: [StoredRange] = []
        var next = partition.logStartOffset
        while next < partition.endOffset {
            try locate(key, from: next, at: replica, cluster, into: &ranges)
            next = try #require(ranges.last).nextOffset
        }
        var values: [String] = []
        for range in ranges {
            var bytes: ByteSlice?
            replica.reader.read(range) { bytes = $0 }
            cluster.settle()
            var rest = try #require(bytes)
            while !rest.isEmpty {
                let batch = rest.slice(0, try RecordBatch.framedHeader(rest).totalLength)
                rest = rest.dropFirst(batch.count)
                try RecordBatch.validateStored(batch)
                for record in try RecordBatch.allRecords(of: batch) { values.append(record.value?.text ?? "") }
            }
        }
        return values
    }
}
