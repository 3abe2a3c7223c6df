import HoldfastBytes

/// Replaces batches of partitions by new batches with the same offsets. The new batches are either the result of a
/// compaction, or copies at the end of the log, which allow old log segments to be deleted.
///
/// Layout: a `ProduceTable`, the parts, the new batches. The table rows of a part cover all its offsets without a gap,
/// including offsets whose records were removed. A row's last batch ends at the row's end offset, so a reader finds a
/// batch at or after each offset.
package struct Replacement: Equatable, Sendable {
    /// A range of offsets in one partition, whose batches are replaced.
    package struct Part: Equatable, Sendable {
        package let key: PartitionKey
        /// Value of `PartitionState.generation` when the batches were read. The part is refused if that value has
        /// changed.
        package let generation: UInt64
        package let baseOffset: Int64
        package let nextOffset: Int64
        package let rowCount: UInt32
        /// Log index of the last entry with batches that are replaced.
        package let storedIndex: UInt64
        package let purpose: Purpose
        /// Highest offset of a record that this part removes in an early compaction; otherwise -1. A compaction is
        /// early if it includes the newest records, which Kafka would not compact yet (see `CleaningScope`).
        package let lastRemovedEarly: Int64

        package init(
            key: PartitionKey, generation: UInt64, baseOffset: Int64, nextOffset: Int64, rowCount: UInt32,
            storedIndex: UInt64, purpose: Purpose, lastRemovedEarly: Int64 = -1
        ) {
            self.key = key
            self.generation = generation
            self.baseOffset = baseOffset
            self.nextOffset = nextOffset
            self.rowCount = rowCount
            self.storedIndex = storedIndex
            self.purpose = purpose
            self.lastRemovedEarly = lastRemovedEarly
        }
    }

    package enum Purpose: Equatable, Sendable {
        /// The same batches are stored again at the end of the log.
        case move
        /// The new batches are the result of a compaction. More parts of the same compaction follow.
        case cleaning
        case endOfCleaning(Cleaning)
    }

    /// Result of a compaction. It is stored with the last part.
    package struct Cleaning: Equatable, Sendable {
        /// End of the clean part, in which each key has only one record.
        package let through: Int64
        /// Time when the compaction ended, in milliseconds since 1970. The clocks of a majority of the voters showed
        /// this time or a later one.
        package let time: Int64
        /// True if the compaction has kept tombstones that can be removed later.
        package let hasTombstones: Bool
        /// True if the compaction has removed the tombstones before `CleaningState.tombstoneOffset`.
        package let removedTombstones: Bool

        package init(through: Int64, time: Int64, hasTombstones: Bool, removedTombstones: Bool) {
            self.through = through
            self.time = time
            self.hasTombstones = hasTombstones
            self.removedTombstones = removedTombstones
        }
    }

    package let parts: [Part]
    package let table: ProduceTable

    /// Creates the command. `rows` has the table rows of all parts, in order. The position in the row of a shared
    /// batch is a number that orders the shared batches. Other positions are ignored.
    package init(parts: [Part], rows: [ProduceItem], at level: ClusterLevel) {
        self.parts = parts
        let tail = Self.encode(parts, at: level).count
        var table = ProduceTable(items: rows, ids: nil, level: level)
        table.assignPositions(after: tail)
        self.table = table
    }

    /// Encodes everything before the first batch.
    func encode() -> ByteSlice { table.encode(.replacement, tail: Self.encode(parts, at: table.level)) }

    private static func encode(_ parts: [Part], at level: ClusterLevel) -> ByteSlice {
        var tail = ByteWriter(capacity: 64 * parts.count + 8, level: level)
        tail.write(parts)
        return tail.finish()
    }

    /// Decodes the command. Reads only the part of `payload` before the first batch.
    init(payload: ByteSlice, at level: ClusterLevel) throws(DecodeError) {
        let (table, tail) = try ProduceTable.decode(payload, at: level)
        var reader = ByteReader(tail, level: level)
        parts = try reader.read()
        try reader.requireEnd()
        var row = 0
        for part in parts {
            guard part.rowCount > 0, Int(part.rowCount) <= table.items.count - row else {
                throw .badValue("rows of a part", Int64(part.rowCount))
            }
            try part.requireRows(table.items[row..<row + Int(part.rowCount)])
            row += Int(part.rowCount)
        }
        if row != table.items.count { throw .badValue("rows of no part", Int64(table.items.count - row)) }
        self.table = table
    }

    var replaced: [(part: Part, rows: ArraySlice<ProduceItem>)] {
        var first = 0
        return parts.map { part in
            defer { first += Int(part.rowCount) }
            return (part, table.items[first..<first + Int(part.rowCount)])
        }
    }
}

extension Replacement.Part: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(key, generation, baseOffset, nextOffset, rowCount, storedIndex, purpose)
        writer.write(lastRemovedEarly, since: .first)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        key = try reader.read()
        generation = try reader.read()
        baseOffset = try reader.read()
        nextOffset = try reader.read()
        rowCount = try reader.read()
        storedIndex = try reader.read()
        purpose = try reader.read()
        lastRemovedEarly = try reader.read(since: .first, else: -1)
    }

    /// Throws unless all table rows name the part's partition, and cover the part's offsets without a gap.
    fileprivate func requireRows(_ rows: ArraySlice<ProduceItem>) throws(DecodeError) {
        var offset = baseOffset
        for row in rows {
            if row.key != key || row.baseOffset != offset { throw .badValue("base offset", row.baseOffset) }
            offset += Int64(row.recordCount)
        }
        if offset != nextOffset { throw .badValue("next offset", nextOffset) }
    }
}

extension Replacement.Purpose: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .move: writer.uint8(0)
        case .cleaning: writer.uint8(1)
        case .endOfCleaning(let cleaning): writer.write(2 as UInt8, cleaning)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.uint8() {
        case 0: self = .move
        case 1: self = .cleaning
        case 2: self = .endOfCleaning(try reader.read())
        case let other: throw .badValue("purpose of a replacement", Int64(other))
        }
    }
}

extension Replacement.Cleaning: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(through, time, hasTombstones, removedTombstones) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        through = try reader.read()
        time = try reader.read()
        hasTombstones = try reader.read()
        removedTombstones = try reader.read()
    }
}
