import HoldfastBytes

/// Numbers of list elements that a message may still have, by the depth of the lists.
package struct ListLimits: Sendable {
    /// Limits for the subscription or the assignment of a classic member.
    static let ofMember = ListLimits(200_000, 200_000)

    /// Maximum number of partitions that a consumer fetches or commits at once. Such a request is handled in one turn.
    package static let partitionsOfConsumer = 50_000

    private var counts: SIMD4<Int>

    init(_ first: Int = 0, _ second: Int = 0, _ third: Int = 0, _ fourth: Int = 0) {
        counts = SIMD4(first, second, third, fourth)
    }

    package subscript(depth: Int) -> Int { depth < counts.scalarCount ? counts[depth] : 0 }

    /// Subtracts `count` elements. Returns false if there is no room for them.
    mutating func take(_ count: Int, depth: Int) -> Bool {
        guard count <= self[depth] else { return false }
        if count > 0 { counts[depth] -= count }
        return true
    }
}

extension ApiKey {
    /// Limits of the lists in a request. The first number is for the elements of all outermost lists together, the
    /// second for all lists inside these elements, and so on. Deeper lists must be empty.
    ///
    /// A request can name all topics and partitions of a full cluster, if real tools do so. Administrative requests
    /// have room above the items that the gateway serves, so that a client gets an error for each further item.
    package func listLimits(version: Int16) -> ListLimits {
        switch self {
        case .heartbeat, .saslHandshake, .saslAuthenticate, .apiVersions, .initProducerId, .addOffsetsToTxn, .endTxn,
            .describeAcls, .describeCluster:
            ListLimits()
        case .listGroups, .listConfigResources, .describeClientQuotas, .joinGroup: ListLimits(1_000)
        case .leaveGroup, .syncGroup, .createAcls, .deleteAcls, .describeUserScramCredentials,
            .alterUserScramCredentials, .listTransactions, .shareGroupHeartbeat, .deleteShareGroupOffsets:
            ListLimits(20_000)
        case .metadata, .describeTopicPartitions, .deleteTopics, .findCoordinator, .describeGroups, .deleteGroups,
            .consumerGroupDescribe, .shareGroupDescribe, .describeTransactions:
            ListLimits(100_000)
        case .produce, .offsetDelete: ListLimits(20_000, 50_000)
        case .addPartitionsToTxn, .txnOffsetCommit, .describeQuorum, .alterClientQuotas, .alterConfigs,
            .incrementalAlterConfigs, .alterShareGroupOffsets, .deleteRecords:
            ListLimits(20_000, 100_000)
        case .fetch, .offsetCommit: ListLimits(ListLimits.partitionsOfConsumer, ListLimits.partitionsOfConsumer)
        case .listOffsets, .offsetForLeaderEpoch, .describeConfigs,
            .describeLogDirs, .describeProducers, .electLeaders, .listPartitionReassignments:
            ListLimits(100_000, 200_000)
        // A member names its topics twice: as its subscription, and with the partitions that it owns.
        case .consumerGroupHeartbeat: ListLimits(2 * ListLimits.partitionsOfConsumer, ListLimits.partitionsOfConsumer)
        case .offsetFetch: version < 8 ? ListLimits(100_000, 200_000) : ListLimits(100_000, 100_000, 200_000)
        case .describeShareGroupOffsets: ListLimits(20_000, 100_000, 200_000)
        case .writeTxnMarkers: ListLimits(1_000, 10_000, 10_000)
        case .createTopics, .createPartitions, .alterPartitionReassignments, .alterReplicaLogDirs:
            ListLimits(20_000, 100_000, 200_000)
        case .shareFetch, .shareAcknowledge: ListLimits(20_000, 100_000, 100_000, 200_000)
        }
    }
}

extension KafkaRequest.Body {
    /// Removes duplicate names from the requests that get one result for each name. Other requests keep their
    /// duplicates, because the protocol has an error for them, or one result for each entry.
    mutating func removeDuplicates() {
        switch self {
        case .metadata(var request):
            request.topics = request.topics?.uniqued {
                TopicKey(id: $0.wantedName == nil ? $0.topicId : nil, name: $0.wantedName)
            }
            self = .metadata(request)
        case .describeTopicPartitions(var request):
            request.topics = request.topics.uniqued(by: \.name)
            self = .describeTopicPartitions(request)
        case .describeLogDirs(var request):
            request.topics = request.topics?.withoutDuplicates
            self = .describeLogDirs(request)
        case .describeProducers(var request):
            request.topics = request.topics.withoutDuplicates
            self = .describeProducers(request)
        case .offsetFetch(var request):
            request.groups = request.groups.uniqued(by: \.groupId)
            self = .offsetFetch(request)
        case .describeGroups(var request):
            request.groups = request.groups.uniqued { $0 }
            self = .describeGroups(request)
        case .consumerGroupDescribe(var request):
            request.groupIds = request.groupIds.uniqued { $0 }
            self = .consumerGroupDescribe(request)
        case .shareGroupDescribe(var request):
            request.groupIds = request.groupIds.uniqued { $0 }
            self = .shareGroupDescribe(request)
        case .deleteGroups(var request):
            request.groupsNames = request.groupsNames.uniqued { $0 }
            self = .deleteGroups(request)
        case .describeTransactions(var request):
            request.transactionalIds = request.transactionalIds.uniqued { $0 }
            self = .describeTransactions(request)
        case .consumerGroupHeartbeat(var request):
            request.subscribedTopicNames = request.subscribedTopicNames?.uniqued { $0 }
            self = .consumerGroupHeartbeat(request)
        case .shareGroupHeartbeat(var request):
            request.subscribedTopicNames = request.subscribedTopicNames?.uniqued { $0 }
            self = .shareGroupHeartbeat(request)
        default: break
        }
    }
}

private struct TopicKey: Hashable {
    let id: KafkaUUID?
    let name: ByteString?
}

extension [KafkaTopicIndexes] {
    fileprivate var withoutDuplicates: Self {
        uniqued(by: \.name).map { KafkaTopicIndexes(name: $0.name, partitions: $0.partitions.uniqued { $0 }) }
    }
}
