import HoldfastBytes

/// Producer ids that were assigned, and have not expired yet.
///
/// An id has the number of its owner in the high bits, and a serial number in the low bits. So the owner is known even
/// after the id has expired, while partitions still remember the producer. The anonymous user has the number 0.
struct ProducerRegistry: Sendable {
    private static let serialBits = SerialNumbers.bits
    static let maximumOwners = 1 << 19

    struct Entry: Hashable, Sendable {
        var epoch: Int16
        /// Whether some partition has evicted the producer's state.
        var wasEvicted = false
        /// Log index of the entry that assigned the id.
        var allocatedAt: UInt64
        /// Number of the id's owner.
        var owner: UInt32
    }

    private(set) var serials = SerialNumbers()
    /// One entry for each unexpired id, in the order of assignment.
    private(set) var entries: [Entry] = []
    /// All principals that have ever had an id, by their numbers.
    private(set) var owners = [Principal.anonymous]
    /// Number of `entries` of each of `owners`.
    private var entryCounts = [0]
    private var numberOfOwner: [Principal: UInt32] = [.anonymous: 0]

    static func ownerNumber(of id: Int64) -> UInt32 { UInt32(clamping: id >> serialBits) }

    func number(of owner: Principal) -> UInt32? { numberOfOwner[owner] }

    /// Number of the owner's unexpired ids.
    func count(of owner: Principal) -> Int { number(of: owner).map { entryCounts[Int($0)] } ?? 0 }

    private func position(of id: Int64) -> Int? {
        guard let ordinal = serials.ordinal(of: id & (1 << Self.serialBits - 1)) else { return nil }
        let position = Int(ordinal - serials.count) + entries.count
        return entries.indices.contains(position) && entries[position].owner == id >> Self.serialBits ? position : nil
    }

    func entry(of id: Int64) -> Entry? { position(of: id).map { entries[$0] } }

    /// Entry of an id that every partition remembers if it has batches of it; nil if a partition may have forgotten it.
    func entry(ofRemembered id: Int64) -> Entry? {
        entry(of: id).flatMap { $0.wasEvicted ? nil : $0 }
    }

    mutating func onEvicted(_ id: Int64) {
        if let position = position(of: id) { entries[position].wasEvicted = true }
    }

    /// Owner of an id, which need not be assigned yet; nil if no principal has its number.
    func owner(of id: Int64) -> Principal? {
        let number = Int(id >> Self.serialBits)
        return owners.indices.contains(number) ? owners[number] : nil
    }

    /// Error if `owner` can get no id; otherwise nil.
    func refusal(of owner: Principal) -> BrokerError? {
        guard owners.count >= Self.maximumOwners, numberOfOwner[owner] == nil else { return nil }
        return .tooMany("users with producer ids", limit: Self.maximumOwners)
    }

    /// Gives the next epoch of `bumping` if `owner` has that id, and otherwise a new id.
    mutating func allocate(bumping: ProducerIdentity?, for owner: Principal, index: UInt64) -> ProducerIdentity {
        if let bumping, let position = position(of: bumping.id), self.owner(of: bumping.id) == owner,
            bumping.epoch >= entries[position].epoch, bumping.epoch < Int16.max - 1
        {
            entries[position].epoch = bumping.epoch + 1
            return ProducerIdentity(id: bumping.id, epoch: bumping.epoch + 1)
        }
        let number = numberOfOwner[owner] ?? register(owner)
        entries.append(Entry(epoch: 0, allocatedAt: index, owner: number))
        entryCounts[Int(number)] += 1
        return ProducerIdentity(id: Int64(number) << Self.serialBits | serials.assign(), epoch: 0)
    }

    private mutating func register(_ owner: Principal) -> UInt32 {
        let number = UInt32(owners.count)
        owners.append(owner)
        entryCounts.append(0)
        numberOfOwner[owner] = number
        return number
    }

    /// Stores the new epoch of a transactional producer.
    mutating func record(_ identity: ProducerIdentity) {
        if let position = position(of: identity.id) { entries[position].epoch = identity.epoch }
    }

    /// Forgets ids that were assigned by entries up to `index`.
    mutating func expire(through index: UInt64) {
        removeFirst(entries.lowerBound { $0.allocatedAt <= index })
    }

    private mutating func removeFirst(_ count: Int) {
        for position in 0..<count { entryCounts[Int(entries[position].owner)] -= 1 }
        entries.removeFirst(count)
    }

    mutating func startSeries(random: UInt64) { serials.startSeries(random: random) }

    func hasExpired(through index: UInt64) -> Bool { entries.first.map { $0.allocatedAt <= index } ?? false }

    init() {}
}

extension ProducerRegistry.Entry: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(epoch)
        writer.write(wasEvicted, since: .first)
        writer.write(allocatedAt, owner)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        epoch = try reader.read()
        wasEvicted = try reader.read(since: .first, else: false)
        allocatedAt = try reader.read()
        owner = try reader.read()
    }
}

extension ProducerRegistry {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(serials)
        snapshot.list(entries)
        snapshot.list(Array(owners.dropFirst()))
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        serials = try reader.read()
        entries = try reader.read()
        if serials.count < entries.count { throw .badValue("number of producer ids", serials.count) }
        for owner in try reader.read() as [Principal] {
            guard numberOfOwner[owner] == nil, refusal(of: owner) == nil else {
                throw .badValue("owner of producers", 0)
            }
            _ = register(owner)
        }
        for entry in entries {
            guard entry.owner < owners.count else { throw .badValue("owner of a producer", Int64(entry.owner)) }
            entryCounts[Int(entry.owner)] += 1
        }
    }
}
