import HoldfastBytes

/// A leader that has not seen a majority of the clocks agree uses the earliest plausible time. Its timestamps may be
/// too early, and records, offsets and producers would expire too early. So timestamps are unconfirmed at first:
///
/// 1. Node 1 begins to lead. Timestamps from its first entry on are unconfirmed.
/// 2. Node 1 knows the time, and proposes `confirm`. Everything with an unconfirmed timestamp now counts as stored at
///    this moment.
extension BrokerState {
    mutating func apply(_ command: ClockCommand) -> ApplyResult {
        switch command {
        case .confirm(let time): confirm(time)
        }
        return .done
    }

    private mutating func confirm(_ time: Int64) {
        if backups.restoredAt == .max { backups.restoredAt = max(time, 0) }
        guard let start = unconfirmedSince else { return }
        noteSilence(from: start, to: time)
        for slot in offsets.elements.indices where offsets.elements[slot].latestTime >= start {
            offsets[slot].raise(from: start, to: time)
        }
        for slot in groups.elements.indices where groups[slot].emptySince >= start {
            groups[slot].emptySince = max(groups[slot].emptySince, time)
        }
        transactions.raise(from: start, to: time)
        storageTimes.raise(from: start, to: time, through: appliedIndex)
        unconfirmedSince = nil
    }

    /// Returns `time`, or `unconfirmedSince` if that is earlier: all timestamps before the result can be trusted.
    func confirmed(_ time: Int64) -> Int64 { min(time, unconfirmedSince ?? .max) }

    /// Log index of the last entry that was certainly stored at `time` or earlier; 0 if none is known.
    func lastIndex(storedBy time: Int64) -> UInt64 {
        let time = confirmed(time.saturatingAdding(1)) - 1
        return max(clock, storageTimes.last) <= time ? appliedIndex : storageTimes.lastIndex(storedBy: time)
    }
}
