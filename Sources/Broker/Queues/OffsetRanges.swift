import Bytes

/// A set of offsets, as sorted ranges that neither overlap nor touch. Its memory grows with the number of gaps only.
package struct OffsetRanges: Equatable, Sendable {
    package private(set) var ranges = ChunkedArray<Range<Int64>>()
    /// Number of offsets in the set.
    package private(set) var count: Int64 = 0

    package init() {}

    package var isEmpty: Bool { ranges.isEmpty }
    package var first: Int64? { ranges.element(at: ranges.startIndex)?.lowerBound }

    package func contains(_ offset: Int64) -> Bool { firstAbsent(from: offset) != offset }

    /// Smallest offset from `offset` on that is not in the set.
    package func firstAbsent(from offset: Int64) -> Int64 {
        guard let range = ranges.element(at: place(from: offset)), range.lowerBound <= offset else { return offset }
        return range.upperBound
    }

    /// Smallest offset from `offset` on that is in the set; nil if there is none.
    package func first(from offset: Int64) -> Int64? {
        ranges.element(at: place(from: offset)).map { max($0.lowerBound, offset) }
    }

    /// Number of offsets of `range` that are in the set.
    package func count(in range: Range<Int64>) -> Int64 {
        var (place, sum) = (place(from: range.lowerBound), Int64(0))
        while let next = ranges.element(at: place), next.lowerBound < range.upperBound {
            sum += Int64(next.clamped(to: range).count)
            place = ranges.index(after: place)
        }
        return sum
    }

    package mutating func insert(_ range: Range<Int64>) {
        if range.isEmpty { return }
        var place = ranges.lowerBound { $0.upperBound < range.lowerBound }
        var merged = range
        while let next = ranges.element(at: place), next.lowerBound <= merged.upperBound {
            merged = min(merged.lowerBound, next.lowerBound)..<max(merged.upperBound, next.upperBound)
            count -= Int64(next.count)
            guard let later = ranges.element(at: ranges.index(after: place)), later.lowerBound <= merged.upperBound
            else {
                count += Int64(merged.count)
                return ranges[place] = merged
            }
            place = ranges.remove(at: place)
        }
        count += Int64(merged.count)
        ranges.insert(merged, at: place)
    }

    package mutating func remove(_ range: Range<Int64>) {
        if range.isEmpty { return }
        var place = place(from: range.lowerBound)
        while let next = ranges.element(at: place), next.lowerBound < range.upperBound {
            count -= Int64(next.clamped(to: range).count)
            let after = min(range.upperBound, next.upperBound)..<next.upperBound
            if next.lowerBound < range.lowerBound {
                ranges[place] = next.lowerBound..<range.lowerBound
                place = ranges.index(after: place)
                if !after.isEmpty { return ranges.insert(after, at: place) }
            } else if after.isEmpty {
                place = ranges.remove(at: place)
            } else {
                return ranges[place] = after
            }
        }
    }

    package mutating func remove(_ offset: Int64) { remove(offset..<offset + 1) }

    /// Position of the first range that has `offset` or a later one.
    private func place(from offset: Int64) -> ChunkedArray<Range<Int64>>.Index {
        ranges.lowerBound { $0.upperBound <= offset }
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
