import HoldfastBytes

/// One decoded request. Records, and strings that are slices, refer to the frame and keep it in memory.
package struct KafkaRequest: Equatable, Sendable {
    package enum Body: Equatable, Sendable {
        case produce(ProduceRequest)
        case fetch(FetchRequest)
        case listOffsets(ListOffsetsRequest)
        case metadata(MetadataRequest)
        case offsetCommit(OffsetCommitRequest)
        case offsetFetch(OffsetFetchRequest)
        case findCoordinator(FindCoordinatorRequest)
        case joinGroup(JoinGroupRequest)
        case heartbeat(HeartbeatRequest)
        case leaveGroup(LeaveGroupRequest)
        case syncGroup(SyncGroupRequest)
        case describeGroups(DescribeGroupsRequest)
        case listGroups(ListGroupsRequest)
        case saslHandshake(SaslHandshakeRequest)
        case apiVersions(ApiVersionsRequest)
        case createTopics(CreateTopicsRequest)
        case deleteTopics(DeleteTopicsRequest)
        case deleteRecords(DeleteRecordsRequest)
        case initProducerId(InitProducerIdRequest)
        case offsetForLeaderEpoch(OffsetForLeaderEpochRequest)
        case addPartitionsToTxn(AddPartitionsToTxnRequest)
        case addOffsetsToTxn(AddOffsetsToTxnRequest)
        case endTxn(EndTxnRequest)
        case writeTxnMarkers(WriteTxnMarkersRequest)
        case txnOffsetCommit(TxnOffsetCommitRequest)
        case describeAcls(DescribeAclsRequest)
        case createAcls(CreateAclsRequest)
        case deleteAcls(DeleteAclsRequest)
        case describeConfigs(DescribeConfigsRequest)
        case alterConfigs(AlterConfigsRequest)
        case alterReplicaLogDirs(AlterReplicaLogDirsRequest)
        case describeLogDirs(DescribeLogDirsRequest)
        case saslAuthenticate(SaslAuthenticateRequest)
        case createPartitions(CreatePartitionsRequest)
        case deleteGroups(DeleteGroupsRequest)
        case electLeaders(ElectLeadersRequest)
        case incrementalAlterConfigs(IncrementalAlterConfigsRequest)
        case alterPartitionReassignments(AlterPartitionReassignmentsRequest)
        case listPartitionReassignments(ListPartitionReassignmentsRequest)
        case offsetDelete(OffsetDeleteRequest)
        case describeClientQuotas(DescribeClientQuotasRequest)
        case alterClientQuotas(AlterClientQuotasRequest)
        case describeUserScramCredentials(DescribeUserScramCredentialsRequest)
        case alterUserScramCredentials(AlterUserScramCredentialsRequest)
        case describeQuorum(DescribeQuorumRequest)
        case describeCluster(DescribeClusterRequest)
        case describeProducers(DescribeProducersRequest)
        case describeTransactions(DescribeTransactionsRequest)
        case listTransactions(ListTransactionsRequest)
        case consumerGroupHeartbeat(ConsumerGroupHeartbeatRequest)
        case consumerGroupDescribe(ConsumerGroupDescribeRequest)
        case listConfigResources(ListConfigResourcesRequest)
        case describeTopicPartitions(DescribeTopicPartitionsRequest)
        case shareGroupHeartbeat(ShareGroupHeartbeatRequest)
        case shareGroupDescribe(ShareGroupDescribeRequest)
        case shareFetch(ShareFetchRequest)
        case shareAcknowledge(ShareAcknowledgeRequest)
        case describeShareGroupOffsets(DescribeShareGroupOffsetsRequest)
        case alterShareGroupOffsets(AlterShareGroupOffsetsRequest)
        case deleteShareGroupOffsets(DeleteShareGroupOffsetsRequest)
    }

    package let header: KafkaRequestHeader
    package var body: Body
    /// Number of elements in all lists of the request, as the client has sent them. Eight producer ids count as one.
    package var itemCount = 0

    /// Decodes one frame, without its length prefix. Ignores bytes after the last field, as Kafka does: librdkafka 2.16
    /// sends three extra bytes when it asks for the metadata of all topics.
    package static func decode(frame: ByteSlice) throws(KafkaRequestError) -> KafkaRequest {
        var reader = ByteReader(frame)
        let header = try KafkaRequestHeader(from: &reader)
        var isComplete = true
        var body: Body
        do {
            body = try Body(header.apiKey, &reader, version: header.apiVersion, fits: &isComplete)
        } catch { throw .malformedBody(header, error) }
        guard isComplete else { throw .tooManyItems(header, body) }
        var itemCount = Int.max - reader.remainingElements
        if case .listTransactions(let request) = body { itemCount -= request.producerIdFilters.count / 8 * 7 }
        body.normalize()
        return KafkaRequest(header: header, body: body, itemCount: itemCount)
    }

    /// Like `decode`, for the most frequent request. It uses the memory of the empty `body`, so it need not allocate.
    /// Returns nil if the frame is no Produce request.
    package static func decodeProduce(
        frame: ByteSlice, into body: inout ProduceRequest
    ) throws(KafkaRequestError) -> KafkaRequestHeader? {
        guard frame.count >= 2, frame.int16(at: 0) == ApiKey.produce.rawValue else { return nil }
        var reader = ByteReader(frame)
        let header = try KafkaRequestHeader(from: &reader)
        let limits = header.apiKey.listLimits(version: header.apiVersion)
        let isComplete: Bool
        do { isComplete = try body.read(from: &reader, version: header.apiVersion, limits: limits) } catch {
            throw .malformedBody(header, error)
        }
        guard isComplete else { throw .tooManyItems(header, .produce(body)) }
        return header
    }
}

