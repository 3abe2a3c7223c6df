import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts

/// Builds the response to one Metadata request from this node's state.
struct MetadataDescriber {
    private let session: KafkaSession
    private let header: KafkaRequestHeader
    private let request: MetadataRequest

    init(for session: KafkaSession, _ header: KafkaRequestHeader, _ request: MetadataRequest) {
        self.session = session
        self.header = header
        self.request = request
    }

    private var gateway: KafkaGateway { session.gateway }
    private var permissions: Permissions { session.permissions }

    /// Builds the response. `errors` has the error for each topic that could not be created. `isAuthoritative` is false
    /// if this node may lack topics; unknown topics then get a retriable error.
    func respond(_ ticket: ResponseQueue.Ticket, errors: [ByteString: KafkaErrorCode], isAuthoritative: Bool) {
        let replicas = Replicas(gateway)
        guard let requested = request.topics else { return describeAll(ticket, replicas) }
        let response = makeResponse()
        session.fill(ticket, header, from: requested) { topic in
            guard let name = topic.wantedName else {
                return describe(
                    TopicID(topic.topicId), isAuthoritative ? .unknownTopicId : .leaderNotAvailable, replicas)
            }
            let error = errors[name] ?? (isAuthoritative ? .unknownTopicOrPartition : .leaderNotAvailable)
            return describe(named: name, error, replicas)
        } response: {
            response($0)
        } failure: { error in
            response(requested.map { .init(errorCode: error.code, name: $0.name, topicId: $0.topicId, partitions: []) })
        }
    }

    private func makeResponse() -> @Sendable ([MetadataResponse.Topic]) -> MetadataResponse {
        let head = MetadataResponse.with {
            $0.brokers = gateway.brokers(by: session.link.client.listener).filter(\.isOnline).map {
                .init(nodeId: $0.id, host: $0.host, port: $0.port, rack: $0.rack)
            }
            $0.clusterId = "\(gateway.node.identity.cluster)"
            $0.controllerId = gateway.controllerID
            $0.clusterAuthorizedOperations =
                request.includeClusterAuthorizedOperations ? permissions.clusterOperations : .min
        }
        return { topics in
            var response = head
            response.topics = topics
            return response
        }
    }

    /// Describes all topics. There may be 100,000, so topics with the same partition count share one partition list.
    private func describeAll(_ ticket: ResponseQueue.Ticket, _ replicas: Replicas) {
        var lists: [Int: [MetadataResponse.Partition]] = [:]
        let response = makeResponse()
        session.fill(ticket, header, from: permissions.view.topicNumbers) { number -> MetadataResponse.Topic? in
            guard let topic = permissions.view.summary(ofTopic: number, for: .describe) else { return nil }
            let count = topic.partitionCount
            if lists[count] == nil { lists[count] = partitions(count, replicas) }
            return describe(topic.name, topic.id, lists[count] ?? [])
        } response: {
            response($0)
        } failure: { _ in
            nil
        }
    }

    private func describe(
        named name: ByteString, _ error: KafkaErrorCode, _ replicas: Replicas
    ) -> MetadataResponse.Topic {
        if let refusal = permissions.refusal(.describe, .topic, name) {
            return .init(errorCode: refusal, name: name, partitions: [])
        }
        if let topic = permissions.view.topic(named: name) { return describe(topic, replicas) }
        let isLegal = TopicName.invalidReason(of: name) == nil
        return .init(errorCode: isLegal ? error : .invalidTopicException, name: name, partitions: [])
    }

    private func describe(_ id: TopicID, _ error: KafkaErrorCode, _ replicas: Replicas) -> MetadataResponse.Topic {
        guard let number = permissions.view.topicNumber(id: id) else {
            return .init(errorCode: error, name: nil, topicId: KafkaUUID(id), partitions: [])
        }
        guard permissions.grant(.describe, onTopic: number) != nil, let topic = permissions.view.topic(number: number)
        else {
            return .init(errorCode: .topicAuthorizationFailed, name: nil, topicId: KafkaUUID(id), partitions: [])
        }
        return describe(topic, replicas)
    }

    private func describe(_ topic: Topic, _ replicas: Replicas) -> MetadataResponse.Topic {
        describe(topic.name, topic.id, partitions(topic.partitions.count, replicas))
    }

    private func partitions(_ count: Int, _ replicas: Replicas) -> [MetadataResponse.Partition] {
        (0..<Int32(clamping: count)).map { index in
            MetadataResponse.Partition.with {
                $0.errorCode = replicas.leader < 0 ? .leaderNotAvailable : .none
                $0.partitionIndex = index
                $0.leaderId = replicas.leader
                $0.leaderEpoch = replicas.leaderEpoch
                $0.replicaNodes = replicas.all
                $0.isrNodes = replicas.inSync
                $0.offlineReplicas = replicas.offline
            }
        }
    }

    private func describe(
        _ name: ByteString, _ id: TopicID, _ partitions: [MetadataResponse.Partition]
    ) -> MetadataResponse.Topic {
        .init(
            name: name, topicId: KafkaUUID(id), isInternal: InternalTopics.contains(name), partitions: partitions,
            topicAuthorizedOperations: request.includeTopicAuthorizedOperations
                ? permissions.topicOperations(name) : Int32.min)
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
