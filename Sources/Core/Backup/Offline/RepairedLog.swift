import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastRaft
import HoldfastReplication

/// The entries of a log or a backup, with a substitute for each damaged entry, and the resulting broker state. All
/// calls block.
///
/// If only record batches are damaged, the rest of the entry is kept (`DamagedCommand`). Otherwise the entry is *lost*,
/// and its substitute only fills the resulting gaps in the partitions' offsets (`OffsetGapFinder`). Lost records
/// that fit no gap are deleted, together with the older records of their partition.
///
/// The entries of a `SkipRequest` get substitutes, too (`SkippedCommands`). So does the commit of a
/// transaction that may have lost a part: it becomes an abort (`BrokenTransactions`).
struct RepairedLog {
    /// Function that iterates over the entries from the given index to the end.
    typealias Source = (UInt64, (SalvagedEntry) throws -> Void) throws -> Void

    /// Thrown when records turn out to belong to a topic that the lost entry `entry` must have created.
    private struct MissingTopicError: Error {
        let entry: UInt64
    }

    private struct NotIntactError: Error {}

    /// Result of applying all entries.
    private struct Replay {
        var state: Broker
        var remoteSegments = RemoteSegmentRecovery(nil)
        var skipped = SkippedCommands()
        /// Payloads for the skipped entries that have records.
        var fillings: [UInt64: ByteSlice] = [:]
        /// Entries that depend on a skipped one.
        var dependents: [Position] = []
    }

    private(set) var state: Broker
    private(set) var damage = LogDamage()
    /// Report for the operator about the skipped entries.
    private(set) var skipReport: [String] = []
    private(set) var extent = LogExtent()
    private var remoteSegments: RemoteSegmentRecovery
    private let source: Source
    private let request: SkipRequest
    private let observer: ApplyObserver?
    /// Commands of the skipped entries, as far as they are known.
    private var skippedCommands: [UInt64: Command] = [:]
    private let snapshotIndex: UInt64
    /// Payloads for damaged entries. A damaged entry without a payload here becomes a no-op.
    private var substitutes: [UInt64: ByteSlice] = [:]
    private var lostRecords: [UInt64: [PartitionOffsets]] = [:]
    /// Offsets of the lost records that were still needed.
    private var givenUp: [PartitionKey: OffsetRanges] = [:]
    /// Commits that become aborts, by log index.
    private var revokedCommits: [UInt64: TransactionEnd] = [:]
    /// Lost offsets that no substitute fills.
    private var unplaced: [PartitionKey: OffsetRanges] = [:]
    /// Indexes of the lost entries that created a topic: one element for each topic whose name is therefore unknown.
    private var unnamedTopics: [UInt64] = []

    /// Reads all entries from `first` on, and applies those after `index` to `snapshot`. Throws a `BackupError` if
    /// later entries depend on a lost or skipped one. `bucket` is searched for the remote segments of lost entries.
    init(
        _ source: @escaping Source, from first: UInt64, snapshot: Broker, at index: UInt64,
        skipping request: SkipRequest = SkipRequest(), observer: ApplyObserver? = nil,
        bucket: (any BlockingStore)? = nil
    ) throws {
        remoteSegments = RemoteSegmentRecovery(bucket)
        self.source = source
        state = snapshot
        snapshotIndex = index
        self.request = request
        self.observer = observer
        if request.entries.isEmpty, try applyIfIntact(from: first) { return }
        try repair(from: first)
    }

    /// Notes that the damaged entries at the end are those that a follower had not received yet.
    mutating func markIncomplete() { damage.isIncomplete = true }

    /// Finds the records that `state` still refers to, but whose entries are before `first` and so were deleted. For
    /// old records, the state knows only a range of entries, such as 400 to 600. If `first` is 500, the entries from
    /// 500 on are read to find the first offset that still exists.
    private func deletedRecords(before first: UInt64) throws -> [PartitionOffsets] {
        var spans = Dictionary(grouping: state.records(before: first), by: \.records.key)
        guard let last = spans.values.joined().map(\.entries.upperBound).max() else { return [] }
        try forEachEntry(from: first) { entry in
            guard entry.kind.isCommand, entry.index <= last else { return }
            for row in try observing(entry, { try Command.decode(stored: entry.payload[0]) }).storedRows {
                for (number, span) in (spans[row.key] ?? []).enumerated()
                where span.entries.contains(entry.index) && span.records.offsets.overlaps(row.offsets) {
                    let before = span.records.offsets.clamped(to: Int64.min..<row.offsets.lowerBound)
                    spans[row.key]?[number].records = PartitionOffsets(row.key, before)
                }
            }
        }
        return spans.sorted { $0.key < $1.key }.flatMap(\.value).map(\.records).filter { !$0.offsets.isEmpty }
    }

