import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastQueues

/// Requests of Kafka's tools about share groups. They run on the leader.
extension KafkaSession {
    private static let unknownShareGroup = ApiError(.groupIdNotFound, "no share group has this name")
    private static let tooLarge = ApiError(.policyViolation, "the response would have too many members or partitions")

    /// ShareGroupDescribe (key 77).
    func shareGroupDescribe(_ header: KafkaRequestHeader, _ request: ShareGroupDescribeRequest, frame: ByteSlice) {
        runOnShareCoordinator(header, frame: frame) { [self] ticket in
            var room = 16 << 20
            let failed = { (name: ByteString, error: ApiError) in
                DescribedShareGroup(errorCode: error.code, errorMessage: error.message, groupId: name)
            }
            fill(ticket, header, from: request.groupIds) { [self] name -> DescribedShareGroup? in
                do throws(ApiError) {
                    var group = try describe(shareGroup: name, room: &room)
                    if request.includeAuthorizedOperations { group.authorizedOperations = rights.groupOperations(name) }
                    return group
                } catch {
                    return failed(name, error)
                }
            } response: {
                ShareGroupDescribeResponse(groups: $0)
            } failure: { error in
                ShareGroupDescribeResponse(groups: request.groupIds.map { failed($0, error) })
            }
        }
    }

    /// Describes a group. `room` is the size that the response may still grow by, in bytes.
    private func describe(shareGroup name: ByteString, room: inout Int) throws(ApiError) -> DescribedShareGroup {
        try check(.describe, shareGroup: name)
        _ = try shareCoordinator()
        guard let state = gateway.state(ofShareGroup: name) else { throw Self.unknownShareGroup }
        var group = DescribedShareGroup(groupId: name, groupState: state, assignorName: "simple")
        for member in gateway.coordinator.shareGroups.members(of: name) {
            let assignment = member.assignment ?? []
            room -= assignment.reduce(member.size) { $0 + 4 * $1.partitionCount }
            if room < 0 { throw Self.tooLarge }
            if let error = rights.error(describingTopics: member.topics) { throw error }
            group.members.append(
                DescribedShareMember(
                    memberId: member.id, rackId: member.rack, memberEpoch: member.epoch, clientId: member.client.id,
                    clientHost: "/\(member.client.host)", subscribedTopicNames: member.topics,
                    assignment: assignment.map { .init(topicId: $0.id, topicName: $0.name, partitions: $0.partitions) })
            )
            group.groupEpoch = max(group.groupEpoch, member.epoch)
        }
        group.assignmentEpoch = group.groupEpoch
        return group
    }

    /// DescribeShareGroupOffsets (key 90). It confirms leadership first: a deposed leader's offsets may be stale.
    func describeShareOffsets(
        _ header: KafkaRequestHeader, _ request: DescribeShareGroupOffsetsRequest, frame: ByteSlice
    ) {
        runOnShareCoordinator(header, frame: frame) { [self] ticket in
            replica.readBarrier { [self] isCurrent in
                var room = 100_000
                let failed = { (query: ShareOffsetsQuery, error: ApiError) in
                    var group = ShareGroupOffsets(groupId: query.groupId)
                    (group.errorCode, group.errorMessage) = (error.code, error.message)
                    return group
                }
                fill(ticket, header, from: request.groups) { [self] query -> ShareGroupOffsets? in
                    do throws(ApiError) {
                        try check(.describe, shareGroup: query.groupId)
                        guard isCurrent else { throw ApiError(ofCoordinator: .notLeader) }
                        var group = ShareGroupOffsets(groupId: query.groupId)
                        group.topics = try offsets(query, room: &room)
                        return group
                    } catch {
                        return failed(query, error)
                    }
                } response: {
                    DescribeShareGroupOffsetsResponse(groups: $0)
                } failure: { error in
                    DescribeShareGroupOffsetsResponse(groups: request.groups.map { failed($0, error) })
                }
            }
        }
    }

    /// Answers one query. `room` is the number of topics and partitions that the response may still get.
    private func offsets(
        _ query: ShareOffsetsQuery, room: inout Int
    ) throws(ApiError) -> [NamedShareTopic<SharePartitionOffset>] {
        if room < 0 { throw Self.tooLarge }
        let broker = gateway.broker
        let topics =
            query.topics
            ?? broker.subscriptions.all(ofGroup: query.groupId).map {
                let count = Int32(broker.partitionCount(ofTopic: $0.topic) ?? 0)
                return KafkaTopicIndexes(name: broker.name(ofTopic: $0.topic) ?? "", partitions: Array(0..<count))
            }
        room -= topics.reduce(0) { $0 + 1 + $1.partitions.count }
        if room < 0 { throw Self.tooLarge }
        return topics.filter { query.topics != nil || rights.allow(.describe, .topic, $0.name) }.map { topic in
            let refusal = rights.error(.describe, unnamedTopic: topic.name)
            let number = refusal == nil ? broker.topicNumber(named: topic.name) : nil
            let subscription = number.flatMap { broker.subscriptions.find(group: query.groupId, topic: $0) }
            return NamedShareTopic(
                name: topic.name, topicId: id(number),
                partitions: topic.partitions.map { index in
                    guard let subscription, index >= 0,
                        let state = broker.partition(PartitionKey(topic: subscription.topic, partition: UInt32(index)))
                    else {
                        return .init(index: index, errorCode: refusal?.code ?? .none, errorMessage: refusal?.message)
                    }
                    let position = subscription[UInt32(index)]
                    let waiting = max(state.endOffset - max(position.next, state.logStartOffset), 0)
                    return SharePartitionOffset(
                        index: index, startOffset: max(position.firstUnsettled, state.logStartOffset),
                        leaderEpoch: gateway.leaderEpoch, lag: waiting + Int64(position.attempts.messageCount))
                })
        }
    }

