import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore

/// The entries of a log or a backup, with a substitute for each damaged entry, and the resulting broker state. All
/// calls block.
///
/// If only record batches are damaged, the rest of the entry is kept (`DamagedCommand`). Otherwise the entry is *lost*,
/// and its substitute only fills the resulting gaps in the partitions' offsets (`OffsetGapFinder`).
struct RepairedLog {
    /// Function that iterates over the entries from the given index to the end.
    typealias Source = (UInt64, (SalvagedEntry) throws -> Void) throws -> Void

    /// Thrown when records turn out to belong to a topic that the lost entry `entry` must have created.
    private struct MissingTopicError: Error {
        let entry: UInt64
    }

    private(set) var state: Broker
    private(set) var damage = LogDamage()
    private let source: Source
    private let snapshotIndex: UInt64
    /// Payloads for damaged entries. A damaged entry without a payload here becomes a no-op.
    private var substitutes: [UInt64: ByteSlice] = [:]
    private var lostRecords: [UInt64: [PartitionOffsets]] = [:]
    /// Indexes of the lost entries that created a topic: one element for each topic whose name is therefore unknown.
    private var unnamedTopics: [UInt64] = []

    /// Reads all entries from `first` on, and applies those after `index` to `snapshot`. Throws a `BackupError` if
    /// later entries depend on a lost one.
    init(_ source: @escaping Source, from first: UInt64, snapshot: Broker, at index: UInt64) throws {
        (self.source, state, snapshotIndex) = (source, snapshot, index)
        let lost = try findDamage(from: first)
        if !lost.isEmpty { try fillGaps(of: lost, from: first) }
        while true {
            do {
                state = try applying(to: snapshot)
                break
            } catch let missing as MissingTopicError {
                unnamedTopics.append(missing.entry)
            }
        }
        if damage.isEmpty { return }
        describeLosses()
        // Substitutes shift the positions of batches, so the offset index in memory is wrong. Drop it: the index files
        // are built from the new entries.
        state.seal(through: .max)
    }

    func forEachEntry(from first: UInt64, _ body: (LogEntry) throws -> Void) throws {
        try source(first) { found in
            let entry = found.entry
            guard damage.entries.contains(Int64(entry.index)) else {
                guard found.isIntact else { throw BackupError("entry \(entry.index) has just become damaged") }
                return try body(entry)
            }
            let payload = substitutes[entry.index].map { [$0] } ?? []
            try body(
                .make(
                    after: 0, index: entry.index, term: entry.term, kind: payload.isEmpty ? .noop : .command,
                    timestamp: entry.timestamp, payload: payload))
        }
    }

    /// Records the damaged entries, and builds substitutes where possible. Returns the indexes of the lost entries.
    private mutating func findDamage(from first: UInt64) throws -> [UInt64] {
        var lost: [UInt64] = []
        let source = source
        try source(first) { found in
            if found.isIntact { return }
            let (entry, payload) = (found.entry, found.entry.payload.first ?? .empty)
            let location = Int64(entry.index)..<Int64(entry.index) + 1
            damage.entries.insert(location)
            guard entry.kind.isCommand else { return }
            if CRC32C.checksum(payload) == entry.payloadChecksum {
                // Only the header is damaged. A payload that is not a command belongs to a no-op or a configuration.
                if case .success = Result(catching: { try Command.decode(payload) }) {
                    substitutes[entry.index] = payload
                }
            } else if let repaired = DamagedCommand.repair(payload, checksum: entry.payloadChecksum) {
                (substitutes[entry.index], lostRecords[entry.index]) = (repaired.payload, repaired.lost)
            } else {
                lost.append(entry.index)
                if entry.index > snapshotIndex { damage.unknown.insert(location) }
            }
        }
        return lost
    }

    private mutating func fillGaps(of lost: [UInt64], from first: UInt64) throws {
        var search = OffsetGapFinder(lost: lost, snapshot: state, at: snapshotIndex)
        try forEachEntry(from: first) { entry in
            if entry.kind.isCommand { search.add(try Command.decode(entry.payload[0]), at: entry.index) }
        }
        for (index, gaps) in try search.finish() {
            guard gaps.allSatisfy({ $0.offsets.count <= UInt32.max }) else {
                throw BackupError("too many records are lost with entry \(index) and those before it")
            }
            (substitutes[index], lostRecords[index]) = (DamagedCommand.filling(gaps), gaps)
        }
    }

    // MARK: The state

