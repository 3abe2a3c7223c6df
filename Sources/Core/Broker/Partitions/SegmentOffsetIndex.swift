import HoldfastBytes

/// Offset index of a log segment: the locations of its batches. It can be rebuilt from the segment's log entries.
package struct SegmentOffsetIndex: Sendable {
    package let first: UInt64
    package let last: UInt64
    /// Checksum of all log entries up to `last`. Segments with equal `first`, `last` and `chain` have equal indexes.
    package let chain: UInt64
    /// Offset indexes of all partitions, in slices (`OffsetIndexSlices`). Sorted by the first log entry of each slice.
    private var slices: [(key: PartitionKey, offsetIndex: OffsetIndex)] = []
    private var slotOfKey: [PartitionKey: Int] = [:]
    /// The last `Replacement` of each partition in this segment. `slot` is the position of its slice in `slices`, and
    /// `generation` is its `Replacement.Part.generation`.
    private var replacements: [PartitionKey: (slot: Int, generation: UInt64)] = [:]

    package init(first: UInt64, last: UInt64, chain: UInt64) {
        self.first = first
        self.last = last
        self.chain = chain
    }

    /// Indexes the batches of the segment's next log entry. `payload` need not contain the batches.
    package mutating func add(index: UInt64, payload: ByteSlice) throws(DecodeError) {
        let command = try Command.decode(stored: payload)
        if case .records(.replace(let replacement)) = command {
            for (part, rows) in replacement.replaced {
                add(part, rows, index: index)
            }
        }
        for item in command.rows {
            let slot = slotOfKey[item.key] ?? slices.count
            if slot == slices.count {
                slotOfKey[item.key] = slot
                slices.append((item.key, OffsetIndex()))
            }
            slices[slot].offsetIndex.append(
                PartitionIndex.Item(item, index: index), recordCount: item.recordCount, merges: !item.isTransactional)
        }
    }

    /// Indexes the new batches of a `Replacement`. If the generation of `part` is not higher than that of the last
    /// replacement, `apply` has refused the batches, and they are ignored here, too.
    ///
    /// If slices overlap, readers use the slice that began last. So the batches normally begin a new slice. They extend
    /// the last replacement's slice only if they directly follow it, and if the partition has no newer slice.
    private mutating func add(_ part: Replacement.Part, _ rows: ArraySlice<ProduceItem>, index: UInt64) {
        var slot = slices.count
        if let last = replacements[part.key] {
            if part.generation <= last.generation { return }
            let isNewest = slotOfKey[part.key].map { $0 < last.slot } ?? true
            if isNewest, slices[last.slot].offsetIndex.endOffset == part.baseOffset { slot = last.slot }
        }
        if slot == slices.count { slices.append((part.key, OffsetIndex())) }
        replacements[part.key] = (slot, part.generation)
        for row in rows {
            slices[slot].offsetIndex.append(PartitionIndex.Item(row, index: index), recordCount: row.recordCount)
        }
    }

    package func slices(of key: PartitionKey) -> OffsetIndexSlices {
        OffsetIndexSlices(slices.filter { $0.key == key }.map(\.offsetIndex))
    }

    var sorted: [(key: PartitionKey, offsetIndex: OffsetIndex)] {
        slices.enumerated().sorted { ($0.element.key, $0.offset) < ($1.element.key, $1.offset) }.map(\.element)
    }
}

extension Command {
    /// `ProduceTable` rows of the batches that the command appends to partitions.
    package var rows: [ProduceItem] {
        switch self {
        case .records(.produce(let table)): table.items
        case .transactions(.end(let end)): end.table.items
        case .queues(.update(let update)): update.table.items
        default: []
        }
    }
}