    private mutating func repair(from first: UInt64) throws {
        let snapshot = state
        let lost = try findDamage(from: first)
        if !lost.isEmpty { try fillGaps(of: lost, from: first) }
        let unapplied = self
        try rebuildState(from: snapshot, first: first, lost: lost)
        // Only the final state shows which lost records matter. So the aborts need a second replay.
        let broken = try findBrokenTransactions(after: snapshot, first: first, lost: Set(lost))
        if broken.commits.contains(where: \.canAbort) {
            self = unapplied
            for commit in broken.commits where commit.canAbort { revokedCommits[commit.index] = commit.end }
            try rebuildState(from: snapshot, first: first, lost: lost)
        }
        state.reopenUnendedTransactions()
        damage.add(broken, lostIn: givenUp.keys.sorted(), state)
    }

    private func findBrokenTransactions(after snapshot: Broker, first: UInt64, lost: Set<UInt64>) throws
        -> BrokenTransactions
    {
        var broken = BrokenTransactions(lost: givenUp, snapshot: snapshot, at: snapshotIndex, result: state)
        if damage.isHarmless, request.entries.isEmpty { return broken }
        try forEachEntry(from: first) { entry in
            if lost.contains(entry.index) {
                broken.addUnknown(at: entry.index)
            } else if let command = skippedCommands[entry.index] {
                broken.addSkipped(command, at: entry.index)
            } else if entry.kind.isCommand {
                broken.add(try observing(entry) { try Command.decode(stored: entry.payload[0]) }, at: entry.index)
            }
        }
        return broken
    }

    /// Applies the entries and their substitutes to `snapshot`, and gives up the records that are lost.
    private mutating func rebuildState(from snapshot: Broker, first: UInt64, lost: [UInt64]) throws {
        while true {
            do {
                try adopt(try applying(to: snapshot), from: first)
                break
            } catch let missing as MissingTopicError {
                unnamedTopics.append(missing.entry)
            }
        }
        if damage.isEmpty, request.entries.isEmpty { return }
        let deletions = try deleteUnreadableRecords(near: lost, before: first)
        let indexes = lostRecords.keys.sorted()
        let skipped = indexes.filter(request.contains)
        let damaged = indexes.filter { !request.contains($0) }
        let skipLosses = describeLosses(of: skipped)
        let damageLosses = describeLosses(of: damaged)
        skipReport.insert(contentsOf: skipLosses, at: request.entries.count)
        damage.losses =
            deletions + damageLosses
            + unnamedTopics.indices.map {
                "lost: name and settings of a topic or queue; it is now \(name(ofUnnamed: $0))"
            }
        // Substitutes shift the positions of batches, so the offset index in memory is wrong. Drop it: the index files
        // are built from the new entries.
        state.seal(through: .max)
    }

    func forEachEntry(from first: UInt64, _ body: (LogEntry) throws -> Void) throws {
        try source(first) { found in
            let entry = found.entry
            let abort = revokedCommits[entry.index].map { DamagedCommand.aborting($0, term: entry.term) }
            guard abort != nil || damage.entries.contains(Int64(entry.index)) || request.contains(entry.index) else {
                guard found.isIntact else { throw BackupError("entry \(entry.index) has just become damaged") }
                return try body(entry)
            }
            let payload = (abort ?? substitutes[entry.index]).map { [$0] } ?? []
            try body(
                .make(
                    after: 0, index: entry.index, term: entry.term, kind: payload.isEmpty ? .noop : .command,
                    timestamp: entry.timestamp, payload: payload))
        }
    }

