import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastTestSupport
import Testing

/// Each request with another user's ids. The switch has a case for each request, so a new request needs an entry.
/// `AccessTests` sends each request without the permission, and after a denial.
struct ForeignIDTests {
    private enum Entry {
        /// The request carries no id, or only the names on which it needs a permission.
        case noID
        case attack((Attacks) -> () throws -> Void)
    }

    private func entry(_ key: ApiKey) -> Entry {
        switch key {
        case .produce: .attack(Attacks.produce)
        case .fetch: .attack(Attacks.fetch)
        case .metadata: .attack(Attacks.metadata)
        case .deleteTopics: .attack(Attacks.deleteTopics)
        case .findCoordinator: .attack(Attacks.findCoordinator)
        case .initProducerId: .attack(Attacks.initProducerID)
        case .addPartitionsToTxn: .attack(Attacks.addPartitions)
        case .addOffsetsToTxn: .attack(Attacks.addOffsets)
        case .txnOffsetCommit: .attack(Attacks.commitInTransaction)
        case .endTxn: .attack(Attacks.endTransaction)
        case .writeTxnMarkers: .attack(Attacks.writeMarkers)
        case .describeTransactions: .attack(Attacks.describeTransactions)
        case .listTransactions: .attack(Attacks.listTransactions)
        case .joinGroup: .attack(Attacks.join)
        case .syncGroup: .attack(Attacks.sync)
        case .heartbeat: .attack(Attacks.heartbeat)
        case .leaveGroup: .attack(Attacks.leave)
        case .offsetCommit: .attack(Attacks.commit)
        case .offsetFetch: .attack(Attacks.fetchOffsets)
        case .consumerGroupHeartbeat: .attack(Attacks.consumerHeartbeat)
        case .shareGroupHeartbeat: .attack(Attacks.shareHeartbeat)
        case .shareFetch: .attack(Attacks.shareFetch)
        case .shareAcknowledge: .attack(Attacks.shareAcknowledge)
        case .apiVersions, .saslHandshake, .saslAuthenticate, .listOffsets, .offsetForLeaderEpoch, .deleteRecords,
            .createTopics, .createPartitions, .describeTopicPartitions, .describeProducers, .describeGroups,
            .listGroups, .deleteGroups, .offsetDelete, .consumerGroupDescribe, .shareGroupDescribe,
            .describeShareGroupOffsets, .alterShareGroupOffsets, .deleteShareGroupOffsets, .describeConfigs,
            .alterConfigs, .incrementalAlterConfigs, .listConfigResources, .describeAcls, .createAcls, .deleteAcls,
            .describeClientQuotas, .alterClientQuotas, .describeUserScramCredentials, .alterUserScramCredentials,
            .alterReplicaLogDirs, .describeLogDirs, .electLeaders, .alterPartitionReassignments,
            .listPartitionReassignments, .describeQuorum, .describeCluster:
            .noID
        }
    }

    @Test(arguments: ApiKey.allCases) func noRequestReachesAnotherUserByItsIDs(_ key: ApiKey) throws {
        guard case .attack(let attack) = entry(key) else { return }
        let attacks = try Attacks(for: key)
        let before = try attacks.shop.state()
        try attack(attacks)()
        #expect(try attacks.shop.state() == before)
        try attacks.shop.goOn()
    }
}

/// Requests of the user "eve" with the ids of the user "shop".
private struct Attacks {
    let shop: BusyUser
    private let eve: BusyUser
    private let key: ApiKey

    init(for key: ApiKey) throws {
        let cluster = try BusyUser.cluster()
        (shop, eve) = (try BusyUser("shop", number: 1, in: cluster), try BusyUser("eve", number: 2, in: cluster))
        self.key = key
    }

    /// Sends a request of the attacker. The response must not tell her the victim's names.
    private func ask<Response: KafkaResponseBody>(_ request: some KafkaRequestBody, as: Response.Type) throws
        -> Response
    {
        let (sent, received) = try eve.exchange(request)
        #expect(Response.apiKey == key)
        #expect(sent.text.contains("shop") || !received.text.contains("shop"))
        return try Response.decode(frame: received, version: request.newestVersion).body
    }

    private func expect<Response: KafkaResponseBody>(
        _ expected: KafkaErrorCode, _ code: (Response) -> KafkaErrorCode?, for request: some KafkaRequestBody
    ) throws {
        #expect(code(try ask(request, as: Response.self)) == expected)
    }

    /// Sends a request twice. With the attacker's own names, it passes her permissions and gets `expected`. With the
    /// victim's names, it is not authorized.
    private func expect<Response: KafkaResponseBody, Request: KafkaRequestBody>(
        _ expected: KafkaErrorCode, _ code: (Response) -> KafkaErrorCode?, _ request: (_ names: BusyUser) -> Request
    ) throws {
        try expect(expected, code, for: request(eve))
        let refusals: [KafkaErrorCode?] = [
            .topicAuthorizationFailed, .groupAuthorizationFailed, .transactionalIdAuthorizationFailed,
        ]
        #expect(refusals.contains(code(try ask(request(shop), as: Response.self))))
    }

