import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire

/// Topics as the group coordinator needs them, from the state that this node has applied.
struct TopicCatalog {
    unowned let gateway: KafkaGateway
    /// The coordinator's view. A group's assignment does not depend on the permissions of the member that causes it.
    let view: BrokerView

    /// Value that changes with the topics, their partitions, and the access rules.
    struct Stamp: Equatable {
        let directory: DirectoryVersion
        let rulesChangedAt: UInt64
    }

    var stamp: Stamp { Stamp(directory: view.directoryVersion, rulesChangedAt: view.rulesChangedAt) }
    var checksPermissions: Bool { gateway.hub.settings.access.isEnforced }

    func find(_ name: ByteString) -> (number: UInt32, partitions: Int)? {
        guard let number = view.topicNumber(named: name) else { return nil }
        return view.partitionCount(ofTopic: number).map { (number, $0) }
    }

    func name(ofTopic number: UInt32) -> ByteString? { view.name(ofTopic: number) }
    func id(ofTopic number: UInt32) -> KafkaUUID? { view.topicID(ofTopic: number).map { KafkaUUID($0) } }

    /// Counts a failed comparison of a topic with a pattern.
    func countPatternFailure() { gateway.metrics.patternFailures += 1 }

    /// Keys of the partitions that a member of the consumer protocol names. Deleted topics are left out.
    func keys(_ topics: [KafkaTopicPartitions]) -> [PartitionKey] {
        topics.flatMap { topic -> [PartitionKey] in
            guard let number = view.topicNumber(id: TopicID(topic.topicId)) else { return [] }
            return topic.partitions.filter { $0 >= 0 }.map { PartitionKey(topic: number, partition: UInt32($0)) }
        }
    }

    /// Sorted keys of the partitions that a classic member names. Duplicates and missing partitions are left out.
    func keys(_ topics: [KafkaTopicIndexes]) -> [PartitionKey] {
        let keys = topics.flatMap { topic -> [PartitionKey] in
            guard let found = find(topic.name) else { return [] }
            return topic.partitions.filter { $0 >= 0 && $0 < found.partitions }.map {
                PartitionKey(topic: found.number, partition: UInt32($0))
            }
        }
        return Set(keys).sorted()
    }

    /// Sorted partitions grouped by topic name, for classic members. Deleted topics are left out.
    func named(_ keys: [PartitionKey]) -> [KafkaTopicIndexes] {
        byTopic(keys).compactMap { number, partitions in
            name(ofTopic: number).map { .init(name: $0, partitions: partitions) }
        }
    }

    /// Sorted partitions grouped by topic id, for members of the consumer protocol. Deleted topics are left out.
    func partitions(_ keys: [PartitionKey]) -> [KafkaTopicPartitions] {
        byTopic(keys).compactMap { number, partitions in
            view.topicID(ofTopic: number).map { .init(topicId: KafkaUUID($0), partitions: partitions) }
        }
    }

    func describe(_ keys: [PartitionKey]) -> [ConsumerGroupDescribeResponse.TopicPartitions] {
        byTopic(keys).compactMap { number, partitions in
            view.topic(number: number).map {
                .init(topicId: KafkaUUID($0.id), topicName: $0.name, partitions: partitions)
            }
        }
    }

    private func byTopic(_ keys: [PartitionKey]) -> [(number: UInt32, partitions: [Int32])] {
        var topics: [(number: UInt32, partitions: [Int32])] = []
        for key in keys {
            if topics.last?.number != key.topic { topics.append((key.topic, [])) }
            topics[topics.count - 1].partitions.append(Int32(key.partition))
        }
        return topics
    }
}
