import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRocketMQWire

/// Describes consumer groups for operators.
extension RocketMQGateway {
    /// Maximum number of subscriptions that are shown of one member.
    private static let shownSubscriptions = 100

    package var groupsWithUnloggedMembers: [ByteString] { consumers.members.groupNames }

    package var groupConflicts: [GroupConflict] { consumers.members.conflicts.all }

    package func report(ofGroup name: ByteString) -> GroupReport? {
        guard GroupName.isValid(name) else { return nil }
        let view = hub.authorizer.nodePermissions.view
        let memberCount = consumers.members.members(of: name).count
        let offsets = view.offsets(ofGroup: name)
        let retries = view.topic(named: RocketMQTopic(retriesOf: name).storedName)
        let deadLetters = view.topic(named: RocketMQTopic(deadLettersOf: name).storedName)
        guard
            memberCount > 0 || retries != nil || deadLetters != nil
                || offsets.first?.metadata == CommittedOffset.permanentMetadata
        else { return nil }
        let due = retries.map { topic -> Int64 in
            topic.partitions.enumerated().reduce(0) { sum, partition in
                let (number, state) = partition
                let key = PartitionKey(topic: topic.number, partition: UInt32(number))
                let backlog = view.record(ofGroup: name)?.position(in: key)?.backlog(in: state)
                return sum + (backlog ?? state.endOffset - state.logStartOffset)
            }
        }
        return GroupReport(
            memberCount: memberCount, retries: due ?? 0,
            deadLetters: deadLetters.flatMap { view.recordCount(ofTopic: $0.number) } ?? 0,
            deadLetterTopic: deadLetters?.name)
    }

    package func members(ofGroup name: ByteString) -> [MemberReport] {
        consumers.members.members(of: name).map { member in
            let consumer = member.consumer
            let language = member.client.language.name
            return MemberReport(
                id: member.id, host: member.client.host, mode: "\(consumer.kind), \(consumer.model), \(language)",
                subscriptions: consumer.subscriptions.prefix(Self.shownSubscriptions).map { ($0.topic, $0.expression) })
        }
    }
}
