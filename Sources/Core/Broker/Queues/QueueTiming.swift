import HoldfastBytes

/// The leader's knowledge about the times to live of a queue's messages. The leader logs it for its successor.
///
/// A shorter time to live holds only for later messages. A longer one also holds for those that wait already.
package struct QueueTiming: Equatable, Sendable {
    /// Time to live of the messages below the offset `end` that no earlier period has.
    fileprivate struct Period: Equatable, Sendable {
        var end: Int64
        let lifetime: Int64
    }

    private static let maximumPeriods = 16

    /// The queue's time to live for new messages, in milliseconds; `Int64.max` for none.
    package private(set) var lifetime: Int64
    /// Periods with a longer time to live than `lifetime`, oldest first.
    private var periods: [Period] = []
    /// Finished waits for sessions after a failover.
    package var pauses = DeliveryPauses()
    /// Beginning of an unfinished wait of that kind, in milliseconds since 1970; nil if there is none.
    package var pausedSince: Int64?

    package init(lifetime: Int64) { self.lifetime = lifetime }

    /// Maximum size when encoded, in bytes.
    package var byteCount: Int { 21 + 16 * periods.count + pauses.byteCount }

    /// The queue's time to live for one message, in milliseconds; `Int64.max` for none.
    package func lifetime(at offset: Int64) -> Int64 {
        periods.first { offset < $0.end }?.lifetime ?? lifetime
    }

    /// Sets the time to live of the messages from `offset` on. Forgets the periods below `logStart`.
    package mutating func setLifetime(_ new: Int64, from offset: Int64, logStart: Int64) {
        if offset > periods.last?.end ?? 0 { periods.append(Period(end: offset, lifetime: lifetime)) }
        periods.removeAll { $0.lifetime <= new || $0.end <= logStart }
        if periods.count > Self.maximumPeriods {
            let second = periods.remove(at: 1)
            periods[0].end = second.end
        }
        lifetime = new
    }
}

extension QueueTiming.Period: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(end, lifetime) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(end: try reader.nonNegative(), lifetime: try reader.nonNegative())
    }
}

extension QueueTiming: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(lifetime, periods, pauses, pausedSince) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        lifetime = try reader.nonNegative()
        periods = try reader.read()
        pauses = try reader.read()
        pausedSince = try reader.read()
        if let pausedSince, pausedSince < 0 { throw .badValue("beginning of a pause", pausedSince) }
    }
}
