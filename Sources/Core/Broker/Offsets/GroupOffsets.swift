import HoldfastBytes

/// Offsets that a consumer group has committed. Clients can commit offsets for a group without being members.
package struct GroupOffsets: Sendable, Charged {
    /// Memory for one offset or one note, in bytes.
    static let offsetBytes = 64

    package let name: ByteString
    /// Time of the first commit, by the log's clock, in milliseconds since 1970.
    private(set) var createdAt: Int64
    package private(set) var offsets = ChunkedArray<CommittedOffset>()
    /// Notes, sorted by partition. Only topics in which the group has an offset have any.
    private(set) var notes = ChunkedArray<PartitionNote>()
    /// Upper bound of `createdAt` and of the times of all offsets.
    private(set) var latestTime: Int64
    private var metadataBytes = 0

    var payer = Principal.anonymous
    /// First users who have committed an offset in an ordinary topic.
    var users: [GroupUser] = []

    init(name: ByteString, createdAt: Int64) {
        self.name = name
        self.createdAt = createdAt
        latestTime = createdAt
    }

    static func baseBytes(of name: ByteString) -> Int { 512 + name.count + GroupListSize.surcharge(length: name.count) }

    var memoryBytes: Int { Self.baseBytes(of: name) + (offsets.count + notes.count) * Self.offsetBytes + metadataBytes }

    /// Commits offsets at `time`, in milliseconds since 1970. Of equal keys, the last counts.
    mutating func put(_ committed: [CommittedOffset], at time: Int64) {
        latestTime = max(latestTime, time)
        for var new in committed {
            new.committedAt = time
            if !notes.isEmpty { updateNote(of: new.key) { $0.onCommitted(new.offset) } }
            metadataBytes += new.metadata.count
            let position = offsets.lowerBound { $0.key < new.key }
            if let old = offsets.element(at: position), old.key == new.key {
                metadataBytes -= old.metadata.count
                new.missed = old.missed
                offsets[position] = new
            } else {
                offsets.insert(new, at: position)
            }
        }
    }

    /// If the group has no offset in the partition, its first offset in the topic keeps the count.
    mutating func addMissed(_ count: Int64, in key: PartitionKey) {
        let first = offsets.offset(of: key) == nil ? PartitionKey(topic: key.topic, partition: 0) : key
        let position = offsets.lowerBound { $0.key < first }
        guard let old = offsets.element(at: position), old.key.topic == key.topic else { return }
        offsets[position].missed = old.missed.saturatingAdding(count)
    }

    func note(of key: PartitionKey) -> PartitionNote? {
        notes.element(at: notes.lowerBound { $0.key < key }).flatMap { $0.key == key ? $0 : nil }
    }

    mutating func updateNote(of key: PartitionKey, _ change: (inout PartitionNote) -> Void) {
        let old = note(of: key)
        var new = old ?? PartitionNote(key: key)
        change(&new)
        let position = notes.lowerBound { $0.key < key }
        switch (old == nil, new.isEmpty) {
        case (true, true): break
        case (true, false): notes.insert(new, at: position)
        case (false, true): notes.remove(at: position)
        case (false, false): notes[position] = new
        }
    }

    /// Removes offsets, so that the client chooses where it begins. Records after an expired offset are still due.
    mutating func remove(_ keys: [PartitionKey], isExpiry: Bool) {
        for key in keys where offsets.contains(topic: key.topic) {
            var new = PartitionNote(key: key)
            new.firstDue = isExpiry ? offsets.offset(of: key)?.finishedEnd : .max
            updateNote(of: key) { $0 = new }
            remove(from: key) { $0 == key }
        }
    }

    mutating func remove(topic: UInt32) { remove(from: PartitionKey(topic: topic, partition: 0)) { $0.topic == topic } }

    /// Removes the offsets from partition `first` on, up to the first one for which `isRemoved` is false.
    private mutating func remove(from first: PartitionKey, while isRemoved: (PartitionKey) -> Bool) {
        let start = offsets.lowerBound { $0.key < first }
        var end = start
        while let old = offsets.element(at: end), isRemoved(old.key) {
            metadataBytes -= old.metadata.count
            end = offsets.index(after: end)
        }
        offsets.removeSubrange(start..<end)
        if offsets.contains(topic: first.topic) { return }
        let unused = notes.lowerBound { $0.key.topic < first.topic }..<notes.lowerBound { $0.key.topic <= first.topic }
        if !unused.isEmpty { notes.removeSubrange(unused) }
    }

    /// Upper bound of the memory that this commit adds, in bytes.
    func growth(by committed: [CommittedOffset]) -> Int {
        committed.reduce(0) {
            $0 + max($1.metadata.count - (offsets.offset(of: $1.key)?.metadata.count ?? -Self.offsetBytes), 0)
        }
    }

    /// Corrects times that a slow clock has set (`ClockCommand`): all times between `start` and `time` become `time`.
    mutating func raise(from start: Int64, to time: Int64) {
        if createdAt >= start { createdAt = max(createdAt, time) }
        latestTime = max(latestTime, time)
        // A loop over `indices` would keep a reference to the offsets, and so copy them.
        var position = offsets.startIndex
        while let old = offsets.element(at: position)?.committedAt {
            if old >= start, old < time { offsets[position].committedAt = time }
            position = offsets.index(after: position)
        }
    }
}

extension GroupOffsets: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(name, payer, createdAt, users, Array(offsets))
        for offset in offsets {
            // A byte tells which numbers follow: 1 for `missed`, 2 for `partitionEnd`, 3 for both.
            writer.write(UInt8(offset.missed == 0 ? 0 : 1) | (offset.partitionEnd == .max ? 0 : 2))
            if offset.missed != 0 { writer.write(offset.missed) }
            if offset.partitionEnd != .max { writer.write(offset.partitionEnd) }
        }
        writer.write(Array(notes))
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.read()
        payer = try reader.read()
        createdAt = try reader.read()
        users = try reader.read()
        var stored: [CommittedOffset] = try reader.read()
        for index in stored.indices {
            let flags: UInt8 = try reader.read()
            if flags > 3 { throw .badValue("flags of an offset", Int64(flags)) }
            if flags & 1 != 0 { stored[index].missed = try reader.nonNegative() }
            if flags & 2 != 0 { stored[index].partitionEnd = try reader.nonNegative() }
        }
        if !stored.isSorted { throw .badValue("order of offsets", 0) }
        latestTime = stored.reduce(createdAt) { max($0, $1.committedAt) }
        metadataBytes = stored.reduce(0) { $0 + $1.metadata.count }
        offsets = ChunkedArray(sorted: stored)
        let storedNotes: [PartitionNote] = try reader.read()
        if !storedNotes.isAscending({ $0.key < $1.key }) { throw .badValue("order of notes", 0) }
        for note in storedNotes { notes.insert(note, at: notes.endIndex) }
    }
}
