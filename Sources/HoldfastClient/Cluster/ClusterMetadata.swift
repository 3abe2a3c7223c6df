import HoldfastBytes
import HoldfastKafkaWire

/// Brokers, controller and topics of the cluster, from the metadata responses so far.
package struct ClusterMetadata {
    struct Partition {
        /// Broker id; nil while there is no leader.
        var leader: Int32?
        var epoch: Int32
        var replicas: [Int32]
        var inSync: [Int32]
    }

    struct Topic {
        var id: KafkaUUID
        var isInternal: Bool
        /// Partitions, indexed by partition number.
        var partitions: [Partition]
    }

    package private(set) var controller: Int32?
    package private(set) var brokers: [Int32: BrokerAddress] = [:]
    private(set) var topics: [String: Topic] = [:]

    /// Stores a response, and then throws the first error in it. A missing topic is retriable unless `isLastAttempt`.
    package mutating func update(_ response: MetadataResponse, isLastAttempt: Bool) throws(HoldfastError) {
        if response.errorCode.isError { throw .temporary("metadata: \(response.errorCode)") }
        if !response.brokers.isEmpty { brokers = [:] }
        for broker in response.brokers { add(broker.nodeId, broker.host.description, broker.port) }
        controller = response.controllerId >= 0 ? response.controllerId : nil
        for topic in response.topics {
            guard let name = topic.name, name.isPossibleTopic else { continue }
            if topic.errorCode == .unknownTopicOrPartition { topics[name.description] = nil }
            if topic.errorCode.isError { continue }
            topics[name.description] = merged(topic, with: topics[name.description])
        }
        for topic in response.topics {
            let name = topic.name ?? "?"
            if topic.errorCode == .unknownTopicOrPartition {
                // A broker without a leader may have missed the topic's creation.
                throw .unknownTopic(name.description, isRetriable: !isLastAttempt || controller == nil)
            }
            try topic.errorCode.check("topic '\(name)'")
        }
    }

    /// Throws if the topic is known, but has no such partition.
    func requirePartition(_ key: TopicPartition) throws(HoldfastError) {
        guard let count = topics[key.topic]?.partitions.count, !(0..<count).contains(Int(key.partition)) else { return }
        throw .init(.invalidArgument, "topic '\(key.topic)' has no partition \(key.partition), only 0 to \(count - 1)")
    }

    /// Converts a topic from a metadata response. Keeps a partition's known leader if the response has an older leader
    /// epoch, because an isolated broker may still report the former leader.
    private func merged(_ topic: MetadataResponse.Topic, with known: Topic?) -> Topic {
        var result = Topic(id: topic.topicId, isInternal: topic.isInternal, partitions: [])
        let sorted = topic.partitions.sorted { $0.partitionIndex < $1.partitionIndex }
        for (number, partition) in sorted.enumerated() where Int(partition.partitionIndex) == number {
            let leader = partition.leaderId >= 0 ? partition.leaderId : nil
            var next = Partition(
                leader: leader, epoch: partition.leaderEpoch, replicas: partition.replicaNodes,
                inSync: partition.isrNodes)
            if let known, known.id == topic.topicId, number < known.partitions.count {
                let before = known.partitions[number]
                if next.epoch >= 0 && next.epoch < before.epoch {
                    next.leader = before.leader
                    next.epoch = before.epoch
                }
            }
            result.partitions.append(next)
        }
        return result
    }

    mutating func add(_ node: Int32, _ host: String, _ port: Int32) {
        guard let port = UInt16(exactly: port), port > 0, (1...NameKind.host.maximumBytes).contains(host.utf8.count)
        else { return }
        brokers[node] = BrokerAddress(host: host, port: port)
    }

    /// Stores the leader hint from a response (KIP-951). Returns false and ignores the hint if its epoch is not newer,
    /// or if the leader's address is unknown.
    mutating func learn(leader: KafkaLeader, of topic: String, _ partition: Int32) -> Bool {
        guard leader.leaderId >= 0, brokers[leader.leaderId] != nil, var known = topics[topic],
            known.partitions.indices.contains(Int(partition)),
            leader.leaderEpoch > known.partitions[Int(partition)].epoch
        else { return false }
        known.partitions[Int(partition)].leader = leader.leaderId
        known.partitions[Int(partition)].epoch = leader.leaderEpoch
        topics[topic] = known
        return true
    }

    package func leader(of topic: String, _ partition: Int32) -> Int32? { find(topic, partition)?.leader }

    /// Epoch of the partition's leader; -1 if unknown.
    package func leaderEpoch(of key: TopicPartition) -> Int32 { find(key.topic, key.partition)?.epoch ?? -1 }

    private func find(_ topic: String, _ partition: Int32) -> Partition? {
        guard let known = topics[topic], known.partitions.indices.contains(Int(partition)) else { return nil }
        return known.partitions[Int(partition)]
    }
}

extension ByteString {
    /// Whether a topic can have this name from a response. The client ignores other names: it keeps topics as `String`,
    /// which needs quadratic time to compare a long run of accents.
    package var isPossibleTopic: Bool { count <= NameKind.resource.maximumBytes && allSatisfy { $0 < 0x80 } }
}
