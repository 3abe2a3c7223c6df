import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire

/// A group of the source, with its offsets in the imported topics.
struct SourceGroup: Equatable {
    struct Offset: Equatable {
        var offset: Int64
        let metadata: ByteString
    }

    let name: String
    let isSelected: Bool
    /// Whether it is a share group (KIP-932). Their progress is not copied.
    let isShared: Bool
    /// False if the source says that the group has no members.
    let mayHaveMembers: Bool
    var offsets: [TopicPartition: Offset] = [:]
    /// Whether an open transaction is about to change one of its offsets (KIP-447).
    var isUnstable = false
}

extension GroupListing {
    fileprivate var mayHaveMembers: Bool { !["Empty", "Dead"].contains(state) }
}

extension Importer {
    /// Reads all groups of the source, with their offsets in `names`; nil stands for the topics that are being copied.
    func readGroups(ofTopics names: Set<String>? = nil, requireStable: Bool = false) throws -> [SourceGroup] {
        // Kafka reports a group's first offset as unstable only if the request names the partition.
        let named = requireStable ? partitions.map(\.key) : nil
        let names = names ?? Set(topics.keys)
        var groups = try source.groups().map {
            SourceGroup(
                name: $0.name, isSelected: try settings.selectsGroup($0.name), isShared: $0.protocolType == "share",
                mayHaveMembers: $0.mayHaveMembers)
        }
        let committers = groups.indices.filter { !groups[$0].isShared }
        let results = try source.offsets(ofGroups: committers.map { groups[$0].name }, stableIn: named)
        for (position, result) in zip(committers, results) {
            do throws(HoldfastError) {
                let found = try result.get()
                groups[position].offsets = found.offsets.filter { names.contains($0.key.topic) }
                groups[position].isUnstable = found.unstable.contains { names.contains($0.topic) }
            } catch {
                if error.isRetriable { throw error }
                if groups[position].isSelected { fail("group '\(groups[position].name)': \(error)") }
            }
        }
        return groups
    }

    enum OffsetCopy {
        /// An offset only moves forward, and not beyond the copied records.
        case following
        /// An offset gets the source's value.
        case cutover
        /// Only missing offsets are set, because the topics are in use.
        case afterCutover
    }

    /// Commits the offsets of the groups in the destination.
    func copyOffsets(of all: [SourceGroup], _ kind: OffsetCopy) throws {
        let groups = all.filter { !$0.offsets.isEmpty }
        if groups.isEmpty { return }
        let listings = Dictionary(try destination.groups().map { ($0.name, $0) }) { first, _ in first }
        let stored = try destination.offsets(ofGroups: groups.map { settings.prefix + $0.name })
        var commits: [(group: String, request: OffsetCommitRequest)] = []
        for (group, result) in zip(groups, stored) {
            do throws(HoldfastError) {
                let listing = listings[settings.prefix + group.name]
                let current = try result.get().offsets
                let changes = changes(of: group, from: current, kind)
                if changes.isEmpty || kind == .following && listing?.mayHaveMembers == true { continue }
                if listing?.protocolType.isEmpty == false { try requireNoRewind(from: current, to: changes) }
                commits += changes.keys.sorted().parts.map { (group.name, commit(changes, $0, of: group.name)) }
            } catch {
                if error.isRetriable { throw error }
                fail("group '\(group.name)': \(error)")
            }
        }
        let requests = commits.map { (KafkaClient.Target.controller, $0.request as any KafkaRequestBody) }
        let results = try destination.callEach("committing offsets", requests) { (response: OffsetCommitResponse) in
            for partition in response.topics.flatMap(\.partitions) {
                try partition.errorCode.check("committing offsets")
            }
        }
        for case (let commit, .failure(let error)) in zip(commits, results) {
            if error.isRetriable { throw error }
            if error.kafkaCode != .unknownMemberId {
                fail("group '\(commit.group)': \(error)")
            } else if kind != .following {
                fail("group '\(commit.group)' has members in Holdfast, so its offsets cannot be set; stop them")
            }
        }
    }

