import HoldfastBytes

/// Asks for the offsets that groups have stored. Versions below 8 have exactly one group.
package struct OffsetFetchRequest: KafkaRequestBody {
    package static let apiKey = ApiKey.offsetFetch

    package var groups: [Group] = [Group()]
    /// Whether to return an error instead of an offset that an open transaction may still change (KIP-447).
    package var requireStable = false
    /// Whether the response may have `ImportExtensions.copiedEpoch`. It is a tagged field that only Holdfast has.
    package var showsCopies = false

    package init() {}
    package init(groups: [Group], requireStable: Bool = false) {
        self.groups = groups
        self.requireStable = requireStable
    }

    /// Highest usable version. A request for all topics must use a version whose response has topic names, not ids. The
    /// same holds for a request that gives any topic by name.
    package var newestVersion: Int16 {
        let hasIDs = groups.allSatisfy { $0.topics?.allSatisfy { $0.topicId != nil } ?? false }
        return hasIDs ? SupportedApis[.offsetFetch].maximum : Topic.firstWithID - 1
    }

    package mutating func fields(_ coder: inout some KafkaCoder) {
        if coder.version < 8 {
            coder.field(&groups.only.groupId)
            coder.array(&groups.only.topics, nullable: coder.version >= 2)
        }
        coder.field(&groups, from: 8)
        coder.field(&requireStable, from: 7)
        coder.field(&showsCopies, tag: ImportExtensions.tag, default: false)
    }

    package struct Group: KafkaStructure {
        package var groupId: ByteString = ""
        /// Id of a consumer-protocol member (KIP-848); nil for other clients.
        package var memberId: ByteString?
        /// Epoch of a consumer-protocol member; -1 for other clients.
        package var memberEpoch: Int32 = -1
        /// Requested topics; nil for all topics that have offsets.
        package var topics: [Topic]?

        package init() {}
        package init(groupId: ByteString, memberId: ByteString? = nil, memberEpoch: Int32 = -1, topics: [Topic]?) {
            self.groupId = groupId
            self.memberId = memberId
            self.memberEpoch = memberEpoch
            self.topics = topics
        }

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&groupId)
            coder.field(&memberId, as: .member, from: 9)
            coder.field(&memberEpoch, from: 9)
            coder.field(&topics)
        }
    }

    package typealias Topic = KafkaOffsetTopic<Int32>
}

package struct OffsetFetchResponse: KafkaResponseBody {
    package static let apiKey = ApiKey.offsetFetch

    package var throttleTimeMs: Int32 = 0
    package var groups: [Group] = [Group()]

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&throttleTimeMs, from: 3)
        if coder.version < 8 {
            coder.field(&groups.only.topics)
            coder.field(&groups.only.errorCode, from: 2)
        }
        coder.field(&groups, from: 8)
    }

    package struct Group: KafkaStructure {
        /// Id of the group; empty below version 8.
        package var groupId: ByteString = ""
        package var topics: [Topic] = []
        /// Error of the whole group. Version 1 lacks this field, so each partition must carry the error.
        package var errorCode: KafkaErrorCode = .none

        package init() {}
        package init(groupId: ByteString, topics: [Topic], errorCode: KafkaErrorCode = .none) {
            self.groupId = groupId
            self.topics = topics
            self.errorCode = errorCode
        }

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&groupId)
            coder.field(&topics)
            coder.field(&errorCode)
        }
    }

    package typealias Topic = KafkaOffsetTopic<Partition>

    package struct Partition: KafkaStructure {
        package var partitionIndex: Int32 = 0
        /// Offset of the next record to read; -1 if none is stored.
        package var committedOffset: Int64 = -1
        /// Leader epoch of the last record read; -1 if unknown (KIP-320).
        package var committedLeaderEpoch: Int32 = -1
        /// Any text that the client has stored with the offset.
        package var metadata: ByteString?
        package var errorCode: KafkaErrorCode = .none

        package init() {}

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&partitionIndex)
            coder.field(&committedOffset)
            coder.field(&committedLeaderEpoch, from: 5)
            coder.field(&metadata)
            coder.field(&errorCode)
        }
    }
}
