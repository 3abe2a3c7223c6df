import HoldfastBroker
import HoldfastBytes

/// The two grants that a consumer needs: to read a group, and to read a topic.
package struct ConsumerGrant {
    package let group: Grant
    package let topic: Grant

    package init(group: Grant, topic: Grant) {
        self.group = group
        self.topic = topic
    }

    package var permissions: Permissions { topic.permissions }

    /// Error unless the client may still read the group, and the topic with this number.
    package func refusal(onTopic number: UInt32) -> BrokerError? {
        group.refusal(.read, onGroup: group.name) ?? topic.refusal(.read, onTopic: number)
    }

    /// Whether the group has a subscription to the topic.
    package var isSubscribed: Bool {
        topic.topic.flatMap { permissions.broker.subscriptions.id(group: group.name, topic: $0) } != nil
    }
}

extension Permissions {
    /// Throws `unknownTopic` if there is no such topic, and `notAllowed` if the client lacks one of the two
    /// permissions.
    package func grantConsuming(topic number: UInt32, group name: ByteString) throws(BrokerError) -> ConsumerGrant {
        guard let group = grant(.read, .group, name) else { throw .notAllowed(.group) }
        guard let topic = grant(.read, onTopic: number) else {
            throw view.hasNamedTopic(number) ? .notAllowed(.topic) : .unknownTopic
        }
        return ConsumerGrant(group: group, topic: topic)
    }
}

/// State of a grant's resource. These members need no further check of the rules.
extension Grant {
    /// Nil if the resource is no topic that exists.
    package var shape: TopicShape? { topic.flatMap { TopicShape($0, permissions.broker) } }

    /// Committed offsets; empty if the resource is no group.
    package var groupOffsets: ChunkedArray<CommittedOffset> {
        type == .group ? permissions.broker.offsets(ofGroup: name) : ChunkedArray()
    }

    /// Nil unless the resource is a group with a position in the partition.
    package func position(in key: PartitionKey) -> GroupPosition? {
        type == .group ? permissions.broker.position(ofGroup: name, in: key) : nil
    }

    /// See `Broker.mayHaveStaleOffsets`. False if the resource is no group.
    package func mayHaveStaleOffsets(in key: PartitionKey) -> Bool {
        type == .group && permissions.broker.mayHaveStaleOffsets(group: name, in: key)
    }

    /// Nil unless the resource is a group with locks.
    package var groupLocks: GroupLocks? { type == .group ? permissions.broker.locks(ofGroup: name) : nil }

    /// Settings of the group for its RocketMQ consumers. The resource must be a group.
    package func rocketMQSettings(topics: [UInt32]) -> SubscriptionSettings {
        guard type == .group else { fatalError("a grant for a \(type) has no settings of a group") }
        return SubscriptionSettings(group: name, .rocketMQ, topics: topics, permissions.broker)
    }
}
