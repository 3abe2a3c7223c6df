import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

/// Sends records in batches, and reports the outcome of each record.
///
/// Use an instance from one thread. It has no thread of its own: all work happens inside `send`, `poll`, `flush` and
/// `close`. Call one of them regularly, or batches wait.
public final class HoldfastProducer {
    struct Topic {
        let name: String
        let nameBytes: ByteSlice
        /// Index of each of the topic's partitions in `HoldfastProducer.partitions`.
        var partitions: [Int] = []
        /// Partition for records without a key. It changes when a batch of that partition is closed (KIP-480).
        var sticky = 0
        /// `ProducerSettings.batchBytes`, or less after the brokers have refused a batch as too large.
        var batchBytes: Int
    }

    let settings: ProducerSettings
    let cluster: ClusterClient
    let network: any ClientNetwork
    private let onDelivery: (Delivery) -> Void
    var topics: [Topic] = []
    private var topicPositions: [String: Int] = [:]
    private var lastTopic = 0
    var partitions: [ProducerPartition] = []
    var channels = ProducerChannels()
    var deliveries: [Delivery] = []
    /// Producer id and epoch. Nil until the first batch is sent, and always if `settings.keepsSequences` is false.
    var identity: ProducerIdentity?
    /// True if a gap in the sequence numbers makes the broker refuse all later batches. See `renewIdentity`.
    var needsNewIdentity = false
    var identityRetryAt = Instant.zero
    var needsMetadata = false
    var metadataRetryAt = Instant.zero
    var metadataFailures = 0
    /// Reason for the last failed attempt. It is included in the error when a record times out.
    var lastError = "no answer" {
        didSet { settings.client.onRetry?(lastError) }
    }
    private var nextTicket: UInt64 = 0
    private var nextPumpAt = Instant.zero
    package private(set) var bufferedBytes = 0
    var isFlushing = false
    /// Number of records that `send` has accepted and `onDelivery` has not yet reported.
    public private(set) var pendingRecords = 0

    /// Interval at which `send` also sends ready batches and handles responses.
    private static let pumpInterval = Duration.microseconds(500)

    /// Creates a producer. Reads the files named in `settings.client.tls`, but does not connect yet.
    /// - Parameter onDelivery: called once for every accepted record, inside `send`, `poll`, `flush` or `close`.
    public convenience init(
        bootstrap: [BrokerAddress], settings: ProducerSettings = ProducerSettings(),
        onDelivery: @escaping (Delivery) -> Void = { _ in }
    ) throws(HoldfastError) {
        let network = try SystemNetwork(settings.client)
        try self.init(bootstrap: bootstrap, settings: settings, network: network, onDelivery: onDelivery)
    }

    package init(
        bootstrap: [BrokerAddress], settings: ProducerSettings, network: any ClientNetwork,
        onDelivery: @escaping (Delivery) -> Void
    ) throws(HoldfastError) {
        self.settings = settings
        self.network = network
        self.onDelivery = onDelivery
        cluster = try ClusterClient(bootstrap: bootstrap, settings: settings.client, network: network)
    }

    // MARK: Sending

    /// Accepts a record for sending and returns its ticket, the number by which `onDelivery` reports it.
    ///
    /// The call does not wait for the delivery, but can block to connect, to look up the topic or to wait for buffer
    /// space. The lookup and the wait each throw after `ClientSettings.operationTimeoutMilliseconds`.
    /// - Parameters:
    ///   - partition: nil chooses by the hash of the key, like Kafka's Java client. Without a key, batches are spread
    ///     over all partitions.
    ///   - value: nil deletes the key in a compacted topic.
    ///   - timestampMilliseconds: milliseconds since 1970; nil takes the current time.
    @discardableResult
    public func send(
        topic: String, partition: Int32? = nil, key: [UInt8]? = nil, value: [UInt8]?,
        headers: [(name: String, value: [UInt8]?)] = [], timestampMilliseconds: Int64? = nil
    ) throws(HoldfastError) -> UInt64 {
        try send(
            topic: topic, partition: partition, key: key.map { ByteSlice($0) }, value: value.map { ByteSlice($0) },
            headers: headers.map { RecordHeader(name: $0.name, value: $0.value.map { ByteSlice($0) }) },
            timestampMilliseconds: timestampMilliseconds)
    }

