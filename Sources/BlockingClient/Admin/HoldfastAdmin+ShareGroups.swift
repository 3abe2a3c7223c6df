import HoldfastKafkaWire

/// Requests of the command line that cover both consumer groups and share groups (KIP-932).
extension HoldfastAdmin {
    /// Describes a group of either kind. A consumer group with members comes first, if both have this name.
    package func describeAnyGroup(_ name: String) throws(HoldfastError) -> GroupDescription {
        let shared = try shareOffsets(of: name)
        if shared.isEmpty { return try describeGroup(name) }
        var progress: [GroupDescription.Progress] = []
        if try !committedOffsets(of: name).isEmpty {
            let group = try describeGroup(name)
            if !group.members.isEmpty { return group }
            progress = group.progress.filter { shared[$0.partition] == nil }
        }
        for (key, offset) in shared {
            let end = try self.offset(of: key, at: OffsetLookup.latest)
            let lag = offset.lag < 0 ? nil : offset.lag
            progress.append(.init(partition: key, committed: offset.startOffset, end: end, unsettled: lag))
        }
        let group = try withController("describing group '\(name)'") { () throws(RequestError) in
            let response = try self.cluster.exchange(
                ShareGroupDescribeRequest(groupIds: [name]), ShareGroupDescribeResponse.self, .controller)
            guard let group = response.groups.first else { throw .failed(.malformed("no answer for group '\(name)'")) }
            if group.errorCode.isError { throw ClusterClient.failure(group.errorCode, "group '\(name)'") }
            return group
        }
        return GroupDescription(
            name: name, state: group.groupState, protocolType: "share", assignor: "",
            members: group.members.map {
                .init(id: $0.memberId, instance: nil, client: $0.clientId, host: $0.clientHost, partitions: [])
            }, progress: progress.sorted { $0.partition < $1.partition })
    }

    /// Offset of the first record that is not older than `timestamp`, or else the end of the partition.
    package func offset(of key: TopicPartition, at timestamp: Int64) throws(HoldfastError) -> Int64 {
        try cluster.offset(of: key.topic, key.partition, at: timestamp)
    }

    /// Sets offsets in one topic for a group without members: of a share group, a consumer group, or both.
    package func resetOffsets(
        _ offsets: [TopicPartition: Int64], in topic: String, of name: String
    ) throws(HoldfastError) {
        let shared = try shareOffsets(of: name).keys.map(\.topic)
        if shared.isEmpty { return try commitOffsets(offsets, of: name) }
        let committed = try committedOffsets(of: name).keys.map(\.topic)
        guard shared.contains(topic) || committed.isEmpty else { return try commitOffsets(offsets, of: name) }
        let starts = offsets.map { ShareStartOffset(index: $0.key.partition, startOffset: $0.value) }
        let request = AlterShareGroupOffsetsRequest(groupId: name, topics: [.init(name: topic, partitions: starts)])
        try withController("setting the offsets of group '\(name)'") { () throws(RequestError) in
            let response = try self.cluster.exchange(request, AlterShareGroupOffsetsResponse.self, .controller)
            let codes = [response.errorCode] + response.topics.flatMap(\.partitions).map(\.errorCode)
            guard let code = codes.first(where: \.isError) else { return }
            throw code == .nonEmptyGroup ? Self.hasMembers(name) : ClusterClient.failure(code, "group '\(name)'")
        }
        if committed.contains(topic) { try commitOffsets(offsets, of: name) }
    }

    /// Offsets of a share group; empty if there is none, also because the cluster or the name does not allow one.
    private func shareOffsets(of name: String) throws(HoldfastError) -> [TopicPartition: SharePartitionOffset] {
        try withController("reading the offsets of group '\(name)'") { () throws(RequestError) in
            let request = DescribeShareGroupOffsetsRequest(groups: [.init(groupId: name)])
            let groups: [ShareGroupOffsets]
            do throws(RequestError) {
                groups = try self.cluster.exchange(request, DescribeShareGroupOffsetsResponse.self, .controller).groups
            } catch {
                guard case .failed(.unsupported) = error else { throw error }
                return [:]
            }
            let harmless: [KafkaErrorCode] = [.none, .groupIdNotFound, .unsupportedVersion, .invalidRequest]
            if let code = groups.first?.errorCode, !harmless.contains(code) {
                throw ClusterClient.failure(code, "group '\(name)'")
            }
            var offsets: [TopicPartition: SharePartitionOffset] = [:]
            for topic in groups.flatMap(\.topics) {
                for offset in topic.partitions where offset.startOffset >= 0 {
                    offsets[TopicPartition(topic: topic.name, partition: offset.index)] = offset
                }
            }
            return offsets
        }
    }
}
