import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

/// Requests about committed offsets of groups. A commit is acknowledged when a majority has it on disk.
extension KafkaSession {
    func offsetCommit(_ header: KafkaRequestHeader, _ request: OffsetCommitRequest) {
        // One element for each partition of the request, in its order: the key to commit, or an error code.
        var items: [(key: PartitionKey?, refusal: KafkaErrorCode)] = []
        var offsets: [CommittedOffset] = []
        for topic in request.topics {
            let (grant, refused) = find(topic, for: .read)
            for partition in topic.partitions {
                let key = grant?.key(partition.partitionIndex)
                let metadata = partition.committedMetadata ?? ""
                let isTooLong = metadata.count > gateway.settings.groups.maximumMetadataBytes
                let refusal = refused ?? (isTooLong ? .offsetMetadataTooLarge : .unknownTopicOrPartition)
                guard let key, !isTooLong, refused == nil else {
                    items.append((nil, refusal))
                    continue
                }
                items.append((key, .none))
                offsets.append(
                    CommittedOffset(
                        key: key, offset: partition.committedOffset, leaderEpoch: partition.committedLeaderEpoch,
                        metadata: metadata))
            }
        }
        let code = refusal(of: request, offsets.map(\.key), version: header.apiVersion)
        if code != .none { return respond(header, request.response(items.map { _ in code })) }
        // Tools reset offsets without being members. Consumers that assign their own partitions commit in the same
        // way, and often. So a connection's repeated commits for one group are logged once a minute.
        let isRepeated = auditedCommit.group == request.groupId && gateway.hub.now - auditedCommit.time < .seconds(60)
        if request.generationIdOrMemberEpoch < 0, !offsets.isEmpty, !isRepeated {
            auditedCommit = (request.groupId, gateway.hub.now)
            let topics = offsets.map(\.key.topic).uniqued { $0 }.compactMap(view.name(ofTopic:))
            permissions.auditOffsets("set offsets", of: request.groupId, in: topics)
        }
        scans.charge(Steps.command)
        let ticket = reserve(holding: 0)
        let finish = { [weak self] (result: Result<[PartitionKey], OperationError>) -> Void in
            let (committed, unknown): (KafkaErrorCode, Set<PartitionKey>) =
                switch result {
                case .success(let unknown): (.none, Set(unknown))
                case .failure(let error): (error.groupCode(ifTooLarge: .invalidCommitOffsetSize), [])
                }
            self?.fill(
                ticket, header,
                request.response(
                    items.map { item in
                        guard let key = item.key else { return item.refusal }
                        return unknown.contains(key) ? .unknownTopicOrPartition : committed
                    }))
        }
        reportGaps(
            before: offsets, of: request.groupId, by: request.generationIdOrMemberEpoch < 0 ? .outsider : .member)
        if request.generationIdOrMemberEpoch < 0 {
            gateway.hub.offsets.commitAsReset(offsets, group: request.groupId, for: permissions, completion: finish)
        } else {
            gateway.hub.offsets.commit(offsets, group: request.groupId, for: permissions, completion: finish)
        }
    }

    /// Makes the grant for a topic that is given by its name or UUID. `refusal` is set instead if the UUID is unknown,
    /// or if the client may not perform `operation`.
    private func find<Partition>(
        _ topic: KafkaOffsetTopic<Partition>, for operation: AclOperation
    ) -> (grant: Grant?, refusal: KafkaErrorCode?) {
        let grant: Grant?
        if let id = topic.topicId {
            guard let number = view.topicNumber(id: TopicID(id)) else { return (nil, .unknownTopicId) }
            grant = permissions.grant(operation, onTopic: number)
        } else {
            grant = permissions.grant(operation, .topic, topic.name)
        }
        return (grant, grant == nil ? .topicAuthorizationFailed : nil)
    }

