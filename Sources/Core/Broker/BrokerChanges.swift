import HoldfastBytes

/// Parts of the state that applied entries may have changed. Gateways recheck only what depends on these parts.
package struct BrokerChanges: Equatable, Sendable {
    package struct Parts: OptionSet, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        package static let topics = Parts(rawValue: 1)
        package static let transactions = Parts(rawValue: 2)
        package static let offsets = Parts(rawValue: 4)
        package static let groups = Parts(rawValue: 8)
        package static let access = Parts(rawValue: 16)
        package static let rateQuotas = Parts(rawValue: 32)
        package static let configuration = Parts(rawValue: 64)
        fileprivate static let everyPartition = Parts(rawValue: 128)
    }

    /// Maximum length of `partitions`, to limit its memory. If more partitions change, all partitions count as changed.
    static let maximumPartitions = 1_024

    package internal(set) var parts: Parts = []
    /// Changed partitions, sorted, without duplicates. Empty if all partitions count as changed.
    private var partitions: [PartitionKey] = []

    /// Topics of the partitions that did not fit into `partitions`, perhaps with repetitions.
    private var overflow: [UInt32] = []

    package init() {}

    package init(partition: PartitionKey) { partitions = [partition] }

    /// Everything may have changed, because a snapshot has replaced the whole state.
    package static let all: BrokerChanges = {
        var changes = BrokerChanges()
        changes.parts = Parts(rawValue: .max)
        return changes
    }()

    package var isEmpty: Bool { parts.isEmpty && partitions.isEmpty }

    /// Partitions that may have changed, sorted; nil if all partitions count as changed.
    package var changedPartitions: [PartitionKey]? { parts.contains(.everyPartition) ? nil : partitions }

    /// Topics with changed partitions, perhaps with repetitions. Unlike `changedPartitions`, this list has no limit. It
    /// is empty after a snapshot has replaced the state.
    package var changedTopics: [UInt32] { overflow + partitions.map(\.topic) }

    /// True if the partition may have new records, or a later log start offset. Deleted topics are reported in `parts`.
    /// The partition of a queue also counts as changed when the queue's state changes or the queue is deleted.
    package func contains(_ key: PartitionKey) -> Bool {
        let position = partitions.lowerBound { $0 < key }
        return parts.contains(.everyPartition) || position < partitions.count && partitions[position] == key
    }

    mutating func insert(_ key: PartitionKey) {
        if parts.contains(.everyPartition) { return overflow.last == key.topic ? () : overflow.append(key.topic) }
        let position = partitions.lowerBound { $0 < key }
        if position < partitions.count && partitions[position] == key { return }
        partitions.insert(key, at: position)
        guard partitions.count > Self.maximumPartitions else { return }
        parts.insert(.everyPartition)
        overflow = changedTopics
        partitions = []
    }

    package mutating func merge(_ later: BrokerChanges) {
        if isEmpty {
            self = later
            return
        }
        parts.formUnion(later.parts)
        if parts.contains(.everyPartition) {
            overflow += partitions.map(\.topic) + later.overflow
            partitions = []
        }
        for key in later.partitions { insert(key) }
    }
}

extension Command {
    /// Parts of the state that the command may change. Changes of single partitions are not included.
    var changedParts: BrokerChanges.Parts {
        switch self {
        // A delayed exchange brings internal queues.
        case .routing(.declare(let exchange)) where exchange.type == .delayed: .topics
        case .records, .producers, .clock, .queues(.update), .queues(.declareExclusive), .routing, .virtualHosts: []
        case .queues(.declare), .queues(.declareInternal): .topics
        case .topics: [.topics, .offsets]
        case .transactions: [.transactions, .offsets]
        case .offsets, .groups, .subscriptions: [.offsets, .groups]
        // A user's first login causes this command. It changes no password and no permission.
        case .accounts(.completeCredentials), .accounts(.setGroups): []
        case .access, .accounts: .access
        case .imports, .backups: []
        case .rateQuotas: .rateQuotas
        case .configuration: .configuration
        }
    }
}
