import HoldfastKafkaWire

/// A topic and the placement of its partitions.
public struct TopicDescription: Equatable, Sendable {
    /// Leader and replicas of one partition.
    public struct Partition: Equatable, Sendable {
        /// Number of the partition, from 0.
        public let number: Int32
        /// Broker id of the leader; nil while there is none.
        public let leader: Int32?
        /// Leader epoch, which grows with every leader change; -1 if unknown.
        public let leaderEpoch: Int32
        /// Ids of the brokers that hold a copy of the partition.
        public let replicas: [Int32]
        /// Ids of the replicas that keep up with the leader.
        public let inSyncReplicas: [Int32]
    }

    /// Name of the topic.
    public let name: String
    /// Topic id (KIP-516), as Kafka's tools print it: 22 characters of URL-safe Base64.
    public let id: String
    /// True for topics that the brokers write themselves, such as `__consumer_offsets`.
    public let isInternal: Bool
    /// All partitions of the topic.
    public let partitions: [Partition]

    init(_ name: String, _ topic: ClusterMetadata.Topic) {
        self.name = name
        id = topic.id.description
        isInternal = topic.isInternal
        partitions = topic.partitions.enumerated().map { number, partition in
            Partition(
                number: Int32(number), leader: partition.leader, leaderEpoch: partition.epoch,
                replicas: partition.replicas, inSyncReplicas: partition.inSync)
        }
    }
}

/// One setting in the result of `Admin.topicConfigs`.
public struct TopicConfig: Equatable, Sendable {
    /// Kafka's name of the setting, such as `retention.ms`.
    public let name: String
    /// Nil if the setting has no value, or if the value is secret.
    public let value: String?
    /// True if the topic uses the default value; false if a value was set for this topic.
    public let isDefault: Bool
}

/// Offsets that a partition stores: `start ..< end`. `end` is the offset after the last committed record.
public struct OffsetRange: Equatable, Sendable {
    /// First offset that is not deleted (the log start offset).
    public let start: Int64
    /// Offset after the last committed record (the high watermark).
    public let end: Int64

    /// Number of offsets. Compacted topics can have fewer records than offsets.
    public var count: Int64 { max(end - start, 0) }
}

/// Result of `Admin.describeCluster`.
public struct ClusterDescription: Equatable, Sendable {
    /// One node of the cluster.
    public struct Broker: Equatable, Sendable {
        /// Broker id, as the descriptions of partitions use it.
        public let id: Int32
        /// Address that the broker advertises to this client.
        public let address: BrokerAddress
    }

    /// Id of the cluster, for `ClientSettings.clusterID`; empty if the broker reports none.
    public let clusterID: String
    /// Broker id of the controller, which in Holdfast is the Raft leader. Nil during an election.
    public let controller: Int32?
    /// Brokers of the cluster, sorted by id.
    public let brokers: [Broker]
}