    private func refusal(of request: OffsetCommitRequest, _ keys: [PartitionKey], version: Int16) -> KafkaErrorCode {
        if let refusal = permissions.refusal(.read, .group, request.groupId) ?? gateway.coordinator.refusal {
            return refusal
        }
        // Kafka accepts an empty group id here. But all clients without a group id would then share the same offsets.
        if request.groupId.isEmpty { return .invalidGroupId }
        let generation = request.generationIdOrMemberEpoch
        // Members of another protocol would overwrite the offsets that a tool resets.
        let name = request.groupId
        if generation < 0, !gateway.hasMembers(inGroup: name), gateway.hasForeignMembers(inGroup: name) {
            return .unknownMemberId
        }
        if generation < 0, gateway.coordinator.shareGroups.hasMembers(name) { return .unknownMemberId }
        guard let group = gateway.coordinator.findAny(request.groupId) else {
            return generation < 0 ? .none : .illegalGeneration
        }
        return group.checkCommit(request, of: keys, version: version, now: gateway.hub.now)
    }

    func offsetFetch(_ header: KafkaRequestHeader, _ request: OffsetFetchRequest) {
        let failing = { request.failing($0, withPartitions: header.apiVersion < 8) }
        if let refusal = gateway.coordinator.refusal { return respond(header, failing(refusal)) }
        let ticket = reserve(holding: Self.expectedBytes)
        gateway.hub.offsets.fetch(groups: request.groups.map(\.groupId), for: permissions) { [weak self] result in
            guard let self else { return }
            switch result {
            case .success(let committed): respond(ticket, header, request, committed, failing: failing)
            case .failure(let error): fill(ticket, header, failing(error.coordinatorCode))
            }
        }
    }

    /// OffsetDelete (key 47, KIP-496): deletes offsets, but only of topics that no member subscribes to.
    func offsetDelete(_ header: KafkaRequestHeader, _ request: OffsetDeleteRequest, frame: ByteSlice) {
        runOnLeader(header, frame: frame, timeoutMs: nil) { call in
            call.session.scans.whenFree(call.link) { call.session.delete(request, call) }
        } refusal: { call in
            call.respond(OffsetDeleteResponse.with { $0.errorCode = .notCoordinator })
        }
    }

    private func delete(_ request: OffsetDeleteRequest, _ call: DispatchedRequest) {
        if let refusal = permissions.refusal(.delete, .group, request.groupId) ?? gateway.coordinator.refusal {
            return call.respond(OffsetDeleteResponse.with { $0.errorCode = refusal })
        }
        guard let group = gateway.coordinator.findAny(request.groupId) else {
            return call.respond(OffsetDeleteResponse.with { $0.errorCode = .groupIdNotFound })
        }
        // The subscriptions of all members are decoded, which may take a whole turn.
        if group.hasMembers { scans.charge(ClientScans.stepsPerTurn) }
        guard !gateway.hasForeignMembers(inGroup: request.groupId),
            !gateway.coordinator.shareGroups.hasMembers(request.groupId),
            let subscribed = group.subscribedTopics.map(Set.init)
        else {
            return call.respond(OffsetDeleteResponse.with { $0.errorCode = .nonEmptyGroup })
        }
        let grants = permissions.grants(.read, onTopics: request.topics.map(\.name))
        let deletable = request.topics.filter { !subscribed.contains($0.name) && grants[$0.name] != nil }
        let keys = deletable.flatMap { topic in
            grants[topic.name].map { topic.partitions.compactMap($0.key) } ?? []
        }
        permissions.auditOffsets("delete offsets", of: request.groupId, in: deletable.map(\.name))
        gateway.hub.offsets.delete(keys, group: request.groupId, for: permissions, deadline: call.deadline) { error in
            var response = OffsetDeleteResponse.with { $0.errorCode = error?.coordinatorCode ?? .none }
            if response.errorCode.isError { return call.respond(response) }
            response.topics = request.topics.map { topic in
                func code(_ index: Int32) -> KafkaErrorCode {
                    guard let grant = grants[topic.name] else { return .topicAuthorizationFailed }
                    if subscribed.contains(topic.name) { return .groupSubscribedToTopic }
                    return grant.key(index) == nil ? .unknownTopicOrPartition : .none
                }
                return topic.mapPartitions { .init(partitionIndex: $0, errorCode: code($0)) }
            }
            call.respond(response)
        }
    }
}