    @discardableResult
    package func send(
        topic name: String, partition: Int32? = nil, key: ByteSlice?, value: ByteSlice?,
        headers: [RecordHeader] = [], timestampMilliseconds: Int64? = nil
    ) throws(HoldfastError) -> UInt64 {
        let topic = try topicPosition(name)
        let number = try choosePartition(topic, partition, key)
        let position = topics[topic].partitions[number]
        let size = Self.sizeBound(key, value, headers)
        guard size <= 1 << 30 else { throw .invalidArgument("a record of \(size) bytes is over the limit of 1 GiB") }
        try waitForBufferSpace(size)
        let ticket = nextTicket
        nextTicket += 1
        pendingRecords += 1
        var isClosed = false
        if let open = partitions[position].open, open.builder.byteCount + size > topics[topic].batchBytes {
            close(position)
            isClosed = true
        }
        let now = network.now
        append(
            position, ticket, key, value, headers, timestampMilliseconds ?? network.wallMilliseconds, now)
        if let open = partitions[position].open,
            open.builder.byteCount >= topics[topic].batchBytes || open.tickets.count >= settings.batchRecords
        {
            close(position)
            isClosed = true
        }
        if isClosed || now >= nextPumpAt { pump(wait: .zero) }
        return ticket
    }

    private func append(
        _ position: Int, _ ticket: UInt64, _ key: ByteSlice?, _ value: ByteSlice?, _ headers: [RecordHeader],
        _ timestamp: Int64, _ now: Instant
    ) {
        var before = 0
        if partitions[position].open == nil {
            let capacity = min(settings.batchBytes, 16 << 10)
            partitions[position].open = .init(builder: RecordBatchBuilder(capacity: capacity), createdAt: now)
        } else {
            before = partitions[position].open?.builder.byteCount ?? 0
        }
        partitions[position].open?.builder.append(key: key, value: value, headers: headers, timestamp: timestamp)
        partitions[position].open?.tickets.append(ticket)
        bufferedBytes += (partitions[position].open?.builder.byteCount ?? 0) - before
    }

    /// Closes the open batch of a partition. The next records without a key go to another partition.
    func close(_ position: Int) {
        partitions[position].closeOpen(position: position)
        let topic = partitions[position].topic
        if topics[topic].sticky == Int(partitions[position].number) { topics[topic].sticky += 1 }
    }

    private func choosePartition(
        _ topic: Int, _ wanted: Int32?, _ key: ByteSlice?
    ) throws(HoldfastError) -> Int {
        let count = topics[topic].partitions.count
        if let wanted {
            guard wanted >= 0, Int(wanted) < count else {
                throw .invalidArgument(
                    "topic '\(topics[topic].name)' has no partition \(wanted), only 0 to \(count - 1)")
            }
            return Int(wanted)
        }
        if let key { return Partitioner.partition(forKey: key, count: count) }
        if topics[topic].sticky >= count { topics[topic].sticky = 0 }
        return topics[topic].sticky
    }

    private func topicPosition(_ name: String) throws(HoldfastError) -> Int {
        if lastTopic < topics.count && topics[lastTopic].name == name { return lastTopic }
        if let known = topicPositions[name] {
            lastTopic = known
            return known
        }
        let described = try cluster.topic(name, createsTopics: settings.createsTopics)
        guard !described.partitions.isEmpty else { throw .malformed("topic '\(name)' has no partitions") }
        topics.append(Topic(name: name, nameBytes: ByteSlice(utf8: name), batchBytes: settings.batchBytes))
        topics[topics.count - 1].sticky = Int(network.random() % UInt64(described.partitions.count))
        topicPositions[name] = topics.count - 1
        lastTopic = topics.count - 1
        addPartitions(to: lastTopic)
        return lastTopic
    }

