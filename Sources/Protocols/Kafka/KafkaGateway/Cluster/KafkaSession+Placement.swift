import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts

/// Requests about the placement of partitions. They never move data, because every voter has every partition.
extension KafkaSession {
    func alterPartitionReassignments(_ header: KafkaRequestHeader, _ request: AlterPartitionReassignmentsRequest) {
        var response = AlterPartitionReassignmentsResponse.with(error: permissions.error(.alter)) {
            $0.allowReplicationFactorChange = request.allowReplicationFactorChange
        }
        if response.errorCode.isError { return respond(header, response) }
        var remaining = gateway.settings.maximumItemsPerRequest
        response.responses = request.topics.map { topic in
            let count = view.topic(named: topic.name, byClusterPermission: .alter)?.partitions.count ?? 0
            return topic.mapPartitions { partition in
                let index = partition.partitionIndex
                remaining -= 1
                if remaining < 0 { return .init(index, .tooManyItems) }
                guard (0..<count).contains(Int(index)) else { return .init(index, .unknownPartition) }
                return .init(index, refusal(ofPlacing: partition.replicas))
            }
        }
        respond(header, response)
    }

    private func refusal(ofPlacing replicas: [Int32]?) -> ApiError? {
        guard let replicas else {
            return ApiError(.noReassignmentInProgress, "partitions are never reassigned: every node has all of them")
        }
        return gateway.refusal(ofReplicas: [replicas])
    }

    func listPartitionReassignments(_ header: KafkaRequestHeader, _ request: ListPartitionReassignmentsRequest) {
        respond(header, ListPartitionReassignmentsResponse.with(error: permissions.error(.describe)))
    }

    func alterReplicaLogDirs(_ header: KafkaRequestHeader, _ request: AlterReplicaLogDirsRequest) {
        var remaining = gateway.settings.maximumItemsPerRequest
        let refusal = permissions.refusal(.alter)
        let topics = request.dirs.flatMap { directory in
            directory.topics.map { topic -> AlterReplicaLogDirsResponse.Topic in
                let count = view.topic(named: topic.name, byClusterPermission: .alter)?.partitions.count ?? 0
                return topic.mapPartitions { index in
                    remaining -= 1
                    let code: KafkaErrorCode =
                        if let refusal {
                            refusal
                        } else if remaining < 0 {
                            .policyViolation
                        } else if directory.path != gateway.settings.dataDirectory {
                            .logDirNotFound
                        } else {
                            (0..<count).contains(Int(index)) ? .none : .unknownTopicOrPartition
                        }
                    return .init(partitionIndex: index, errorCode: code)
                }
            }
        }
        respond(header, AlterReplicaLogDirsResponse.with { $0.topics = topics })
    }

    /// Describes the Raft group as if it were Kafka's metadata log, with log indexes as offsets.
    func describeQuorum(_ header: KafkaRequestHeader, _ request: DescribeQuorumRequest, frame: ByteSlice) {
        if let error = permissions.error(.describe) {
            return respond(header, DescribeQuorumResponse.with(error: error))
        }
        runOnLeader(header, frame: frame, timeoutMs: nil) { [gateway] call in
            var response = DescribeQuorumResponse()
            var remaining = gateway.settings.maximumItemsPerRequest
            response.topics = request.topics.map { topic in
                topic.mapPartitions { partition in
                    remaining -= 1
                    if remaining < 0 { return .failed(partition.partitionIndex, .tooManyItems) }
                    guard topic.name == "__cluster_metadata", partition.partitionIndex == 0 else {
                        return .failed(partition.partitionIndex, .unknownPartition)
                    }
                    return gateway.quorum
                }
            }
            let listener = call.link.client.listener
            let name = KafkaListener.kafkaName(of: listener.name) ?? listener.name
            response.nodes = gateway.brokers(by: listener).map { broker in
                let address = DescribeQuorumResponse.Listener.with {
                    $0.name = ByteString(name)
                    $0.host = broker.host
                    $0.port = UInt16(clamping: broker.port)
                }
                return .with {
                    $0.nodeId = broker.id
                    $0.listeners = [address]
                }
            }
            call.respond(response)
        } refusal: { call in
            call.respond(DescribeQuorumResponse.with(error: call.reason))
        }
    }

