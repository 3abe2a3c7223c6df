import HoldfastKafkaWire

/// Requests about groups go to the controller, which coordinates all groups in Holdfast. In other Kafka clusters
/// another broker may coordinate the group; then these calls time out with NOT_COORDINATOR.
extension HoldfastAdmin {
    /// All groups, sorted by name.
    public func listGroups() throws(HoldfastError) -> [GroupListing] {
        try withController("listing the groups") { () throws(RequestError) in
            let response = try self.cluster.exchange(ListGroupsRequest(), ListGroupsResponse.self, .controller)
            if response.errorCode.isError { throw ClusterClient.failure(response.errorCode, "the groups") }
            return response.groups.map {
                GroupListing(name: $0.groupId, protocolType: $0.protocolType, state: $0.groupState)
            }.sorted { $0.name < $1.name }
        }
    }

    /// State, members and offsets of a group. Throws `refused` (GROUP_ID_NOT_FOUND) if there is no such group.
    public func describeGroup(_ name: String) throws(HoldfastError) -> GroupDescription {
        let group = try withController("describing group '\(name)'") { () throws(RequestError) in
            let response = try self.cluster.exchange(
                DescribeGroupsRequest(groups: [name]), DescribeGroupsResponse.self, .controller)
            guard let group = response.groups.first(where: { $0.groupId == name }) else {
                throw .failed(.malformed("no answer for group '\(name)'"))
            }
            if group.errorCode == .groupIdNotFound || !group.errorCode.isError && group.groupState == "Dead" {
                return try self.describeConsumerProtocolGroup(name)
            }
            if group.errorCode.isError { throw ClusterClient.failure(group.errorCode, "group '\(name)'") }
            return GroupDescription(
                name: name, state: group.groupState, protocolType: group.protocolType, assignor: group.protocolData,
                members: group.members.map(GroupDescription.Member.init), progress: [])
        }
        return GroupDescription(
            name: name, state: group.state, protocolType: group.protocolType, assignor: group.assignor,
            members: group.members,
            progress: try progress(of: name, assigned: group.members.flatMap(\.partitions)))
    }

    /// Describes a group of the new consumer protocol (KIP-848). DescribeGroups reports such a group as Dead.
    private func describeConsumerProtocolGroup(_ name: String) throws(RequestError) -> GroupDescription {
        let response = try cluster.exchange(
            ConsumerGroupDescribeRequest(groupIds: [name]), ConsumerGroupDescribeResponse.self, .controller)
        guard let group = response.groups.first(where: { $0.groupId == name }) else {
            throw .failed(.malformed("no answer for group '\(name)'"))
        }
        if group.errorCode == .groupIdNotFound { throw Self.unknownGroup(name) }
        if group.errorCode.isError { throw ClusterClient.failure(group.errorCode, "group '\(name)'") }
        return GroupDescription(
            name: name, state: group.groupState, protocolType: "consumer", assignor: group.assignorName,
            members: group.members.map(GroupDescription.Member.init), progress: [])
    }

    private func progress(
        of name: String, assigned: [TopicPartition]
    ) throws(HoldfastError) -> [GroupDescription.Progress] {
        let committed = try committedOffsets(of: name)
        var progress: [GroupDescription.Progress] = []
        for key in Set(committed.keys).union(assigned).sorted() {
            let end = try cluster.offset(of: key.topic, key.partition, at: OffsetLookup.latest)
            progress.append(.init(partition: key, committed: committed[key], end: end))
        }
        return progress
    }

    /// Returns the group's committed offsets, by partition. A committed offset is that of the next record to read.
    public func committedOffsets(of name: String) throws(HoldfastError) -> [TopicPartition: Int64] {
        try withController("reading the offsets of group '\(name)'") { () throws(RequestError) in
            let response = try self.cluster.exchange(
                OffsetFetchRequest(groups: [.init(groupId: name, topics: nil)]), OffsetFetchResponse.self, .controller)
            guard let group = response.groups.first else { throw .failed(.malformed("no answer for group '\(name)'")) }
            if group.errorCode.isError { throw ClusterClient.failure(group.errorCode, "group '\(name)'") }
            var offsets: [TopicPartition: Int64] = [:]
            for topic in group.topics {
                for partition in topic.partitions where partition.committedOffset >= 0 {
                    let key = TopicPartition(topic: topic.name, partition: partition.partitionIndex)
                    offsets[key] = partition.committedOffset
                }
            }
            return offsets
        }
    }

    /// Sets committed offsets of a group, and creates a missing group. Other partitions keep their offsets. Throws
    /// `refused` (NON_EMPTY_GROUP) if the group has members.
    public func commitOffsets(_ offsets: [TopicPartition: Int64], of name: String) throws(HoldfastError) {
        let topics = Set(offsets.keys.map(\.topic)).sorted().map { topic in
            OffsetCommitRequest.Topic(name: topic, partitions: offsets.filter { $0.key.topic == topic }.map {
                .init(partitionIndex: $0.key.partition, committedOffset: $0.value)
            }.sorted { $0.partitionIndex < $1.partitionIndex })
        }
        try withController("setting the offsets of group '\(name)'") { () throws(RequestError) in
            let response = try self.cluster.exchange(
                OffsetCommitRequest(groupId: name, topics: topics), OffsetCommitResponse.self, .controller)
            for topic in response.topics {
                for partition in topic.partitions where partition.errorCode.isError {
                    let code = partition.errorCode
                    // The coordinator returns this code if the group has members, because only members may then commit.
                    if code == .unknownMemberId { throw Self.hasMembers(name) }
                    throw ClusterClient.failure(code, "\(topic.name)-\(partition.partitionIndex)")
                }
            }
        }
    }

    /// Deletes a group and its committed offsets. Throws `refused` (NON_EMPTY_GROUP) if the group has members. If the
    /// response to an earlier attempt was lost, a missing group counts as success: that attempt may have deleted it.
    public func deleteGroup(_ name: String) throws(HoldfastError) {
        var mayHaveExecuted = false
        try withController("deleting group '\(name)'") { () throws(RequestError) in
            let request = DeleteGroupsRequest(groupsNames: [name])
            let response: DeleteGroupsResponse
            do throws(RequestError) {
                response = try self.cluster.exchange(request, DeleteGroupsResponse.self, .controller)
            } catch {
                if case .lost = error { mayHaveExecuted = true }
                throw error
            }
            guard let result = response.results.first(where: { $0.groupId == name }) else {
                throw .failed(.malformed("no outcome for group '\(name)'"))
            }
            switch result.errorCode {
            case .none: return
            case .groupIdNotFound where mayHaveExecuted: return
            case .groupIdNotFound: throw Self.unknownGroup(name)
            case .nonEmptyGroup: throw Self.hasMembers(name)
            default:
                mayHaveExecuted = mayHaveExecuted || result.errorCode.isRetriable
                throw ClusterClient.failure(result.errorCode, "group '\(name)'")
            }
        }
    }

    private static func unknownGroup(_ name: String) -> RequestError {
        let code = KafkaErrorCode.groupIdNotFound
        return .failed(.refused(code: code.rawValue, name: code.name, detail: "there is no group '\(name)'"))
    }

    static func hasMembers(_ name: String) -> RequestError {
        let code = KafkaErrorCode.nonEmptyGroup
        return .failed(.refused(
            code: code.rawValue, name: code.name, detail: "group '\(name)' has members; stop them first"))
    }
}