    private func id(_ topic: UInt32?) -> KafkaUUID {
        topic.flatMap { gateway.broker.topicID(ofTopic: $0) }.map { KafkaUUID($0) } ?? .zero
    }

    // MARK: Changes

    /// Checks a request that changes the offsets of `group` in `topics`.
    private func beginChange(
        _ operation: AclOperation, _ group: ByteString, topics: [ByteString]
    ) throws(ApiError) -> SubscriptionManager {
        try check(operation, shareGroup: group)
        let manager = try shareCoordinator()
        if topics.count > gateway.settings.maximumItemsPerRequest { throw .tooManyItems }
        if Set(topics).count < topics.count { throw .repeatedTopic }
        if gateway.hub.offsets.hasMembers(group) { throw ApiError(.groupNotEmpty) }
        return manager
    }

    /// Number of a topic that the client may read, or else the error.
    private func readable(_ name: ByteString) -> (number: UInt32?, error: ApiError?) {
        if let error = rights.error(.read, unnamedTopic: name) { return (nil, error) }
        guard let number = gateway.broker.topicNumber(named: name) else { return (nil, .unknownTopic) }
        return shareRefusal(ofTopic: number).map { (nil, $0) } ?? (number, nil)
    }

    /// AlterShareGroupOffsets (key 91).
    func alterShareOffsets(_ header: KafkaRequestHeader, _ request: AlterShareGroupOffsetsRequest, frame: ByteSlice) {
        runOnShareCoordinator(header, frame: frame) { [self] ticket in
            var (response, missing) = (AlterShareGroupOffsetsResponse(), 1)
            func endStep() {
                missing -= 1
                if missing == 0 { fill(ticket, header, response) }
            }
            do throws(ApiError) {
                let manager = try beginChange(.read, request.groupId, topics: request.topics.map(\.name))
                missing += request.topics.count
                response.topics = request.topics.map { _ in .init() }
                for (slot, topic) in request.topics.enumerated() {
                    reset(topic, group: request.groupId, manager) { result, error in
                        response.topics[slot] = result
                        // Tools look for the new coordinator only if the whole request fails.
                        if error?.code == .notCoordinator { response.errorCode = .notCoordinator }
                        endStep()
                    }
                }
            } catch {
                (response.errorCode, response.errorMessage) = (error.code, error.message)
            }
            endStep()
        }
    }

    private func reset(
        _ topic: KafkaTopic<ShareStartOffset>, group: ByteString, _ manager: SubscriptionManager,
        _ completion: @escaping (NamedShareTopic<AlteredSharePartition>, ApiError?) -> Void
    ) {
        let (number, refusal) = readable(topic.name)
        let known = 0..<Int32(number.flatMap { gateway.broker.partitionCount(ofTopic: $0) } ?? 0)
        func finish(_ error: ApiError?) {
            let partitions = topic.partitions.map {
                let error = error ?? (known.contains($0.index) ? nil : .unknownPartition)
                return AlteredSharePartition(
                    index: $0.index, errorCode: error?.code ?? .none, errorMessage: error?.message)
            }
            completion(NamedShareTopic(name: topic.name, topicId: id(number), partitions: partitions), error)
        }
        var offsets: [UInt32: Int64] = [:]
        for start in topic.partitions where known.contains(start.index) {
            offsets[UInt32(start.index)] = max(start.startOffset, 0)
        }
        guard let number, !offsets.isEmpty else { return finish(refusal) }
        let kind = gateway.broker.subscriptions.find(group: group, topic: number)?.kind ?? .kafka
        rights.auditOffsets("reset offsets", of: group, in: [topic.name])
        manager.reset(group: group, topic: number, kind, to: .offsets(offsets), by: link.client.principal) { result in
            guard case .failure(let error) = result else { return finish(nil) }
            finish(ApiError(ofCoordinator: OperationError(error)))
        }
    }

    /// DeleteShareGroupOffsets (key 92).
    func deleteShareOffsets(_ header: KafkaRequestHeader, _ request: DeleteShareGroupOffsetsRequest, frame: ByteSlice) {
        runOnShareCoordinator(header, frame: frame) { [self] ticket in
            let (group, names) = (request.groupId, request.topics.map(\.name))
            var response = DeleteShareGroupOffsetsResponse()
            do throws(ApiError) {
                _ = try beginChange(.delete, group, topics: names)
                guard gateway.broker.subscriptions.has(group: group) else { throw Self.unknownShareGroup }
            } catch {
                (response.errorCode, response.errorMessage) = (error.code, error.message)
                return fill(ticket, header, response)
            }
            let found = names.map(readable)
            response.topics = zip(names, found).map {
                DeletedShareTopic(
                    name: $0, topicId: id($1.number), errorCode: $1.error?.code ?? .none,
                    errorMessage: $1.error?.message)
            }
            rights.auditOffsets("delete offsets", of: group, in: zip(names, found).filter { $1.error == nil }.map(\.0))
            gateway.hub.propose([.subscriptions(.delete(group: group, topics: found.compactMap(\.number)))]) { [self] in
                response.errorCode = $0[0].coordinatorCode
                fill(ticket, header, response)
            }
        }
    }
}