extension KafkaSession {
    /// Builds an OffsetFetch response. `committed` has the committed offsets of each group, in the request's order.
    private func respond(
        _ ticket: ResponseQueue.Ticket, _ header: KafkaRequestHeader, _ request: OffsetFetchRequest,
        _ committed: OffsetOperations.GroupPositions, failing: @escaping (KafkaErrorCode) -> OffsetFetchResponse
    ) {
        let rulesChangedAt = view.rulesChangedAt
        let parts = zip(request.groups, committed).lazy.flatMap { [view] group, committed in
            // Read the unstable offsets in the same turn of the event loop as `committed`. Otherwise a transaction
            // could commit in between, and the client would get the old offset without an error.
            let unstable = request.requireStable ? view.unstableOffsets(ofGroup: group.groupId) : Tally()
            return group.parts(committed: committed).lazy.map { ($0, $1, unstable) }
        }
        fill(ticket, header, from: parts) { [self] part, committed, unstable in
            try requireCoordinator()
            // `committed` may be empty only because the client lacked the permission when it was read. If the access
            // rules have changed since, make the client retry instead of reporting that there are no offsets.
            if committed.isEmpty, !permissions.areUnlimited, view.rulesChangedAt != rulesChangedAt {
                throw ApiError(.coordinatorLoadInProgress, "the access rules have changed; try again")
            }
            // Offsets that the client may not see cost time, too.
            if part.topics == nil { scans.charge(committed.count * Steps.item) }
            var group = offsets(part, committed, unstable: unstable)
            if !request.showsCopies { group.hideCopies() }
            return group
        } response: { parts in
            OffsetFetchResponse.with { $0.groups = parts.joiningParts { $0.join($1) } }
        } failure: {
            failing($0.code)
        }
    }

    /// Builds one group's part of an OffsetFetch response. Partitions in `unstable` get an error, because an open
    /// transaction may still change their offsets (KIP-447).
    private func offsets(
        _ request: OffsetFetchRequest.Group, _ committed: ChunkedArray<CommittedOffset>, unstable: Tally<PartitionKey>
    ) -> OffsetFetchResponse.Group {
        if let refusal = permissions.refusal(.describe, .group, request.groupId) {
            return .init(groupId: request.groupId, topics: [], errorCode: refusal)
        }
        if request.groupId.isEmpty { return .init(groupId: "", topics: [], errorCode: .invalidGroupId) }
        let isMember = request.memberId?.isEmpty == false || request.memberEpoch >= 0
        if isMember, let group = gateway.coordinator.findConsumerGroup(request.groupId) {
            let code = group.checkOffsets(request.memberId ?? "", epoch: request.memberEpoch)
            if code.isError { return .init(groupId: request.groupId, topics: [], errorCode: code) }
        }
        guard let topics = request.topics else {
            // Tools must see what a reset or a deletion would skip, even before the group's first commit.
            let starts =
                view.record(ofGroup: request.groupId)?.startsOfStoppedGroup(now: gateway.hub.agreedMilliseconds) ?? []
            let topics =
                starts.isEmpty
                ? allTopics(committed, unstable) : allTopics((starts + committed).sorted { $0.key < $1.key }, unstable)
            return .init(groupId: request.groupId, topics: topics)
        }
        gateway.firstStarts.onUse(of: request.groupId, by: fingerprint)
        defer { logFirstStarts() }
        return .init(
            groupId: request.groupId,
            topics: topics.map { topic in
                let (grant, refusal) = find(topic, for: .describe)
                return .init(
                    name: topic.name, topicId: topic.topicId,
                    partitions: topic.partitions.map { index in
                        if let refusal { return .failed(index, refusal) }
                        guard let grant, let number = grant.topic, index >= 0 else { return .init(index, nil) }
                        let key = PartitionKey(topic: number, partition: UInt32(index))
                        let offset = startOffset(
                            of: request.groupId, in: key, grant, committed: committed.offset(of: key))
                        return unstable[key] > 0 ? .unstable(index) : .init(index, offset)
                    })
            })
    }

    private func allTopics(
        _ offsets: some Swift.Sequence<CommittedOffset>, _ unstable: Tally<PartitionKey>
    ) -> [OffsetFetchResponse.Topic] {
        var topics: [OffsetFetchResponse.Topic] = []
        var last: (topic: UInt32, isVisible: Bool)?
        for offset in offsets {
            if last?.topic != offset.key.topic {
                let found = view.summary(ofTopic: offset.key.topic, for: .describe)
                if let found { topics.append(.init(name: found.name, topicId: KafkaUUID(found.id), partitions: [])) }
                last = (offset.key.topic, found != nil)
            }
            guard last?.isVisible == true else { continue }
            let index = Int32(offset.key.partition)
            topics[topics.count - 1].partitions.append(
                unstable[offset.key] > 0 ? .unstable(index) : .init(index, offset))
        }
        return topics
    }
}