    /// Resource types: topic 2, broker 4, logger 8, client metrics 16, group 32. No resources of types 8 and 16 exist.
    func listConfigResources(_ header: KafkaRequestHeader, _ request: ListConfigResourcesRequest) {
        let known: [Int8] = [2, 4, 8, 16, 32]
        guard request.resourceTypes.allSatisfy(known.contains) else {
            return respond(header, ListConfigResourcesResponse.with { $0.errorCode = .unsupportedVersion })
        }
        if let refusal = permissions.refusal(.describeConfigs) {
            return respond(header, ListConfigResourcesResponse.with { $0.errorCode = refusal })
        }
        let requested = header.apiVersion == 0 ? [16] : request.resourceTypes.isEmpty ? known : request.resourceTypes
        let topics = requested.contains(2) ? view.topicNumbers : []
        let voters = requested.contains(4) ? gateway.voters : []
        let groups = requested.contains(32) ? view.configuredGroups ?? [] : []
        fill(reserve(holding: 0), header, from: 0..<topics.count + voters.count + groups.count) {
            [gateway, view] position -> ListConfigResourcesResponse.Resource? in
            let voter = position - topics.count
            let group = position - topics.count - voters.count
            if group >= 0 { return .init(resourceName: groups[group].name, resourceType: 32) }
            if voter >= 0 { return .init(resourceName: "\(gateway.brokerID(of: voters[voter]))", resourceType: 4) }
            let topic = view.topic(number: topics[position], byClusterPermission: .describeConfigs)
            return topic.map { .init(resourceName: $0.name, resourceType: 2) }
        } response: { configResources in
            ListConfigResourcesResponse.with { $0.configResources = configResources }
        } failure: { error in
            ListConfigResourcesResponse.with { $0.errorCode = error.code }
        }
    }
}

extension KafkaGateway {
    fileprivate var quorum: DescribeQuorumResponse.Partition {
        let status = node.status
        let now = hub.agreedMilliseconds
        func replica(_ member: NodeID) -> DescribeQuorumResponse.Replica {
            let isOwn = member == status.node
            let follower = status.followers.first { $0.node == member }
            let matched = follower?.matchedIndex ?? 0
            let behind: Int64? = isOwn ? 0 : follower.flatMap { $0.answers ? $0.lagMilliseconds : nil }
            return .with {
                $0.replicaId = brokerID(of: member)
                $0.directoryId = directory(of: member)
                $0.logEndOffset = Int64(clamping: isOwn ? status.lastIndex : matched) + 1
                $0.lastCaughtUpTimestamp = behind.map { now - $0 } ?? -1
            }
        }
        return .with {
            $0.leaderId = brokerID(of: status.node)
            $0.leaderEpoch = leaderEpoch
            $0.highWatermark = Int64(clamping: status.commitIndex) + 1
            $0.currentVoters = status.voters.sorted().map { replica($0) }
            $0.observers = status.learners.sorted().map { replica($0) }
        }
    }

    /// Id of the member's data directory; zero if the log does not have the id yet.
    private func directory(of member: NodeID) -> KafkaUUID {
        KafkaUUID(high: 0, low: node.replica.membership.configuration.record(of: member.rawValue).incarnation)
    }
}

extension DescribeQuorumResponse.Partition {
    fileprivate static func failed(_ index: Int32, _ refusal: ApiError) -> Self {
        .with(error: refusal) {
            $0.partitionIndex = index
            $0.leaderId = -1
            $0.leaderEpoch = -1
            $0.highWatermark = -1
        }
    }
}
