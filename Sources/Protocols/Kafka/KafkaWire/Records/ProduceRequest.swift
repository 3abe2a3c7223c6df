import HoldfastBytes

/// Appends record batches to partitions. Topic names and records are slices of the frame, not copies.
package struct ProduceRequest: KafkaRequestBody {
    package static let apiKey = ApiKey.produce
    /// First version in which a transactional batch adds its partition to the transaction (KIP-890).
    package static let firstJoining: Int16 = 12
    /// First version that has topic ids instead of names (KIP-516).
    package static let firstWithIDs: Int16 = 13

    /// Transactional id; nil unless the batches belong to a transaction.
    package var transactionalId: ByteString?
    /// When to respond. 0: never, 1: after the leader's write, -1: after the write of all in-sync replicas.
    package var acks: Int16 = 0
    package var timeoutMs: Int32 = 0
    package private(set) var topics: [KafkaTopicRange] = []
    /// Partitions of all topics, in the order of the topics.
    package private(set) var partitions: [Partition] = []

    package init() {}
    package init(transactionalId: ByteString? = nil, acks: Int16, timeoutMs: Int32) {
        self.transactionalId = transactionalId
        self.acks = acks
        self.timeoutMs = timeoutMs
    }

    package mutating func append(topic name: ByteSlice, id: KafkaUUID? = nil, partitions added: [Partition]) {
        let range = partitions.count..<partitions.count + added.count
        topics.append(KafkaTopicRange(name: name, id: id, partitions: range))
        partitions += added
    }

    /// Removes all topics and partitions. Their memory is kept if it is small.
    package mutating func removeAll() {
        if topics.count > 16 { topics = [] }
        if partitions.count > 16 { partitions = [] }
        // `Array.removeAll` destroys its elements with generic code, which takes three times as long.
        while !topics.isEmpty { topics.removeLast() }
        while !partitions.isEmpty { partitions.removeLast() }
    }

    /// Sets the name of each topic that is given by id. `name` looks up the name for an id.
    package mutating func nameTopics(_ name: (KafkaUUID) -> ByteSlice) {
        for position in topics.indices {
            if let id = topics[position].id { topics[position].name = name(id) }
        }
    }

    /// Highest usable version. A transactional request without topic ids stays below `firstJoining`. A client that
    /// wants transaction version 2 (KIP-890) must select that request version explicitly.
    package var newestVersion: Int16 {
        if !topics.contains(where: { $0.id == nil }) { return SupportedApis[.produce].maximum }
        return (transactionalId == nil ? Self.firstWithIDs : Self.firstJoining) - 1
    }

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&transactionalId)
        coder.field(&acks)
        coder.field(&timeoutMs)
        coder.topics(&topics, &partitions, byID: coder.version >= Self.firstWithIDs)
    }

    package struct Partition: KafkaStructure {
        package var index: Int32 = 0
        /// Record batches, concatenated. Kafka refuses a request in which this field is null.
        package var records: ByteSlice?
        /// Set if the batches keep their offsets. It is a tagged field that only Holdfast has.
        package var placement: Placement?

        package init() {}
        package init(index: Int32, records: ByteSlice?, placement: Placement? = nil) {
            self.index = index
            self.placement = placement
            self.records = records
        }

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&index)
            coder.field(&records)
            coder.field(&placement, tag: ImportExtensions.tag)
        }
    }

    /// Place of imported batches in their partition.
    package struct Placement: KafkaStructure {
        /// End offset that the partition must have; with `isStart`, the offset at which it begins.
        package var offset: Int64 = 0
        /// Whether these are the first batches of the partition.
        package var isStart = false

        package init() {}
        package init(offset: Int64, isStart: Bool) {
            self.offset = offset
            self.isStart = isStart
        }

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&offset)
            coder.field(&isStart)
        }
    }
}
