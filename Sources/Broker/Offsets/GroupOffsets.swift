import HoldfastBytes

/// Offsets that a consumer group has committed. Clients can commit offsets for a group without being members.
package struct GroupOffsets: Equatable, Sendable, Charged {
    static let baseBytes = 512
    private static let offsetBytes = 64

    package let name: ByteString
    /// Time of the first commit, by the log's clock, in milliseconds since 1970.
    var createdAt: Int64
    package internal(set) var offsets: [CommittedOffset] = []

    var payer = Principal.anonymous
    /// First users who have committed an offset in an ordinary topic.
    var users: [GroupUser] = []

    var memoryBytes: Int { offsets.reduce(name.count + Self.baseBytes) { $0 + Self.offsetBytes + $1.metadata.count } }

    /// Commits offsets at `time`, in milliseconds since 1970.
    mutating func put(_ committed: [CommittedOffset], at time: Int64) {
        var stamped = committed
        for position in stamped.indices { stamped[position].committedAt = time }
        offsets.put(contentsOf: stamped)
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
        for position in offsets.indices where offsets[position].committedAt >= start {
            offsets[position].committedAt = max(offsets[position].committedAt, time)
        }
    }
}

extension GroupOffsets: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(name, payer, createdAt, users, offsets) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.read()
        payer = try reader.read()
        createdAt = try reader.read()
        users = try reader.read()
        offsets = try reader.read()
        if !offsets.isSorted { throw .badValue("order of offsets", 0) }
    }
}
