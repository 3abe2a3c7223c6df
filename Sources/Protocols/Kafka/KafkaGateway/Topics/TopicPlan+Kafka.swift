import HoldfastAccess
import HoldfastBroker
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastOperations

extension TopicPlan {
    /// Validates one topic of a CreateTopics request.
    static func make(_ topic: CreateTopicsRequest.Topic, _ gateway: KafkaGateway) -> Result<TopicPlan, ApiError> {
        let count =
            topic.assignments.isEmpty
            ? (topic.numPartitions == -1 ? gateway.settings.defaultPartitions : Int(topic.numPartitions))
            : topic.assignments.count
        let configs = topic.configs.map { ConfigChange(name: $0.name, value: $0.value) }
        do {
            let plan = try gateway.hub.topics.planCreation(topic.name, partitions: count, configs: configs)
            return refusalOfPlacement(topic, gateway).map { .failure($0) } ?? .success(plan)
        } catch {
            return .failure(ApiError(error))
        }
    }

    /// Validates the partition count and replication factor; nil if they are valid. Any factor up to the number of
    /// voters is accepted but has no effect, because every voter has every partition.
    private static func refusalOfPlacement(_ topic: CreateTopicsRequest.Topic, _ gateway: KafkaGateway) -> ApiError? {
        guard topic.assignments.isEmpty else { return refusalOfAssignments(topic, gateway) }
        if topic.numPartitions != -1, topic.numPartitions < 1 {
            return ApiError(.invalidPartitions, "the number of partitions must be positive, or -1 for the default")
        }
        let factor = Int(topic.replicationFactor)
        if factor == -1 || (1...max(gateway.voters.count, 1)).contains(factor) { return nil }
        let message = "replication factor \(factor) is not between 1 and the number of brokers, \(gateway.voters.count)"
        return ApiError(.invalidReplicationFactor, message)
    }

    private static func refusalOfAssignments(_ topic: CreateTopicsRequest.Topic, _ gateway: KafkaGateway) -> ApiError? {
        if topic.numPartitions != -1 || topic.replicationFactor != -1 {
            return ApiError(.invalidRequest, "with replica assignments, both counts must be -1")
        }
        let indexes = topic.assignments.map(\.partitionIndex).sorted()
        if indexes != Array(0..<Int32(clamping: indexes.count)) {
            return ApiError(.invalidReplicaAssignment, "partitions must be numbered from 0 without gaps")
        }
        return gateway.refusal(ofReplicas: topic.assignments.map(\.brokerIds))
    }

    /// Settings of a topic that has none of its own, in the order of `ConfigCatalog.all`.
    static func defaultConfigs(_ view: BrokerView) -> [CreateTopicsResponse.Config] {
        TopicConfig.all(overrides: [], brokers: view.brokerConfigs).map { config in
            .with {
                $0.name = config.definition.name
                $0.value = config.definition.type.javaText(config.value)
                $0.configSource = config.source.rawValue
            }
        }
    }

    /// Response for the new topic. `validated`: the request was only checked, and no topic was created.
    /// `defaults` come from `defaultConfigs`, which is too slow to call for each of thousands of topics.
    func created(
        validated: Bool, _ gateway: KafkaGateway, defaults: [CreateTopicsResponse.Config]
    ) -> CreateTopicsResponse.Topic {
        var all = defaults
        for entry in configs {
            guard let position = ConfigCatalog.all.firstIndex(where: { $0.name == entry.name }) else { continue }
            all[position].value = ConfigCatalog.all[position].type.javaText(entry.value)
            all[position].configSource = ConfigSource.topic.rawValue
        }
        return .with {
            $0.name = name
            $0.topicId = validated ? .zero : KafkaUUID(id)
            $0.numPartitions = Int32(clamping: partitionCount)
            $0.replicationFactor = Int16(clamping: gateway.voters.count)
            $0.configs = all
        }
    }
}

extension KafkaGateway {
    /// Validates replica assignments: each list must name distinct, existing brokers. Returns nil if all lists are
    /// valid. The lists have no effect, because every voter has every partition.
    func refusal(ofReplicas lists: [[Int32]]) -> ApiError? {
        let known = voters.map(brokerID)
        for list in lists {
            if list.isEmpty { return ApiError(.invalidReplicaAssignment, "a list of replicas is empty") }
            if let other = list.first(where: { !known.contains($0) }) {
                return ApiError(.invalidReplicaAssignment, "there is no broker \(other), only \(known)")
            }
            if Set(list).count < list.count {
                return ApiError(.invalidReplicaAssignment, "a list of replicas names a broker twice")
            }
        }
        return nil
    }
}