    func addPartitions(to topic: Int) {
        let count = cluster.metadata.topics[topics[topic].name]?.partitions.count ?? 0
        while topics[topic].partitions.count < count {
            let number = Int32(topics[topic].partitions.count)
            topics[topic].partitions.append(partitions.count)
            partitions.append(ProducerPartition(topic: topic, number: number))
        }
    }

    private static func sizeBound(_ key: ByteSlice?, _ value: ByteSlice?, _ headers: [RecordHeader]) -> Int {
        // A record has at most 31 bytes of overhead, plus 10 for each header.
        var size = 31 + (key?.count ?? 0) + (value?.count ?? 0)
        for header in headers { size += 10 + header.name.utf8.count + (header.value?.count ?? 0) }
        return size
    }

    private func waitForBufferSpace(_ size: Int) throws(HoldfastError) {
        guard bufferedBytes + size > settings.bufferBytes, pendingRecords > 0 else { return }
        let deadline = cluster.operationDeadline
        while bufferedBytes + size > settings.bufferBytes && pendingRecords > 0 {
            guard network.now < deadline else {
                throw .timedOut(operation: "waiting for room in the producer's buffer", reason: lastError)
            }
            pump(wait: .milliseconds(50))
        }
    }

    // MARK: Waiting

    /// Sends and receives until a record is delivered or fails, no record is pending, or the timeout expires.
    public func poll(timeoutMilliseconds: Int = 0) {
        let end = network.now + .milliseconds(max(timeoutMilliseconds, 0))
        let before = pendingRecords
        pump(wait: .zero)
        while pendingRecords > 0 && pendingRecords == before {
            let now = network.now
            if now >= end { return }
            pump(wait: end - now)
        }
    }

    /// Sends all pending records at once and waits until each is delivered or has failed. The longest wait is
    /// `ProducerSettings.deliveryTimeoutMilliseconds` plus `ClientSettings.requestTimeoutMilliseconds`.
    public func flush() {
        while pendingRecords > 0 { flush(forMilliseconds: 1_000) }
    }

    /// Sends all pending records at once and waits for them, but only for `milliseconds`.
    public func flush(forMilliseconds milliseconds: Int) {
        let end = network.now + .milliseconds(max(milliseconds, 0))
        isFlushing = true
        defer { isFlushing = false }
        repeat { pump(wait: .milliseconds(50)) } while pendingRecords > 0 && network.now < end
    }

    /// Calls `flush`, then closes the connections on which records were sent.
    public func close() {
        flush()
        channels = ProducerChannels()
    }

    /// Handles responses, sends ready batches, and then waits up to `wait` for another response.
    private func pump(wait: Duration) {
        receiveResponses()
        let now = network.now
        dropTimedOutChannels(now)
        expire(now)
        renewIdentity(now)
        refreshMetadata(now)
        sendReady(now)
        nextPumpAt = now + Self.pumpInterval
        if wait > .zero && pendingRecords > 0 && deliveries.isEmpty { waitForResponse(wait) }
        deliver()
    }

    private func deliver() {
        guard !deliveries.isEmpty else { return }
        let done = deliveries
        deliveries = []
        for delivery in done { onDelivery(delivery) }
    }

    func replace(_ batch: ProducerBatch, by parts: [ProducerBatch]) {
        for part in parts {
            partitions[batch.partition].requeue(part)
            bufferedBytes += part.bytes.count
        }
        bufferedBytes -= batch.bytes.count
    }

    /// Reports the records of a batch as delivered or failed. `outcome` maps a record's index to its result.
    func finish(_ batch: ProducerBatch, _ outcome: (Int) -> Delivery.Outcome) {
        let partition = partitions[batch.partition]
        let topic = topics[partition.topic].name
        for (position, ticket) in batch.tickets.enumerated() {
            deliveries.append(Delivery(
                ticket: ticket, topic: topic, partition: partition.number, outcome: outcome(position)))
        }
        pendingRecords -= batch.tickets.count
        bufferedBytes -= batch.bytes.count
    }
}
