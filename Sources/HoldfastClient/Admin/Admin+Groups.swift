import HoldfastBytes
import HoldfastKafkaWire

extension Admin {
    /// All groups, sorted by name.
    /// - Throws: the common errors of `Admin`.
    public func listGroups() async throws(HoldfastError) -> [GroupListing] {
        try await run { kafka, completion in
            RetryLoop(kafka.engine, "listing the groups", attempt: kafka.listGroups, completion: completion)
        }
    }

    /// State, members and offsets of a consumer group. Throws `notFound` if there is no such group.
    public func describeGroup(_ name: String) async throws(HoldfastError) -> GroupDescription {
        let group = try await describeMembers(of: name)
        let committed = try await committedOffsets(of: name)
        var progress: [GroupDescription.Progress] = []
        for key in Set(committed.keys).union(group.members.flatMap(\.partitions)).sorted() {
            let end = try await offset(of: key, at: OffsetLookup.latest)
            var row = GroupDescription.Progress(partition: key, committed: committed[key], end: end)
            if let lag = row.lag, lag > 0 {
                let start = try await offset(of: key, at: OffsetLookup.earliest)
                row.unsettled = min(lag, max(end - start, 0))
            }
            progress.append(row)
        }
        return GroupDescription(
            name: name, state: group.state, protocolType: group.protocolType, assignor: group.assignor,
            members: group.members, progress: progress)
    }

    private func describeMembers(of name: String) async throws(HoldfastError) -> GroupDescription {
        let operation = "describing group '\(name)'"
        let classic = try await call(operation, DescribeGroupsRequest(groups: [ByteString(name)]), to: .group(name)) {
            (response: DescribeGroupsResponse, _) -> GroupDescription? in
            let group = try response.groups.first.required("group '\(name)'")
            // This request reports a group of the new consumer protocol (KIP-848) as missing or dead.
            if group.errorCode == .groupIdNotFound { return nil }
            try Self.check(group.errorCode, group: name, group.errorMessage)
            if group.groupState == "Dead" { return nil }
            return GroupDescription(
                name: name, state: group.groupState.description, protocolType: group.protocolType.description,
                assignor: group.protocolData.description,
                members: group.members.map(GroupDescription.Member.init), progress: [])
        }
        if let classic { return classic }
        return try await call(
            operation, ConsumerGroupDescribeRequest.with { $0.groupIds = [ByteString(name)] }, to: .group(name)
        ) {
            (response: ConsumerGroupDescribeResponse, _) in
            let group = try response.groups.first.required("group '\(name)'")
            try Self.check(group.errorCode, group: name, group.errorMessage)
            return GroupDescription(
                name: name, state: group.groupState.description, protocolType: "consumer",
                assignor: group.assignorName.description,
                members: group.members.map(GroupDescription.Member.init), progress: [])
        }
    }

    /// Returns the group's committed offsets, by partition. A committed offset is that of the next record to read.
    /// - Throws: `notAuthorized` unless the caller may describe the group.
    public func committedOffsets(of name: String) async throws(HoldfastError) -> [TopicPartition: Int64] {
        let request = OffsetFetchRequest(groups: [.init(groupId: ByteString(name), topics: nil)])
        return try await call("reading the offsets of group '\(name)'", request, to: .group(name)) {
            (response: OffsetFetchResponse, _) in
            let group = try response.groups.first.required("group '\(name)'")
            try Self.check(group.errorCode, group: name)
            var offsets: [TopicPartition: Int64] = [:]
            for topic in group.topics where topic.name.isPossibleTopic {
                for entry in topic.partitions where entry.committedOffset >= 0 {
                    offsets[TopicPartition(topic: topic.name.description, partition: entry.partitionIndex)] =
                        entry.committedOffset
                }
            }
            return offsets
        }
    }

    /// Sets committed offsets of a group, and creates a missing group. Other partitions keep their offsets. Throws
    /// `refused` (NON_EMPTY_GROUP) if the group has members.
    public func commitOffsets(_ offsets: [TopicPartition: Int64], of name: String) async throws(HoldfastError) {
        let request = OffsetCommitRequest(
            groupId: ByteString(name),
            topics: offsets.byTopic.map { topic, offsets in
                .init(
                    name: ByteString(topic), partitions: offsets.map { .init(partitionIndex: $0, committedOffset: $1) })
            })
        try await call("setting the offsets of group '\(name)'", request, to: .group(name)) {
            (response: OffsetCommitResponse, _) in
            for topic in response.topics {
                for partition in topic.partitions {
                    // The coordinator returns this code if the group has members, because only members may then commit.
                    if partition.errorCode == .unknownMemberId { try Self.check(.nonEmptyGroup, group: name) }
                    try partition.errorCode.check("group '\(name)', \(topic.name)-\(partition.partitionIndex)")
                }
            }
        }
    }

    /// Deletes a group and its committed offsets. Throws `refused` (NON_EMPTY_GROUP) if the group has members. If the
    /// response to an earlier attempt was lost, a missing group counts as success: that attempt may have deleted it.
    public func deleteGroup(_ name: String) async throws(HoldfastError) {
        try await call(
            "deleting group '\(name)'", DeleteGroupsRequest(groupsNames: [ByteString(name)]), to: .group(name)
        ) {
            (response: DeleteGroupsResponse, loop) in
            let code = try response.results.first.required("group '\(name)'").errorCode
            if code != .groupIdNotFound || !loop.mayHaveExecuted { try Self.check(code, group: name) }
        }
    }

