/// Asks for the partitions that are moving to other nodes (KIP-455).
package struct ListPartitionReassignmentsRequest: KafkaRequestBody {
    package static let apiKey = ApiKey.listPartitionReassignments

    package var timeoutMs: Int32 = 60000
    /// Requested topics; nil for all topics.
    package var topics: [Topic]?

    package init() {}
    package init(timeoutMs: Int32 = 60000, topics: [Topic]?) {
        self.timeoutMs = timeoutMs
        self.topics = topics
    }

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&timeoutMs)
        coder.field(&topics)
    }

    package typealias Topic = KafkaTopicIndexes
}

package struct ListPartitionReassignmentsResponse: KafkaResponseBody {
    package static let apiKey = ApiKey.listPartitionReassignments

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    package var topics: [Topic] = []

    package init() {}
    package init(
        throttleTimeMs: Int32 = 0, errorCode: KafkaErrorCode = .none, errorMessage: String? = nil, topics: [Topic]
    ) {
        self.throttleTimeMs = throttleTimeMs
        self.errorCode = errorCode
        self.errorMessage = errorMessage
        self.topics = topics
    }

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode)
        coder.field(&errorMessage)
        coder.field(&topics)
    }

    package struct Partition: KafkaStructure {
        package var partitionIndex: Int32 = 0
        package var replicas: [Int32] = []
        package var addingReplicas: [Int32] = []
        package var removingReplicas: [Int32] = []

        package init() {}
        package init(partitionIndex: Int32, replicas: [Int32], addingReplicas: [Int32], removingReplicas: [Int32]) {
            self.partitionIndex = partitionIndex
            self.replicas = replicas
            self.addingReplicas = addingReplicas
            self.removingReplicas = removingReplicas
        }

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&partitionIndex)
            coder.field(&replicas)
            coder.field(&addingReplicas)
            coder.field(&removingReplicas)
        }
    }

    package typealias Topic = KafkaTopic<Partition>
}
