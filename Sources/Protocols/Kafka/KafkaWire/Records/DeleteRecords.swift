/// Deletes the records of partitions before an offset (KIP-107).
package struct DeleteRecordsRequest: KafkaRequestBody {
    package static let apiKey = ApiKey.deleteRecords

    package var topics: [Topic] = []
    package var timeoutMs: Int32 = 0

    package init() {}
    package init(topics: [Topic], timeoutMs: Int32) {
        self.topics = topics
        self.timeoutMs = timeoutMs
    }

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&topics)
        coder.field(&timeoutMs)
    }

    package typealias Topic = KafkaTopic<Partition>

    package struct Partition: KafkaStructure {
        package var partitionIndex: Int32 = 0
        /// First offset to keep; -1 deletes all committed records.
        package var offset: Int64 = 0
        /// Set by an import, whose request must have no effect after the cutover. Only Holdfast has this tagged field.
        package var checkpoint: Checkpoint?

        package init() {}
        package init(partitionIndex: Int32, offset: Int64, checkpoint: Checkpoint? = nil) {
            self.partitionIndex = partitionIndex
            self.offset = offset
            self.checkpoint = checkpoint
        }

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&partitionIndex)
            coder.field(&offset)
            coder.field(&checkpoint, tag: ImportExtensions.tag)
        }
    }

    /// Offset up to which an import has verified a partition, and the source's leader epoch there.
    package struct Checkpoint: KafkaStructure {
        package var topicId = KafkaUUID.zero
        /// -1 if the request deletes records. Otherwise it only stores this checkpoint.
        package var offset: Int64 = -1
        package var leaderEpoch: Int32 = -1

        package init() {}

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&topicId)
            coder.field(&offset)
            coder.field(&leaderEpoch)
        }
    }
}

package struct DeleteRecordsResponse: KafkaResponseBody {
    package static let apiKey = ApiKey.deleteRecords

    package var throttleTimeMs: Int32 = 0
    package var topics: [Topic] = []

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&topics)
    }

    package typealias Topic = KafkaTopic<Partition>

    package struct Partition: KafkaStructure {
        package var partitionIndex: Int32 = 0
        /// First offset that the partition still has; -1 on error.
        package var lowWatermark: Int64 = 0
        package var errorCode: KafkaErrorCode = .none

        package init() {}
        package init(partitionIndex: Int32, lowWatermark: Int64, errorCode: KafkaErrorCode = .none) {
            self.partitionIndex = partitionIndex
            self.lowWatermark = lowWatermark
            self.errorCode = errorCode
        }

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&partitionIndex)
            coder.field(&lowWatermark)
            coder.field(&errorCode)
        }
    }
}
