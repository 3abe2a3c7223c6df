import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

/// Reads the partitions that `assign` names. It joins no consumer group and commits no offsets.
///
/// Use an instance from one thread. All work happens in its calls: `poll` also requests the records for the next call.
public final class HoldfastConsumer {
    struct Assigned {
        let topic: String
        let nameBytes: ByteSlice
        let number: Int32
        /// Offset of the next record to fetch.
        var position: Int64
        /// High watermark of the partition in the latest fetch response; -1 before the first response.
        var highWatermark: Int64 = -1
        /// After an error, the partition is not fetched before this time.
        var retryAt = Instant.zero
        var failures = 0
    }

    let settings: ConsumerSettings
    let cluster: ClusterClient
    let network: any ClientNetwork
    var assigned: [Assigned] = []
    var channels: [ConsumerChannel] = []
    var fetched: [FetchedBatches] = []
    /// Fetched batches that `poll` has not yet decoded, in order within each partition.
    private var undecoded: [FetchedBatches] = []
    /// Error that `poll` throws after it has returned all records that were fetched before.
    var failure: HoldfastError?
    var needsMetadata = false
    var metadataRetryAt = Instant.zero
    var metadataFailures = 0
    /// Current run of fetch errors: the time of the first and the text of the latest. Nil after a successful fetch.
    var pendingError: (since: Instant, reason: String)?

    /// Creates a consumer. Reads the files named in `settings.client.tls`, but does not connect yet.
    public convenience init(
        bootstrap: [BrokerAddress], settings: ConsumerSettings = ConsumerSettings()
    ) throws(HoldfastError) {
        try self.init(bootstrap: bootstrap, settings: settings, network: SystemNetwork(settings.client))
    }

    package init(
        bootstrap: [BrokerAddress], settings: ConsumerSettings, network: any ClientNetwork
    ) throws(HoldfastError) {
        self.settings = settings
        self.network = network
        cluster = try ClusterClient(bootstrap: bootstrap, settings: settings.client, network: network)
    }

    // MARK: Assignment

    /// Assigns partitions of a topic, to be read from `start` on. Partitions that are already assigned seek to `start`.
    /// - Parameter partitions: partitions to read; nil takes all that exist now.
    public func assign(
        topic: String, partitions: [Int32]? = nil, from start: StartPosition = .earliest
    ) throws(HoldfastError) {
        let count = try cluster.topic(topic, createsTopics: false).partitions.count
        for number in partitions ?? Array(0..<Int32(count)) {
            guard number >= 0, Int(number) < count else {
                throw .invalidArgument("topic '\(topic)' has no partition \(number), only 0 to \(count - 1)")
            }
            let position = try resolve(topic, number, start)
            assigned.removeAll { $0.topic == topic && $0.number == number }
            dropUndecoded(topic, number)
            assigned.append(Assigned(
                topic: topic, nameBytes: ByteSlice(utf8: topic), number: number, position: position))
        }
    }

    /// Offset of the next record that `poll` will return; nil if the partition is not assigned.
    public func position(topic: String, partition: Int32) -> Int64? {
        undecoded.first { $0.topic == topic && $0.partition == partition }?.next
            ?? assigned.first { $0.topic == topic && $0.number == partition }?.position
    }

    /// High watermark of the partition in the latest fetch response; nil before the first response.
    public func highWatermark(topic: String, partition: Int32) -> Int64? {
        let mark = assigned.first { $0.topic == topic && $0.number == partition }?.highWatermark ?? -1
        return mark < 0 ? nil : mark
    }

    /// True if `poll` has returned every record below the high watermark of each partition.
    package var isAtEnd: Bool {
        undecoded.isEmpty && assigned.allSatisfy { $0.highWatermark >= 0 && $0.position >= $0.highWatermark }
    }

