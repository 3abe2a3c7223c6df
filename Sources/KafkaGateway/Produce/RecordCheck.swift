import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRecords

/// Result of `RecordInspector` for one produce request.
struct RecordCheck: Sendable {
    /// Records of one partition that need the check.
    struct Item: Equatable, Sendable {
        /// Position in `ProduceRequest.partitions`.
        let position: Int
        /// The topic's `max.message.bytes`.
        let maximumBytes: Int
        /// Maximum size of a message's body if the topic is a queue; otherwise nil.
        let maximumBody: Int?
        let needsKeys: Bool
        /// Nil if the timestamps of the records need no check.
        let timestamps: TimestampLimits?
    }

    let items: [Item]
    /// Errors by position in `ProduceRequest.partitions`.
    private(set) var refusals: [Int: BrokerError] = [:]

    /// Whether the clocks of a majority were known when the timestamps were checked.
    let isTimeConfirmed: Bool

    /// Reads all records, and decompresses them if necessary. `now` is this node's time, and `plausible` has the times
    /// that no majority of the clocks contradicts; both in milliseconds since 1970.
    init(_ items: [Item], of request: ProduceRequest, now: Int64, plausible: ClosedRange<Int64>?) {
        self.items = items
        isTimeConfirmed = plausible != nil
        let time = plausible ?? now...now
        var inspector = RecordInspector(now: min(now, time.lowerBound)...max(now, time.upperBound))
        for item in items {
            let records = request.partitions[item.position].records ?? .empty
            refusals[item.position] = inspector.refusal(of: records, item)
        }
    }
}

extension KafkaSession {
    /// Maximum size of the uncompressed records that the event loop inspects itself for one request, in bytes.
    private static let inspectedAtOnce = 32 << 10

    /// Holds a request until another thread has inspected its records, if their topics have rules for each record.
    /// Returns false if the request can be handled now. If settings or rights change meanwhile, the check is repeated.
    func holdForRecordCheck(_ request: ProduceRequest, frame: ByteSlice) -> Bool {
        let items = itemsToCheck(request)
        if items.isEmpty { recordCheck = nil }
        if items.isEmpty || items == recordCheck?.items { return false }
        let fields = items.compactMap { request.partitions[$0.position].records }
        let size = fields.reduce(0) { $0 + $1.count }
        let (now, plausible) = (gateway.node.clock.wallMilliseconds, replica.clusterClock.plausibleMilliseconds)
        let check = { @Sendable in RecordCheck(items, of: request, now: now, plausible: plausible) }
        if size <= Self.inspectedAtOnce, !fields.contains(where: RecordBatch.hasCompressed) {
            recordCheck = check()
            return false
        }
        link.hold(frame, during: check) { [weak self] in self?.recordCheck = $0 }
        return true
    }

    /// Leaves out records that will be refused anyway: a client without rights must not cause any decompression.
    private func itemsToCheck(_ request: ProduceRequest) -> [RecordCheck.Item] {
        var items: [RecordCheck.Item] = []
        for topic in request.topics {
            for position in topic.partitions {
                guard let records = request.partitions[position].records, let number = topicNumber(topic.name)
                else { continue }
                let settings = gateway.broker.settings(ofTopic: number)
                let checksTime = mustCheckTimestamps(of: records, settings)
                guard checksTime || settings.isQueue || settings.compacts && RecordBatch.hasCompressed(records),
                    replica.leader != nil, !link.mustLogIn, !link.isForwarded,
                    rights.allow(.write, .topic, topic.name.text)
                else { continue }
                let maximumBytes = settings.maximumMessageBytes
                items.append(RecordCheck.Item(
                    position: position, maximumBytes: maximumBytes,
                    maximumBody: settings.isQueue ? replica.leader?.queues?.maximumMessageBytes ?? maximumBytes : nil,
                    needsKeys: settings.compacts, timestamps: checksTime ? settings.timestampLimits : nil))
            }
        }
        return items
    }

    /// By default, only the largest timestamp of a batch has a limit, and the header has that one. So the records are
    /// read only if the header is evidently wrong, or to find the record that breaks the limit.
    private func mustCheckTimestamps(of records: ByteSlice, _ settings: TopicSettings) -> Bool {
        guard !settings.usesLogAppendTime, records.count >= RecordBatchHeader.size else { return false }
        let batch = RecordBatchFields(records)
        let (first, largest) = (batch.baseTimestamp, batch.maxTimestamp)
        if settings.timestampLimits.isStrict || largest < first { return true }
        let now = gateway.node.clock.wallMilliseconds
        return settings.timestampLimits.refusal(of: largest, at: now...now) != nil
    }
}

extension RecordBatch {
    /// Whether one of the batches names a codec. Reads only lengths and attributes, and stops at a malformed batch.
    fileprivate static func hasCompressed(_ batches: ByteSlice) -> Bool {
        var start = 0
        while batches.count - start >= RecordBatchHeader.size {
            let batch = RecordBatchFields(batches, at: start)
            if batch.isCompressed { return true }
            let length = batch.totalLength
            if length < RecordBatchHeader.size { break }
            start += length
        }
        return false
    }
}