    /// Checks and applies the entries in one reading. Returns false, and changes nothing, if an entry is damaged.
    private mutating func applyIfIntact(from first: UInt64) throws -> Bool {
        var replay = Replay(state: state)
        var extent = LogExtent()
        do {
            try source(first) { found in
                let entry = found.entry
                guard found.isIntact else { throw NotIntactError() }
                extent.add(entry, sealing: &replay.state)
                guard entry.index > snapshotIndex else { return }
                try Self.adoptLevel(of: entry, in: &replay.state)
                if entry.kind.isCommand {
                    _ = try observing(entry) { try apply(entry, in: &replay, isAfterLoss: false) }
                }
            }
        } catch is NotIntactError {
            return false
        }
        state = replay.state
        self.extent = extent
        return true
    }

    static func adoptLevel(of entry: LogEntry, in state: inout Broker) throws {
        guard entry.kind == .configuration else { return }
        state.level = try GroupConfiguration(decoding: entry.payload).level ?? state.level
    }

    /// Records the damaged entries, and builds substitutes where possible. Returns the indexes of the lost entries.
    private mutating func findDamage(from first: UInt64) throws -> [UInt64] {
        var lost: [UInt64] = []
        let source = source
        try source(first) { found in
            extent.add(found.entry)
            if request.contains(found.entry.index) {
                if try !readSkipped(found) { lost.append(found.entry.index) }
                return
            }
            if found.isIntact { return }
            let entry = found.entry
            let payload = found.entry.payload.first ?? .empty
            let location = Int64(entry.index)..<Int64(entry.index) + 1
            damage.entries.insert(location)
            guard entry.kind.isCommand else { return }
            if CRC32C.checksum(payload) == entry.payloadChecksum {
                // Only the header is damaged. A payload that is not a command belongs to a no-op or a configuration.
                if case .success = Result(catching: { try Command.decode(stored: payload) }) {
                    substitutes[entry.index] = payload
                }
            } else if let repaired = DamagedCommand.repair(payload, checksum: entry.payloadChecksum) {
                substitutes[entry.index] = repaired.payload
                lostRecords[entry.index] = repaired.lost
            } else {
                lost.append(entry.index)
                if entry.index > snapshotIndex { damage.unknown.insert(location) }
            }
        }
        return lost
    }

    /// Builds the substitute of a skipped entry. Returns false if its command is unknown.
    private mutating func readSkipped(_ found: SalvagedEntry) throws -> Bool {
        let entry = found.entry
        let request = request
        let command = try observing(entry) { try request.command(of: found) }
        let kind = Command.name(ofKind: entry.commandKind)
        skipReport.append("left out: entry \(entry.index) (term \(entry.term), kind \(kind))")
        guard let command else { return false }
        let gaps = command.rows.map { PartitionOffsets($0.key, $0.offsets) }
        skippedCommands[entry.index] = command
        if !gaps.isEmpty {
            substitutes[entry.index] = DamagedCommand.filling(gaps)
            lostRecords[entry.index] = gaps
        }
        return true
    }

    /// Runs `body`, which decodes or applies `entry`. A crash or an error in there names the entry.
    private func observing<Value>(_ entry: LogEntry, _ body: () throws -> Value) throws -> Value {
        observer?(entry.index, entry.term, entry.commandKind)
        defer { observer?(0, 0, 0) }
        do {
            return try body()
        } catch let error as DecodeError {
            throw NodeError(.undecodable(index: entry.index, error), in: entry)
        } catch let error as ApplyError {
            throw NodeError(error, in: entry)
        }
    }

    private mutating func fillGaps(of lost: [UInt64], from first: UInt64) throws {
        var search = OffsetGapFinder(lost: lost, snapshot: state, at: snapshotIndex)
        try forEachEntry(from: first) { entry in
            guard entry.kind.isCommand else { return }
            search.add(try observing(entry) { try Command.decode(stored: entry.payload[0]) }, at: entry.index)
        }
        let found = search.finish()
        unplaced = found.unplaced
        for (index, gaps) in found.gaps {
            guard gaps.allSatisfy({ $0.offsets.count <= UInt32.max }) else {
                throw BackupError("too many records are lost with entry \(index) and those before it")
            }
            substitutes[index] = DamagedCommand.filling(gaps)
            lostRecords[index] = gaps
        }
    }

    // MARK: The state

