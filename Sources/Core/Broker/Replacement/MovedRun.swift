import HoldfastBytes

/// A run is a part of a partition whose batches are in the log in the order of their offsets. New batches are appended
/// to the last run, `PartitionState.index`. Moved runs have the lower offsets. A `Replacement` has stored their batches
/// again, so in the log they come after batches with higher offsets.
struct MovedRun: Sendable {
    /// Maximum number of moved runs in a partition. A run is added when a compaction is abandoned halfway, and each
    /// time that the old batches of a growing partition are moved.
    static let maximum = 32
    /// Number of moved runs above which small ones are merged.
    static let usualCount = 4

    var index = PartitionIndex()
    /// Offset where the next run begins.
    var endOffset: Int64
}

/// Log indexes at which the records of moved runs were first stored. For each mark, all records before `endOffset` were
/// first stored in log entry `index` or an earlier one.
struct StorageMarks: Equatable, Sendable {
    struct Mark: Equatable, Sendable {
        var endOffset: Int64
        var index: UInt64
    }

    private static let maximum = 64

    private(set) var marks: [Mark] = []

    mutating func record(before offset: Int64, storedBy index: UInt64) {
        if let last = marks.last, offset <= last.endOffset { return }
        marks.append(Mark(endOffset: offset, index: max(index, marks.last?.index ?? 0)))
        guard marks.count > Self.maximum else { return }
        // Remove one mark. The next mark is still a valid upper bound for its records, but makes them look newer.
        // Choosing the mark whose neighbours are closest keeps this error small, even after many moves.
        let gaps = zip(marks, marks.dropFirst(2)).map { $1.index - $0.index }
        if let smallest = gaps.indices.min(by: { gaps[$0] < gaps[$1] }) { marks.remove(at: smallest + 1) }
    }

    /// Returns a log index: all records before `offset` were first stored in that entry or earlier. Nil if not known.
    func index(before offset: Int64) -> UInt64? {
        let position = marks.lowerBound { $0.endOffset < offset }
        return position < marks.count ? marks[position].index : nil
    }

    mutating func trim(before offset: Int64) {
        marks.removeFirst(marks.lowerBound { $0.endOffset <= offset })
    }
}

/// Progress of a partition's compaction.
package struct CleaningState: Equatable, Sendable {
    /// End of the clean part, in which each key has only one record; 0 if no compaction of the partition was ever
    /// completed.
    package var through: Int64 = 0
    /// Offset before which compactions may have removed records. It is above `through` if a compaction was abandoned.
    package var begun: Int64 = 0
    /// Tombstones (records without a value) before `tombstoneOffset` may be removed `delete.retention.ms` after
    /// `tombstoneTime`, which is in milliseconds since 1970. Both are -1 if there are none.
    package var tombstoneOffset: Int64 = -1
    package var tombstoneTime: Int64 = -1

    /// Handles the deletion of the records before `offset`. Resets `tombstoneOffset` if its tombstones are all deleted.
    mutating func trim(before offset: Int64) {
        if tombstoneOffset > offset { return }
        tombstoneOffset = -1
        tombstoneTime = -1
    }

    mutating func record(_ part: Replacement.Part) {
        if part.purpose != .move { begun = max(begun, part.nextOffset) }
        guard case .endOfCleaning(let cleaning) = part.purpose else { return }
        through = max(through, cleaning.through)
        guard cleaning.removedTombstones || tombstoneOffset < 0 else { return }
        tombstoneOffset = cleaning.hasTombstones ? cleaning.through : -1
        tombstoneTime = cleaning.hasTombstones ? cleaning.time : -1
    }
}

extension StorageMarks.Mark: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(endOffset, index) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        endOffset = try reader.read()
        index = try reader.read()
    }
}

extension StorageMarks: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(marks) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        for mark in try reader.read() as [Mark] {
            record(before: mark.endOffset, storedBy: mark.index)
            if marks.last != mark { throw .badValue("storage mark", mark.endOffset) }
        }
    }
}

extension CleaningState: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(through, begun, tombstoneOffset, tombstoneTime) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        through = try reader.read()
        begun = try reader.read()
        tombstoneOffset = try reader.read()
        tombstoneTime = try reader.read()
    }
}
