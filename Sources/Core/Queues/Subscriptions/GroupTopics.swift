import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRecords

/// Prepares the topics with a group's retries and dead letters. Such a topic takes a copy only after it has the
/// original's topic among its `Topic.sources`, which decide who may read it.
package struct GroupTopics {
    let context: QueueContext
    let log: QueueLog

    /// Partition for copies from the topic `origin`; nil if the topic `name` needs a call of `prepare` first.
    func target(_ name: ByteString, forCopyFrom origin: ByteString) -> PartitionKey? {
        context.charge(Steps.request)
        guard let topic = context.broker.topicNumber(named: name),
            context.broker.missingSources(of: topic, forCopyFrom: origin).isEmpty
        else { return nil }
        return PartitionKey(topic: topic, partition: 0)
    }

    /// Creates the topic if it is missing, and otherwise adds its missing sources.
    func prepare(
        _ name: ByteString, forCopyFrom origin: ByteString, group: ByteString, by user: Principal,
        _ reply: @escaping SubscriptionReply<Void>
    ) {
        if let topic = context.broker.topicNumber(named: name) {
            let missing = context.broker.missingSources(of: topic, forCopyFrom: origin)
            return addSources(missing, to: topic, group: group, by: user, reply)
        }
        let id = TopicID(high: context.environment.entropy.next() | 1, low: context.environment.entropy.next())
        propose(
            .create(name: name, id: id, partitionCount: 1, configs: TopicName.configs(ofGroupTopic: name)), by: user,
            reply)
    }

    /// The error is `objection` if the new sources would lock out an earlier user of the group.
    package func addSources(
        _ names: [ByteString], to topic: UInt32, group: ByteString, by user: Principal,
        _ reply: @escaping SubscriptionReply<Void>
    ) {
        context.charge(Steps.message * (context.broker.topic(number: topic)?.sources.count ?? 0))
        if let reason = context.environment.policy?.objection(toSources: names, of: topic, group: group, by: user) {
            return reply(.failure(.objection(reason)))
        }
        propose(.addSources(topic: topic, names: names), by: user, reply)
    }

    private func propose(_ command: TopicCommand, by user: Principal, _ reply: @escaping SubscriptionReply<Void>) {
        if case .refused(let error) = context.broker.preview(.topics(command)) {
            return reply(.failure(.refused(error)))
        }
        log.propose(.topics(command), by: user) { result in
            switch result {
            case .success, .failure(.broker(.topicExists)): reply(.success(()))
            case .failure(.broker(let error)): reply(.failure(.refused(error)))
            case .failure: reply(.failure(.notLeading))
            }
        }
    }
}
