import HoldfastBytes

/// All topics. Loops run over arrays, never over dictionaries, whose order would differ between nodes.
struct TopicDirectory: Sendable {
    /// A deleted topic. If a topic with this name is created again, the old topic's producers may continue their
    /// sequences.
    struct DeletedTopic: Hashable, Sendable {
        var name: ByteString
        /// Log index of the entry that deleted the topic.
        var deletedAt: UInt64
        var owner: Principal
    }

    /// Maximum number of topics ever created, so that a damaged snapshot cannot make a node allocate too much memory.
    static let maximumNumbers: UInt32 = 1 << 31

    /// Limits for the whole cluster. They must be equal on all nodes, or replicas would diverge. Only tests change
    /// them.
    struct Limits: Sendable {
        var partitionsPerTopic = 10_000
        var sourcesPerTopic = 1_000
        /// Maximum number of queues. Queues count neither as topics nor as partitions.
        var queues = 250_000
        var internalQueues = 50_000
        /// Once there are this many internal queues, no user gets another delay queue of its own.
        var ownDelayQueues = 20_000
    }

    var limits = Limits()
    /// Topics in no fixed order: a deletion moves the last topic into the free slot.
    var topics: [Topic] = []
    /// Partitions that may have part of their offset index in memory. This list may differ between nodes.
    var unsealed: [PartitionKey] = []
    private(set) var slots = TopicSlots()
    /// Numbers of all topics except internal and exclusive queues, sorted by the topics' names.
    private(set) var numbersByName: [UInt32] = []
    private(set) var partitionTotal = 0
    /// Number of queues, including the internal and exclusive ones.
    private(set) var queueCount = 0
    /// Topic numbers of the internal queues, ascending, without the pending lists.
    private(set) var internalQueues: [UInt32] = []
    private(set) var pendingLists = PendingLists()
    var exclusiveQueues = ExclusiveQueues()
    /// Number of ranges in the attempt tables of all queues.
    var attemptTotal = 0
    /// Number of topics, without the queues.
    private(set) var topicUsage = Tally<Principal>()
    /// Number of retry and dead-letter topics. They count in `topicUsage`, too.
    private(set) var groupTopicUsage = Tally<Principal>()
    private(set) var partitionUsage = Tally<Principal>()
    /// Memory of all `Topic.sources`, in bytes.
    var sourceUsage = Tally<Principal>()
    /// Memory of the queues, in bytes.
    private(set) var queueUsage = Tally<Principal>()
    /// Sum of `QueueState.gapBytes`.
    var gapUsage = Tally<Principal>()
    /// Number of `deletedTopics`.
    private(set) var deletionUsage = Tally<Principal>()
    /// `MetadataSize` of the topics and queues that have a name.
    private(set) var metadataUsage = Tally<Principal>()
    /// Number of the producers' states in all partitions, by `ProducerRegistry.ownerNumber`.
    var producerStates = Tally<UInt32>()
    /// Number of queues in each virtual host.
    private(set) var queuesOfHost = Tally<ByteString>()
    /// Deleted topics, in the order of their deletion.
    private(set) var deletedTopics: [DeletedTopic] = []
    /// For each name of a deleted topic, the log index of its last deletion.
    private var deletionIndexes: [ByteString: UInt64] = [:]
    private var numberOfName: [ByteString: UInt32] = [:]
    private var numberOfMetricName: [ByteString: UInt32] = [:]
    private var numberOfID: [TopicID: UInt32] = [:]
    private var numberOfInternalQueue: [ByteString: UInt32] = [:]

    var nextNumber: UInt32 { UInt32(slots.count) }
    /// Number of queues that are not visible as topics.
    var hiddenQueueCount: Int { internalQueues.count + pendingLists.numbers.count + exclusiveQueues.count }

    func slot(_ number: UInt32) -> Int? { slots[number] }

    /// Like `slot`, but nil for an internal or exclusive queue.
    func visibleSlot(_ number: UInt32) -> Int? { slots[number].flatMap { topics[$0].settings.isHidden ? nil : $0 } }

    /// Whether the topic holds the retries or the dead letters of a group.
    func isOfGroup(_ number: UInt32) -> Bool { slots[number].map { TopicName.isOfGroup(topics[$0].name) } ?? false }