    /// Throws if the group has read further in the destination than in the source. Its consumers may have migrated
    /// early, or may only have tested the copy. Only the user knows whether those records need to be read again.
    private func requireNoRewind(
        from current: [TopicPartition: SourceGroup.Offset], to changes: [TopicPartition: SourceGroup.Offset]
    ) throws(HoldfastError) {
        for (key, wanted) in changes.sorted(by: { $0.key < $1.key }) {
            guard let offset = current[key]?.offset, offset > wanted.offset else { continue }
            throw HoldfastError(
                .refused,
                "it has read \(key.name) up to \(offset) in Holdfast, but only up to \(wanted.offset) in the source. "
                    + "To keep Holdfast's offsets, add --exclude-groups; otherwise run 'holdfast group delete'")
        }
    }

    /// The offsets to commit, by their partitions in the destination.
    private func changes(of group: SourceGroup, from stored: [TopicPartition: SourceGroup.Offset], _ kind: OffsetCopy)
        -> [TopicPartition: SourceGroup.Offset]
    {
        var changes: [TopicPartition: SourceGroup.Offset] = [:]
        for (key, var wanted) in group.offsets {
            let copyKey = TopicPartition(topic: settings.prefix + key.topic, partition: key.partition)
            let old = stored[copyKey]
            switch kind {
            case .following:
                let partition = topics[key.topic]?.partitions.dropFirst(max(Int(key.partition), 0)).first
                guard let end = partition?.copiedEnd, end > 0 else { continue }
                // A consumer that starts beyond the end would reset its position, and could skip records.
                wanted.offset = min(wanted.offset, end)
                if old?.offset ?? -1 < wanted.offset { changes[copyKey] = wanted }
            case .cutover: if old != wanted, topics[key.topic] != nil { changes[copyKey] = wanted }
            case .afterCutover: if old == nil { changes[copyKey] = wanted }
            }
        }
        return changes
    }

    /// Warns of selected groups that have an offset in the destination but none in the source, which may have deleted
    /// the offset after it was copied.
    func warnOfExtraOffsets(beside groups: [SourceGroup]) throws {
        let originals = Dictionary(groups.map { ($0.name, $0.offsets) }) { first, _ in first }
        let names = try destination.groups().filter { $0.protocolType != "share" }.map(\.name).compactMap(sourceName)
            .filter(settings.selectsGroup)
        let stored = try destination.offsets(ofGroups: names.map { settings.prefix + $0 })
        for case (let name, .success(let found)) in zip(names, stored) {
            let extra = found.offsets.keys.sorted().filter { key in
                guard let topic = sourceName(ofCopy: key.topic), topics[topic] != nil else { return false }
                return originals[name]?[TopicPartition(topic: topic, partition: key.partition)] == nil
            }
            if extra.isEmpty { continue }
            onEvent(
                .warning("group '\(name)' has offsets only in Holdfast, and keeps them: \(extra.map(\.name).summary)"))
        }
    }

    /// The leader epochs of the source have no meaning in the destination, so the commit has none.
    private func commit(_ offsets: [TopicPartition: SourceGroup.Offset], _ keys: [TopicPartition], of group: String)
        -> OffsetCommitRequest
    {
        let topics: [KafkaTopic<OffsetCommitRequest.Partition>] = keys.topics {
            .init(
                partitionIndex: $0.partition, committedOffset: offsets[$0]?.offset ?? -1,
                committedMetadata: offsets[$0]?.metadata)
        }
        return OffsetCommitRequest(
            groupId: ByteString(settings.prefix + group),
            topics: topics.map { .init(name: $0.name, partitions: $0.partitions) })
    }

    /// Describes each of the groups that has members which may read an imported topic.
    func activeMembers(of groups: [SourceGroup]) throws -> [String] {
        let candidates = groups.filter { $0.mayHaveMembers && !$0.isShared }
        let classic: [Result<DescribeGroupsResponse, HoldfastError>] = try source.callEach(
            "describing a group",
            candidates.map { (.group($0.name), DescribeGroupsRequest(groups: [ByteString($0.name)])) }
        ) { response in
            for group in response.groups where group.errorCode.isRetriable { try group.errorCode.check("a group") }
        }
        var reasons: [String] = []
        for (group, result) in zip(candidates, classic) {
            let found = try result.get().groups.first.required("group '\(group.name)'")
            // This request does not know the groups of newer protocols (KIP-848, KIP-1071).
            let isClassic = !found.errorCode.isError && found.groupState != "Dead"
            let members = isClassic ? found.members.map(GroupDescription.Member.init) : try members(of: group.name)
            let isAssigned = members.contains { $0.partitions.contains { topics[$0.topic] != nil } }
            guard isAssigned || !group.offsets.isEmpty, !members.isEmpty || !isClassic else { continue }
            reasons.append(Self.activity(of: group.name, members.map { ($0.client, $0.host) }))
        }
        return reasons + (try activeShareMembers(of: groups.filter { $0.mayHaveMembers && $0.isShared }))
    }