    /// Takes over the result of `applying`. Throws if it is not usable without the skipped entries.
    private mutating func adopt(_ replay: Replay, from first: UInt64) throws {
        state = replay.state
        remoteSegments = replay.remoteSegments
        if request.entries.isEmpty { return }
        guard replay.dependents.isEmpty else {
            let all = SkipRequest(request.entries + replay.dependents).entries.map(\.text).joined(separator: ",")
            throw BackupError("later entries depend on those that are left out. To leave out all, use --entry \(all)")
        }
        // A node that once applied a skipped entry may have deleted the records that the entry has moved or settled.
        guard state.lowestLiveIndex ?? first >= first else {
            throw BackupError("this node has deleted records that are needed without these entries; use another node")
        }
        for entry in request.entries { substitutes[entry.index] = replay.fillings[entry.index] }
        let refusals = replay.skipped.refusals
        let limit = 50
        skipReport += replay.skipped.notes + refusals.prefix(limit)
        if refusals.count > limit { skipReport.append("\(refusals.count - limit) more entries are refused") }
    }

    private func skip(_ entry: LogEntry, in replay: inout Replay) {
        let gaps = lostRecords[entry.index] ?? []
        for gap in gaps { addMissingPartition(gap.key, to: &replay.state) }
        let filling = replay.skipped.skip(
            skippedCommands[entry.index], gaps: gaps, index: entry.index, term: entry.term, timestamp: entry.timestamp,
            in: &replay.state)
        replay.fillings[entry.index] = filling
    }

    private func apply(_ entry: LogEntry, in replay: inout Replay, isAfterLoss: Bool) throws
        -> (rows: [ProduceItem], result: ApplyResult)
    {
        let isAfterSkip = entry.index > request.entries.first?.index ?? .max
        var rows: [ProduceItem] = []
        if isAfterSkip || !damage.isEmpty {
            rows = try inferLostChanges(in: &replay.state, for: entry, isAfterLoss: isAfterLoss || isAfterSkip)
        }
        guard isAfterSkip else {
            var changes = BrokerChanges()
            let result = try replay.state.apply(
                index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload[0],
                changes: &changes)
            return (rows, result)
        }
        let result = try replay.skipped.apply(
            entry.payload[0], index: entry.index, term: entry.term, timestamp: entry.timestamp, to: &replay.state)
        if replay.skipped.dependents.last == entry.index {
            replay.dependents.append(Position(index: entry.index, term: entry.term))
        }
        return (rows, result)
    }

    private func applying(to snapshot: Broker) throws -> Replay {
        var replay = Replay(state: snapshot, remoteSegments: remoteSegments)
        // The last lost entry so far, and the value of `nextTopicNumber` right after it.
        var loss: (entry: Position, number: UInt32)?
        // False if the order in which the topics were created is uncertain. Topics get sequential ids, so a lost topic
        // can be recreated only if the order is known.
        var isOrderKnown = true
        try forEachEntry(from: snapshotIndex + 1) { entry in
            if damage.unknown.contains(Int64(entry.index)) {
                if let loss, loss.number != replay.state.nextTopicNumber { isOrderKnown = false }
                prepare(&replay.state, forLost: entry.index)
                replay.remoteSegments.onLost(entry.index, in: replay.state)
                loss = (Position(index: entry.index, term: entry.term), replay.state.nextTopicNumber)
            }
            try Self.adoptLevel(of: entry, in: &replay.state)
            if request.contains(entry.index) { return try observing(entry) { skip(entry, in: &replay) } }
            guard entry.kind.isCommand else { return }
            if loss != nil {
                try replay.remoteSegments.prepare(
                    &replay.state, for: observing(entry) { try Command.decode(stored: entry.payload[0]) })
            }
            let (rows, result) = try observing(entry) { try apply(entry, in: &replay, isAfterLoss: loss != nil) }
            guard let lost = loss?.entry else { return }
            let state = replay.state
            if case .refused(.topicExists) = result { isOrderKnown = false }
            for row in rows where state.partition(row.key)?.endOffset ?? 0 < row.offsets.upperBound {
                // An exclusive queue ends with its connection, so the new cluster does not need it.
                if row.key.topic >= ExclusiveQueues.firstNumber { continue }
                let isNew = row.key.topic >= state.nextTopicNumber
                if !isNew, !state.hasTopic(row.key.topic) { continue }
                if isNew, isOrderKnown, unnamedTopics.count < damage.unknown.count {
                    throw MissingTopicError(entry: lost.index)
                }
                throw BackupError(
                    "entry \(lost.index) is too damaged to be left out alone: the records of entry \(entry.index) "
                        + "depend on it",
                    adviceForNode: "To leave out both, run 'holdfast skip-entry' with --entry \(lost.text)")
            }
        }
        return replay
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
        let command = try Command.decode(stored: entry.payload[0])
        // A command of level 1 may be older than a migration, so it proves nothing.
        if case let written = try Command.level(of: entry.payload[0]), written > max(state.level, .first) {
            state.level = written
        }
        for row in command.rows where isAfterLoss { addMissingPartition(row.key, to: &state) }
        return command.rows
    }