extension OffsetFetchResponse.Partition {
    /// Creates the result for one partition. `offset` is nil if the group has committed no offset there.
    fileprivate init(_ index: Int32, _ offset: CommittedOffset?) {
        self.init()
        partitionIndex = index
        committedOffset = offset?.offset ?? -1
        committedLeaderEpoch = offset?.leaderEpoch ?? -1
        metadata = offset?.metadata ?? ""
    }

    fileprivate static func unstable(_ index: Int32) -> Self { failed(index, .unstableOffsetCommit) }

    fileprivate static func failed(_ index: Int32, _ code: KafkaErrorCode) -> Self {
        .with {
            $0.partitionIndex = index
            $0.metadata = ""
            $0.errorCode = code
        }
    }
}

extension OffsetFetchResponse.Group {
    fileprivate mutating func hideCopies() {
        for topic in topics.indices {
            for index in topics[topic].partitions.indices
            where topics[topic].partitions[index].committedLeaderEpoch == ImportExtensions.copiedEpoch {
                topics[topic].partitions[index].committedLeaderEpoch = -1
            }
        }
    }

    /// Adds the next part of this group. Returns false if `part` belongs to another group.
    fileprivate mutating func join(_ part: Self) -> Bool {
        guard part.groupId == groupId else { return false }
        if part.errorCode.isError { self = part }
        if errorCode.isError { return true }
        for topic in part.topics {
            if topics.last?.name == topic.name, topics.last?.topicId == topic.topicId {
                topics[topics.count - 1].partitions += topic.partitions
            } else {
                topics.append(topic)
            }
        }
        return true
    }
}

extension OffsetFetchRequest.Group {
    private static let partitionsPerPart = 512

    /// Splits the request into at least one small request, each with the committed offsets that it needs.
    fileprivate func parts(
        committed: ChunkedArray<CommittedOffset>
    ) -> AnySequence<(Self, ChunkedArray<CommittedOffset>)> {
        guard let topics else {
            let starts = sequence(first: committed.startIndex) { start in
                let next = committed[start...].prefix(Self.partitionsPerPart).endIndex
                return next < committed.endIndex ? next : nil
            }
            return AnySequence(
                starts.lazy.map { (self, ChunkedArray(sorted: committed[$0...].prefix(Self.partitionsPerPart))) })
        }
        if topics.isEmpty { return AnySequence([(self, committed)]) }
        return AnySequence(
            topics.lazy.flatMap { topic in
                topic.partitions.parts(of: Self.partitionsPerPart).lazy.map { indexes in
                    var part = self
                    part.topics = [.init(name: topic.name, topicId: topic.topicId, partitions: indexes)]
                    return (part, committed)
                }
            })
    }
}

extension OffsetFetchRequest {
    /// Fails all groups. `withPartitions` repeats the error for every partition. Version 1 has no other field for it.
    /// Versions 2 to 7 have one, but the Python client aiokafka ignores that field, and would believe that no offsets
    /// are committed.
    func failing(_ code: KafkaErrorCode, withPartitions: Bool) -> OffsetFetchResponse {
        let results = groups.map { group in
            let topics = (withPartitions ? group.topics ?? [] : []).map { topic in
                OffsetFetchResponse.Topic(
                    name: topic.name, topicId: topic.topicId, partitions: topic.partitions.map { .failed($0, code) })
            }
            return OffsetFetchResponse.Group(groupId: group.groupId, topics: topics, errorCode: code)
        }
        return .with { $0.groups = results }
    }
}

extension OffsetCommitRequest {
    /// Builds the response. `codes` has one error code for each partition, in the order of the request.
    func response(_ codes: [KafkaErrorCode]) -> OffsetCommitResponse {
        var codes = codes.makeIterator()
        return OffsetCommitResponse.with {
            $0.topics = topics.map { topic in
                .init(
                    name: topic.name, topicId: topic.topicId,
                    partitions: topic.partitions.map {
                        .init(partitionIndex: $0.partitionIndex, errorCode: codes.next() ?? .unknownServerError)
                    })
            }
        }
    }
}