    private static func check(_ code: KafkaErrorCode, group: String, _ message: String? = nil) throws(HoldfastError) {
        switch code {
        case .groupIdNotFound: try code.check("there is no group '\(group)'")
        case .nonEmptyGroup: try code.check("group '\(group)' has members; stop them first")
        default: try code.check("group '\(group)'", message)
        }
    }

    // MARK: Consumer groups and share groups (KIP-932), for the command line

    /// Describes a group of either kind.
    package func describeAnyGroup(_ name: String) async throws(HoldfastError) -> GroupDescription {
        let shared = try await shareOffsets(of: name)
        if shared.isEmpty { return try await describeGroup(name) }
        var progress: [GroupDescription.Progress] = []
        for (key, offset) in shared {
            let end = try await self.offset(of: key, at: OffsetLookup.latest)
            let lag = offset.lag < 0 ? nil : offset.lag
            progress.append(.init(partition: key, committed: offset.startOffset, end: end, unsettled: lag))
        }
        let request = ShareGroupDescribeRequest.with { $0.groupIds = [ByteString(name)] }
        return try await call("describing group '\(name)'", request, to: .group(name)) {
            [progress] (response: ShareGroupDescribeResponse, _) in
            let group = try response.groups.first.required("group '\(name)'")
            try Self.check(group.errorCode, group: name)
            return GroupDescription(
                name: name, state: group.groupState.description, protocolType: "share", assignor: "",
                members: group.members.map {
                    .init(
                        id: $0.memberId.description, instance: nil, client: $0.clientId.description,
                        host: $0.clientHost.description, partitions: [])
                }, progress: progress.sorted { $0.partition < $1.partition })
        }
    }

    /// Sets offsets in one topic for a group without members, of either kind.
    package func resetOffsets(
        _ offsets: [TopicPartition: Int64], in topic: String, of name: String
    ) async throws(HoldfastError) {
        if try await shareOffsets(of: name).isEmpty { return try await commitOffsets(offsets, of: name) }
        let starts = offsets.map { ShareStartOffset(index: $0.key.partition, startOffset: $0.value) }
        let request = AlterShareGroupOffsetsRequest.with {
            $0.groupId = ByteString(name)
            $0.topics = [.init(name: ByteString(topic), partitions: starts)]
        }
        try await call("setting the offsets of group '\(name)'", request, to: .group(name)) {
            (response: AlterShareGroupOffsetsResponse, _) in
            try Self.check(response.errorCode, group: name)
            for partition in response.topics.flatMap(\.partitions) { try Self.check(partition.errorCode, group: name) }
        }
    }

    /// Offsets of a share group. Empty if there is no such group, if the cluster does not support share groups, or if
    /// it rejects `name` as invalid for one.
    private func shareOffsets(of name: String) async throws(HoldfastError) -> [TopicPartition: SharePartitionOffset] {
        let request = DescribeShareGroupOffsetsRequest.with { $0.groups = [.with { $0.groupId = ByteString(name) }] }
        do {
            return try await call("reading the offsets of group '\(name)'", request, to: .group(name)) {
                (response: DescribeShareGroupOffsetsResponse, _) in
                let group = try response.groups.first.required("group '\(name)'")
                try Self.check(group.errorCode, group: name, group.errorMessage)
                var offsets: [TopicPartition: SharePartitionOffset] = [:]
                for topic in group.topics where topic.name.isPossibleTopic {
                    for offset in topic.partitions where offset.startOffset >= 0 {
                        offsets[TopicPartition(topic: topic.name.description, partition: offset.index)] = offset
                    }
                }
                return offsets
            }
        } catch {
            let harmless: [KafkaErrorCode] = [.groupIdNotFound, .unsupportedVersion, .invalidRequest]
            guard error.code == .unsupported || harmless.contains(error.kafkaCode) else { throw error }
            return [:]
        }
    }
}

extension KafkaClient {
    /// Makes one attempt to find all coordinators and to ask each. After a failure, the groups may have moved.
    package func listGroups(_ loop: RetryLoop, _ done: @escaping Completion<[GroupListing]>) {
        var groups: [ByteString: GroupListing] = [:]
        func send<Response: KafkaResponseBody>(
            _ request: some KafkaRequestBody, to target: Target, failures: Int = 0,
            next: @escaping (Response) throws -> Void
        ) {
            guard loop.isActive else { return }
            connect(to: target, failures: failures) { result in
                result.then(done) { $0.send(request, Response.self) { $0.then(done, next) } }
            }
        }
        func ask(_ nodes: ArraySlice<Int32>) {
            guard let node = nodes.first else { return done(.success(groups.sorted { $0.key < $1.key }.map(\.value))) }
            send(ListGroupsRequest(), to: .broker(node)) { (response: ListGroupsResponse) in
                try response.errorCode.check("the groups")
                for group in response.groups {
                    groups["\(group.groupId)\0\(group.protocolType)"] = GroupListing(
                        name: group.groupId.description, protocolType: group.protocolType.description,
                        state: group.groupState.description)
                }
                ask(nodes.dropFirst())
            }
        }
        // In Holdfast, the controller coordinates all groups, so a node that is down does not matter. Elsewhere, any
        // broker may be a coordinator.
        send(ApiVersionsRequest.own, to: .controller, failures: loop.failures) { (versions: ApiVersionsResponse) in
            send(MetadataRequest(topics: []), to: .controller) { (response: MetadataResponse) in
                try self.engine.metadata.update(response, isLastAttempt: false)
                if response.controllerId < 0 { throw HoldfastError.noLeader }
                let nodes = versions.holdfastCluster == nil ? response.brokers.map(\.nodeId) : [response.controllerId]
                ask(nodes.sorted()[...])
            }
        }
    }
}
