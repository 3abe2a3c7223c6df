import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire

/// Position of a group in a partition: a committed offset, or the start offset of a share group.
struct GroupOffset: Equatable {
    var offset: Int64
    var metadata: ByteString = ""
    /// Number of the records that a share group of the source has not finished; -1 if unknown (KIP-1226).
    var lag: Int64 = -1
    /// Whether the source has no start offset for a partition of a share group. The group has never
    /// received a record there, and `offset` is 0.
    var isUnknown = false
}

/// The positions of one group on one side.
struct GroupOffsets {
    var offsets: [TopicPartition: GroupOffset] = [:]
    /// Partitions whose offset an open transaction is about to change (KIP-447).
    var unstable: [TopicPartition] = []
    /// Partitions of the destination in which the import has set the offset, and no client has moved it since.
    var copied: Set<TopicPartition> = []

    fileprivate mutating func add(_ offset: GroupOffset, epoch: Int32, _ topic: ByteString, _ partition: Int32) {
        guard topic.isPossibleTopic, offset.offset >= 0 else { return }
        let key = TopicPartition(topic: topic.description, partition: partition)
        offsets[key] = offset
        if epoch == ImportExtensions.copiedEpoch { copied.insert(key) }
    }
}

/// Requests about consumer groups and share groups (KIP-932).
extension ImportCluster {
    typealias GroupName = (name: String, isShared: Bool)

    func groups() throws -> [GroupListing] {
        // No broker would list the groups of that partition.
        if hasOfflineGroups {
            throw HoldfastError.temporary("\(title): a partition of __consumer_offsets has no leader")
        }
        return try results(of: [()]) { _, done in
            RetryLoop(engine, "listing the groups", attempt: kafka.listGroups, completion: done)
        }[0].get()
    }

    /// Throws unless each partition of `__consumer_offsets` has a leader, even if the user cannot see that topic.
    ///
    /// Kafka chooses a group's partition by Java's hash code of its name. These names have consecutive ones, so they
    /// reach up to 124 partitions. Kafka has 50 by default.
    func requireCoordinators(ofGroupsLike name: String) throws {
        let requests = (0..<UInt8(124)).map { number -> (KafkaClient.Target, any KafkaRequestBody) in
            let suffix = ByteString([UInt8(ascii: "A") + number / 31, UInt8(ascii: "A") + number % 31])
            return (.any, FindCoordinatorRequest(coordinatorKeys: ["\(name)\(suffix)"]))
        }
        let responses = try callEach("finding the coordinators of all groups", requests) {
            (response: FindCoordinatorResponse) in
            for found in response.coordinators where found.errorCode == .coordinatorNotAvailable {
                throw HoldfastError.temporary("a partition of __consumer_offsets has no leader")
            }
        }
        for response in responses { _ = try response.get() }
    }

    /// Reads the settings of share groups. Those that the user may not describe are left out.
    func settings(ofShareGroups names: [String]) throws -> [String: SourceSettings] {
        let requests = names.map { name -> (KafkaClient.Target, any KafkaRequestBody) in
            let resource = DescribeConfigsRequest.Resource(
                resourceType: 32, resourceName: ByteString(name), configurationKeys: nil)
            return (.controller, DescribeConfigsRequest(resources: [resource]))
        }
        let responses = try callEach("reading the settings of a group", requests) { (_: DescribeConfigsResponse) in }
        var found: [String: SourceSettings] = [:]
        for (name, response) in zip(names, responses) {
            if let result = try response.get().results.first, !result.errorCode.isError {
                found[name] = SourceSettings(result.configs)
            }
        }
        return found
    }

    /// Reads all offsets of each group. With `keys`, a consumer group is asked only for those, and for unstable ones.
    func offsets(of groups: [GroupName], stableIn keys: [TopicPartition]? = nil, showsCopies: Bool = false) throws
        -> [Result<GroupOffsets, HoldfastError>]
    {
        let topics = keys?.runs(by: \.topic).map {
            OffsetFetchRequest.Topic(name: ByteString($0[0].topic), partitions: $0.map(\.partition))
        }
        let operation = "reading the offsets of a group"
        return try results(of: groups) { group, done in
            let name = ByteString(group.name)
            if group.isShared {
                let request = DescribeShareGroupOffsetsRequest.with {
                    $0.groups = [.with { $0.groupId = name }]
                    $0.showsCopies = showsCopies
                }
                kafka.call(operation, .group(group.name), request, read: Self.shareOffsets, completion: done)
            } else {
                var request = OffsetFetchRequest(
                    groups: [.init(groupId: name, topics: topics)], requireStable: keys != nil)
                request.showsCopies = showsCopies
                kafka.call(operation, .group(group.name), request, read: Self.committedOffsets, completion: done)
            }
        }
    }

