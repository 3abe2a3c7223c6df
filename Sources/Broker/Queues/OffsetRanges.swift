import Bytes

/// A set of offsets, as sorted ranges that neither overlap nor touch. Its memory grows with the number of gaps only.
package struct OffsetRanges: Equatable, Sendable {
    package private(set) var ranges: [Range<Int64>] = []
    /// Number of offsets in the set.
    package private(set) var count: Int64 = 0

    package init() {}

    package var isEmpty: Bool { ranges.isEmpty }
    package var first: Int64? { ranges.first?.lowerBound }

    package func contains(_ offset: Int64) -> Bool { firstAbsent(from: offset) != offset }

    /// Smallest offset from `offset` on that is not in the set.
    package func firstAbsent(from offset: Int64) -> Int64 {
        let place = ranges.lowerBound { $0.upperBound <= offset }
        return place < ranges.count && ranges[place].lowerBound <= offset ? ranges[place].upperBound : offset
    }

    /// Smallest offset from `offset` on that is in the set; nil if there is none.
    package func first(from offset: Int64) -> Int64? {
        let place = ranges.lowerBound { $0.upperBound <= offset }
        return place < ranges.count ? max(ranges[place].lowerBound, offset) : nil
    }

    /// Number of offsets of `range` that are in the set.
    package func count(in range: Range<Int64>) -> Int64 {
        ranges[overlapping(range)].reduce(0) { $0 + Int64($1.clamped(to: range).count) }
    }

    package mutating func insert(_ range: Range<Int64>) {
        if range.isEmpty { return }
        let start = ranges.lowerBound { $0.upperBound < range.lowerBound }
        let end = ranges.lowerBound { $0.lowerBound <= range.upperBound }
        guard start < end else {
            count += Int64(range.count)
            return ranges.insert(range, at: start)
        }
        for place in start..<end { count -= Int64(ranges[place].count) }
        let lower = min(range.lowerBound, ranges[start].lowerBound)
        ranges[start] = lower..<max(range.upperBound, ranges[end - 1].upperBound)
        count += Int64(ranges[start].count)
        if end > start + 1 { ranges.removeSubrange(start + 1..<end) }
    }

    package mutating func remove(_ range: Range<Int64>) {
        let places = overlapping(range)
        if places.isEmpty { return }
        count -= count(in: range)
        let (lower, upper) = (ranges[places.lowerBound].lowerBound, ranges[places.upperBound - 1].upperBound)
        let rests = [min(lower, range.lowerBound)..<range.lowerBound, range.upperBound..<max(upper, range.upperBound)]
        ranges.replaceSubrange(places, with: rests.filter { !$0.isEmpty })
    }

    package mutating func remove(_ offset: Int64) {
        guard offset == first else { return remove(offset..<offset + 1) }
        count -= 1
        ranges[0].removeFirst()
        if ranges[0].isEmpty { ranges.removeFirst() }
    }

    private func overlapping(_ range: Range<Int64>) -> Range<Int> {
        if range.isEmpty { return 0..<0 }
        let start = ranges.lowerBound { $0.upperBound <= range.lowerBound }
        return start..<ranges.lowerBound { $0.lowerBound < range.upperBound }
    }
}

extension OffsetRanges: Coded {
    func encode(into writer: inout ByteWriter) {
        writer.uint32(UInt32(ranges.count))
        for range in ranges { writer.write(range.lowerBound, range.upperBound) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.uint32()) {
            let (lower, upper) = (try reader.int64(), try reader.int64())
            guard lower > ranges.last?.upperBound ?? -1, upper > lower else { throw .badValue("range", lower) }
            insert(lower..<upper)
        }
    }
}
