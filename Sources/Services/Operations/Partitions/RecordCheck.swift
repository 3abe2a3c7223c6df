import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

/// Rules of a topic that can only be checked by reading each record.
package struct RecordRules: Equatable, Sendable {
    /// The topic's `max.message.bytes`.
    let maximumBytes: Int
    /// Maximum size of a message's body if the topic is a queue; otherwise nil.
    let maximumBody: Int?
    let needsKeys: Bool
    /// Limits for the timestamps of the records; nil if they need no check.
    let timestamps: TimestampLimits?
    /// Hasher for the ids of the messages; nil if deduplication is off.
    let hasher: IDHasher?
}

extension RecordRules {
    /// Rules to check for `batches`; nil if the batch headers tell enough, or if this node does not lead.
    package init?(for batches: ByteSlice, topic: UInt32, _ replica: Replica) {
        let settings = replica.broker.settings(ofTopic: topic)
        let checksTime = Self.mustCheckTimestamps(of: batches, settings, replica)
        let hasher = replica.leader?.idHasher(ofTopic: topic)
        let checksKeys = settings.compacts && RecordBatch.hasCompressed(batches)
        guard checksTime || checksKeys || hasher != nil || settings.isQueue, replica.leader != nil
        else { return nil }
        let maximumBytes = settings.maximumMessageBytes
        self.init(
            maximumBytes: maximumBytes,
            maximumBody: settings.isQueue ? replica.settings.maximumBodyBytes : nil,
            needsKeys: settings.compacts, timestamps: checksTime ? settings.timestampLimits : nil, hasher: hasher)
    }

    /// Whether the timestamps of single records must be checked. By default only a batch's largest timestamp is
    /// limited, and the batch header has that timestamp. Records are then read only if the header is inconsistent or
    /// breaks the limit.
    private static func mustCheckTimestamps(
        of batches: ByteSlice, _ settings: TopicSettings, _ replica: Replica
    ) -> Bool {
        guard !settings.usesLogAppendTime, batches.count >= RecordBatchHeader.size else { return false }
        let batch = RecordBatchFields(batches)
        let first = batch.baseTimestamp
        let largest = batch.maxTimestamp
        if settings.timestampLimits.isStrict || largest < first { return true }
        return settings.timestampLimits.refusal(of: largest, at: replica.clusterClock.plausibleMilliseconds) != nil
    }
}

extension Broker {
    /// Whether the topic has `RecordRules` for every compressed batch.
    package func hasRecordRules(topic: UInt32) -> Bool {
        let settings = settings(ofTopic: topic)
        return settings.compacts || settings.isQueue || idSource(ofTopic: topic) != nil
            || !settings.usesLogAppendTime && settings.timestampLimits.isStrict
    }
}

/// Result of checking the records of one request against their `RecordRules`.
package struct RecordCheck: Sendable {
    /// Partition whose records need the check.
    package struct Item: Equatable, Sendable {
        /// Position of the partition in the request.
        package let position: Int
        let rules: RecordRules

        package init(position: Int, rules: RecordRules) {
            self.position = position
            self.rules = rules
        }
    }

    /// Maximum size of the records that the event loop checks itself for one request, in bytes. The same limit applies
    /// to the bytes that it decompresses.
    private static let maximumInlineBytes = 32 << 10

    /// Maximum number of times that a request is compressed again, because other requests have changed its duplicates.
    private static let maximumCompressions = 3

    package let items: [Item]
    /// Message ids for each of `items`; nil for an item with an error or without deduplication.
    private var produced: [ProducedIDs?] = []
    private var compressions = 0
    /// Errors by `Item.position`.
    private var errors: [Int: BrokerError] = [:]
    /// Whether the timestamps were checked against the clocks of a majority, and not only this node's clock.
    private let isTimeConfirmed: Bool

    private init(_ items: [Item], _ batches: [ByteSlice], by first: RecordInspector, isTimeConfirmed: Bool) {
        self.items = items
        self.isTimeConfirmed = isTimeConfirmed
        var inspector = first
        for (item, batches) in zip(items, batches) {
            var ids = item.rules.hasher.map(ProducedIDs.init)
            let error = inspector.error(in: batches, item.rules, ids: &ids)
            if let error { errors[item.position] = error }
            produced.append(error == nil ? ids : nil)
        }
    }

    /// Makes the job that reads all records; any thread can run it. `batches` has one element for each of `items`.
    package static func job(_ items: [Item], _ batches: [ByteSlice], _ replica: Replica) -> @Sendable () -> RecordCheck
    {
        let time = replica.clusterClock.plausibleMilliseconds
        let isKnown = replica.clusterClock.isKnown
        return { RecordCheck(items, batches, by: RecordInspector(now: time), isTimeConfirmed: isKnown) }
    }

    /// Does the work of `job` now; nil if it turns out to be too long for the event loop.
    package static func inline(_ items: [Item], _ batches: [ByteSlice], _ replica: Replica) -> RecordCheck? {
        guard batches.reduce(0, { $0 + $1.count }) <= maximumInlineBytes else { return nil }
        let clock = replica.clusterClock
        let inspector = RecordInspector(now: clock.plausibleMilliseconds, limit: maximumInlineBytes)
        let check = RecordCheck(items, batches, by: inspector, isTimeConfirmed: clock.isKnown)
        return check.errors.values.contains(.entryFull) ? nil : check
    }

    /// Makes the job that removes the duplicates from compressed batches; nil if the request can be appended now.
    package func compressionJob(_ replica: Replica) -> (@Sendable () -> RecordCheck)? {
        guard produced.contains(where: { $0?.batches.contains { $0.header.codec != CompressionCodec.none } ?? false }),
            compressions < Self.maximumCompressions, let leader = replica.leader
        else { return nil }
        var earlier: EarlierIDs = [:]
        var removals: [(item: Int, batch: Int, positions: [UInt32])] = []
        for case (let item, let ids?) in produced.enumerated() {
            for (number, batch) in ids.batches.enumerated() {
                guard let positions = leader.duplicates(in: batch, of: ids.hasher.topic, earlier: &earlier) else {
                    break
                }
                if batch.needsCompression(toRemove: positions) { removals.append((item, number, positions)) }
            }
        }
        if removals.isEmpty { return nil }
        return { [removals] in
            var check = self
            check.compressions += 1
            for (item, batch, positions) in removals {
                do {
                    try check.produced[item]?.batches[batch].remove(positions, compress: Compression.compress)
                } catch {
                    check.errors[items[item].position] = .unreadableRecords
                    check.produced[item] = nil
                }
            }
            return check
        }
    }

    /// Message ids of the partition at `position`; nil if deduplication is off.
    package func ids(at position: Int) -> ProducedIDs? {
        let item = items.lowerBound { $0.position < position }
        return item < items.count && items[item].position == position ? produced[item] : nil
    }

    /// Error for the partition at `position`; nil if its records have passed the check.
    package func error(at position: Int) -> OperationError? {
        guard let error = errors[position] else { return nil }
        // Do not refuse a record by this node's clock alone. `notLeader` makes the client retry.
        if case .timestampOutOfRange = error, !isTimeConfirmed { return .notLeader }
        return .refused(error)
    }
}

extension RecordBatch {
    /// Whether any of the batches is compressed. Reads only lengths and attributes, and stops at a malformed batch.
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
