import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastQueues

/// Requests of Kafka's tools about share groups. They run on the leader.
extension KafkaSession {
    private static let unknownShareGroup = ApiError(.groupIdNotFound, "no share group has this name")
    private static let tooLarge = ApiError(.policyViolation, "the group has too many members or partitions")

    /// ShareGroupDescribe (key 77).
    func shareGroupDescribe(_ header: KafkaRequestHeader, _ request: ShareGroupDescribeRequest, frame: ByteSlice) {
        runOnShareCoordinator(header, frame: frame) { [self] ticket in
            let failed = { (name: ByteString, error: ApiError) in
                DescribedShareGroup.with(error: error) { $0.groupId = name }
            }
            fill(ticket, header, from: request.groupIds) { [self] name -> DescribedShareGroup? in
                do throws(ApiError) {
                    var group = try describe(shareGroup: name)
                    if request.includeAuthorizedOperations {
                        group.authorizedOperations = permissions.groupOperations(name)
                    }
                    return group
                } catch {
                    return failed(name, error)
                }
            } response: { groups in
                ShareGroupDescribeResponse.with { $0.groups = groups }
            } failure: { error in
                ShareGroupDescribeResponse.with { $0.groups = request.groupIds.map { failed($0, error) } }
            }
        }
    }

    /// Describes a group. That takes one turn, so the size of the description is limited.
    private func describe(shareGroup name: ByteString) throws(ApiError) -> DescribedShareGroup {
        var room = 16 << 20
        try check(.describe, shareGroup: name)
        try requireShareCoordinator()
        guard let state = gateway.state(ofShareGroup: name) else { throw Self.unknownShareGroup }
        var group = DescribedShareGroup.with {
            $0.groupId = name
            $0.groupState = state
            $0.assignorName = "simple"
        }
        for member in gateway.coordinator.shareGroups.members(of: name) {
            let assignment = member.assignment ?? []
            room -= assignment.reduce(member.size) { $0 + 4 * $1.partitionCount }
            if room < 0 { throw Self.tooLarge }
            if let error = permissions.error(describingTopics: member.topics) { throw error }
            group.members.append(
                DescribedShareMember.with {
                    $0.memberId = member.id
                    $0.rackId = member.rack
                    $0.memberEpoch = member.epoch
                    $0.clientId = member.client.id
                    $0.clientHost = "/\(member.client.host)"
                    $0.subscribedTopicNames = member.topics
                    $0.assignment = assignment.map {
                        .init(topicId: $0.id, topicName: $0.name, partitions: $0.partitions)
                    }
                }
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
                let failed = { (query: ShareOffsetsQuery, error: ApiError) in
                    ShareGroupOffsets.with(error: error) { $0.groupId = query.groupId }
                }
                let parts = request.groups.lazy.flatMap { [self] in self.parts(of: $0) }
                fill(ticket, header, from: parts) { [self] query -> ShareGroupOffsets? in
                    do throws(ApiError) {
                        let grant = try check(.describe, shareGroup: query.groupId)
                        guard isCurrent else { throw ApiError(ofCoordinator: .notLeader) }
                        var group = ShareGroupOffsets.with { $0.groupId = query.groupId }
                        group.topics = offsets(query.topics ?? [], grant, showsCopies: request.showsCopies)
                        return group
                    } catch {
                        return failed(query, error)
                    }
                } response: { parts in
                    DescribeShareGroupOffsetsResponse.with { $0.groups = parts.joiningParts { $0.join($1) } }
                } failure: { error in
                    DescribeShareGroupOffsetsResponse.with { $0.groups = request.groups.map { failed($0, error) } }
                }
            }
        }
    }

    /// Splits a query into at least one small query. A query for all topics gets the topics of its group.
    private func parts(of query: ShareOffsetsQuery) -> AnySequence<ShareOffsetsQuery> {
        let isListed = query.topics == nil && view.isShareGroup(query.groupId)
        let numbers = isListed ? view.record(ofGroup: query.groupId)?.topics ?? [] : []
        let known = numbers.lazy.map { [view] number in
            view.summary(ofTopic: number, for: .describe).map {
                KafkaTopicIndexes(name: $0.name, partitions: Array(0..<Int32($0.partitionCount)))
            }
        }
        let named = (query.topics ?? []).lazy.flatMap { topic in
            topic.partitions.parts(of: 512).lazy.map { KafkaTopicIndexes?(.init(name: topic.name, partitions: $0)) }
        }
        let topics = [AnySequence([KafkaTopicIndexes?.none]), AnySequence(known), AnySequence(named)].joined()
        return AnySequence(
            topics.lazy.map { topic in
                ShareOffsetsQuery.with {
                    $0.groupId = query.groupId
                    $0.topics = topic.map { [$0] }
                }
            })
    }

    private func offsets(_ topics: [KafkaTopicIndexes], _ group: Grant, showsCopies: Bool) -> [NamedShareTopic<
        SharePartitionOffset
    >] {
        topics.map { topic in
            let grant = permissions.grant(.describe, .topic, topic.name)
            let refusal = grant == nil ? permissions.denialOnTopic(.describe) : nil
            return NamedShareTopic(
                name: topic.name, topicId: id(grant),
                partitions: topic.partitions.map { index in
                    guard let key = grant?.key(index), let state = grant?.partition(key.partition),
                        let position = group.position(in: key)
                    else {
                        return .with(error: refusal) { $0.index = index }
                    }
                    let isCopy =
                        showsCopies
                        && view.record(ofGroup: group.name)?.subscription(to: key.topic)?[key.partition].isUnused
                            == true
                    return SharePartitionOffset.with {
                        $0.index = index
                        $0.startOffset = max(position.offset, state.logStartOffset)
                        $0.leaderEpoch = isCopy ? ImportExtensions.copiedEpoch : gateway.leaderEpoch
                        $0.lag = position.lag(in: state)
                    }
                })
        }
    }

