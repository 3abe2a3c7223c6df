import HoldfastBytes
import HoldfastKafkaWire

/// One consumer group in the result of `Admin.listGroups`.
public struct GroupListing: Equatable, Sendable {
    /// Name of the group, which Kafka calls `group.id`.
    public let name: String
    /// "consumer" for a group of consumers; empty for a group that has only committed offsets.
    public let protocolType: String
    /// Kafka's name of the state: Stable, Empty, PreparingRebalance, CompletingRebalance or Reconciling.
    public let state: String
}

/// Result of `Admin.describeGroup`.
public struct GroupDescription: Equatable, Sendable {
    /// A consumer that has joined the group.
    public struct Member: Equatable, Sendable {
        /// Member id, which is unique in the group.
        public let id: String
        /// `group.instance.id` of a static member (KIP-345); nil for other members.
        public let instance: String?
        /// The consumer's `client.id`.
        public let client: String
        /// Address of the consumer, as the broker sees it.
        public let host: String
        /// Partitions assigned to the member. Empty during a rebalance, and for members that are not Kafka consumers.
        public let partitions: [TopicPartition]
    }

    /// Position of the group in one partition.
    public struct Progress: Equatable, Sendable {
        /// Partition that the offsets belong to.
        public let partition: TopicPartition
        /// Committed offset: the offset of the next record to read. Nil if the group has committed none.
        public let committed: Int64?
        /// End offset of the partition (its high watermark).
        public let end: Int64
        /// Number of stored records that the group has not finished; nil if the lag is simply `end` minus `committed`.
        var unsettled: Int64?

        /// Consumer lag: `end` minus `committed`, without deleted records. Nil if the group has committed no offset.
        public var lag: Int64? { unsettled ?? committed.map { max(end - $0, 0) } }
    }

    /// Name of the group, which Kafka calls `group.id`.
    public let name: String
    /// State of the group; see `GroupListing.state`.
    public let state: String
    /// Kind of the group; see `GroupListing.protocolType`.
    public let protocolType: String
    /// Name of the assignment strategy, such as "range". Empty during a rebalance.
    public let assignor: String
    /// Current members; empty if all consumers have stopped.
    public let members: [Member]
    /// Positions in the partitions that are assigned or have a committed offset, sorted by topic and partition.
    public let progress: [Progress]
}

/// One partition of a topic. Partitions are numbered from 0.
public struct TopicPartition: Hashable, Comparable, Sendable {
    /// Name of the topic.
    public let topic: String
    /// Number of the partition, from 0.
    public let partition: Int32

    /// Names a partition, without checking that it exists.
    public init(topic: String, partition: Int32) {
        self.topic = topic
        self.partition = partition
    }

    /// Orders by topic, and then by partition number.
    public static func < (left: TopicPartition, right: TopicPartition) -> Bool {
        (left.topic, left.partition) < (right.topic, right.partition)
    }
}

extension GroupDescription.Member {
    package init(_ member: DescribeGroupsResponse.Member) {
        id = member.memberId.description
        instance = member.groupInstanceId?.description
        client = member.clientId.description
        host = member.clientHost.description
        partitions = Self.partitions(of: member.memberAssignment)
    }

    package init(_ member: ConsumerGroupDescribeResponse.Member) {
        id = member.memberId.description
        instance = member.instanceId?.description
        client = member.clientId.description
        host = member.clientHost.description
        partitions = member.assignment.filter(\.topicName.isPossibleTopic).flatMap { topic in
            topic.partitions.map { TopicPartition(topic: topic.topicName.description, partition: $0) }
        }.sorted()
    }

    /// Decodes Kafka's ConsumerProtocolAssignment. Returns [] for the formats of members that are not Kafka consumers.
    /// Another client has written these bytes, and the broker does not check them.
    static func partitions(of assignment: ByteSlice) -> [TopicPartition] {
        do throws(DecodeError) {
            var reader = ByteReader(assignment)
            _ = try reader.int16()
            var found: [TopicPartition] = []
            for _ in 0..<(try reader.kafkaCount(flexible: false, minimumSize: 6)) {
                let topic = try reader.kafkaString(flexible: false)
                guard topic.isPossibleTopic else { return [] }
                for _ in 0..<(try reader.kafkaCount(flexible: false, minimumSize: 4)) {
                    found.append(TopicPartition(topic: topic.description, partition: try reader.int32()))
                }
            }
            return found.sorted()
        } catch {
            return []
        }
    }
}
