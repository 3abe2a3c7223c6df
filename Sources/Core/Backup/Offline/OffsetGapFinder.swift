import HoldfastBroker
import HoldfastBytes

/// Finds the offsets of the records in lost entries, from the gaps between the offsets in the other entries.
struct OffsetGapFinder {
    private struct Gap {
        let key: PartitionKey
        /// First missing offset; nil if no earlier batch of the partition is left.
        let start: Int64?
        let end: Int64
        /// Indexes of the lost entries between the batches before and after the gap; never empty.
        let entries: ArraySlice<UInt64>
    }

    /// Offsets that the snapshot locates in `entries`, but that were not found in an intact entry yet.
    private struct MissingOffsets {
        let entries: ClosedRange<UInt64>
        var offsets = OffsetRanges()
    }

    private let lost: [UInt64]
    private let snapshot: Broker
    private let snapshotIndex: UInt64
    private var isPastSnapshot = false
    /// For each partition, the end offset of the last batch seen so far, and the log index of that batch.
    private var ends: [PartitionKey: (offset: Int64, index: UInt64)] = [:]
    private var missing: [PartitionKey: [MissingOffsets]] = [:]
    private var gaps: [Gap] = []

    /// Creates a finder for the entries whose indexes are in `lost`, ascending. `snapshot` is the state after entry
    /// `index`.
    init(lost: [UInt64], snapshot: Broker, at index: UInt64) {
        self.lost = lost
        self.snapshot = snapshot
        snapshotIndex = index
        for (records, entries) in snapshot.records(near: lost) {
            var span = MissingOffsets(entries: entries)
            span.offsets.insert(records.offsets)
            missing[records.key, default: []].append(span)
        }
    }

    /// Adds the next intact command.
    mutating func add(_ command: Command, at index: UInt64) {
        if index > snapshotIndex { addSnapshotOffsets() }
        for row in command.rows { record(row.key, row.offsets, at: index) }
        for row in command.storedRows {
            let positions = missing[row.key]?.enumerated().filter { $0.element.entries.contains(index) }.map(\.offset)
            for position in positions ?? [] {
                missing[row.key]?[position].offsets.remove(row.offsets)
            }
        }
    }

    /// Records the snapshot's end offsets, as if they came from batches.
    private mutating func addSnapshotOffsets() {
        if isPastSnapshot { return }
        for topic in snapshot.topics {
            for (number, partition) in topic.partitions.enumerated() {
                let key = PartitionKey(topic: topic.number, partition: UInt32(number))
                record(key, partition.endOffset..<partition.endOffset, at: snapshotIndex)
            }
        }
        isPastSnapshot = true
    }

    private mutating func record(_ key: PartitionKey, _ offsets: Range<Int64>, at index: UInt64) {
        let before = ends[key] ?? (isPastSnapshot ? (0, snapshotIndex) : nil)
        ends[key] = (max(offsets.upperBound, before?.offset ?? 0), index)
        let entries = lost[lost.lowerBound { $0 <= before?.index ?? 0 }..<lost.lowerBound { $0 <= index }]
        guard !entries.isEmpty, before?.offset ?? 0 < offsets.lowerBound else { return }
        gaps.append(Gap(key: key, start: before?.offset, end: offsets.lowerBound, entries: entries))
    }

    /// Returns the offsets of each lost entry. `unplaced` are the needed offsets that fit no gap, because their entry
    /// had moved or compacted batches instead of appending them.
    mutating func finish() -> (gaps: [UInt64: [PartitionOffsets]], unplaced: [PartitionKey: OffsetRanges]) {
        addSnapshotOffsets()
        var found: [UInt64: [PartitionOffsets]] = [:]
        for gap in gaps {
            for (entry, offsets) in place(gap) { found[entry, default: []].append(PartitionOffsets(gap.key, offsets)) }
        }
        let unplaced = missing.mapValues { spans in
            var offsets = OffsetRanges()
            for span in spans { for range in span.offsets.ranges { offsets.insert(range) } }
            return offsets
        }
        return (found, unplaced)
    }

    /// Divides a gap among its lost entries. Returns nothing if they cannot have appended the needed offsets.
    private mutating func place(_ gap: Gap) -> [(entry: UInt64, offsets: Range<Int64>)] {
        var next = gap.start
        var entry = gap.entries[gap.entries.endIndex - 1]
        var spans = missing[gap.key] ?? []
        var parts: [(entry: UInt64, offsets: Range<Int64>)] = []
        // Records that are still needed must be in the entry that the snapshot's index names for them.
        for (position, span) in spans.enumerated() {
            guard let holder = gap.entries.first(where: span.entries.contains) else { continue }
            for range in span.offsets.ranges where range.lowerBound >= next ?? 0 && range.upperBound <= gap.end {
                if gap.start == nil, range.lowerBound != next ?? range.lowerBound { return [] }
                parts.append((holder, (next ?? range.lowerBound)..<range.upperBound))
                spans[position].offsets.remove(range)
                next = range.upperBound
                entry = holder
            }
        }
        if let next, next < gap.end {
            if gap.start == nil { return [] }
            parts.append((entry, next..<gap.end))
        }
        missing[gap.key] = spans
        return parts
    }
}

extension Command {
    /// Rows of all batches in the command: those that it appends, moves or compacts.
    var storedRows: [ProduceItem] {
        if case .records(.replace(let replacement)) = self { replacement.table.items } else { rows }
    }
}