    private static func committedOffsets(_ response: OffsetFetchResponse, _: RetryLoop) throws -> GroupOffsets {
        let group = try response.groups.first.required("a group")
        if group.errorCode != .groupIdNotFound { try group.errorCode.checkReading("reading its offsets") }
        var found = GroupOffsets()
        for topic in group.topics where topic.name.isPossibleTopic {
            for partition in topic.partitions {
                if partition.errorCode == .unstableOffsetCommit {
                    found.unstable.append(.init(topic: topic.name.description, partition: partition.partitionIndex))
                    continue
                }
                try partition.errorCode.checkReading("reading its offsets")
                let offset = GroupOffset(offset: partition.committedOffset, metadata: partition.metadata ?? "")
                found.add(offset, epoch: partition.committedLeaderEpoch, topic.name, partition.partitionIndex)
            }
        }
        return found
    }

    private static func shareOffsets(_ response: DescribeShareGroupOffsetsResponse, _: RetryLoop) throws -> GroupOffsets
    {
        let group = try response.groups.first.required("a group")
        if group.errorCode != .groupIdNotFound { try group.errorCode.checkReading("reading its start offsets") }
        var found = GroupOffsets()
        for topic in group.topics {
            for partition in topic.partitions {
                try partition.errorCode.checkReading("reading its start offsets")
                let offset = GroupOffset(
                    offset: max(partition.startOffset, 0), lag: partition.lag, isUnknown: partition.startOffset < 0)
                found.add(offset, epoch: partition.leaderEpoch, topic.name, partition.index)
            }
        }
        return found
    }

    /// Sets offsets of groups without members. Returns the error of each change, or nil.
    func setOffsets(_ changes: [(group: GroupName, offsets: [TopicPartition: GroupOffset])]) throws -> [HoldfastError?]
    {
        let operation = "setting the offsets of a group"
        return try results(of: changes) { (change, done: @escaping Completion<Void>) in
            let name = ByteString(change.group.name)
            let offsets = change.offsets
            if change.group.isShared {
                let request = AlterShareGroupOffsetsRequest.with {
                    $0.groupId = name
                    $0.topics = offsets.keys.sorted().topics {
                        .init(index: $0.partition, startOffset: offsets[$0]?.offset ?? 0)
                    }
                }
                kafka.call(operation, .controller, request, read: Self.checkReset, completion: done)
                return
            }
            // The leader epochs of the source have no meaning in the destination.
            let topics: [KafkaTopic<OffsetCommitRequest.Partition>] = offsets.keys.sorted().topics { key in
                .with {
                    $0.partitionIndex = key.partition
                    $0.committedOffset = offsets[key]?.offset ?? -1
                    $0.committedLeaderEpoch = ImportExtensions.copiedEpoch
                    $0.committedMetadata = offsets[key]?.metadata
                }
            }
            let request = OffsetCommitRequest(
                groupId: name, topics: topics.map { .init(name: $0.name, partitions: $0.partitions) })
            kafka.call(operation, .controller, request, read: Self.checkCommit, completion: done)
        }.map(\.error)
    }

    /// Removes offsets of consumer groups. Returns the error of each removal, or nil.
    func removeOffsets(_ removals: [(group: String, keys: [TopicPartition])]) throws -> [HoldfastError?] {
        let requests = removals.map { removal -> (KafkaClient.Target, any KafkaRequestBody) in
            let request = OffsetDeleteRequest.with {
                $0.groupId = ByteString(removal.group)
                $0.topics = removal.keys.runs(by: \.topic).map {
                    .init(name: ByteString($0[0].topic), partitions: $0.map(\.partition))
                }
            }
            return (.controller, request)
        }
        return try callEach("removing the offsets of a group", requests) { (response: OffsetDeleteResponse) in
            let codes = [response.errorCode] + response.topics.flatMap(\.partitions).map(\.errorCode)
            for code in codes where code != .groupIdNotFound { try code.check("removing its offsets") }
        }.map(\.error)
    }

    private static func checkReset(_ response: AlterShareGroupOffsetsResponse, _: RetryLoop) throws {
        try response.errorCode.check("setting its start offsets", response.errorMessage)
        for partition in response.topics.flatMap(\.partitions) where partition.partitionIndex >= 0 {
            try partition.errorCode.check("setting its start offsets", partition.errorMessage)
        }
    }

    private static func checkCommit(_ response: OffsetCommitResponse, _: RetryLoop) throws {
        for partition in response.topics.flatMap(\.partitions)
        where partition.partitionIndex >= 0 || partition.errorCode != .unknownTopicOrPartition {
            try partition.errorCode.check("committing its offsets")
        }
    }

    /// Tries to set an offset of each group in a partition that cannot exist. Returns the lasting errors.
    func refusals(ofCommitsBy groups: [SourceGroup], prefix: String) throws -> [(name: String, error: HoldfastError)] {
        let changes = groups.map { group in
            let key = TopicPartition(topic: prefix + (group.offsets.keys.min()?.topic ?? ""), partition: -1)
            let metadata = group.offsets.values.map(\.metadata).max { $0.count < $1.count } ?? ""
            return ((prefix + group.name, group.isShared), [key: GroupOffset(offset: 0, metadata: metadata)])
        }
        return zip(groups, try setOffsets(changes)).compactMap { group, error in
            error.flatMap { $0.isAboutMembers ? nil : (group.name, $0) }
        }
    }
}

extension HoldfastError {
    /// Whether offsets cannot be set because the group has members.
    var isAboutMembers: Bool { kafkaCode == .unknownMemberId || kafkaCode == .nonEmptyGroup }
}
