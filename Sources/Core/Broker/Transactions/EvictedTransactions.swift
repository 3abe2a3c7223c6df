import HoldfastBytes

/// Idle transactional ids that have made room for others. Each keeps 24 bytes, from which it is restored when a client
/// names it again. Flink, for example, takes a new id for each transaction, and needs old ones to restore a savepoint.
///
/// The ids are kept in *generations*, in the order of their eviction. The oldest generation is forgotten first.
struct EvictedTransactions: Sendable {
    /// A `Transaction` without its name, which the client supplies.
    struct Entry: Sendable {
        let nameHash: UInt64
        let producerID: Int64
        let timeoutMilliseconds: Int32
        let epoch: Int16
        let phase: Transaction.Phase
        private let flags: UInt8

        /// `Transaction.previous` is the same producer id with the epoch before.
        private static let hasPrevious: UInt8 = 1
        private static let hasUsedOffsets: UInt8 = 2

        var owner: UInt32 { ProducerRegistry.ownerNumber(of: producerID) }

        init(_ transaction: Transaction) {
            nameHash = EvictedTransactions.hash(transaction.name)
            producerID = transaction.producer.id
            timeoutMilliseconds = transaction.timeoutMilliseconds
            epoch = transaction.producer.epoch
            phase = transaction.phase
            let hasPrevious = transaction.previous == ProducerIdentity(id: producerID, epoch: epoch &- 1)
            flags = (hasPrevious ? Self.hasPrevious : 0) | (transaction.hasUsedOffsets ? Self.hasUsedOffsets : 0)
        }

        func restored(name: ByteString, owner: Principal, at now: Int64) -> Transaction {
            var transaction = Transaction(
                name: name, owner: owner, producer: ProducerIdentity(id: producerID, epoch: epoch),
                timeoutMilliseconds: timeoutMilliseconds, phase: phase, updatedAt: now)
            if flags & Self.hasPrevious != 0 { transaction.previous = .init(id: producerID, epoch: epoch &- 1) }
            transaction.hasUsedOffsets = flags & Self.hasUsedOffsets != 0
            return transaction
        }
    }

    private struct Generation: Sendable {
        /// Entries, sorted by `nameHash`. The list is never empty.
        var entries: [Entry] = []
        /// Latest time when one of the ids was used, in milliseconds since 1970.
        var updatedAt = Int64.min
        /// Number of entries, by the number of their owner.
        var counts = Tally<UInt32>()
    }

    /// Maximum number of ids in a generation. An insertion moves up to that many, and a lookup visits each generation.
    static let generationSize = 16_384

    private var generations: [Generation] = []
    /// Number of ids, by the number of their owner (`ProducerRegistry.ownerNumber`).
    private(set) var counts = Tally<UInt32>()

    init() {}

    /// The key is public, but finding a name with the hash of another user's name still takes 2^64 tries.
    private static func hash(_ name: ByteString) -> UInt64 {
        name.withUnsafeBytes { SipHash(low: 0, high: 0).hash($0).low }
    }

    private func position(of name: ByteString) -> (generation: Int, entry: Int)? {
        if generations.isEmpty { return nil }
        let hash = Self.hash(name)
        for (number, generation) in generations.enumerated() {
            let entry = generation.entries.lowerBound { $0.nameHash < hash }
            if entry < generation.entries.count, generation.entries[entry].nameHash == hash { return (number, entry) }
        }
        return nil
    }

    subscript(name: ByteString) -> Entry? { position(of: name).map { generations[$0].entries[$1] } }

    mutating func insert(_ transaction: Transaction) {
        if generations.last?.entries.count ?? .max >= Self.generationSize { generations.append(Generation()) }
        let entry = Entry(transaction)
        let last = generations.count - 1
        let position = generations[last].entries.lowerBound { $0.nameHash < entry.nameHash }
        generations[last].entries.insert(entry, at: position)
        generations[last].updatedAt = max(generations[last].updatedAt, transaction.updatedAt)
        count(1, of: entry.owner, in: last)
    }

    mutating func remove(_ name: ByteString) -> Entry? {
        guard let (generation, position) = position(of: name) else { return nil }
        let entry = generations[generation].entries.remove(at: position)
        count(-1, of: entry.owner, in: generation)
        mergeIfSmall(generation)
        return entry
    }

    /// Forgets an owner's oldest generations until it has at most `limit` ids. Returns true if it had more.
    mutating func trim(owner: UInt32, to limit: Int) -> Bool {
        guard counts[owner] > limit else { return false }
        while counts[owner] > limit, let oldest = generations.firstIndex(where: { $0.counts[owner] > 0 }) {
            generations[oldest].entries = generations[oldest].entries.filter { $0.owner != owner }
            count(-generations[oldest].counts[owner], of: owner, in: oldest)
            mergeIfSmall(oldest)
        }
        return true
    }

    func hasExpired(before time: Int64) -> Bool { generations.contains { $0.updatedAt < time } }

    /// Forgets the generations whose ids were all last used before `time`.
    mutating func expire(before time: Int64) {
        generations.removeAll { $0.updatedAt < time }
        recount()
    }

    /// See `TransactionDirectory.raise`.
    mutating func raise(from start: Int64, to time: Int64) {
        for number in generations.indices where generations[number].updatedAt >= start {
            generations[number].updatedAt = max(generations[number].updatedAt, time)
        }
    }

    private mutating func count(_ amount: Int, of owner: UInt32, in generation: Int) {
        generations[generation].counts.add(amount, to: owner)
        counts.add(amount, to: owner)
    }

    private mutating func recount() { counts = generations.reduce(into: Tally()) { $0.add($1.counts) } }

    /// Joins a generation that has shrunk with a neighbour, so that the number of generations follows that of the ids.
    private mutating func mergeIfSmall(_ number: Int) {
        if generations[number].entries.isEmpty {
            generations.remove(at: number)
            return
        }
        let older = [number - 1, number].first {
            $0 >= 0 && $0 + 1 < generations.count
                && generations[$0].entries.count + generations[$0 + 1].entries.count <= Self.generationSize / 2
        }
        guard let older else { return }
        let newer = generations.remove(at: older + 1)
        generations[older].entries = (generations[older].entries + newer.entries).sorted { $0.nameHash < $1.nameHash }
        generations[older].updatedAt = max(generations[older].updatedAt, newer.updatedAt)
        generations[older].counts.add(newer.counts)
    }
}

extension EvictedTransactions {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(UInt32(generations.count))
        for generation in generations {
            snapshot.writer.write(generation.updatedAt)
            snapshot.list(generation.entries)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.uint32()) {
            var generation = Generation(updatedAt: try reader.read())
            generation.entries = try reader.read()
            guard !generation.entries.isEmpty, generation.entries.isAscending({ $0.nameHash <= $1.nameHash }) else {
                throw .badValue("order of evicted transactional ids", Int64(generations.count))
            }
            for entry in generation.entries { generation.counts.add(1, to: entry.owner) }
            generations.append(generation)
        }
        recount()
    }
}

extension EvictedTransactions.Entry: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(nameHash, producerID, timeoutMilliseconds, epoch, phase, flags)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        nameHash = try reader.read()
        producerID = try reader.read()
        timeoutMilliseconds = try reader.read()
        epoch = try reader.read()
        phase = try reader.read()
        flags = try reader.read()
        if phase == .ongoing { throw .badValue("phase of an evicted transactional id", Int64(phase.rawValue)) }
    }
}
