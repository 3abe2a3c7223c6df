import HoldfastBytes

/// Index of where the unsettled messages of each priority may be in a queue. Its size is bounded.
///
/// Each priority has a few ranges of offsets. These cover all messages of that priority, and perhaps other messages.
/// The leader reads the first ready message in the ranges of the highest priority, and skips it if its priority
/// differs.
package struct PriorityIndex: Equatable, Sendable {
    /// Sorted, separate ranges of offsets. If there are too many ranges, those with the smallest gaps are merged.
    struct Cover: Equatable, Sendable {
        fileprivate(set) var ranges: [Range<Int64>] = []

        mutating func insert(_ range: Range<Int64>, limit: Int) {
            if range.isEmpty { return }
            let first = ranges.lowerBound { $0.upperBound < range.lowerBound }
            let end = ranges.lowerBound { $0.lowerBound <= range.upperBound }
            if first == end {
                ranges.insert(range, at: first)
            } else {
                let upper = max(range.upperBound, ranges[end - 1].upperBound)
                ranges[first] = min(range.lowerBound, ranges[first].lowerBound)..<upper
                ranges.removeSubrange(first + 1..<end)
            }
            if ranges.count > limit { halve() }
        }

        private mutating func halve() {
            let gaps = (1..<ranges.count).map {
                (size: ranges[$0].lowerBound - ranges[$0 - 1].upperBound, position: $0)
            }
            let kept = gaps.sorted { ($0.size, $1.position) > ($1.size, $0.position) }.prefix(gaps.count / 2)
            let starts = [0] + kept.map(\.position).sorted()
            ranges = zip(starts, starts.dropFirst() + [ranges.count]).map {
                ranges[$0].lowerBound..<ranges[$1 - 1].upperBound
            }
        }

        /// Returns the first offset that is both covered and in `offsets`; nil if none. Drops all earlier covered
        /// offsets.
        mutating func advance(toFirstOf offsets: OffsetRanges) -> Int64? {
            while let range = ranges.first, let offset = offsets.first(from: range.lowerBound) {
                remove(below: offset)
                if ranges.first?.lowerBound == offset { return offset }
            }
            ranges = []
            return nil
        }

        mutating func remove(below offset: Int64) {
            if ranges.first?.upperBound ?? .max <= offset {
                ranges.removeFirst(ranges.lowerBound { $0.upperBound <= offset })
            }
            if let first = ranges.first, first.lowerBound < offset { ranges[0] = offset..<first.upperBound }
        }
    }

    private struct Level: Equatable, Sendable {
        let priority: UInt8
        var cover = Cover()
    }

    /// Maximum number of ranges in one `Cover`. The limit is lower if the queue uses more than 8 priorities.
    private static let maximumRanges = 256

    /// Ranges for each priority above 0, ascending. Priority 0 needs no ranges: its messages go last, oldest first.
    private var levels: [Level] = []
    /// Offsets below `end` whose priorities are not known.
    private var unread = Cover()
    /// The index says nothing about messages from this offset on.
    private(set) var end: Int64 = 0

    /// Size when encoded, in bytes.
    package var byteCount: Int { levels.reduce(16 + 16 * unread.ranges.count) { $0 + 5 + 16 * $1.cover.ranges.count } }

    /// Extends the index up to `offset`. The new messages count as unread: their priorities are not known yet.
    mutating func extend(to offset: Int64) {
        guard offset > end else { return }
        unread.insert(end..<offset, limit: Self.maximumRanges)
        end = offset
    }

    /// Marks offsets as unread. They must be below `end`.
    mutating func forget(_ offsets: OffsetRanges) {
        for (number, range) in offsets.ranges.enumerated() {
            guard number < Self.maximumRanges else {
                return unread.insert(range.lowerBound..<(offsets.last ?? 0) + 1, limit: Self.maximumRanges)
            }
            unread.insert(range, limit: Self.maximumRanges)
        }
    }

    mutating func firstUnread(of ready: OffsetRanges) -> Int64? { unread.advance(toFirstOf: ready) }

    /// Records the priority of messages that were read. `offsets` must begin with the result of `firstUnread`.
    mutating func read(_ offsets: Range<Int64>, priority: UInt8) {
        unread.remove(below: offsets.upperBound)
        insert(offsets, priority: priority)
    }

    mutating func insert(_ offsets: Range<Int64>, priority: UInt8) {
        guard priority > 0 else { return }
        let position = levels.lowerBound { $0.priority < priority }
        if position == levels.count || levels[position].priority != priority {
            levels.insert(Level(priority: priority), at: position)
        }
        let limit = min(Self.maximumRanges, 8 * Self.maximumRanges / levels.count)
        levels[position].cover.insert(offsets, limit: limit)
    }

    /// The first ready offset that may have the highest priority; nil if no ready message is known to have a priority
    /// above 0.
    mutating func candidate(of ready: OffsetRanges) -> Int64? {
        while !levels.isEmpty {
            if let offset = levels[levels.count - 1].cover.advance(toFirstOf: ready) { return offset }
            levels.removeLast()
        }
        return nil
    }

    /// The priority that `candidate` has looked for; 0 if it has found nothing.
    var highest: UInt8 { levels.last?.priority ?? 0 }

    /// Lets `candidate` continue at `offset`. The caller guarantees that no skipped message has the priority `highest`.
    mutating func skip(to offset: Int64) { levels[levels.count - 1].cover.remove(below: offset) }

    /// Checks that the message found by `candidate` has the highest priority. If not, `candidate` skips it from now on.
    mutating func confirm(_ message: ReadyMessages.Summary) -> Bool {
        if levels.isEmpty || highest == message.priority { return true }
        skip(to: message.offset + 1)
        return false
    }
}

extension PriorityIndex.Cover: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.uint32(UInt32(ranges.count))
        for range in ranges { writer.write(range.lowerBound, range.upperBound) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) { ranges = Array(try OffsetRanges(from: &reader).ranges) }
}

extension PriorityIndex: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(end, unread, UInt32(levels.count))
        for level in levels { writer.write(level.priority, level.cover) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        end = try reader.read()
        unread = try reader.read()
        for _ in 0..<(try reader.uint32()) {
            let priority: UInt8 = try reader.read()
            guard priority > levels.last?.priority ?? 0 else { throw .badValue("priority", Int64(priority)) }
            levels.append(Level(priority: priority, cover: try reader.read()))
        }
    }
}
