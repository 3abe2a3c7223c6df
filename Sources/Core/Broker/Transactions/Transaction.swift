import HoldfastBytes

/// A transactional id and its newest transaction (KIP-98).
package struct Transaction: Equatable, Sendable {
    package enum Phase: UInt8, Sendable {
        /// The producer has not begun a transaction yet.
        case empty = 0
        case ongoing = 1
        case committed = 2
        case aborted = 3
    }

    /// Maximum numbers of partitions, groups and offsets in one transaction.
    package enum Limits {
        package static let partitions = 10_000
        package static let groups = 1_000
        package static let offsets = 10_000
    }

    /// Memory charged for a transactional id, in bytes, without its name.
    static let baseBytes = 1_280
    /// Bytes of partitions and offsets that are included in `baseBytes`, so a small transaction is charged nothing
    /// extra.
    private static let includedBytes = 1_024

    /// Offsets of a consumer group that will be committed together with the transaction.
    package struct GroupOffsets: Equatable, Sendable {
        package let group: ByteString
        /// Pending offsets, sorted by partition.
        package internal(set) var offsets: [CommittedOffset] = []
    }

    /// The transactional id.
    package let name: ByteString
    /// Owner of `producer`.
    package internal(set) var owner: Principal
    package internal(set) var producer: ProducerIdentity
    /// The producer's identity before its last epoch bump; nil if there was none, or if that producer was fenced. A
    /// producer that has missed its new identity retries with the previous identity (KIP-360, KIP-890).
    package internal(set) var previous: ProducerIdentity?
    package internal(set) var timeoutMilliseconds: Int32
    package internal(set) var phase = Phase.empty
    /// Partitions that were added to the transaction, sorted.
    package internal(set) var partitions: [PartitionKey] = []
    /// Pending offsets of consumer groups, sorted by group name.
    package internal(set) var groups: [GroupOffsets] = []
    /// Topics whose `min.insync.replicas` counts for the last commit, sorted. They stay until the next commit, because
    /// the producer may retry its request at another leader.
    package internal(set) var committedTopics: [UInt32] = []
    /// Log index of the entry with the last commit.
    package internal(set) var commitIndex: UInt64 = 0
    /// Log index of the entry that began the newest transaction. It identifies the transaction.
    package internal(set) var startIndex: UInt64 = 0
    /// Time (`Broker.clock`) when the newest transaction began, in milliseconds since 1970; -1 if there was none yet.
    package internal(set) var startedAt: Int64 = -1
    /// Time (`Broker.clock`) when the transactional id was last used, in milliseconds since 1970.
    package internal(set) var updatedAt: Int64

    /// Whether any transaction of this id has had a group. Its application then consumes, and commits offsets.
    package internal(set) var hasUsedOffsets = false

    /// Memory of `groups`, in bytes. Each batch of the producer needs it, so it is summed only when they change.
    var groupBytes = 0

    package var isOngoing: Bool { phase == .ongoing }
    /// Whether `ProducerCommand.retire` has fenced the producer. Nobody can commit an open transaction then.
    package var isRetired: Bool { producer.epoch == .max }

    /// Memory charged for a transactional id alone, in bytes. A long name costs more, so that all ids fit into one
    /// response to Kafka's ListTransactions.
    static func baseBytes(of name: ByteString) -> Int { baseBytes + name.count + max(name.count - 255, 0) }

    /// Memory charged for the transactional id and its transaction, in bytes.
    var memoryBytes: Int {
        let contents =
            MemoryLayout<PartitionKey>.stride * partitions.count + MemoryLayout<UInt32>.stride * committedTopics.count
            + groupBytes
        return Self.baseBytes(of: name) + max(contents - Self.includedBytes, 0)
    }

    mutating func sumGroupBytes() {
        groupBytes = groups.reduce(0) { sum, part in
            part.offsets.reduce(sum + 64 + part.group.count) { $0 + 64 + $1.metadata.count }
        }
    }

    package func contains(_ key: PartitionKey) -> Bool {
        let position = partitions.lowerBound { $0 < key }
        return position < partitions.count && partitions[position] == key
    }

    func position(ofGroup name: ByteString) -> Int? {
        let position = groups.lowerBound { $0.group < name }
        return position < groups.count && groups[position].group == name ? position : nil
    }

    /// Returns an error if `identity` is not the current producer id and epoch of this transactional id.
    package func refusal(of identity: ProducerIdentity) -> BrokerError? {
        if identity.id != producer.id { return .unknownTransaction }
        return identity.epoch == producer.epoch ? nil : .producerFenced
    }

    /// Checks a request for the next epoch. `expected` is the identity that the producer gives; nil for a new producer,
    /// which is never refused. The previous identity is accepted, too, because the last response may have been lost.
    package func validateEpochBump(_ expected: ProducerIdentity?) -> BrokerError? {
        expected == nil || expected == producer || expected == previous ? nil : .producerFenced
    }

    /// Whether the last transaction was aborted with an epoch bump, and `identity` is the producer's identity before
    /// it.
    package func hasAborted(_ identity: ProducerIdentity) -> Bool { phase == .aborted && previous == identity }

    /// Adds partitions and a group to the transaction, and begins it if needed. Adds nothing if a limit is exceeded.
    mutating func add(_ keys: [PartitionKey], group: ByteString?, index: UInt64, now: Int64) -> BrokerError? {
        // Refuse very many keys before they are inserted, which takes quadratic time.
        if keys.count > Limits.partitions, Set(keys).count > Limits.partitions { return .transactionTooLarge }
        var begun = self
        begun.join(keys, index: index, now: now)
        if let group, begun.position(ofGroup: group) == nil {
            begun.groups.insert(GroupOffsets(group: group), at: begun.groups.lowerBound { $0.group < group })
            begun.sumGroupBytes()
            begun.hasUsedOffsets = true
        }
        if begun.partitions.count > Limits.partitions || begun.groups.count > Limits.groups {
            return .transactionTooLarge
        }
        self = begun
        return nil
    }

    /// Adds partitions to the transaction, and begins it if needed. The caller checks the limit on partitions.
    mutating func join(_ keys: some Swift.Sequence<PartitionKey>, index: UInt64, now: Int64) {
        if !isOngoing {
            clear(.ongoing, at: now)
            startIndex = index
            startedAt = now
        }
        for key in keys where !contains(key) { partitions.insert(key, at: partitions.lowerBound { $0 < key }) }
        updatedAt = now
    }

    /// Keeps offsets of a group until the transaction ends. Returns an error if they are refused.
    mutating func add(_ offsets: [CommittedOffset], group: ByteString) -> BrokerError? {
        guard isOngoing, let slot = position(ofGroup: group) else { return .invalidTransactionState }
        if groups.reduce(offsets.count, { $0 + $1.offsets.count }) > Limits.offsets { return .transactionTooLarge }
        groups[slot].offsets.put(contentsOf: offsets)
        sumGroupBytes()
        return nil
    }

    mutating func clear(_ phase: Phase, at now: Int64) {
        self.phase = phase
        partitions = []
        groups = []
        groupBytes = 0
        updatedAt = now
    }
}
