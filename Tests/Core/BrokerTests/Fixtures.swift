import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport

@testable import HoldfastBroker

/// A committed entry.
struct LogEntry {
    var index: UInt64
    var term: UInt64
    var timestamp: Int64
    var payload: ByteSlice
}

/// A batch of `count` records. Their values are `tag` and the number of the record.
func batch(
    _ tag: ByteString, count: Int = 1, timestamp: Int64 = 1_000, padding: Int = 0, producer: ProducerIdentity? = nil,
    sequence: Int32 = -1, isTransactional: Bool = false
) -> ByteSlice {
    var builder = RecordBatchBuilder(
        producerId: producer?.id ?? -1, producerEpoch: producer?.epoch ?? -1, baseSequence: sequence,
        attributes: isTransactional ? RecordBatch.transactionalBit : 0)
    for number in 0..<count {
        let value = "\(tag).\(number)" + String(repeating: "-", count: padding)
        builder.append(key: nil, value: ByteSlice(utf8: value), timestamp: timestamp)
    }
    return builder.finish()
}

func topicID(_ number: Int) -> TopicID { TopicID(high: 0xfeed, low: UInt64(number) + 1_000) }

/// A leader with its log. Entries are applied when a test says so, and their payloads are kept.
struct Leader {
    var broker = Broker()
    var admission: Admission
    var term: UInt64
    var nextIndex: UInt64 = 1
    var clock: Int64 = 1_000
    /// Entries that are not yet applied.
    var pending: [LogEntry] = []
    var applied: [LogEntry] = []

    init(term: UInt64 = 1) {
        self.term = term
        admission = Admission(leading: broker, term: term)
    }

    mutating func admit(_ bytes: ByteSlice, _ key: PartitionKey) -> AdmissionOutcome {
        admission.admit(bytes, to: key, broker: broker, now: clock)
    }

    /// Returns the log index of the entry; nil if nothing was open.
    @discardableResult mutating func seal() -> UInt64? {
        let bytes = admission.openBytes
        guard let pieces = admission.seal(index: nextIndex) else { return nil }
        let payload = ByteSlice.joined(pieces)
        precondition(payload.count == bytes, "sealed \(payload.count) bytes, announced \(bytes)")
        return append(payload)
    }

    mutating func propose(_ command: Command) -> UInt64 { append(command.encode()) }

    /// Proposes the end of an open transaction.
    mutating func end(
        _ name: ByteString, commits: Bool, next: TransactionEnd.Next = .keep,
        by initiator: TransactionEnd.Initiator = .producer
    ) throws {
        seal()
        guard let open = broker.transaction(named: name), open.isOngoing, !admission.isEnding(open.producer.id) else {
            throw TestError("\(name) is not open")
        }
        let end = TransactionEnd(
            name: name, producer: open.producer, commits: commits, next: next, initiator: initiator)
        _ = append(.joined(admission.endTransaction(end, index: nextIndex, broker: broker, now: clock)))
    }

    /// Proposes to move the first items of a run, and of the runs after it, to the end of the log. Returns nil if there
    /// is nothing to move.
    mutating func move(
        _ key: PartitionKey, run number: Int = 0, items count: Int, generation: UInt64? = nil,
        cleaning: Replacement.Cleaning? = nil
    ) throws -> UInt64? {
        seal()
        guard let state = broker.partition(key), number < state.runCount else { return nil }
        let items = (number..<state.runCount).flatMap { state.run($0).chunks.flatMap(\.items) }
        var rows: [ProduceItem] = []
        var bytes: [ByteSlice] = []
        var position: UInt32 = 0
        var next: Int64 = 0
        let start = max(items.first?.baseOffset ?? 0, state.localStartOffset)
        let limit = cleaning == nil ? state.moveLimit(from: start) : state.lastStableOffset
        for (place, item) in items.prefix(count).enumerated() {
            let end = place + 1 < items.count ? items[place + 1].baseOffset : state.endOffset
            if end > limit { break }
            rows.append(
                ProduceItem(
                    key: key, baseOffset: item.baseOffset, recordCount: UInt32(end - item.baseOffset),
                    position: position, length: item.length, maxTimestamp: item.maxTimestamp))
            guard let entry = entry(item.index) else { throw TestError("no entry \(item.index)") }
            bytes.append(entry.payload.slice(Int(item.position), Int(item.length)))
            position += item.length
            next = end
        }
        guard let first = rows.first, next > state.logStartOffset else { return nil }
        let part = Replacement.Part(
            key: key, generation: generation ?? state.generation, baseOffset: first.baseOffset, nextOffset: next,
            rowCount: UInt32(rows.count), storedIndex: items[rows.count - 1].index,
            purpose: cleaning.map { .endOfCleaning($0) } ?? .move)
        return append(.joined([Replacement(parts: [part], rows: rows).encode()] + bytes))
    }

    private mutating func append(_ payload: ByteSlice) -> UInt64 {
        pending.append(LogEntry(index: nextIndex, term: term, timestamp: clock, payload: payload))
        nextIndex += 1
        return nextIndex - 1
    }

    /// Applies the oldest `count` entries, or all, and returns the answers.
    @discardableResult mutating func apply(_ count: Int? = nil) throws -> [ApplyResult] {
        var results: [ApplyResult] = []
        for _ in 0..<min(count ?? pending.count, pending.count) {
            let entry = pending.removeFirst()
            results.append(
                try broker.apply(
                    index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload))
            admission.onApplied(through: entry.index)
            applied.append(entry)
        }
        return results
    }

