import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire

/// Facts for the admin port, in the words that Kafka clients get.
extension KafkaGateway {
    /// Whether the brokers write the topic themselves.
    package func isInternal(_ topic: Topic) -> Bool { topic.name == OffsetsPublisher.topic }

    /// All settings of a topic. `fallback` is the value in force if the topic sets none.
    package func settings(of topic: Topic) -> [(definition: ConfigDefinition, value: String, fallback: String)] {
        TopicConfig.all(overrides: topic.overrides, brokers: broker.configs.brokers).map {
            ($0.definition, $0.value, $0.candidates[$0.source == .topic ? 1 : 0].value)
        }
    }

    /// Partitions that a classic member was given; none if the member is not a Kafka consumer.
    package func partitions(inAssignment bytes: ByteSlice) -> [PartitionKey] {
        do {
            return TopicCatalog(gateway: self).keys(try ConsumerProtocolAssignment(from: bytes).partitions)
        } catch {
            return []
        }
    }

    /// Kafka's name for the state of a group. Only the leader knows of a rebalance.
    package func state(of group: ConsumerGroup) -> String {
        coordinator.active(group.name)?.stateName ?? (group.memberCount == 0 ? "Empty" : "Stable")
    }
}
