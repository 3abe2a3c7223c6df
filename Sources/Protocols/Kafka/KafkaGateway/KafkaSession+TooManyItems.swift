import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode

extension KafkaSession {
    /// Refuses a request with a list above its limit. `body` has only the items up to that limit. Clients fail or retry
    /// the items that a response leaves out.
    func refuseForSize(_ header: KafkaRequestHeader, _ body: KafkaRequest.Body, frameBytes: Int) {
        link.note(.tooManyItems)
        if case .produce(var request) = body {
            complete(&request)
            return refuse(header, request, ApiError.tooManyItems.code)
        }
        // An item takes at least one byte of the frame.
        let ticket = reserve(holding: min(frameBytes, ListLimits.allGroups) * Self.bytesPerItem)
        replica.compute({
            var writer = ByteWriter()
            body.refusal(.tooManyItems)?
                .encodeFrame(into: &writer, version: header.apiVersion, correlationId: header.correlationId)
            return writer.finish()
        }) { [weak self] frame in self?.fill(ticket, [.memory(frame)]) }
    }
}

extension KafkaRequest.Body {
    /// Response that fails the whole request; nil for Produce, and for requests without lists.
    func refusal(_ error: ApiError) -> (any KafkaResponseBody)? {
        refusalOfWhole(error) ?? refusalOfNames(error) ?? refusalOfResources(error) ?? refusalOfPartitions(error)
    }

    /// Responses that have an error field for the whole request in all their versions.
    private func refusalOfWhole(_ error: ApiError) -> (any KafkaResponseBody)? {
        let heartbeat = ConsumerGroupHeartbeatResponse.with {
            $0.errorCode = error.code
            $0.errorMessage = error.message
        }
        return switch self {
        case .joinGroup: JoinGroupResponse.with { $0.errorCode = error.code }
        case .syncGroup: SyncGroupResponse.with { $0.errorCode = error.code }
        case .leaveGroup: LeaveGroupResponse.with { $0.errorCode = error.code }
        case .listGroups: ListGroupsResponse.with { $0.errorCode = error.code }
        case .offsetDelete: OffsetDeleteResponse.with { $0.errorCode = error.code }
        case .listTransactions: ListTransactionsResponse.with { $0.errorCode = error.code }
        case .listConfigResources: ListConfigResourcesResponse.with { $0.errorCode = error.code }
        case .consumerGroupHeartbeat: heartbeat
        case .shareGroupHeartbeat: ShareGroupHeartbeatResponse(heartbeat)
        case .shareFetch: ShareFetchResponse.with { $0.errorCode = .invalidRequest }
        case .shareAcknowledge: ShareAcknowledgeResponse.with { $0.errorCode = error.code }
        case .alterShareGroupOffsets: AlterShareGroupOffsetsResponse.with { $0.errorCode = error.code }
        case .deleteShareGroupOffsets: DeleteShareGroupOffsetsResponse.with(error: error)
        case .describeQuorum: DescribeQuorumResponse.with(error: error)
        case .describeClientQuotas: DescribeClientQuotasResponse.with(error: error)
        case .describeUserScramCredentials: DescribeUserScramCredentialsResponse.with(error: error)
        case .alterPartitionReassignments: AlterPartitionReassignmentsResponse.with(error: error)
        case .listPartitionReassignments: ListPartitionReassignmentsResponse.with(error: error)
        case .describeLogDirs:
            DescribeLogDirsResponse.with {
                $0.errorCode = error.code
                $0.results = [.with { $0.errorCode = error.code }]
            }
        default: nil
        }
    }

    /// Responses with one result for each group or transactional id.
    private func refusalOfNames(_ error: ApiError) -> (any KafkaResponseBody)? {
        func rows<Row: KafkaStructure>(
            _ names: [ByteString], _ name: WritableKeyPath<Row, ByteString>,
            _ code: WritableKeyPath<Row, KafkaErrorCode>
        ) -> [Row] {
            names.map {
                var row = Row()
                row[keyPath: name] = $0
                row[keyPath: code] = error.code
                return row
            }
        }
        return switch self {
        case .findCoordinator(let request):
            FindCoordinatorResponse.with { $0.coordinators = rows(request.coordinatorKeys, \.key, \.errorCode) }
        case .describeGroups(let request):
            DescribeGroupsResponse.with { $0.groups = rows(request.groups, \.groupId, \.errorCode) }
        case .deleteGroups(let request):
            DeleteGroupsResponse.with { $0.results = rows(request.groupsNames, \.groupId, \.errorCode) }
        case .consumerGroupDescribe(let request):
            ConsumerGroupDescribeResponse.with { $0.groups = rows(request.groupIds, \.groupId, \.errorCode) }
        case .shareGroupDescribe(let request):
            ShareGroupDescribeResponse.with { $0.groups = rows(request.groupIds, \.groupId, \.errorCode) }
        case .describeShareGroupOffsets(let request):
            DescribeShareGroupOffsetsResponse.with {
                $0.groups = rows(request.groups.map(\.groupId), \.groupId, \.errorCode)
            }
        case .describeTransactions(let request):
            DescribeTransactionsResponse.with {
                $0.transactionStates = rows(request.transactionalIds, \.transactionalId, \.errorCode)
            }
        case .offsetFetch(let request): request.failing(error.code, withPartitions: request.groups.count == 1)
        default: nil
        }
    }