    func number(ofInternalQueue name: ByteString) -> UInt32? { numberOfInternalQueue[name] }

    /// Number of the topic with this name. A name that is too long for a topic is not hashed, to save time.
    func number(named name: ByteString) -> UInt32? {
        name.count > QueueName.maximumTopicLength ? nil : numberOfName[name]
    }

    func number(id: TopicID) -> UInt32? { numberOfID[id] }

    /// Number of the topic whose name equals `name` or differs from it only in '.' and '_'; nil if there is none.
    /// Unreliable if `TopicName.isExemptFromCollisions(name)`, because several such topics may then exist.
    func number(collidingWith name: ByteString) -> UInt32? { numberOfMetricName[TopicName.metricName(of: name)] }

    /// Adds a new topic. It must have the next number, and an unused name and id.
    mutating func insert(_ topic: Topic) {
        guard topic.number == nextNumber else {
            fatalError("TopicDirectory: topic \(topic.number), next is \(nextNumber)")
        }
        slots.append()
        register(topic)
    }

    /// Adds a topic whose number is assigned already.
    mutating func register(_ topic: Topic) {
        if let client = topic.queue?.session {
            exclusiveQueues.insert(topic, of: client)
        } else if let queue = topic.queue, topic.settings.isHidden {
            if let target = PendingLists.target(named: queue.declaration.name.name) {
                pendingLists.insert(topic.number, for: target)
            } else {
                internalQueues.append(topic.number)
            }
            numberOfInternalQueue[queue.declaration.name.name] = topic.number
        } else {
            numbersByName.insert(topic.number, at: namePosition(of: topic.name))
            numberOfName[topic.name] = topic.number
            numberOfID[topic.id] = topic.number
        }
        slots[topic.number] = topics.count
        count(topic, sign: 1)
        if topic.queue == nil { numberOfMetricName[TopicName.metricName(of: topic.name)] = topic.number }
        partitionTotal += topic.partitions.count
        topics.append(topic)
    }

    private mutating func count(_ topic: Topic, sign: Int) {
        for partition in topic.partitions { count(partition.producers, sign: sign) }
        if let queue = topic.queue { return count(queue, sign: sign) }
        topicUsage.add(sign, to: topic.owner)
        if TopicName.isOfGroup(topic.name) { groupTopicUsage.add(sign, to: topic.owner) }
        partitionUsage.add(sign * topic.partitions.count, to: topic.owner)
        metadataUsage.add(sign * MetadataSize.ofTopic(topic.name, partitions: topic.partitions.count), to: topic.owner)
        for source in topic.sources {
            sourceUsage.add(sign * Topic.memoryBytes(ofSource: source.name), to: source.user.principal)
        }
    }

    /// Adds a partition's producers to `producerStates`, or removes them.
    mutating func count(_ table: ProducerTable, sign: Int) { table.count(into: &producerStates, sign: sign) }

    private mutating func count(_ queue: QueueState, sign: Int) {
        queueCount += sign
        attemptTotal += sign * queue.attempts.ranges.count
        if queue.marks.contains(.isInternal) { return }
        let owner = Principal(declaredBy: queue.declaration.owner)
        queueUsage.add(sign * queue.declaration.memoryBytes, to: owner)
        gapUsage.add(sign * queue.gapBytes, to: owner)
        if queue.session == nil { metadataUsage.add(sign * queue.declaration.metadataBytes, to: owner) }
        queuesOfHost.add(sign, to: queue.declaration.name.host)
    }

    mutating func remove(slot: Int, at index: UInt64) {
        let topic = topics[slot]
        if let client = topic.queue?.session {
            exclusiveQueues.remove(topic, of: client)
        } else if let queue = topic.queue, topic.settings.isHidden {
            pendingLists.remove(topic.number)
            numberOfInternalQueue[queue.declaration.name.name] = nil
        } else {
            numbersByName.remove(at: namePosition(of: topic.name))
            numberOfName[topic.name] = nil
        }
        count(topic, sign: -1)
        if topic.queue == nil { numberOfMetricName[TopicName.metricName(of: topic.name)] = nil }
        numberOfID[topic.id] = nil
        partitionTotal -= topic.partitions.count
        slots[topic.number] = nil
        let last = topics.removeLast()
        if slot < topics.count {
            topics[slot] = last
            slots[last.number] = slot
        }
        // Deleted topics are remembered only for idempotent producers. Queues are deleted often, and rarely have any.
        if topic.queue != nil, topic.partitions[0].producers.count == 0 { return }
        deletedTopics.append(DeletedTopic(name: topic.name, deletedAt: index, owner: topic.owner))
        deletionUsage.add(1, to: topic.owner)
        deletionIndexes[topic.name] = index
    }

