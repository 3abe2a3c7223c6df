import HoldfastBytes

/// Maximum distances of a record's timestamp from the current time, in milliseconds (KIP-937).
package struct TimestampLimits: Hashable, Sendable {
    /// `message.timestamp.before.max.ms`
    var before = Int64.max
    /// `message.timestamp.after.max.ms`
    var after: Int64 = 3_600_000

    /// Whether a limit is stricter than its default.
    package var isStrict: Bool { before < Int64.max || after < TimestampLimits().after }

    /// Returns an error if `timestamp` is too far from every time in `now`. -1 stands for no timestamp, and is allowed.
    /// `positions` are the positions of the offending records in their batch, for the error.
    package func refusal(
        of timestamp: Int64, at now: ClosedRange<Int64>, positions: [Int32] = []
    ) -> BrokerError? {
        if timestamp == -1 { return nil }
        if timestamp > now.upperBound.saturatingAdding(after) {
            return .timestampOutOfRange(timestamp: timestamp, now: now.upperBound, at: positions)
        }
        guard timestamp.saturatingAdding(before) < now.lowerBound else { return nil }
        return .timestampOutOfRange(timestamp: timestamp, now: now.lowerBound, at: positions)
    }
}
