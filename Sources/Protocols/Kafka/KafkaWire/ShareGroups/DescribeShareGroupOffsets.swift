import HoldfastBytes

/// Asks for the first unacknowledged offset and the lag of share groups.
package struct DescribeShareGroupOffsetsRequest: KafkaRequestBody {
    package static let apiKey = ApiKey.describeShareGroupOffsets

    package var groups: [ShareOffsetsQuery] = []
    /// Whether a partition without a delivery since the last reset gets `ImportExtensions.copiedEpoch`. It is a tagged
    /// field that only Holdfast has.
    package var showsCopies = false

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&groups)
        coder.field(&showsCopies, tag: ImportExtensions.tag, default: false)
    }
}

package struct ShareOffsetsQuery: KafkaStructure {
    package var groupId: ByteString = ""
    /// Partitions to describe; nil for all that the group reads.
    package var topics: [KafkaTopicIndexes]?

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&groupId)
        coder.field(&topics)
    }
}

package struct DescribeShareGroupOffsetsResponse: KafkaResponseBody {
    package static let apiKey = ApiKey.describeShareGroupOffsets

    package var throttleTimeMs: Int32 = 0
    package var groups: [ShareGroupOffsets] = []

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&groups)
    }
}

package struct ShareGroupOffsets: KafkaResult {
    package var groupId: ByteString = ""
    package var topics: [NamedShareTopic<SharePartitionOffset>] = []
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&groupId)
        coder.field(&topics)
        coder.field(&errorCode)
        coder.field(&errorMessage)
    }
}

package struct SharePartitionOffset: KafkaResult {
    package var index: Int32 = 0
    /// First offset that is not settled; -1 if the group does not read the partition.
    package var startOffset: Int64 = -1
    package var leaderEpoch: Int32 = -1
    /// Number of offsets that are not settled (KIP-1226); -1 if unknown.
    package var lag: Int64 = -1
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&index)
        coder.field(&startOffset)
        coder.field(&leaderEpoch)
        coder.field(&lag, from: 1)
        coder.field(&errorCode)
        coder.field(&errorMessage)
    }
}
