import HoldfastBytes
import HoldfastKafkaWire

/// Parts of the replicated state that a request may change or read.
struct StateParts: OptionSet {
    let rawValue: UInt8

    static let records = StateParts(rawValue: 1)
    /// Topics with their partitions and settings.
    static let topics = StateParts(rawValue: 2)
    /// Groups with their committed offsets.
    static let groups = StateParts(rawValue: 4)
    static let transactions = StateParts(rawValue: 8)
    static let rateQuotas = StateParts(rawValue: 16)
    static let acls = StateParts(rawValue: 32)
    static let users = StateParts(rawValue: 64)
    /// Deletions of groups and offsets. They wait before they are proposed, so a later commit could pass them.
    static let deletions = StateParts(rawValue: 128)
}

/// Rules for the order of requests. Kafka executes a connection's requests in order ("Network" in its protocol guide).
/// Here a request may begin before earlier requests are committed. It waits only if it reads state that they change.
extension ApiKey {
    /// Parts of the state that a request of this kind may still change until its response is ready.
    var changes: StateParts {
        switch self {
        case .produce, .deleteRecords: .records
        case .createTopics, .deleteTopics, .createPartitions, .alterConfigs, .incrementalAlterConfigs: .topics
        case .offsetCommit, .leaveGroup, .consumerGroupHeartbeat: .groups
        case .offsetDelete, .deleteGroups: [.groups, .deletions]
        case .initProducerId, .addPartitionsToTxn, .addOffsetsToTxn: .transactions
        case .shareGroupHeartbeat, .shareAcknowledge, .alterShareGroupOffsets, .deleteShareGroupOffsets: .groups
        case .txnOffsetCommit: [.groups, .transactions]
        case .endTxn, .writeTxnMarkers: [.records, .groups, .transactions]
        case .alterClientQuotas: .rateQuotas
        case .createAcls, .deleteAcls: .acls
        case .alterUserScramCredentials: .users
        default: []
        }
    }

    /// Parts of the state that a request reads. Fetch does not wait for earlier Produce requests, because the client
    /// fetches again. A request that only proposes a command need not wait: the log keeps the order.
    var reads: StateParts {
        switch self {
        case .produce: [.topics, .transactions]
        case .listOffsets, .deleteRecords, .describeLogDirs, .offsetForLeaderEpoch: [.records, .topics]
        case .fetch, .metadata, .describeTopicPartitions, .describeConfigs, .createTopics, .deleteTopics,
            .createPartitions, .alterConfigs, .incrementalAlterConfigs:
            .topics
        case .shareGroupHeartbeat, .shareGroupDescribe, .shareFetch, .deleteShareGroupOffsets: [.groups, .topics]
        case .describeShareGroupOffsets, .alterShareGroupOffsets: [.records, .groups, .topics]
        case .offsetFetch: [.groups, .transactions]
        case .joinGroup, .consumerGroupHeartbeat, .listGroups, .describeGroups, .consumerGroupDescribe, .offsetDelete,
            .deleteGroups:
            .groups
        case .initProducerId, .addPartitionsToTxn, .addOffsetsToTxn, .describeTransactions, .listTransactions:
            .transactions
        case .offsetCommit: .deletions
        case .txnOffsetCommit, .endTxn: [.transactions, .deletions]
        case .describeProducers, .writeTxnMarkers: [.records, .transactions]
        case .describeClientQuotas: .rateQuotas
        case .describeAcls, .createAcls, .deleteAcls: .acls
        case .describeUserScramCredentials, .alterUserScramCredentials: .users
        default: []
        }
    }
}

/// Changes by pending requests of one connection, except for Produce requests, which `ResponseQueue` counts.
struct PendingChanges {
    /// Requests in order, with one list for each kind of change. A check then need not visit all of them.
    private var changes: [(parts: StateParts, tickets: Deque<ResponseQueue.Ticket>)] = []

    mutating func add(_ parts: StateParts, _ ticket: ResponseQueue.Ticket) {
        let position = changes.firstIndex { $0.parts == parts } ?? changes.count
        if position == changes.count { changes.append((parts, Deque())) }
        changes[position].tickets.append(ticket)
    }

    /// Parts of the state that pending requests, including Produce requests in `responses`, may still change.
    mutating func parts(_ responses: ResponseQueue) -> StateParts {
        if changes.isEmpty { return responses.produceCount > 0 ? .records : [] }
        for position in changes.indices {
            while let first = changes[position].tickets.first, responses.isReady(first) {
                _ = changes[position].tickets.popFirst()
            }
        }
        changes.removeAll { $0.tickets.isEmpty }
        return changes.reduce(responses.produceCount > 0 ? .records : []) { $0.union($1.parts) }
    }
}
