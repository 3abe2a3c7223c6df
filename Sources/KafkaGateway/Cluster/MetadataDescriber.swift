import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts

/// Builds the response to one Metadata request from this node's state at the time of the call.
struct MetadataDescriber {
    private let session: KafkaSession
    private let version: Int16
    private let request: MetadataRequest

    init(for session: KafkaSession, version: Int16, request: MetadataRequest) {
        self.session = session
        self.version = version
        self.request = request
    }

    private var gateway: KafkaGateway { session.gateway }
    private var rights: Rights { session.rights }

    /// Builds the response. `errors` has the error for each topic that could not be created. `isAuthoritative` is false
    /// if this node may lack topics; unknown topics then get a retriable error.
    func response(errors: [ByteString: KafkaErrorCode], isAuthoritative: Bool) -> MetadataResponse {
        var response = MetadataResponse(
            brokers: gateway.brokers(by: session.link.client.listener).filter(\.isOnline).map {
                .init(nodeId: $0.id, host: $0.host, port: $0.port, rack: $0.rack)
            },
            clusterId: "\(gateway.node.identity.cluster)", controllerId: gateway.controllerID,
            topics: topics(errors, isAuthoritative))
        if request.includeClusterAuthorizedOperations {
            response.clusterAuthorizedOperations = rights.clusterOperations
        }
        return response
    }

    private func topics(_ errors: [ByteString: KafkaErrorCode], _ isAuthoritative: Bool) -> [MetadataResponse.Topic] {
        let replicas = Replicas(gateway)
        guard let requested = request.topics else { return allTopics(replicas) }
        // Describe each topic once, as Kafka does. A request that repeats a large topic would cost too much.
        var named: Set<ByteString> = []
        var identified: Set<TopicID> = []
        var topics: [MetadataResponse.Topic] = []
        for topic in requested {
            if let name = topic.wantedName {
                guard named.insert(name).inserted else { continue }
                let error = errors[name] ?? (isAuthoritative ? .unknownTopicOrPartition : .leaderNotAvailable)
                topics.append(describe(named: name, error, replicas))
            } else {
                let id = TopicID(topic.topicId)
                guard identified.insert(id).inserted else { continue }
                topics.append(describe(id, isAuthoritative ? .unknownTopicId : .leaderNotAvailable, replicas))
            }
        }
        return topics
    }

    /// Describes all topics. There may be 100,000, so topics with the same partition count share one partition list.
    private func allTopics(_ replicas: Replicas) -> [MetadataResponse.Topic] {
        let (broker, rights) = (gateway.broker, rights)
        var lists: [Int: [MetadataResponse.Partition]] = [:]
        var topics: [MetadataResponse.Topic] = []
        topics.reserveCapacity(broker.topicNumbers.count)
        for number in broker.topicNumbers {
            guard let name = broker.name(ofTopic: number), rights.allow(.describe, .topic, name),
                let id = broker.topicID(ofTopic: number), let count = broker.partitionCount(ofTopic: number)
            else { continue }
            if lists[count] == nil { lists[count] = partitions(count, replicas) }
            topics.append(describe(name, id, lists[count] ?? []))
        }
        return topics
    }

    private func describe(
        named name: ByteString, _ error: KafkaErrorCode, _ replicas: Replicas
    ) -> MetadataResponse.Topic {
        if let refusal = rights.refusal(.describe, .topic, name) {
            return .init(errorCode: refusal, name: name, partitions: [])
        }
        if let topic = gateway.broker.topic(named: name) { return describe(topic, replicas) }
        let isLegal = TopicName.invalidReason(of: name) == nil
        return .init(errorCode: isLegal ? error : .invalidTopicException, name: name, partitions: [])
    }

    private func describe(_ id: TopicID, _ error: KafkaErrorCode, _ replicas: Replicas) -> MetadataResponse.Topic {
        if let topic = gateway.broker.topic(id: id) {
            guard let refusal = rights.refusal(.describe, .topic, topic.name) else { return describe(topic, replicas) }
            return .init(errorCode: refusal, name: nil, topicId: KafkaUUID(id), partitions: [])
        }
        return .init(errorCode: error, name: nil, topicId: KafkaUUID(id), partitions: [])
    }

    private func describe(_ topic: Topic, _ replicas: Replicas) -> MetadataResponse.Topic {
        describe(topic.name, topic.id, partitions(topic.partitions.count, replicas))
    }

    private func partitions(_ count: Int, _ replicas: Replicas) -> [MetadataResponse.Partition] {
        (0..<Int32(clamping: count)).map { index in
            MetadataResponse.Partition(
                errorCode: replicas.leader < 0 ? .leaderNotAvailable : .none, partitionIndex: index,
                leaderId: replicas.leader, leaderEpoch: replicas.leaderEpoch, replicaNodes: replicas.all,
                isrNodes: replicas.inSync, offlineReplicas: replicas.offline)
        }
    }

    private func describe(
        _ name: ByteString, _ id: TopicID, _ partitions: [MetadataResponse.Partition]
    ) -> MetadataResponse.Topic {
        .init(
            name: name, topicId: KafkaUUID(id), isInternal: InternalTopics.contains(name), partitions: partitions,
            topicAuthorizedOperations: request.includeTopicAuthorizedOperations
                ? rights.topicOperations(name) : Int32.min)
    }
}

/// Broker ids of the nodes that have copies of a partition. For every partition, these are all voters.
struct Replicas {
    /// Broker id of the leader; -1 if it is unknown.
    let leader: Int32
    /// Epoch of the current leader, or of the last one. Clients use it to recognise outdated metadata.
    let leaderEpoch: Int32
    let all: [Int32]
    let inSync: [Int32]
    let offline: [Int32]

    /// Takes the replica states from the leader's last report, so all nodes agree. Without a leader, none is in sync.
    init(_ gateway: KafkaGateway) {
        let voters = gateway.voters
        let status = gateway.replica.membership.voterStatus
        leader = gateway.currentLeader?.leaderId ?? -1
        leaderEpoch = gateway.currentLeader?.leaderEpoch ?? gateway.lastLeaderEpoch
        all = voters.map(gateway.brokerID)
        inSync = voters.filter { status?.outOfSync.contains($0) == false }.map(gateway.brokerID)
        offline = voters.filter { status?.offline.contains($0) == true }.map(gateway.brokerID)
    }
}
