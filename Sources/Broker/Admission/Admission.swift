import HoldfastBytes
import HoldfastRecords

/// Puts produced batches into log entries on the leader. `admit` checks batches, assigns their offsets, and adds them
/// to the *open entry*: the log entry that is being filled. `seal` closes this entry, and sets its log index.
///
/// Each new leader makes an `Admission` once it has applied the first entry of its term. Do not copy an `Admission`:
/// both copies would write to the same buffers.
package struct Admission: Sendable {
    struct Sealed: Sendable {
        var index: UInt64
        var tails: [Int]
    }

    /// Maximum size of a log entry's payload, in bytes. A `ProduceTable` has only 32 bits for a position in it.
    static let maximumEntryBytes = 1 << 30

    package let term: UInt64
    let leaderEpoch: Int32
    /// Clock for the timestamps of batches, in milliseconds since 1970. It never goes back.
    private(set) var clock: Int64
    var tails: [PendingPartition] = []
    private var tailOfKey: [PartitionKey: Int] = [:]
    /// Unused positions in `tails`, which new partitions reuse.
    private var freeTails: [Int] = []
    /// Length of `tails` at which the positions of partitions without pending batches are freed.
    var tailLimit = 16_384
    /// Position in `tails` of the partition that got the last batch. Often, the next batch is for this partition, too.
    var recentTail = 0
    /// Positions in `tails` of all partitions that have batches in the log entry being filled.
    var openTails: [Int] = []
    var sealed: [Sealed] = []
    var lastSealed: UInt64
    var transactions = PendingTransactions()
    /// Size in bytes of the log entry that is being filled; 0 if it is empty.
    package internal(set) var openBytes = 0
    package internal(set) var openBatches = 0
    /// True if all topics in the log entry being filled have the setting `holdfast.flush=async`: their records may be
    /// acknowledged before they are on disk.
    package internal(set) var isOpenRelaxed = true

    /// Creates the admission of the leader of `term`. `broker` must have applied the first entry of that term.
    package init(leading broker: Broker, term: UInt64) {
        self.term = term
        leaderEpoch = LeaderEpochs.epoch(of: term)
        clock = broker.clock
        lastSealed = broker.appliedIndex
    }

    /// Adds a produce request's batches for one partition to the log entry being filled, or refuses them all. Several
    /// batches are accepted only if none of their producers is idempotent. Accepted batches get their offsets and
    /// leader epoch.
    ///
    /// - `now`: the leader's clock, in milliseconds since 1970.
    /// - `time`: range that certainly contains the current time, for checks of timestamps. If nil, `now` is used.
    /// - `mayJoin`: whether a transactional batch adds its partition to the transaction (KIP-890).
    package mutating func admit(
        _ batches: ByteSlice, to key: PartitionKey, broker: Broker, now: Int64, time: ClosedRange<Int64>? = nil,
        earlier: EarlierBatches = .unknown, mayJoin: Bool = false
    ) -> AdmissionOutcome {
        advanceClock(now, broker)
        guard let slot = broker.directory.slot(key.topic) else { return .rejected(.unknownPartition) }
        guard Int(key.partition) < broker.directory.topics[slot].partitions.count else {
            return .rejected(.unknownPartition)
        }
        if openBytes > Self.maximumEntryBytes - batches.count { return .rejected(.entryFull) }
        let settings = broker.directory.topics[slot].settings
        let first: RecordBatchHeader
        let following: [RecordBatchHeader]
        do {
            first = try check(batches, settings, at: time ?? clock...clock)
            following = try checkFollowing(first, in: batches, settings, at: time ?? clock...clock)
        } catch {
            return .rejected(error)
        }
        let tail = tailSlot(of: key)
        var producer: ProducerState?
        var joins = false
        if first.hasProducer {
            do { joins = try checkTransaction(of: first, key, broker, mayJoin: mayJoin) } catch {
                return .rejected(error)
            }
            switch checkSequence(first, key, tail: tail, broker: broker, slot: slot, earlier) {
            case .next(let state): producer = state
            case .answer(let outcome): return outcome
            }
        }
        let partition = Int(key.partition)
        let end = broker.directory.topics[slot].partitions[partition].endOffset
        let logStart = broker.directory.topics[slot].partitions[partition].logStartOffset
        return append(
            batches, first, following, Sender(state: producer, joinsTransaction: joins), to: tail ?? openTail(key),
            brokerEnd: end, logStart: logStart, settings)
    }

    /// Changes of the partition that are not applied yet; nil if this leader has accepted no batches for it.
    func tail(of key: PartitionKey) -> PendingPartition? { tailSlot(of: key).map { tails[$0] } }

    mutating func advanceClock(_ now: Int64, _ broker: Broker) { clock = max(clock, now, broker.clock) }

    /// Position of the partition in `tails`. The partition is added if it is missing.
    mutating func openTail(_ key: PartitionKey) -> Int {
        if let position = tailSlot(of: key) { return position }
        if freeTails.isEmpty, tails.count >= tailLimit { freeIdleTails() }
        let position = freeTails.popLast() ?? tails.count
        let tail = PendingPartition(key: key)
        if position == tails.count { tails.append(tail) } else { tails[position] = tail }
        tailOfKey[key] = position
        return position
    }

    /// Frees the positions of partitions whose batches are all applied. Otherwise, short-lived queues would fill the
    /// memory.
    private mutating func freeIdleTails() {
        freeTails = tails.indices.filter { !tails[$0].isCurrent }
        for position in freeTails {
            tailOfKey[tails[position].key] = nil
            tails[position] = PendingPartition(key: PartitionKey(topic: .max, partition: .max))
        }
        tailLimit = max(tailLimit, 2 * (tails.count - freeTails.count))
    }

    func tailSlot(of key: PartitionKey) -> Int? {
        if recentTail < tails.count, tails[recentTail].key == key { return recentTail }
        return tailOfKey[key]
    }
}