    private func id(_ topic: Grant?) -> KafkaUUID { topic?.topicID.map { KafkaUUID($0) } ?? .zero }

    // MARK: Changes

    /// Checks a request that changes the offsets of `group` in `topics`.
    private func beginChange(
        _ operation: AclOperation, _ group: ByteString, topics: [ByteString]
    ) throws(ApiError) -> Grant {
        let grant = try check(operation, shareGroup: group)
        try requireShareCoordinator()
        if topics.count > gateway.settings.maximumItemsPerRequest { throw .tooManyItems }
        if Set(topics).count < topics.count { throw .repeatedTopic }
        if gateway.hub.offsets.hasMembers(group) { throw ApiError(.groupNotEmpty) }
        return grant
    }

    /// Grant for a topic that the client may read, or else the error.
    private func readable(_ name: ByteString) -> (grant: Grant?, error: ApiError?) {
        do { return (try shareable(permissions.grant(.read, .topic, name)), nil) } catch { return (nil, error) }
    }

    /// AlterShareGroupOffsets (key 91).
    func alterShareOffsets(_ header: KafkaRequestHeader, _ request: AlterShareGroupOffsetsRequest, frame: ByteSlice) {
        runOnShareCoordinator(header, frame: frame) { [self] ticket in
            var response = AlterShareGroupOffsetsResponse()
            var missing = 1
            func endStep() {
                missing -= 1
                if missing == 0 { fill(ticket, header, response) }
            }
            do throws(ApiError) {
                let group = try beginChange(.read, request.groupId, topics: request.topics.map(\.name))
                missing += request.topics.count
                response.topics = request.topics.map { _ in .init() }
                for (slot, topic) in request.topics.enumerated() {
                    reset(topic, group: group) { result, error in
                        response.topics[slot] = result
                        // Tools look for the new coordinator only if the whole request fails.
                        if error?.code == .notCoordinator { response.errorCode = .notCoordinator }
                        endStep()
                    }
                }
            } catch {
                response.errorCode = error.code
                response.errorMessage = error.message
            }
            endStep()
        }
    }

    private func reset(
        _ topic: KafkaTopic<ShareStartOffset>, group: Grant,
        _ completion: @escaping (NamedShareTopic<KafkaPartitionResult>, ApiError?) -> Void
    ) {
        let (grant, refusal) = readable(topic.name)
        let known = 0..<Int32(grant?.partitionCount ?? 0)
        func finish(_ error: ApiError?) {
            let partitions = topic.partitions.map {
                KafkaPartitionResult($0.index, error ?? (known.contains($0.index) ? nil : .unknownPartition))
            }
            completion(NamedShareTopic(name: topic.name, topicId: id(grant), partitions: partitions), error)
        }
        let offsets = topic.partitions.compactMap { start in
            grant?.key(start.index).map {
                let end = grant?.partition($0.partition)?.endOffset ?? 0
                return CommittedOffset(key: $0, offset: min(max(start.startOffset, 0), end))
            }
        }
        if offsets.isEmpty { return finish(refusal) }
        permissions.auditOffsets("reset offsets", of: group.name, in: [topic.name])
        gateway.hub.offsets.reset(offsets, group: group.name, as: .kafka, for: permissions) {
            finish($0.map(ApiError.init(ofCoordinator:)))
        }
    }

    /// DeleteShareGroupOffsets (key 92).
    func deleteShareOffsets(_ header: KafkaRequestHeader, _ request: DeleteShareGroupOffsetsRequest, frame: ByteSlice) {
        runOnShareCoordinator(header, frame: frame) { [self] ticket in
            let group = request.groupId
            let names = request.topics.map(\.name)
            do throws(ApiError) {
                _ = try beginChange(.delete, group, topics: names)
                guard view.isShareGroup(group) else { throw Self.unknownShareGroup }
            } catch {
                return fill(ticket, header, DeleteShareGroupOffsetsResponse.with(error: error))
            }
            let found = names.map(readable)
            var response = DeleteShareGroupOffsetsResponse()
            response.topics = zip(names, found).map { name, topic in
                .with(error: topic.error) {
                    $0.name = name
                    $0.topicId = id(topic.grant)
                }
            }
            permissions.auditOffsets(
                "delete offsets", of: group, in: zip(names, found).filter { $1.error == nil }.map(\.0))
            let topics = found.compactMap { $0.grant?.topic }
            gateway.hub.submit([.subscriptions(.delete(group: group, topics: topics))], for: permissions) { [self] in
                response.errorCode = $0[0].coordinatorCode
                fill(ticket, header, response)
            }
        }
    }
}

extension ShareGroupOffsets {
    /// Adds the next part of this group. Returns false if `part` belongs to another group.
    fileprivate mutating func join(_ part: Self) -> Bool {
        guard part.groupId == groupId else { return false }
        if part.errorCode.isError { self = part }
        if errorCode.isError { return true }
        for topic in part.topics {
            if topics.last?.name == topic.name {
                topics[topics.count - 1].partitions += topic.partitions
            } else {
                topics.append(topic)
            }
        }
        return true
    }
}
