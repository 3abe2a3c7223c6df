import HoldfastBroker
import HoldfastBytes

/// The facts about a topic that a request needs to find its partition.
package struct TopicShape {
    package let number: UInt32
    package let partitionCount: Int
    package let isQueue: Bool
    package let isAutoDeleteQueue: Bool

    init?(_ number: UInt32, _ broker: Broker) {
        guard let count = broker.partitionCount(ofTopic: number) else { return nil }
        self.number = number
        partitionCount = count
        isQueue = broker.isQueue(topic: number) == true
        isAutoDeleteQueue = isQueue && broker.queue(ofTopic: number)?.declaration.isAutoDelete == true
    }
}

/// A group in a list whose entries are checked one by one, over several turns. Only a `BrokerView` reveals its name.
package struct ListedGroup {
    fileprivate let name: ByteString
}

/// The state that RocketMQ's requests read.
extension BrokerView {
    // MARK: Topics

    /// Like `hasTopic`, but false for an internal or exclusive queue. It tells a refused grant from a missing topic.
    package func hasNamedTopic(_ number: UInt32) -> Bool { broker.name(ofTopic: number) != nil }

    /// A client that may create the topic sees its shape, too. Its request to create the topic must be safe to retry.
    package func shape(ofTopic name: ByteString) -> TopicShape? {
        guard let number = topicNumber(named: name), sees(.topic, name) || permissions.allowCreating(topic: name) else {
            return nil
        }
        return TopicShape(number, broker)
    }

    /// Whether the topic is a FIFO topic; false unless the client sees its shape.
    package func isFIFO(topic name: ByteString) -> Bool {
        shape(ofTopic: name).map { broker.settings(ofTopic: $0.number).isFIFO } ?? false
    }

    /// Name and shape of a topic that the client may describe. This is cheap also for a topic that it may not see.
    package func describe(topic number: UInt32) -> (name: ByteString, shape: TopicShape)? {
        guard let name = broker.name(ofTopic: number), permissions.allow(.describe, .topic, name) else { return nil }
        return TopicShape(number, broker).map { (name, $0) }
    }

    package func recordCount(ofTopic number: UInt32) -> Int64? {
        sees(topic: number) ? broker.size(ofTopic: number).records : nil
    }

    /// See `Broker.missingSources`; nil unless the client may read `origin`, and so each of its sources.
    package func missingSources(of target: UInt32, forCopyFrom origin: ByteString) -> [ByteString]? {
        permissions.allow(.read, .topic, origin) ? broker.missingSources(of: target, forCopyFrom: origin) : nil
    }

    // MARK: Groups

    /// The groups that have positions. A group may occur more than once.
    package var listedGroups: [ListedGroup] {
        (broker.groupsWithOffsets(limit: .max) + broker.subscriptions.all.map(\.group)).map { ListedGroup(name: $0) }
    }

    /// Nil unless the client may describe the group.
    package func name(of group: ListedGroup) -> ByteString? {
        permissions.allow(.describe, .group, group.name) ? group.name : nil
    }

    package func locks(ofGroup name: ByteString) -> GroupLocks? {
        sees(.group, name) ? broker.locks(ofGroup: name) : nil
    }

    /// Locks of all groups; empty if any rule can limit the client.
    package var allLocks: [GroupLocks] { permissions.areUnlimited ? broker.allLocks : [] }
    /// Number of the locks in `allLocks`.
    package var lockCount: Int { permissions.areUnlimited ? broker.lockCount : 0 }
}
