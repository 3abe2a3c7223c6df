import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts
import HoldfastRecords

/// Copies changed offsets to the topic `__consumer_offsets` once a second, for tools that read them there. A new leader
/// copies all offsets again: it does not know what its predecessor has copied. Compaction removes duplicates.
final class OffsetsPublisher {
    static let topic: ByteString = "__consumer_offsets"
    private static let interval = Duration.seconds(1)
    /// Size at which a batch is full, in bytes. The remaining offsets are copied a second later.
    private static let maximumBytes = 512 * 1024

    private struct GroupPartition: Hashable {
        let group: ByteString
        let key: PartitionKey
    }

    private struct Published {
        let topic: ByteString
        let offset: CommittedOffset
    }

    private unowned let gateway: KafkaGateway
    private var published: [GroupPartition: Published] = [:]
    /// Time at which changed offsets are copied next.
    private var nextRun = Instant.zero

    init(gateway: KafkaGateway) { self.gateway = gateway }

    func tick(now: Instant) {
        guard gateway.settings.publishesOffsets, gateway.replica.leader != nil else {
            published = [:]
            return
        }
        guard now >= nextRun else { return }
        nextRun = now + Self.interval
        guard let number = gateway.broker.topicNumber(named: Self.topic) else {
            // If the creation of the topic fails, this method tries again a second later.
            return gateway.hub.propose([creation], by: .cluster) { _ in }
        }
        publish(to: PartitionKey(topic: number, partition: 0))
    }

    private var creation: Command {
        .topics(
            .create(
                name: Self.topic, id: gateway.hub.topics.makeID(), partitionCount: 1,
                configs: [ConfigEntry(name: "cleanup.policy", value: "compact")]))
    }

    private func publish(to partition: PartitionKey) {
        let changes = changes()
        guard !changes.isEmpty else { return }
        var batch = RecordBatchBuilder()
        let time = gateway.node.clock.wallMilliseconds
        for (source, change) in changes where batch.byteCount < Self.maximumBytes {
            batch.append(
                key: Self.key(source, topic: change.topic), value: change.offset.map(Self.value), timestamp: time)
        }
        let count = batch.recordCount
        guard case .accepted = gateway.replica.leader?.admit(batch.finish(), to: partition) else { return }
        for (source, change) in changes.prefix(count) {
            published[source] = change.offset.map { Published(topic: change.topic, offset: $0) }
        }
    }

    /// Committed offsets that differ from the published ones. The offset is nil if it was deleted.
    private func changes() -> [(source: GroupPartition, change: (topic: ByteString, offset: CommittedOffset?))] {
        let broker = gateway.broker
        var changes: [(source: GroupPartition, change: (topic: ByteString, offset: CommittedOffset?))] = []
        var current = 0
        for group in broker.committedOffsets {
            for offset in group.offsets {
                guard let topic = broker.topic(number: offset.key.topic)?.name else { continue }
                current += 1
                let source = GroupPartition(group: group.name, key: offset.key)
                if published[source]?.offset == offset { continue }
                changes.append((source, (topic, offset)))
            }
        }
        let added = changes.count { published[$0.source] == nil }
        if published.count + added > current { changes += removals() }
        return changes
    }

    private func removals() -> [(source: GroupPartition, change: (topic: ByteString, offset: CommittedOffset?))] {
        let deleted = published.filter { source, _ in
            gateway.broker.offsets(ofGroup: source.group).offset(of: source.key) == nil
        }
        return deleted.sorted { ($0.key.group, $0.key.key) < ($1.key.group, $1.key.key) }.map {
            ($0.key, ($0.value.topic, nil))
        }
    }

    /// Record key in Kafka's format OffsetCommitKey, version 1.
    private static func key(_ source: GroupPartition, topic: ByteString) -> ByteSlice {
        var writer = ByteWriter()
        writer.int16(1)
        writer.kafkaString(source.group, flexible: false)
        writer.kafkaString(topic, flexible: false)
        writer.int32(Int32(source.key.partition))
        return writer.finish()
    }

    /// Record value in Kafka's format OffsetCommitValue, version 3.
    private static func value(_ offset: CommittedOffset) -> ByteSlice {
        var writer = ByteWriter()
        writer.int16(3)
        writer.int64(offset.offset)
        writer.int32(offset.leaderEpoch)
        writer.kafkaString(offset.metadata, flexible: false)
        writer.int64(offset.committedAt)
        return writer.finish()
    }
}