extension KafkaRequest.Body {
    fileprivate init(_ key: ApiKey, _ reader: inout ByteReader, version: Int16, fits: inout Bool) throws(DecodeError) {
        func read<Body: KafkaRequestBody>() throws(DecodeError) -> Body {
            var body = Body()
            fits = try body.read(from: &reader, version: version, limits: key.listLimits(version: version))
            return body
        }
        self =
            switch key {
            case .produce: .produce(try read())
            case .fetch: .fetch(try read())
            case .listOffsets: .listOffsets(try read())
            case .metadata: .metadata(try read())
            case .offsetCommit: .offsetCommit(try read())
            case .offsetFetch: .offsetFetch(try read())
            case .findCoordinator: .findCoordinator(try read())
            case .joinGroup: .joinGroup(try read())
            case .heartbeat: .heartbeat(try read())
            case .leaveGroup: .leaveGroup(try read())
            case .syncGroup: .syncGroup(try read())
            case .describeGroups: .describeGroups(try read())
            case .listGroups: .listGroups(try read())
            case .saslHandshake: .saslHandshake(try read())
            case .apiVersions: .apiVersions(try read())
            case .createTopics: .createTopics(try read())
            case .deleteTopics: .deleteTopics(try read())
            case .deleteRecords: .deleteRecords(try read())
            case .initProducerId: .initProducerId(try read())
            case .offsetForLeaderEpoch: .offsetForLeaderEpoch(try read())
            case .addPartitionsToTxn: .addPartitionsToTxn(try read())
            case .addOffsetsToTxn: .addOffsetsToTxn(try read())
            case .endTxn: .endTxn(try read())
            case .writeTxnMarkers: .writeTxnMarkers(try read())
            case .txnOffsetCommit: .txnOffsetCommit(try read())
            case .describeAcls: .describeAcls(try read())
            case .createAcls: .createAcls(try read())
            case .deleteAcls: .deleteAcls(try read())
            case .describeConfigs: .describeConfigs(try read())
            case .alterConfigs: .alterConfigs(try read())
            case .alterReplicaLogDirs: .alterReplicaLogDirs(try read())
            case .describeLogDirs: .describeLogDirs(try read())
            case .saslAuthenticate: .saslAuthenticate(try read())
            case .createPartitions: .createPartitions(try read())
            case .deleteGroups: .deleteGroups(try read())
            case .electLeaders: .electLeaders(try read())
            case .incrementalAlterConfigs: .incrementalAlterConfigs(try read())
            case .alterPartitionReassignments: .alterPartitionReassignments(try read())
            case .listPartitionReassignments: .listPartitionReassignments(try read())
            case .offsetDelete: .offsetDelete(try read())
            case .describeClientQuotas: .describeClientQuotas(try read())
            case .alterClientQuotas: .alterClientQuotas(try read())
            case .describeUserScramCredentials: .describeUserScramCredentials(try read())
            case .alterUserScramCredentials: .alterUserScramCredentials(try read())
            case .describeQuorum: .describeQuorum(try read())
            case .describeCluster: .describeCluster(try read())
            case .describeProducers: .describeProducers(try read())
            case .describeTransactions: .describeTransactions(try read())
            case .listTransactions: .listTransactions(try read())
            case .consumerGroupHeartbeat: .consumerGroupHeartbeat(try read())
            case .consumerGroupDescribe: .consumerGroupDescribe(try read())
            case .listConfigResources: .listConfigResources(try read())
            case .describeTopicPartitions: .describeTopicPartitions(try read())
            case .shareGroupHeartbeat: .shareGroupHeartbeat(try read())
            case .shareGroupDescribe: .shareGroupDescribe(try read())
            case .shareFetch: .shareFetch(try read())
            case .shareAcknowledge: .shareAcknowledge(try read())
            case .describeShareGroupOffsets: .describeShareGroupOffsets(try read())
            case .alterShareGroupOffsets: .alterShareGroupOffsets(try read())
            case .deleteShareGroupOffsets: .deleteShareGroupOffsets(try read())
            }
    }
}