    mutating func addPartitions(_ count: Int, slot: Int) {
        topics[slot].partitions.append(contentsOf: repeatElement(PartitionState(), count: count))
        partitionTotal += count
        partitionUsage.add(count, to: topics[slot].owner)
        metadataUsage.add(count * MetadataSize.ofPartition, to: topics[slot].owner)
    }

    /// True if a topic with this name was deleted, and producers that wrote to it may still be remembered.
    func hasDeletedTopic(_ name: ByteString) -> Bool { deletionIndexes[name] != nil }

    func hasDeletedTopic(through index: UInt64) -> Bool { deletedTopics.first.map { $0.deletedAt <= index } ?? false }

    /// Forgets topics that were deleted by entries up to `index`.
    mutating func expireDeletedTopics(through index: UInt64) {
        let expired = deletedTopics.lowerBound { $0.deletedAt <= index }
        for old in deletedTopics[..<expired] {
            deletionUsage.add(-1, to: old.owner)
            if deletionIndexes[old.name] == old.deletedAt { deletionIndexes[old.name] = nil }
        }
        deletedTopics.removeFirst(expired)
    }

    func namePosition(of name: ByteString) -> Int {
        numbersByName.lowerBound { slots[$0].map { topics[$0].name < name } ?? false }
    }

    init() {}

    /// Begins to restore the topics from a snapshot. Topic numbers below `count` were used, perhaps for deleted topics.
    init(numbersUsed count: Int, deletedTopics: [DeletedTopic]) {
        slots = TopicSlots(count: count)
        self.deletedTopics = deletedTopics
        for old in deletedTopics {
            deletionIndexes[old.name] = old.deletedAt
            deletionUsage.add(1, to: old.owner)
        }
    }

    /// Adds a topic from a snapshot. Returns false if its number was never assigned, or if it is a duplicate.
    mutating func restore(_ topic: Topic) -> Bool {
        let isExclusive = topic.queue?.session != nil
        let isAssigned = isExclusive ? topic.number >= ExclusiveQueues.firstNumber : topic.number < nextNumber
        let isUnique =
            if isExclusive {
                exclusiveQueues.number(named: topic.name) == nil
            } else if let queue = topic.queue, topic.settings.isHidden {
                number(ofInternalQueue: queue.declaration.name.name) == nil
            } else {
                number(named: topic.name) == nil && number(id: topic.id) == nil
                    && (topic.queue != nil || number(collidingWith: topic.name) == nil
                        || TopicName.isExemptFromCollisions(topic.name))
            }
        guard isAssigned, slot(topic.number) == nil, isUnique else { return false }
        register(topic)
        return true
    }
}

extension TopicDirectory.DeletedTopic: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(name, deletedAt, owner) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.read()
        deletedAt = try reader.read()
        owner = try reader.read()
    }
}

extension TopicDirectory {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(nextNumber)
        snapshot.list(deletedTopics)
        snapshot.writer.write(UInt32(topics.count - queueCount))
        slots.forEach { if topics[$0].queue == nil { topics[$0].encode(into: &snapshot) } }
        encodeQueues(into: &snapshot)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let numbersUsed: UInt32 = try reader.read()
        if numbersUsed > Self.maximumNumbers { throw .badValue("topic numbers", Int64(numbersUsed)) }
        self.init(numbersUsed: Int(numbersUsed), deletedTopics: try reader.read())
        for _ in 0..<(try reader.uint32()) {
            let topic = try Topic(from: &reader)
            if !restore(topic) { throw .badValue("topic number", Int64(topic.number)) }
        }
        try restoreQueues(from: &reader)
    }
}