    // MARK: Topic ids and fetch sessions

    func produce() throws {
        let code = { (response: ProduceResponse) in response.partitions.first?.errorCode }
        try expect(.clusterAuthorizationFailed, code) {
            ProduceRequest.one(.batch(["x"], producer: shop.producer, epoch: 9, sequence: 0), to: $0.name)
        }
        try expect(.invalidProducerIdMapping, code) { names in
            var request = shop.transaction.request(["x"], to: names.name)
            request.transactionalId = names.name
            return request
        }
        var request = ProduceRequest(acks: -1, timeoutMs: 1000)
        request.append(topic: .empty, id: shop.topicID, partitions: [.init(index: 0, records: .batch(["x"]))])
        try expect(.topicAuthorizationFailed, code, for: request)
    }

    func fetch() throws {
        try expect(
            .topicAuthorizationFailed, \FetchResponse.partitions.first?.errorCode,
            for: FetchRequest.one(id: shop.topicID, from: 0))
        try expect(.fetchSessionIdNotFound, \FetchResponse.errorCode, for: eve.fetch(in: shop.fetchSession, epoch: 1))
        // These two epochs close the session that they name.
        for epoch: Int32 in [-1, 0] {
            try expect(.none, \FetchResponse.errorCode, for: eve.fetch(in: shop.fetchSession, epoch: epoch))
        }
    }

    func metadata() throws {
        var request = MetadataRequest(topics: [.init(name: nil)])
        request.topics?[0].topicId = shop.topicID
        try expect(.topicAuthorizationFailed, \MetadataResponse.topics.first?.errorCode, for: request)
    }

    func deleteTopics() throws {
        let request = DeleteTopicsRequest(topics: [.init(name: nil, topicId: shop.topicID)], timeoutMs: 1000)
        try expect(.topicAuthorizationFailed, \DeleteTopicsResponse.responses.first?.errorCode, for: request)
    }

    // MARK: Producer ids and transactional ids

    private var writer: (id: Int64, epoch: Int16) { (shop.transaction.producer, shop.transaction.epoch) }

    func findCoordinator() throws {
        try expect(.none, \FindCoordinatorResponse.coordinators.first?.errorCode) {
            FindCoordinatorRequest(keyType: 1, coordinatorKeys: [$0.name])
        }
    }

    func initProducerID() throws {
        try expect(.producerFenced, \InitProducerIdResponse.errorCode) {
            InitProducerIdRequest(
                transactionalId: $0.name, transactionTimeoutMs: 1000, producerId: writer.id, producerEpoch: writer.epoch
            )
        }
        for id in [shop.producer, writer.id] {
            let bump = InitProducerIdRequest(
                transactionalId: nil, transactionTimeoutMs: 1000, producerId: id, producerEpoch: 9)
            let response = try ask(bump, as: InitProducerIdResponse.self)
            #expect(response.errorCode == .none && response.producerId != id)
        }
    }

    func addPartitions() throws {
        try expect(.invalidProducerIdMapping, \AddPartitionsToTxnResponse.topics.first?.partitions.first?.errorCode) {
            AddPartitionsToTxnRequest(
                transactionalId: $0.name, producerId: writer.id, producerEpoch: writer.epoch,
                topics: [.init(name: eve.name, partitions: [0])])
        }
    }

    func addOffsets() throws {
        try expect(.invalidProducerIdMapping, \AddOffsetsToTxnResponse.errorCode) {
            AddOffsetsToTxnRequest(
                transactionalId: $0.name, producerId: writer.id, producerEpoch: writer.epoch, groupId: eve.name)
        }
    }

    func commitInTransaction() throws {
        let code = { (response: TxnOffsetCommitResponse) in response.topics.first?.partitions.first?.errorCode }
        var request = TxnOffsetCommitRequest.with {
            $0.transactionalId = eve.name
            $0.groupId = eve.name
            $0.producerId = writer.id
            $0.producerEpoch = writer.epoch
            $0.topics = [.init(name: eve.name, partitions: [.init(partitionIndex: 0, committedOffset: 1)])]
        }
        try expect(.invalidProducerIdMapping, code) { names in
            var request = request
            request.transactionalId = names.name
            return request
        }
        (request.producerId, request.producerEpoch) = (eve.transaction.producer, eve.transaction.epoch)
        (request.memberId, request.generationId) = (shop.member, shop.generation)
        try expect(.unknownMemberId, code) { names in
            var request = request
            request.groupId = names.name
            return request
        }
    }

    func endTransaction() throws {
        try expect(.invalidProducerIdMapping, \EndTxnResponse.errorCode) {
            EndTxnRequest(
                transactionalId: $0.name, producerId: writer.id, producerEpoch: writer.epoch, committed: false)
        }
    }