    private func applying(to snapshot: Broker) throws -> Broker {
        var state = snapshot
        // The last lost entry so far, and the next topic number after it.
        var loss: (entry: UInt64, number: UInt32)?
        // False if the order in which the topics were created is uncertain. Topics get sequential ids, so a lost topic
        // can be recreated only if the order is known.
        var isOrderKnown = true
        try forEachEntry(from: snapshotIndex + 1) { entry in
            if damage.unknown.contains(Int64(entry.index)) {
                if let loss, loss.number != state.nextTopicNumber { isOrderKnown = false }
                prepare(&state, forLost: entry.index)
                loss = (entry.index, state.nextTopicNumber)
            }
            if entry.kind == .configuration {
                state.level = try GroupConfiguration(decoding: entry.payload).level ?? state.level
            }
            guard entry.kind.isCommand else { return }
            let rows = damage.isEmpty ? [] : try inferLostChanges(in: &state, for: entry, isAfterLoss: loss != nil)
            var changes = BrokerChanges()
            let result = try state.apply(
                index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload[0],
                changes: &changes)
            guard let lost = loss?.entry else { return }
            if case .refused(.topicExists) = result { isOrderKnown = false }
            for row in rows where state.partition(row.key)?.endOffset ?? 0 < row.offsets.upperBound {
                // An exclusive queue ends with its connection, so the new cluster does not need it.
                if row.key.topic >= ExclusiveQueues.firstNumber { continue }
                let isNew = row.key.topic >= state.nextTopicNumber
                if !isNew, !state.hasTopic(row.key.topic) { continue }
                if isNew, isOrderKnown, unnamedTopics.count < damage.unknown.count {
                    throw MissingTopicError(entry: lost)
                }
                throw BackupError(
                    "entry \(lost) is too damaged to be left out: the records of entry \(entry.index) depend on it")
            }
        }
        return state
    }

    private func prepare(_ state: inout Broker, forLost index: UInt64) {
        for (number, entry) in unnamedTopics.enumerated() where entry == index {
            let id = TopicID(high: index, low: UInt64(number) + 2)
            _ = state.applyUnlogged(
                .topics(.create(name: name(ofUnnamed: number), id: id, partitionCount: 1, configs: [])))
        }
        for gap in lostRecords[index] ?? [] { state.forgetProducers(of: gap.key) }
    }

    private func name(ofUnnamed number: Int) -> ByteString { "recovered-\(unnamedTopics[number])-\(number + 1)" }

    /// Redoes the changes of damaged entries that `entry` depends on: a higher cluster level, or added partitions.
    /// Returns the rows of `entry`, which describe its record batches.
    private func inferLostChanges(in state: inout Broker, for entry: LogEntry, isAfterLoss: Bool) throws
        -> [ProduceItem]
    {
        let command = try Command.decode(entry.payload[0])
        if case .levelTooLow(let needed, _) = command.refusal(at: state.level) { state.level = needed }
        for row in command.rows where isAfterLoss && state.partition(row.key) == nil {
            _ = state.applyUnlogged(.topics(.addPartitions(topic: row.key.topic, total: row.key.partition + 1)))
        }
        return command.rows
    }

    /// Describes the lost records that were still needed: not deleted, not acknowledged, and not stored in another
    /// entry. Forgets their message ids.
    private mutating func describeLosses() {
        var needed: [PartitionKey: OffsetRanges] = [:]
        let indexes = lostRecords.keys.sorted()
        for (stored, entries) in state.records(near: indexes) {
            let later = indexes.dropFirst(indexes.lowerBound { $0 < entries.lowerBound })
            for index in later.prefix(while: entries.contains) {
                for lost in lostRecords[index] ?? [] where lost.key == stored.key {
                    needed[stored.key, default: OffsetRanges()].insert(lost.offsets.clamped(to: stored.offsets))
                }
            }
        }
        for (key, var offsets) in needed.sorted(by: { $0.key < $1.key }) where key.topic < ExclusiveQueues.firstNumber {
            for settled in (state.queue(ofTopic: key.topic)?.settled ?? .init()).ranges { offsets.remove(settled) }
            guard !offsets.isEmpty, let topic = state.storedTopic(number: key.topic) else { continue }
            state.forgetIDs(of: offsets, in: key)
            let queue = topic.settings.isHidden ? "internal queue" : "queue"
            let location =
                topic.queue == nil ? "topic \(topic.name), partition \(key.partition)" : "\(queue) \(topic.name)"
            damage.losses.append("lost: \(LogDamage.words(Array(offsets.ranges), "offset", "offsets")) of \(location)")
        }
        for number in unnamedTopics.indices {
            damage.losses.append("lost: name and settings of a topic or queue; it is now \(name(ofUnnamed: number))")
        }
    }
}