    func resolve(_ topic: String, _ number: Int32, _ start: StartPosition) throws(HoldfastError) -> Int64 {
        switch start {
        case .earliest: return try cluster.offset(of: topic, number, at: OffsetLookup.earliest)
        case .latest: return try cluster.offset(of: topic, number, at: OffsetLookup.latest)
        case .timestamp(let milliseconds):
            return try cluster.offset(of: topic, number, at: max(milliseconds, 0))
        case .offset(let offset):
            guard offset >= 0 else { throw .invalidArgument("offset \(offset) is negative") }
            return offset
        }
    }

    // MARK: Reading

    /// Returns the next records, in order within each partition; empty if none arrives within `timeoutMilliseconds`.
    ///
    /// Throws if a broker refuses a fetch permanently, if records are damaged or too large, or if all attempts fail for
    /// `ClientSettings.operationTimeoutMilliseconds`. A partition with unreadable records stays at its position until
    /// `assign` moves it. The consumer continues to read its other partitions.
    public func poll(timeoutMilliseconds: Int) throws(HoldfastError) -> [ConsumedRecord] {
        var records: [ConsumedRecord] = []
        if undecoded.isEmpty { undecoded = try pollBatches(timeoutMilliseconds: timeoutMilliseconds) }
        var budget = settings.maximumDecompressedBytes
        while budget > 0, !undecoded.isEmpty { budget -= decodeOne(into: &records) }
        if records.isEmpty { try throwFailure() }
        return records
    }

    /// Decodes the next batch into `records`, and returns its decompressed size in bytes. After an error, the partition
    /// is fetched again from the first record that is missing.
    private func decodeOne(into records: inout [ConsumedRecord]) -> Int {
        let (topic, partition) = (undecoded[0].topic, undecoded[0].partition)
        var next = undecoded[0].next
        do throws(HoldfastError) {
            let opened = try undecoded[0].open(
                checksChecksums: settings.checksChecksums, limit: settings.maximumDecompressedBytes)
            guard var opened else {
                undecoded.removeFirst()
                return 0
            }
            try undecoded[0].forEachRecord(of: &opened) { record in
                records.append(ConsumedRecord(topic: topic, partition: partition, record: record))
                next = record.offset + 1
            }
            undecoded[0].next = next
            return opened.size
        } catch {
            failure = error
            dropUndecoded(topic, partition)
            let index = assigned.firstIndex { $0.topic == topic && $0.number == partition }
            if let index { assigned[index].position = next }
            return 0
        }
    }

    private func dropUndecoded(_ topic: String, _ partition: Int32) {
        undecoded.removeAll { $0.topic == topic && $0.partition == partition }
    }

    private func throwFailure() throws(HoldfastError) {
        guard let failure else { return }
        self.failure = nil
        throw failure
    }

    /// Like `poll`, but returns the batches without decoding them.
    package func pollBatches(timeoutMilliseconds: Int) throws(HoldfastError) -> [FetchedBatches] {
        let end = network.now + .milliseconds(max(timeoutMilliseconds, 0))
        try throwFailure()
        receiveResponses()
        while true {
            let now = network.now
            refreshMetadata(now)
            sendFetches(now)
            if !fetched.isEmpty { break }
            try throwFailure()
            try checkOperationTimeout(now)
            if now >= end { break }
            waitForResponse(end - now)
        }
        let result = fetched
        fetched = []
        return result
    }

    private func checkOperationTimeout(_ now: Instant) throws(HoldfastError) {
        guard let pendingError else { return }
        let limit = Duration.milliseconds(max(settings.client.operationTimeoutMilliseconds, 0))
        if now - min(pendingError.since, now) >= limit {
            throw .timedOut(operation: "fetching", reason: pendingError.reason)
        }
    }

    func recordError(_ reason: String) {
        pendingError = (pendingError?.since ?? network.now, reason)
        needsMetadata = true
        settings.client.onRetry?(reason)
    }
}

/// A connection to a leader, with at most one unanswered fetch request.
final class ConsumerChannel {
    let node: Int32
    let connection: BrokerConnection
    /// Partitions in the newest fetch request, each with the offset from which the request asks for records.
    var requested: [(topic: String, number: Int32, offset: Int64)] = []

    init(node: Int32, connection: BrokerConnection) {
        self.node = node
        self.connection = connection
    }
}
