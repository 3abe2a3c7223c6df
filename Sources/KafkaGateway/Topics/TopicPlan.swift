import HoldfastBroker
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts

/// Topic to be created, from a checked request.
struct TopicPlan {
    let name: String
    let id: TopicID
    let partitionCount: UInt32
    let configs: [ConfigEntry]

    var command: Command {
        .topics(.create(name: name, id: id, partitionCount: partitionCount, configs: configs))
    }

    static func make(_ topic: CreateTopicsRequest.Topic, _ gateway: KafkaGateway) -> Result<TopicPlan, Refusal> {
        if let fault = TopicName.fault(of: topic.name) {
            return .failure(Refusal(.invalidTopicName(topic.name, fault)))
        }
        if InternalTopics.contains(topic.name) { return .failure(InternalTopics.refusal) }
        // Answer without a command, so that repeated requests do not fill the log.
        if gateway.broker.topicNumber(named: topic.name) != nil {
            return .failure(Refusal(.topicExists(name: topic.name)))
        }
        if let refusal = refusalOfConfigs(topic) ?? refusalOfPlacement(topic, gateway) {
            return .failure(refusal)
        }
        let count = topic.assignments.isEmpty
            ? (topic.numPartitions == -1 ? gateway.settings.defaultPartitions : Int(topic.numPartitions))
            : topic.assignments.count
        return .success(TopicPlan(
            name: topic.name, id: gateway.newTopicID(), partitionCount: UInt32(clamping: count),
            configs: topic.configs.compactMap { config in
                config.value.map { ConfigEntry(name: config.name, value: ConfigCatalog.all.plain($0, of: config.name)) }
            }))
    }

    private static func refusalOfConfigs(_ topic: CreateTopicsRequest.Topic) -> Refusal? {
        var seen: Set<String> = []
        for config in topic.configs {
            if !seen.insert(config.name).inserted { return Refusal(.duplicateConfig(name: config.name)) }
            if let value = config.value {
                let plain = ConfigCatalog.all.plain(value, of: config.name)
                if let error = ConfigCatalog.refusal(of: config.name, value: plain) { return Refusal(error) }
            } else if ConfigCatalog.all.definition(of: config.name) == nil {
                return Refusal(.unknownConfig(name: config.name))
            }
        }
        return nil
    }

    /// Accepts any replication factor up to the number of voters, but each voter has every partition anyway.
    private static func refusalOfPlacement(_ topic: CreateTopicsRequest.Topic, _ gateway: KafkaGateway) -> Refusal? {
        guard topic.assignments.isEmpty else { return refusalOfAssignments(topic, gateway) }
        if topic.numPartitions != -1, topic.numPartitions < 1 {
            return Refusal(.invalidPartitions, "the number of partitions must be positive, or -1 for the default")
        }
        let factor = Int(topic.replicationFactor)
        if factor == -1 || (1...max(gateway.voters.count, 1)).contains(factor) { return nil }
        let words = "replication factor \(factor) is not between 1 and the number of brokers, \(gateway.voters.count)"
        return Refusal(.invalidReplicationFactor, words)
    }

    private static func refusalOfAssignments(_ topic: CreateTopicsRequest.Topic, _ gateway: KafkaGateway) -> Refusal? {
        if topic.numPartitions != -1 || topic.replicationFactor != -1 {
            return Refusal(.invalidRequest, "with replica assignments, both counts must be -1")
        }
        let indexes = topic.assignments.map(\.partitionIndex).sorted()
        if indexes != Array(0..<Int32(clamping: indexes.count)) {
            return Refusal(.invalidReplicaAssignment, "partitions must be numbered from 0 without gaps")
        }
        return gateway.refusal(ofReplicas: topic.assignments.map(\.brokerIds))
    }

    /// Response for the new topic. `validated`: the request was only checked, and no topic was created.
    func created(validated: Bool, _ gateway: KafkaGateway) -> CreateTopicsResponse.Topic {
        .init(
            name: name, topicId: validated ? .zero : KafkaUUID(id), errorMessage: nil,
            numPartitions: Int32(clamping: partitionCount), replicationFactor: Int16(clamping: gateway.voters.count),
            configs: TopicConfig.all(overrides: configs, brokers: gateway.broker.configs.brokers).map {
                .init(
                    name: $0.definition.name, value: $0.definition.type.javaText($0.value), readOnly: false,
                    configSource: $0.source.rawValue, isSensitive: false)
            })
    }
}

extension KafkaGateway {
    /// Each list must name distinct brokers. It has no effect, because every voter has every partition.
    func refusal(ofReplicas lists: [[Int32]]) -> Refusal? {
        let known = voters.map(brokerID)
        for list in lists {
            if list.isEmpty { return Refusal(.invalidReplicaAssignment, "a list of replicas is empty") }
            if let other = list.first(where: { !known.contains($0) }) {
                return Refusal(.invalidReplicaAssignment, "there is no broker \(other), only \(known)")
            }
            if Set(list).count < list.count {
                return Refusal(.invalidReplicaAssignment, "a list of replicas names a broker twice")
            }
        }
        return nil
    }

    /// Random id for a new topic. Its `high` is never 0, because Kafka reserves the ids 0 and 1.
    func newTopicID() -> TopicID {
        while true {
            let id = TopicID(high: node.entropy.next(), low: node.entropy.next())
            if id.high != 0 { return id }
        }
    }
}
