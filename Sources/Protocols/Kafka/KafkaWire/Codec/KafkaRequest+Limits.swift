import HoldfastBytes

/// Numbers of list elements that a message may still have, by the depth of the lists.
package struct ListLimits: Sendable {
    /// Limits for the subscription or the assignment of a classic member.
    static let ofMember = ListLimits(200_000, 200_000)

    /// Maximum number of partitions that a consumer fetches or commits at once. Such a request is handled in one turn.
    package static let partitionsOfConsumer = 50_000

    /// Numbers of topics, partitions and groups in a full cluster. Queues and the topics of groups count as topics.
    package static let allTopics = 400_000
    package static let allPartitions = 500_000
    package static let allGroups = 650_000
    /// Number of producer ids in a full cluster.
    package static let allProducers = 10_000_000

    private var counts: SIMD4<Int>
    /// Room in lists of producer ids. They have a limit of their own, because an id is much cheaper than a name.
    private var producerIDs: Int

    init(_ first: Int = 0, _ second: Int = 0, _ third: Int = 0, _ fourth: Int = 0, producerIDs: Int = 0) {
        counts = SIMD4(first, second, third, fourth)
        self.producerIDs = producerIDs
    }

    /// Number of elements for which a list has room. Only producer ids have the type `Int64`.
    package func room<Element>(for type: Element.Type, depth: Int) -> Int {
        type == Int64.self ? producerIDs : depth < counts.scalarCount ? counts[depth] : 0
    }

    /// Subtracts as many of `count` elements as have room, and returns their number.
    mutating func take<Element>(_ count: Int, of type: Element.Type, depth: Int) -> Int {
        let taken = min(count, room(for: type, depth: depth))
        if type == Int64.self { producerIDs -= taken } else if taken > 0 { counts[depth] -= taken }
        return taken
    }
}

extension ApiKey {
    /// Limits of the lists in a request. The first number is for the elements of all outermost lists together, the
    /// second for all lists inside these elements, and so on. Deeper lists must be empty.
    ///
    /// A request that asks about topics, partitions, groups, transactions or producers can name all those of a full
    /// cluster. A request that changes metadata may list more items than the gateway will process, so that the client
    /// gets an error for each excess item.
    package func listLimits(version: Int16) -> ListLimits {
        let topics = ListLimits.allTopics
        let partitions = ListLimits.allPartitions
        let groups = ListLimits.allGroups
        return switch self {
        case .heartbeat, .saslHandshake, .saslAuthenticate, .apiVersions, .initProducerId, .addOffsetsToTxn, .endTxn,
            .describeAcls, .describeCluster:
            ListLimits()
        case .listGroups, .listConfigResources, .describeClientQuotas, .joinGroup: ListLimits(1_000)
        case .listTransactions: ListLimits(1_000, producerIDs: ListLimits.allProducers)
        case .leaveGroup, .syncGroup, .createAcls, .deleteAcls, .describeUserScramCredentials,
            .alterUserScramCredentials, .shareGroupHeartbeat, .deleteShareGroupOffsets:
            ListLimits(20_000)
        case .deleteTopics: ListLimits(100_000)
        case .metadata, .describeTopicPartitions: ListLimits(topics)
        case .findCoordinator, .describeGroups, .deleteGroups, .consumerGroupDescribe, .shareGroupDescribe,
            .describeTransactions:
            ListLimits(groups)
        case .produce, .offsetDelete: ListLimits(20_000, 50_000)
        case .addPartitionsToTxn, .txnOffsetCommit, .describeQuorum, .alterClientQuotas, .alterConfigs,
            .incrementalAlterConfigs, .alterShareGroupOffsets:
            ListLimits(20_000, 100_000)
        case .fetch, .offsetCommit: ListLimits(ListLimits.partitionsOfConsumer, ListLimits.partitionsOfConsumer)
        case .electLeaders: ListLimits(100_000, 200_000)
        case .listOffsets, .offsetForLeaderEpoch, .describeConfigs, .describeLogDirs, .describeProducers,
            .listPartitionReassignments, .deleteRecords:
            ListLimits(topics, partitions)
        // A member names its topics twice: as its subscription, and with the partitions that it owns.
        case .consumerGroupHeartbeat: ListLimits(2 * ListLimits.partitionsOfConsumer, ListLimits.partitionsOfConsumer)
        case .offsetFetch where version < 8: ListLimits(topics, partitions)
        case .offsetFetch, .describeShareGroupOffsets: ListLimits(groups, topics, partitions)
        case .writeTxnMarkers: ListLimits(1_000, 10_000, 10_000)
        case .createTopics, .createPartitions, .alterPartitionReassignments, .alterReplicaLogDirs:
            ListLimits(20_000, 100_000, 200_000)
        case .shareFetch, .shareAcknowledge: ListLimits(20_000, 100_000, 100_000, 200_000)
        }
    }
}

extension KafkaRequest.Body {
    /// Removes duplicate names from the requests that get one result for each name. Other requests keep their
    /// duplicates, because the protocol has an error for them, or one result for each entry. Sorts the lists that the
    /// gateway searches, because a large request is decoded outside the event loop.
    mutating func normalize() {
        switch self {
        case .metadata(var request):
            request.topics = request.topics?.uniqued {
                TopicKey(id: $0.wantedName == nil ? $0.topicId : nil, name: $0.wantedName)
            }
            self = .metadata(request)
        case .describeTopicPartitions(var request):
            request.topics = request.topics.uniqued(by: \.name).sorted { $0.name < $1.name }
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
        case .listTransactions(var request):
            // Release the other reference, so that millions of ids are sorted without a copy.
            self = .listTransactions(ListTransactionsRequest())
            request.producerIdFilters.sort()
            self = .listTransactions(request)
        case .describeShareGroupOffsets(var request):
            request.groups = request.groups.uniqued(by: \.groupId)
            self = .describeShareGroupOffsets(request)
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