    private func addMissingPartition(_ key: PartitionKey, to state: inout Broker) {
        guard state.partition(key) == nil else { return }
        _ = state.applyUnlogged(.topics(.addPartitions(topic: key.topic, total: key.partition + 1)))
    }

    /// Moves the start of each partition past the records that no entry, substitute or remote segment has. Returns the
    /// losses. Such records were moved by a `lost` entry, or lay before `first`: the node has deleted their entries
    /// because of a command that is lost now.
    private mutating func deleteUnreadableRecords(near lost: [UInt64], before first: UInt64) throws -> [String] {
        var unreadable = try deletedRecords(before: first)
        let deleted = Set(unreadable.map(\.key))
        for (stored, _) in state.records(near: lost) {
            guard let ranges = unplaced[stored.key]?.ranges else { continue }
            unreadable += ranges.map { PartitionOffsets(stored.key, $0.clamped(to: stored.offsets)) }
        }
        var ends: [PartitionKey: Int64] = [:]
        for records in unreadable where !records.offsets.isEmpty {
            ends[records.key] = max(ends[records.key] ?? 0, records.offsets.upperBound)
        }
        var losses: [String] = []
        for (key, end) in ends.sorted(by: { $0.key < $1.key }) {
            while let holeEnd = try remoteSegments.cover(key, before: end, in: &state) {
                var offsets = OffsetRanges()
                offsets.insert((state.partition(key)?.logStartOffset ?? 0)..<holeEnd)
                if let loss = giveUp(offsets, of: key) { losses.append(loss) }
                damage.droppedRemoteSegments += state.partition(key)?.remoteSegments.count ?? 0
                if deleted.contains(key), remoteSegments.needsBucket(for: key, in: state) { damage.needsBucket = true }
                _ = state.applyUnlogged(.records(.delete(key, before: holeEnd)))
                if state.partition(key)?.logStartOffset != holeEnd { break }
            }
        }
        return losses
    }

    /// Describes the lost records that were still needed: not deleted, not acknowledged, and not stored in another
    /// entry. Forgets their message ids, and settles them. `indexes` are the entries of these records, ascending.
    private mutating func describeLosses(of indexes: [UInt64]) -> [String] {
        var needed: [PartitionKey: OffsetRanges] = [:]
        for (stored, entries) in state.records(near: indexes) {
            let later = indexes.dropFirst(indexes.lowerBound { $0 < entries.lowerBound })
            for index in later.prefix(while: entries.contains) {
                for lost in lostRecords[index] ?? [] where lost.key == stored.key {
                    needed[stored.key, default: OffsetRanges()].insert(lost.offsets.clamped(to: stored.offsets))
                }
            }
        }
        return needed.sorted { $0.key < $1.key }.compactMap { giveUp($0.value, of: $0.key) }
    }

    /// Forgets the message ids of lost records, and settles them. Describes the loss; nil if nobody needs them.
    private mutating func giveUp(_ lost: OffsetRanges, of key: PartitionKey) -> String? {
        guard key.topic < ExclusiveQueues.firstNumber else { return nil }
        var offsets = lost
        for settled in (state.queue(ofTopic: key.topic)?.settled ?? .init()).ranges { offsets.remove(settled) }
        guard !offsets.isEmpty, let topic = state.storedTopic(number: key.topic) else { return nil }
        for range in offsets.ranges { givenUp[key, default: OffsetRanges()].insert(range) }
        state.forgetIDs(of: offsets, in: key)
        state.settleLost(offsets, in: key)
        let queue = topic.settings.isHidden ? "internal queue" : "queue"
        let location = topic.queue == nil ? "topic \(topic.name), partition \(key.partition)" : "\(queue) \(topic.name)"
        return "lost: \(LogDamage.words(Array(offsets.ranges), singular: "offset", plural: "offsets")) of \(location)"
    }
}
