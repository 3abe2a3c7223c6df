import HoldfastBytes

/// Producer ids that were assigned, and have not expired yet. The first id is 0.
struct ProducerRegistry: Sendable {
    struct Entry: Hashable, Sendable {
        var epoch: Int16
        /// Log index of the entry that assigned the id.
        var allocatedAt: UInt64
    }

    private(set) var nextId: Int64 = 0
    /// One entry for each unexpired id, in order. The last entry is for the id `nextId - 1`.
    private(set) var entries: [Entry] = []

    private var firstId: Int64 { nextId - Int64(entries.count) }

    func entry(of id: Int64) -> Entry? {
        id >= firstId && id < nextId ? entries[Int(id - firstId)] : nil
    }

    mutating func allocate(bumping: ProducerIdentity?, index: UInt64) -> ProducerIdentity {
        if let bumping, let known = entry(of: bumping.id), bumping.epoch >= known.epoch, bumping.epoch < Int16.max - 1 {
            entries[Int(bumping.id - firstId)].epoch = bumping.epoch + 1
            return ProducerIdentity(id: bumping.id, epoch: bumping.epoch + 1)
        }
        entries.append(Entry(epoch: 0, allocatedAt: index))
        nextId += 1
        return ProducerIdentity(id: nextId - 1, epoch: 0)
    }

    /// Stores the new epoch of a transactional producer.
    mutating func record(_ identity: ProducerIdentity) {
        if entry(of: identity.id) != nil { entries[Int(identity.id - firstId)].epoch = identity.epoch }
    }

    /// Forgets ids that were assigned by entries up to `index`.
    mutating func expire(through index: UInt64) {
        entries.removeFirst(entries.lowerBound { $0.allocatedAt <= index })
    }

    /// Skips the next `count` ids. All earlier ids then count as expired, but partitions keep their producer states.
    mutating func skip(_ count: Int64) {
        nextId = nextId.saturatingAdding(count)
        entries = []
    }

    func hasExpired(through index: UInt64) -> Bool { entries.first.map { $0.allocatedAt <= index } ?? false }

    init() {}
}

extension ProducerRegistry.Entry: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(epoch, allocatedAt) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        epoch = try reader.read()
        allocatedAt = try reader.read()
    }
}

extension ProducerRegistry {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(nextId)
        snapshot.list(entries)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        nextId = try reader.read()
        entries = try reader.read()
        if nextId < Int64(entries.count) { throw .badValue("next producer id", nextId) }
    }
}
