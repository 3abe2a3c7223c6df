import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords

/// Copies changed offsets to the topic `__consumer_offsets` once a second, for tools that read them there. A new leader
/// copies all offsets again: it does not know what its predecessor has copied. Compaction removes duplicates.
/// A sweep over many offsets takes several ticks. The next sweep finds an offset that has moved meanwhile.
final class OffsetsPublisher {
    static let topic: ByteString = "__consumer_offsets"
    private static let interval = Duration.seconds(1)
    /// Size at which a batch is full, in bytes. The remaining offsets are copied a second later.
    private static let maximumBytes = 512 * 1024
    private static let itemsPerTick = 10_000

    private struct GroupPartition: Hashable {
        let group: ByteString
        let key: PartitionKey
    }

    private struct Published {
        let topic: ByteString
        let offset: CommittedOffset
    }

    /// Progress of a sweep: first forwards through the committed offsets, then backwards through `sources`.
    private struct Cursor {
        var group = 0
        /// Last partition of the group that the sweep has seen.
        var key: PartitionKey?
        var source = Int.max
    }

    private unowned let gateway: KafkaGateway
    private var published: [GroupPartition: Published] = [:]
    /// Keys of `published`.
    private var sources: [GroupPartition] = []
    private var cursor = Cursor()
    /// Time at which changed offsets are copied next.
    private var nextRun = Instant.zero

    init(gateway: KafkaGateway) { self.gateway = gateway }

    /// The node's own permissions: no client requests these copies, and no client may write them.
    private var permissions: Permissions { gateway.hub.authorizer.nodePermissions }

    func tick(now: Instant) {
        guard gateway.settings.publishesOffsets, gateway.hub.isActiveLeader else {
            published = [:]
            sources = []
            cursor = Cursor()
            return
        }
        guard now >= nextRun else { return }
        nextRun = now + Self.interval
        guard let number = permissions.view.topicNumber(named: Self.topic),
            let grant = permissions.grant(.write, onTopic: number)
        else {
            // If the creation of the topic fails, this method tries again a second later.
            return gateway.hub.submit([creation], for: permissions, by: .cluster) { _ in }
        }
        // An AMQP client may have declared a queue with this name. The copies could push its messages out.
        if grant.isOnQueue { return }
        if publish(to: PartitionKey(topic: number, partition: 0), with: grant) { nextRun = now }
    }

    private var creation: Command {
        .topics(
            .create(
                name: Self.topic, id: gateway.hub.topics.makeID(), partitionCount: 1,
                configs: [ConfigEntry(name: "cleanup.policy", value: "compact")]))
    }

    /// Copies the changes in the next part of the sweep. Returns true if the sweep should go on in the next tick.
    private func publish(to partition: PartitionKey, with grant: Grant) -> Bool {
        let view = permissions.view
        let time = gateway.hub.agreedMilliseconds
        let groups = view.committedOffsets
        var batch = RecordBatchBuilder()
        var next = cursor
        var changed = [(GroupPartition, Published)]()
        var removed = [Int]()
        next.source = min(next.source, sources.count)
        for _ in 0..<Self.itemsPerTick {
            if batch.byteCount >= Self.maximumBytes || next.group >= groups.count && next.source == 0 { break }
            if next.group >= groups.count {
                next.source -= 1
                let source = sources[next.source]
                guard view.offsets(ofGroup: source.group).offset(of: source.key) == nil, let old = published[source]
                else { continue }
                batch.append(key: Self.key(source, topic: old.topic), value: nil, timestamp: time)
                removed.append(next.source)
            } else {
                let offsets = groups[next.group].offsets
                let position = next.key.map { last in offsets.lowerBound { $0.key <= last } } ?? offsets.startIndex
                guard let offset = offsets.element(at: position) else {
                    next.group = next.group + 1
                    next.key = nil
                    continue
                }
                let source = GroupPartition(group: groups[next.group].name, key: offset.key)
                next.key = offset.key
                guard published[source]?.offset != offset, let topic = view.name(ofTopic: offset.key.topic)
                else { continue }
                batch.append(key: Self.key(source, topic: topic), value: Self.value(offset), timestamp: time)
                changed.append((source, Published(topic: topic, offset: offset)))
            }
        }
        let isFull = batch.byteCount >= Self.maximumBytes
        let isDone = next.group >= groups.count && next.source == 0
        if batch.recordCount > 0 {
            guard gateway.hub.batches.appendUnacknowledged(batch.finish(), to: partition, with: grant) else {
                return false
            }
        }
        for position in removed {
            sources.swapAt(position, sources.count - 1)
            published[sources.removeLast()] = nil
        }
        for (source, new) in changed where published.updateValue(new, forKey: source) == nil { sources.append(source) }
        cursor = isDone ? Cursor() : next
        return !isDone && !isFull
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
        writer.int32(max(offset.leaderEpoch, -1))
        writer.kafkaString(offset.metadata, flexible: false)
        writer.int64(offset.committedAt)
        return writer.finish()
    }
}
