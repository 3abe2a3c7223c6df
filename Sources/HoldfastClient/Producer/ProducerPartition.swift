import HoldfastBytes

/// A topic that a producer has sent to.
final class ProducerTopic {
    let name: String
    var partitions: [ProducerPartition] = []
    /// Number of partitions for new records; 0 until the topic is looked up.
    var count = 0
    /// Records that wait for the lookup.
    var unplaced = Deque<(entry: RecordList.Entry, content: ByteSlice, time: Instant)>()
    /// Partition for records without a key. It changes when a batch of that partition is closed (KIP-480).
    var sticky = 0
    /// `ProducerSettings.batchBytes`, or less after the brokers have refused a batch as too large.
    var batchBytes: Int
    var lookup: RetryLoop?
    /// Time after which the next record starts a lookup, to find added partitions.
    var staleAt = Instant.zero

    init(_ name: String, batchBytes: Int) {
        self.name = name
        self.batchBytes = batchBytes
    }
}

/// Pending batches of one partition, and their sequence numbers.
final class ProducerPartition {
    /// A batch that has failed may leave a gap in the sequence numbers. The broker refuses all batches after a gap.
    enum Gap: Comparable {
        case none
        /// The broker has refused the batch, so nothing closes the gap.
        case refused
        /// A delayed request may still close the gap, and other delayed requests may follow it.
        case uncertain
    }

    unowned let topic: ProducerTopic
    let key: TopicPartition
    let topicBytes: ByteSlice
    /// Batches without an outcome, in the order in which they must be stored. Only the last one can be open.
    var batches = Deque<ProducerBatch>()
    var inFlight = 0
    /// Producer id under which the batches are numbered. After a gap, the partition starts again with a newer one.
    var identity: ProducerIdentity?
    var nextSequence: Int32 = 0
    var gap = Gap.none
    /// Whether the last response was a success. Otherwise only one batch is in flight: a broker that does not know
    /// the producer id takes any sequence number, so a second batch could overtake the first.
    var isHealthy = false
    /// Number of failed attempts since the last success.
    var failures = 0
    var retryAt = Instant.zero
    var isActive = false

    init(_ topic: ProducerTopic, _ number: Int) {
        self.topic = topic
        key = TopicPartition(topic: topic.name, partition: Int32(number))
        topicBytes = ByteSlice(utf8: topic.name)
    }

    /// The batch that may be sent next on `connection`. A retry travels alone, because a broker recognises only
    /// duplicates of a producer's last five batches.
    func next(on connection: BrokerConnection, limit: Int) -> ProducerBatch? {
        if inFlight == 0 { return batches.first }
        guard isHealthy, gap == .none, inFlight < min(limit, batches.count), batches[inFlight].attempts == 0,
            batches.prefix(inFlight).allSatisfy({ $0.connection === connection && $0.attempts == 1 })
        else { return nil }
        return batches[inFlight]
    }

    func close(_ batch: ProducerBatch) {
        guard batch.isOpen else { return }
        batch.close()
        if topic.sticky == key.partition { topic.sticky += 1 }
    }

    /// Drops all sequence numbers. No batch may be in flight or have an unknown outcome.
    func restart() {
        identity = nil
        nextSequence = 0
        gap = .none
        isHealthy = false
        for batch in batches { batch.baseSequence = nil }
    }

    /// Returns the sequence number that is `count` records after `first`. Sequence numbers wrap to 0 after 2^31 - 1.
    static func sequence(_ first: Int32, after count: Int) -> Int32 {
        Int32(truncatingIfNeeded: (Int(first) + count) & 0x7fff_ffff)
    }
}
