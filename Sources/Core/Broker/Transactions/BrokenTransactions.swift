import HoldfastBytes

/// Finds the committed transactions that may be incomplete, because log entries are damaged or skipped. No running node
/// uses this type.
///
/// Such a Kafka commit can be turned into an abort (`Commit.canAbort`) only while nothing but its log entry reflects
/// it. It is too late once a snapshot covers the entry, or once a move, a compaction or an upload to tiered storage has
/// copied its markers. It is also too late once one of its records may have been copied as a dead letter.
package struct BrokenTransactions {
    package struct Commit {
        package let index: UInt64
        package let end: TransactionEnd
        package fileprivate(set) var canAbort: Bool
    }

    /// Commits of the transactions that may lack a part, ascending by index.
    package private(set) var commits: [Commit] = []

    /// Queues with a message whose entry is lost, but which a later entry has copied. It may be a part of an AMQP
    /// transaction whose other parts are gone.
    package private(set) var queuesWithOrphanedCopies: Set<PartitionKey> = []

    /// Offsets that the remaining entries after the snapshot have stored.
    private var storedAfterSnapshot: [PartitionKey: OffsetRanges] = [:]
    /// Partitions that have lost an abort marker. Consumers there also drop the producer's next transaction.
    private var lostAborts: Set<PartitionKey> = []
    private let snapshot: Broker
    private let snapshotIndex: UInt64
    private let result: Broker
    private let lost: [PartitionKey: OffsetRanges]
    /// Lost offsets whose producer no entry has named so far.
    private var unattributed: [PartitionKey: OffsetRanges]
    private var knownNames: Set<ByteString>
    /// Transactional ids whose current or next transaction may have lost a command.
    private var suspectNames: Set<ByteString> = []
    /// Producers whose current transaction has lost records, each with one partition of these records.
    private var suspectProducers: [Int64: PartitionKey] = [:]
    /// Partitions in which each producer has records without a marker.
    private var open: [Int64: Set<PartitionKey>] = [:]
    /// Partitions that each producer's last markers have left open, because the end of an earlier transaction is lost.
    /// A later commit there would include a part of that transaction.
    private var leftOpen: [Int64: Set<PartitionKey>] = [:]

    /// `lost` has the offsets of the lost records that were still needed. `snapshot` is the state after entry `index`,
    /// and `result` is the state after the last entry.
    package init(lost: [PartitionKey: OffsetRanges], snapshot: Broker, at index: UInt64, result: Broker) {
        self.lost = lost
        self.snapshot = snapshot
        self.result = result
        snapshotIndex = index
        unattributed = lost
        knownNames = Set(snapshot.allTransactions.map(\.name))
        for transaction in snapshot.allTransactions { open[transaction.producer.id] = Set(transaction.partitions) }
    }

    /// Adds an entry whose command is unknown. After the snapshot, it may have been a part of any transaction.
    package mutating func addUnknown(at index: UInt64) {
        if index > snapshotIndex {
            suspectNames = knownNames
        } else {
            // The entry may have been the commit of a transaction that has lost records.
            for key in suspectProducers.values.sorted() { unattributed[key] = lost[key] }
        }
    }

    package mutating func addSkipped(_ command: Command, at index: UInt64) {
        switch command {
        case .transactions(.add(let name, _, _, _)), .transactions(.addOffsets(let name, _, _, _)):
            suspectNames.insert(name)
        case .records(.produce): add(command, at: index)
        default: break
        }
    }

    /// Adds the next command that stays in the log. Its batches may be lost.
    package mutating func add(_ command: Command, at index: UInt64) {
        for row in command.rows {
            unattributed[row.key]?.remove(row.offsets)
            if index > snapshotIndex { storedAfterSnapshot[row.key, default: OffsetRanges()].insert(row.offsets) }
        }
        switch command {
        case .records(.produce(let table)):
            for row in table.items where row.isTransactional {
                if index > snapshotIndex { open[row.producerId, default: []].insert(row.key) }
                if lost[row.key]?.count(in: row.offsets) ?? 0 > 0 { suspectProducers[row.producerId] = row.key }
            }
        case .records(.replace(let replacement)):
            let keys = Set(replacement.parts.map(\.key))
            for slot in commits.indices where commits[slot].end.table.items.contains(where: { keys.contains($0.key) }) {
                commits[slot].canAbort = false
            }
        case .queues(.update(let update)) where index > snapshotIndex: addCopies(of: update)
        case .transactions(.initialize(let name, _, _)): knownNames.insert(name)
        case .transactions(.end(let end)): add(end, at: index)
        default: break
        }
    }

    private mutating func addCopies(of update: QueueUpdate) {
        for step in update.steps {
            let key = PartitionKey(queue: step.queue)
            let start = snapshot.partition(key)?.endOffset ?? 0
            for offsets in result.state.directory.copiedOffsets(of: step) {
                keepCommits(after: offsets, in: key)
                for range in offsets.ranges {
                    let new = range.clamped(to: start..<Int64.max)
                    if storedAfterSnapshot[key]?.count(in: new) ?? 0 < Int64(new.count) {
                        queuesWithOrphanedCopies.insert(key)
                    }
                }
            }
        }
        for step in update.subscriptions {
            // A subscription that is deleted by now may have read any partition.
            let key = result.subscriptions[step.subscription].map {
                PartitionKey(topic: $0.topic, partition: step.partition)
            }
            for move in step.moves { keepCommits(after: move.offsets, in: key) }
        }
    }

    /// Rules out the abort of the transactions that may have one of the `copied` records, because its copy would stay.
    private mutating func keepCommits(after copied: OffsetRanges, in key: PartitionKey?) {
        guard let first = copied.first(from: 0) else { return }
        for slot in commits.indices {
            let markers = commits[slot].end.table.items.filter { key == nil || $0.key == key }
            if markers.contains(where: { first < $0.baseOffset }) { commits[slot].canAbort = false }
        }
    }

    private mutating func add(_ end: TransactionEnd, at index: UInt64) {
        for marker in end.table.items where !end.commits && lost[marker.key]?.contains(marker.baseOffset) == true {
            lostAborts.insert(marker.key)
        }
        let producer = end.producer.id
        let keys = end.table.items.map(\.key)
        let isSuspect =
            suspectProducers[producer] != nil || suspectNames.contains(end.name)
            || leftOpen[producer]?.isDisjoint(with: keys) == false
        suspectProducers[producer] = nil
        suspectNames.remove(end.name)
        if index > snapshotIndex {
            open[producer]?.subtract(keys)
            leftOpen[producer] = open[producer]
        }
        guard isSuspect, end.commits else { return }
        let isUploaded = end.table.items.contains { marker in
            result.partition(marker.key)?.remoteSegments.contains { $0.endOffset > marker.baseOffset } == true
        }
        commits.append(Commit(index: index, end: end, canAbort: index > snapshotIndex && !isUploaded))
    }

    /// Whether the lost records of a partition may belong to a transaction that is not among the `commits`. Call this
    /// after the last entry.
    package func hasUnknownTransaction(in key: PartitionKey) -> Bool {
        let partsEnd = result.queue(ofTopic: key.topic)?.transactionPartsEnd ?? 0
        return lost[key]?.count(in: 0..<partsEnd) ?? 0 > 0 || lostAborts.contains(key)
            || hasMarkerAfterUnattributedLoss(in: key)
    }

    /// Whether a partition has lost records from before the snapshot, whose producer is unknown, and a later marker.
    private func hasMarkerAfterUnattributedLoss(in key: PartitionKey) -> Bool {
        guard let first = Array((unattributed[key] ?? OffsetRanges()).ranges).first?.lowerBound,
            let before = snapshot.partition(key), let after = result.partition(key)
        else { return false }
        return first < min(before.endOffset, after.transactions.lastMarkers.upperBound)
    }
}
