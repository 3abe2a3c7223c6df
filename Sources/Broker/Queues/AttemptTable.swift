import HoldfastBytes

/// Earlier attempts to finish a range of unsettled messages: failed deliveries, or checks of half messages.
package struct Attempt: Equatable, Sendable {
    package var offsets: Range<Int64>
    /// Number of attempts for each of the messages.
    package let count: UInt32
    /// Earliest time of the next attempt, in milliseconds since 1970; 0 for at once.
    package let due: Int64

    package init(_ offsets: Range<Int64>, count: UInt32, due: Int64 = 0) {
        self.offsets = offsets
        self.count = count
        self.due = due
    }

    /// Whether `next` begins where this range ends, and has the same values.
    fileprivate func isContinued(by next: Attempt) -> Bool {
        offsets.upperBound == next.offsets.lowerBound && count == next.count && due == next.due
    }
}

/// Attempts by offset. The ranges are sorted and do not overlap. Adjacent ranges differ in their values, so equal
/// tables have equal ranges. A range takes 32 bytes of memory.
package struct AttemptTable: Equatable, Sendable {
    package private(set) var ranges = ChunkedArray<Attempt>()

    package init() {}

    package var isEmpty: Bool { ranges.isEmpty }

    /// The range that contains `offset`; nil if the message has had no attempt.
    package subscript(offset: Int64) -> Attempt? {
        ranges.element(at: position(of: offset)).flatMap { $0.offsets.contains(offset) ? $0 : nil }
    }

    /// Replaces the values of all offsets in the attempt's range.
    package mutating func set(_ attempt: Attempt) {
        if attempt.offsets.isEmpty { return }
        remove(attempt.offsets)
        var (new, position) = (attempt, position(of: attempt.offsets.lowerBound))
        if let next = ranges.element(at: position), new.isContinued(by: next) {
            new.offsets = new.offsets.lowerBound..<next.offsets.upperBound
            position = ranges.remove(at: position)
        }
        guard position != ranges.startIndex, ranges[ranges.index(before: position)].isContinued(by: new) else {
            return ranges.insert(new, at: position)
        }
        position = ranges.index(before: position)
        ranges[position].offsets = ranges[position].offsets.lowerBound..<new.offsets.upperBound
    }

    package mutating func remove(_ offsets: Range<Int64>) {
        var position = position(of: offsets.lowerBound)
        while let old = ranges.element(at: position), old.offsets.overlaps(offsets) {
            let (start, end) = (old.offsets.lowerBound, old.offsets.upperBound)
            if end > offsets.upperBound {
                ranges[position].offsets = offsets.upperBound..<end
                guard start < offsets.lowerBound else { return }
                return ranges.insert(Attempt(start..<offsets.lowerBound, count: old.count, due: old.due), at: position)
            } else if start < offsets.lowerBound {
                ranges[position].offsets = start..<offsets.lowerBound
                position = ranges.index(after: position)
            } else {
                position = ranges.remove(at: position)
            }
        }
    }

    /// Position of the first range that contains `offset` or lies after it.
    private func position(of offset: Int64) -> ChunkedArray<Attempt>.Index {
        ranges.lowerBound { $0.offsets.upperBound <= offset }
    }
}

extension AttemptTable: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.uint32(UInt32(ranges.count))
        for range in ranges { writer.write(range.offsets.lowerBound, range.offsets.upperBound, range.count, range.due) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.uint32()) {
            let (start, end) = (try reader.int64(), try reader.int64())
            guard start >= ranges.last?.offsets.upperBound ?? 0, end > start else { throw .badValue("attempt", start) }
            let attempt = Attempt(start..<end, count: try reader.read(), due: try reader.read())
            if ranges.last?.isContinued(by: attempt) == true { throw .badValue("attempt", start) }
            ranges.insert(attempt, at: ranges.endIndex)
        }
    }
}
