import HoldfastBytes

/// Offsets that a consumer group has committed. Clients can commit offsets for a group without being members.
package struct GroupOffsets: Equatable, Sendable, Named {
    package let name: ByteString
    /// Time of the first commit, by the log's clock, in milliseconds since 1970.
    var createdAt: Int64
    package internal(set) var offsets: [CommittedOffset] = []

    var memoryBytes: Int { offsets.reduce(name.count + 512) { $0 + 64 + $1.metadata.count } }

    /// Commits offsets at `time`, in milliseconds since 1970.
    mutating func put(_ committed: [CommittedOffset], at time: Int64) {
        var stamped = committed
        for position in stamped.indices { stamped[position].committedAt = time }
        offsets.put(contentsOf: stamped)
    }

    /// Whether the offsets would take more memory after this commit.
    func wouldGrow(by committed: [CommittedOffset]) -> Bool {
        committed.contains { $0.metadata.count > offsets.offset(of: $0.key)?.metadata.count ?? -1 }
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
    package func encode(into writer: inout ByteWriter) { writer.write(name, createdAt, offsets) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.read()
        createdAt = try reader.read()
        offsets = try reader.read()
        if !offsets.isSorted { throw .badValue("order of offsets", 0) }
    }
}