    func writeMarkers() throws {
        let marker = WriteTxnMarkersRequest.Marker.with {
            $0.producerId = writer.id
            $0.producerEpoch = writer.epoch
            $0.transactionResult = false
            $0.topics = [.init(name: eve.name, partitions: [0])]
        }
        let response = try ask(WriteTxnMarkersRequest.with { $0.markers = [marker] }, as: WriteTxnMarkersResponse.self)
        #expect(response.markers.first?.topics.first?.partitions.first?.errorCode == .clusterAuthorizationFailed)
    }

    func describeTransactions() throws {
        try expect(.none, \DescribeTransactionsResponse.transactionStates.first?.errorCode) { names in
            DescribeTransactionsRequest.with { $0.transactionalIds = [names.name] }
        }
    }

    func listTransactions() throws {
        var request = ListTransactionsRequest()
        request.producerIdFilters = [writer.id, eve.transaction.producer]
        let response = try ask(request, as: ListTransactionsResponse.self)
        #expect(response.transactionStates.map(\.transactionalId) == [eve.name])
    }

    // MARK: Member ids and instance ids

    func join() throws {
        try expect(.unknownMemberId, \JoinGroupResponse.errorCode) { shop.join($0.name) }
    }

    func sync() throws {
        try expect(.unknownMemberId, \SyncGroupResponse.errorCode) { shop.sync($0.name) }
    }

    func heartbeat() throws {
        try expect(.unknownMemberId, \HeartbeatResponse.errorCode) { shop.heartbeat($0.name) }
    }

    func leave() throws {
        try expect(
            .unknownMemberId,
            { (response: LeaveGroupResponse) in response.members.first?.errorCode ?? response.errorCode }
        ) {
            LeaveGroupRequest(
                groupId: $0.name,
                members: [
                    .with {
                        $0.memberId = shop.member
                        $0.groupInstanceId = shop.chosenID
                    }
                ])
        }
    }

    func commit() throws {
        let code = { (response: OffsetCommitResponse) in response.topics.first?.partitions.first?.errorCode }
        try expect(.unknownMemberId, code) { shop.commit(0, in: $0.name, topic: $0.name) }
        var request = eve.commit(0, in: eve.name, topic: "")
        request.topics[0].topicId = shop.topicID
        try expect(.topicAuthorizationFailed, code, for: request)
    }

    func fetchOffsets() throws {
        try expect(.unknownMemberId, \OffsetFetchResponse.groups.first?.errorCode) {
            OffsetFetchRequest(groups: [
                .init(groupId: $0.consumerGroup, memberId: shop.chosenID, memberEpoch: shop.memberEpoch, topics: nil)
            ])
        }
        let request = OffsetFetchRequest(groups: [
            .init(groupId: eve.name, topics: [.init(name: "", topicId: shop.topicID, partitions: [0])])
        ])
        try expect(
            .topicAuthorizationFailed, \OffsetFetchResponse.groups.first?.topics.first?.partitions.first?.errorCode,
            for: request)
    }

    func consumerHeartbeat() throws {
        // The epoch -1 leaves the group.
        for epoch in [shop.memberEpoch, -1] {
            try expect(.unknownMemberId, \ConsumerGroupHeartbeatResponse.errorCode) {
                ConsumerGroupHeartbeatRequest(groupId: $0.consumerGroup, memberId: shop.chosenID, memberEpoch: epoch)
            }
        }
    }

    // MARK: Share groups

    func shareHeartbeat() throws {
        for (epoch, code) in [(1, .unknownMemberId), (-1, .none)] as [(Int32, KafkaErrorCode)] {
            try expect(code, \ShareGroupHeartbeatResponse.content.errorCode) { names in
                ShareGroupHeartbeatRequest.with {
                    $0.groupId = names.shareGroup
                    $0.memberId = shop.chosenID
                    $0.memberEpoch = epoch
                }
            }
        }
    }

    func shareFetch() throws {
        // The epoch -1 closes the session, and 0 replaces it.
        for (epoch, code) in [(-1, .shareSessionNotFound), (0, .none)] as [(Int32, KafkaErrorCode)] {
            try expect(code, \ShareFetchResponse.errorCode) {
                ShareFetchRequest(groupId: $0.shareGroup, memberId: shop.chosenID, shareSessionEpoch: epoch)
            }
        }
        try expect(
            .topicAuthorizationFailed, \ShareFetchResponse.topics.first?.partitions.first?.errorCode,
            for: eve.shareFetch(shop.topicID))
    }

    func shareAcknowledge() throws {
        try expect(.shareSessionNotFound, \ShareAcknowledgeResponse.errorCode) {
            shop.acknowledge(shop.topicID, in: $0.shareGroup)
        }
        try expect(
            .topicAuthorizationFailed, \ShareAcknowledgeResponse.topics.first?.partitions.first?.errorCode,
            for: eve.acknowledge(shop.topicID, in: eve.shareGroup))
    }
}