    private func activeShareMembers(of groups: [SourceGroup]) throws -> [String] {
        let results: [Result<ShareGroupDescribeResponse, HoldfastError>] = try source.callEach(
            "describing a share group",
            groups.map { group in
                (.group(group.name), ShareGroupDescribeRequest.with { $0.groupIds = [ByteString(group.name)] })
            }
        ) { response in
            for group in response.groups where group.errorCode.isRetriable { try group.errorCode.check("a group") }
        }
        return try zip(groups, results).compactMap { group, result in
            let members = try result.get().groups.flatMap(\.members).filter { member in
                member.subscribedTopicNames.contains { $0.isPossibleTopic && topics[$0.description] != nil }
            }
            if members.isEmpty { return nil }
            return Self.activity(of: group.name, members.map { ("\($0.clientId)", "\($0.clientHost)") })
        }
    }

    private static func activity(of group: String, _ members: [(client: String, host: String)]) -> String {
        let names = members.map { "\($0.client) at \($0.host.drop { $0 == "/" })" }
        return "group '\(group)' has active members" + (names.isEmpty ? "" : ": \(names.summary)")
    }

    /// Members of a group with the consumer protocol; empty if the source cannot describe it as such a group.
    private func members(of group: String) throws -> [GroupDescription.Member] {
        let request = ConsumerGroupDescribeRequest.with { $0.groupIds = [ByteString(group)] }
        let result: Result<ConsumerGroupDescribeResponse, HoldfastError> = try source.callEach(
            "describing group '\(group)'", [(.group(group), request)]
        ) { response in
            for group in response.groups where group.errorCode.isRetriable { try group.errorCode.check("a group") }
        }[0]
        if case .failure(let error) = result, error.code == .unsupported { return [] }
        return try result.get().groups.flatMap(\.members).map(GroupDescription.Member.init)
    }
}

extension ImportCluster {
    fileprivate typealias GroupOffsets = (offsets: [TopicPartition: SourceGroup.Offset], unstable: [TopicPartition])

    /// Reads all committed offsets of each group. With `keys`, it reads only those, and finds the unstable ones.
    fileprivate func offsets(ofGroups names: [String], stableIn keys: [TopicPartition]? = nil) throws
        -> [Result<GroupOffsets, HoldfastError>]
    {
        let topics = keys?.runs(by: \.topic).map {
            OffsetFetchRequest.Topic(name: ByteString($0[0].topic), partitions: $0.map(\.partition))
        }
        let requests = names.map { name -> (KafkaClient.Target, any KafkaRequestBody) in
            let group = OffsetFetchRequest.Group(groupId: ByteString(name), topics: topics)
            return (.group(name), OffsetFetchRequest(groups: [group], requireStable: keys != nil))
        }
        let responses = try callEach("reading the offsets of a group", requests) { (response: OffsetFetchResponse) in
            let group = try response.groups.first.required("a group")
            if group.errorCode != .groupIdNotFound { try group.errorCode.check("reading its offsets") }
            for partition in group.topics.flatMap(\.partitions) where partition.errorCode != .unstableOffsetCommit {
                try partition.errorCode.check("reading its offsets")
            }
        }
        return responses.map { result in
            result.map { response in
                var found: GroupOffsets = ([:], [])
                for topic in response.groups[0].topics where topic.name.isPossibleTopic {
                    for partition in topic.partitions {
                        let key = TopicPartition(topic: topic.name.description, partition: partition.partitionIndex)
                        if partition.errorCode.isError { found.unstable.append(key) }
                        guard partition.committedOffset >= 0 else { continue }
                        found.offsets[key] = .init(
                            offset: partition.committedOffset, metadata: partition.metadata ?? "")
                    }
                }
                return found
            }
        }
    }
}