    /// Proposes the command, applies all entries, and returns the last answer.
    @discardableResult mutating func run(_ command: Command) throws -> ApplyResult {
        seal()
        _ = propose(command)
        return try apply().last ?? .refused(.unknownTopic)
    }

    /// Confirms the leader's clock without an entry.
    mutating func trustClock() {
        broker.state.appliedTerm = term
        broker.state.unconfirmedSince = nil
    }

    /// Confirms the leader's clock by an entry.
    mutating func confirmTime() throws { try run(.clock(.confirm(clock))) }

    /// Makes all producers expire.
    mutating func forgetProducers() throws {
        // Far enough apart for a mark of its own in `StorageTimes`.
        clock += 2_000
        try confirmTime()
        clock += 2_000
        try run(.producers(.expire(before: clock)))
    }

    /// Drops the entries that are not applied. Another leader begins the next term with an empty entry.
    mutating func changeTerm() {
        pending = []
        nextIndex = broker.appliedIndex + 2
        term += 1
        admission = Admission(leading: broker, term: term)
    }

    @discardableResult mutating func createTopic(
        _ name: ByteString = "t", partitions: UInt32 = 1, configs: [ConfigEntry] = []
    ) throws -> UInt32 {
        let id = topicID(Int(nextIndex))
        let result = try run(.topics(.create(name: name, id: id, partitionCount: partitions, configs: configs)))
        guard case .topicCreated(let number) = result else { throw TestError("\(result)") }
        return number
    }

    mutating func allocateProducer(bumping: ProducerIdentity? = nil) throws -> ProducerIdentity {
        let result = try run(.producers(.allocate(bumping: bumping)))
        guard case .producer(let producer) = result else { throw TestError("\(result)") }
        return producer
    }

    /// All records of a partition, read as a consumer reads them.
    func consume(_ key: PartitionKey, maximumBytes: Int = 1 << 20) throws -> [Record] {
        guard let partition = broker.partition(key) else { throw TestError("no partition \(key)") }
        var offset = partition.logStartOffset
        var records: [Record] = []
        while offset < partition.endOffset {
            var ranges: [StoredRange] = []
            let result = broker.locate(key, from: offset, maximumBytes: maximumBytes, into: &ranges)
            guard result == .found || result == .foundPart else { throw TestError("\(result) at \(offset)") }
            let start = offset
            for range in ranges {
                guard let entry = entry(range.index) else { throw TestError("no entry \(range.index)") }
                let stored = entry.payload.slice(range.position, range.length)
                for batch in try RecordBatch.split(stored) {
                    let header = try RecordBatchHeader(batch)
                    // Moved batches keep their leader epoch.
                    if Int64(header.partitionLeaderEpoch) > Int64(entry.term) { throw TestError("epoch") }
                    records += try RecordBatch.allRecords(of: batch).filter { $0.offset >= start }
                }
                offset = range.nextOffset
            }
        }
        return records
    }

    /// `applied` is in order of log indexes, with gaps where the leader changed.
    func entry(_ index: UInt64) -> LogEntry? {
        let position = applied.lowerBound { $0.index < index }
        return position < applied.count && applied[position].index == index ? applied[position] : nil
    }
}

extension Broker {
    mutating func apply(
        index: UInt64, term: UInt64, timestamp: Int64, payload: ByteSlice
    ) throws(ApplyError) -> ApplyResult {
        var changes = BrokerChanges()
        return try apply(index: index, term: term, timestamp: timestamp, payload: payload, changes: &changes)
    }
}

/// One member speaks the classic protocol, the other the consumer protocol.
let ofBothProtocols: ConsumerMembership = {
    var membership = ConsumerMembership(epoch: 7, assignor: "range")
    for (id, isClassic) in [("m", true), ("n", false)] {
        var member = ConsumerMember(
            id: ByteString(id), instance: nil, rack: nil, clientID: "c", clientHost: "/h",
            rebalanceTimeoutMilliseconds: 1,
            topics: ["t"], assignor: nil, epoch: 7)
        if isClassic {
            member.classic = ClassicMemberMetadata(
                sessionTimeoutMilliseconds: 6_000,
                protocols: [
                    ClassicProtocol(name: "range", subscription: ByteSlice([0, 1])),
                    ClassicProtocol(name: "", subscription: .empty),
                ], version: 3)
        }
        membership.put(member)
    }
    return membership
}()

/// Names of the sub-machine and of the command, such as "topics" and "create".
func names(_ command: Command) -> (machine: String, command: String) {
    func name(_ value: Any) -> (String, Any) {
        let child = Mirror(reflecting: value).children.first
        return (child?.label ?? "\(value)", child?.value ?? ())
    }
    let (machine, inner) = name(command)
    return (machine, name(inner).0)
}

extension Command {
    func encode(by author: Principal = .anonymous) -> ByteSlice { encode(by: author, at: .highest) }
}

extension Admission {
    mutating func seal(index: UInt64) -> [ByteSlice]? { seal(index: index, at: .highest) }
}

extension ProduceTable {
    init(items: [ProduceItem], ids: LoggedIDs?) { self.init(items: items, ids: ids, level: .highest) }
}

extension Replacement {
    init(parts: [Part], rows: [ProduceItem]) { self.init(parts: parts, rows: rows, at: .highest) }
}
