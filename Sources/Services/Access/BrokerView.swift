import HoldfastBroker
import HoldfastBytes

/// The broker's state as one client may see it. A resource on which the client has no permission at all looks as if it
/// did not exist. A gateway still checks the exact permission of each request, because its protocol has a code for the
/// refusal.
package struct BrokerView {
    let permissions: Permissions

    fileprivate init(_ permissions: Permissions) { self.permissions = permissions }

    var broker: Broker { permissions.broker }

    func sees(_ type: AclResourceType, _ name: ByteString) -> Bool {
        permissions.allow(.describe, type, name) || AclOperation.allCases.contains { permissions.allow($0, type, name) }
    }

    func sees(topic: UInt32) -> Bool {
        permissions.areUnlimited || broker.name(ofTopic: topic).map { sees(.topic, $0) } ?? false
    }

    // MARK: Numbers of topics

    // These are not filtered. A number never reaches a client, and each use of it goes through a filter or a grant.

    package var topicNumbers: [UInt32] { broker.topicNumbers }
    package func topicNumbers(from name: ByteString) -> ArraySlice<UInt32> { broker.topicNumbers(from: name) }
    package func topicNumber(named name: ByteString) -> UInt32? { broker.topicNumber(named: name) }
    package func topicNumber(id: TopicID) -> UInt32? { broker.topicNumber(id: id) }
    package func hasTopic(_ number: UInt32) -> Bool { broker.hasTopic(number) }

    // MARK: Virtual hosts

    /// `VirtualHost.createdAt`; nil if the log has no such virtual host. This is not filtered: it reaches no client.
    package func creationIndex(ofVirtualHost name: ByteString) -> UInt64? { broker.virtualHosts[name]?.createdAt }

    // MARK: Topics

    package func topic(number: UInt32) -> Topic? { sees(topic: number) ? broker.topic(number: number) : nil }
    package func topic(named name: ByteString) -> Topic? { topicNumber(named: name).flatMap(topic(number:)) }
    package func name(ofTopic number: UInt32) -> ByteString? {
        sees(topic: number) ? broker.name(ofTopic: number) : nil
    }
    package func isQueue(topic number: UInt32) -> Bool? { sees(topic: number) ? broker.isQueue(topic: number) : nil }

    package func topicID(ofTopic number: UInt32) -> TopicID? {
        sees(topic: number) ? broker.topicID(ofTopic: number) : nil
    }

    package func partitionCount(ofTopic number: UInt32) -> Int? {
        sees(topic: number) ? broker.partitionCount(ofTopic: number) : nil
    }

    package func partition(_ key: PartitionKey) -> PartitionState? {
        sees(topic: key.topic) ? broker.partition(key) : nil
    }

    package func settings(ofTopic number: UInt32) -> TopicSettings? {
        sees(topic: number) ? broker.settings(ofTopic: number) : nil
    }

    // MARK: Groups

    package func group(named name: ByteString) -> ConsumerGroup? {
        sees(.group, name) ? broker.group(named: name) : nil
    }

    /// Committed offsets, sorted by partition. The names of their topics pass the filter of `name(ofTopic:)`.
    package func offsets(ofGroup name: ByteString) -> ChunkedArray<CommittedOffset> {
        let offsets = broker.offsets(ofGroup: name)
        return offsets.isEmpty || sees(.group, name) ? offsets : ChunkedArray()
    }

    /// Like `offsets(ofGroup:)`; see `Broker.nextOffsets`.
    package func nextOffsets(ofGroup name: ByteString) -> ChunkedArray<CommittedOffset> {
        sees(.group, name) ? broker.nextOffsets(ofGroup: name) : ChunkedArray()
    }

    package func record(ofGroup name: ByteString) -> GroupRecord? {
        sees(.group, name) ? broker.record(ofGroup: name) : nil
    }

    // MARK: Transactions

    package func transaction(named name: ByteString) -> Transaction? {
        sees(.transactionalID, name) ? broker.transaction(named: name) : nil
    }

    /// Whether the transactional id must be restored before its producer can use it.
    package func isEvicted(transaction name: ByteString) -> Bool {
        broker.owner(ofEvictedTransaction: name) != nil && sees(.transactionalID, name)
    }
}

extension Permissions {
    package var view: BrokerView { BrokerView(self) }
}
