import HoldfastBytes

/// Earlier attempts to finish a range of unsettled messages: deliveries, or checks of half messages.
package struct Attempt: Equatable, Sendable {
    /// Last request that a subscription's consumer has made for the messages.
    package enum Mark: UInt8, Sendable, BinaryCodable {
        case none
        /// The consumer has set `due` itself.
        case postponed
        /// The messages must become dead letters.
        case rejected
    }

    /// State of a subscription's messages in the leader's memory. It is not logged.
    package enum Phase: UInt8, Sendable {
        /// The leader has not examined the messages yet.
        case stored
        /// The messages are not due. `due` is a time of the leader's monotonic clock.
        case invisible
        /// The session `token` holds the messages. `due` is a time of the leader's monotonic clock.
        case locked
        case ready
        /// The messages wait to be copied to the dead-letter topic.
        case dead
        /// The entry with the dead letters is not applied yet.
        case moving
    }

    package var offsets: Range<Int64>
    /// Number of attempts for each of the messages.
    package var count: UInt32
    package var mark = Mark.none
    package var phase = Phase.stored
    /// Time from the logging of a subscription's attempt until `due`, in seconds, rounded up.
    package var waitSeconds: UInt16 = 0
    /// Earliest time of the next attempt, in milliseconds since 1970; 0 for at once.
    package var due: Int64
    /// Number of the request that has taken the messages from a subscription; 0 for none.
    package var token: UInt64 = 0

    package init(_ offsets: Range<Int64>, count: UInt32, due: Int64 = 0) {
        self.offsets = offsets
        self.count = count
        self.due = due
    }

    /// The same values for the offsets that are also in `range`.
    package func clamped(to range: Range<Int64>) -> Attempt {
        var part = self
        part.offsets = offsets.clamped(to: range)
        return part
    }

    /// Whether `next` begins where this range ends, and has the same values.
    fileprivate func isContinued(by next: Attempt) -> Bool {
        offsets.upperBound == next.offsets.lowerBound && count == next.count && due == next.due && token == next.token
            && mark == next.mark && phase == next.phase && waitSeconds == next.waitSeconds
    }
}

/// Attempts by offset. The ranges are sorted and do not overlap. Adjacent ranges differ in their values, so equal
/// tables have equal ranges. A range takes 40 bytes of memory.
package struct AttemptTable: Equatable, Sendable {
    package private(set) var ranges = ChunkedArray<Attempt>()
    /// Number of offsets in all ranges.
    package private(set) var messageCount = 0

    package init() {}

    package var isEmpty: Bool { ranges.isEmpty }

    /// The range that contains `offset`; nil if the message has had no attempt.
    package subscript(offset: Int64) -> Attempt? {
        ranges.element(at: position(of: offset)).flatMap { $0.offsets.contains(offset) ? $0 : nil }
    }

    /// The first `limit` ranges that overlap `offsets`, cut to these offsets.
    package func parts(in offsets: Range<Int64>, limit: Int = .max) -> [Attempt] {
        var parts = [Attempt]()
        var position = position(of: offsets.lowerBound)
        while parts.count < limit, let range = ranges.element(at: position), range.offsets.overlaps(offsets) {
            parts.append(range.clamped(to: offsets))
            position = ranges.index(after: position)
        }
        return parts
    }

    /// Replaces the values of all offsets in the attempt's range.
    package mutating func set(_ attempt: Attempt) {
        if attempt.offsets.isEmpty { return }
        remove(attempt.offsets)
        messageCount += attempt.offsets.count
        var new = attempt
        var position = position(of: attempt.offsets.lowerBound)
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
            let start = old.offsets.lowerBound
            let end = old.offsets.upperBound
            messageCount -= old.offsets.clamped(to: offsets).count
            if end > offsets.upperBound {
                ranges[position].offsets = offsets.upperBound..<end
                guard start < offsets.lowerBound else { return }
                return ranges.insert(old.clamped(to: start..<offsets.lowerBound), at: position)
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
    package func encode(into writer: inout ByteWriter) { encode(into: &writer, hasTokens: false) }
    package init(from reader: inout ByteReader) throws(DecodeError) { try self.init(from: &reader, hasTokens: false) }

    /// Encodes the table. `hasTokens` adds `token`, `mark` and `waitSeconds`, which only subscriptions use.
    func encode(into writer: inout ByteWriter, hasTokens: Bool) {
        writer.uint32(UInt32(ranges.count))
        for range in ranges {
            writer.write(range.offsets.lowerBound, range.offsets.upperBound, range.count, range.due)
            if hasTokens { writer.write(range.token, range.mark, range.waitSeconds) }
        }
    }

    init(from reader: inout ByteReader, hasTokens: Bool) throws(DecodeError) {
        for _ in 0..<(try reader.uint32()) {
            let start = try reader.int64()
            let end = try reader.int64()
            guard start >= ranges.last?.offsets.upperBound ?? 0, end > start else { throw .badValue("attempt", start) }
            var attempt = Attempt(start..<end, count: try reader.read(), due: try reader.read())
            if hasTokens {
                attempt.token = try reader.read()
                attempt.mark = try reader.read()
                attempt.waitSeconds = try reader.read()
            }
            if ranges.last?.isContinued(by: attempt) == true { throw .badValue("attempt", start) }
            ranges.insert(attempt, at: ranges.endIndex)
            messageCount += attempt.offsets.count
        }
    }
}