    /// Responses with one result for each topic, setting, rule or user.
    private func refusalOfResources(_ error: ApiError) -> (any KafkaResponseBody)? {
        switch self {
        case .metadata(let request):
            MetadataResponse.with {
                $0.topics = (request.topics ?? []).map {
                    .init(errorCode: error.code, name: $0.name, topicId: $0.topicId, partitions: [])
                }
            }
        case .describeTopicPartitions(let request): request.failing(error.code)
        case .createTopics(let request):
            CreateTopicsResponse.with { $0.topics = request.topics.map { KafkaSession.refused($0.name, error) } }
        case .deleteTopics(let request):
            DeleteTopicsResponse.with { $0.responses = request.topics.map { KafkaSession.refused($0, error) } }
        case .createPartitions(let request):
            CreatePartitionsResponse.with { $0.results = request.topics.map { .init($0.name, error) } }
        case .describeConfigs(let request):
            DescribeConfigsResponse.with { $0.results = request.resources.map { ConfigDescriber.refused($0, error) } }
        case .alterConfigs(let request): request.response { _ in error }
        case .incrementalAlterConfigs(let request): request.response { _ in error }
        case .alterClientQuotas(let request): request.response { _ in error }
        case .createAcls(let request):
            CreateAclsResponse.with { $0.results = request.creations.map { _ in .with(error: error) } }
        case .deleteAcls(let request):
            DeleteAclsResponse.with { $0.filterResults = request.filters.map { _ in .with(error: error) } }
        case .alterUserScramCredentials(let request):
            AlterUserScramCredentialsResponse.with {
                let users = request.deletions.map(\.name) + request.upsertions.map(\.name)
                $0.results = users.uniqued { $0 }.map { .init($0, error) }
            }
        default: nil
        }
    }

    /// Responses with one result for each partition.
    private func refusalOfPartitions(_ error: ApiError) -> (any KafkaResponseBody)? {
        let code = error.code
        return switch self {
        case .fetch(let request):
            FetchResponse.with { response in
                for topic in request.topics {
                    let partitions = request.partitions[topic.partitions].map {
                        FetchResponse.Partition(
                            index: $0.index, errorCode: code, highWatermark: -1, records: .inline(.empty))
                    }
                    response.append(topic: topic.name, id: topic.id, partitions: partitions)
                }
                // The changes to a session are lost, so the client must start again with a full fetch.
                if request.sessionId != 0 { response.errorCode = .fetchSessionIdNotFound }
            }
        case .listOffsets(let request): OffsetLookup.failing(request, code)
        case .offsetForLeaderEpoch(let request): request.failing(code)
        case .deleteRecords(let request): DeleteRecordsResponse(failing: request, code)
        case .offsetCommit(let request): request.response(request.topics.flatMap { $0.partitions.map { _ in code } })
        case .txnOffsetCommit(let request):
            TxnOffsetCommitResponse.with {
                $0.topics = request.topics.map {
                    $0.mapPartitions { .init(partitionIndex: $0.partitionIndex, errorCode: code) }
                }
            }
        case .addPartitionsToTxn(let request):
            AddPartitionsToTxnResponse.with { $0.topics = request.topics.map { $0.failing(code) } }
        case .alterReplicaLogDirs(let request):
            AlterReplicaLogDirsResponse.with { $0.topics = request.dirs.flatMap(\.topics).map { $0.failing(code) } }
        case .writeTxnMarkers(let request): request.response(code)
        case .describeProducers(let request): request.failing(error)
        case .electLeaders(let request): request.failing(error)
        default: nil
        }
    }
}

extension KafkaTopicIndexes {
    fileprivate func failing(_ code: KafkaErrorCode) -> KafkaTopic<KafkaPartitionCode> {
        mapPartitions { KafkaPartitionCode(partitionIndex: $0, errorCode: code) }
    }
}
