import HoldfastBytes

extension Broker {
    /// Estimates from the offset index how many of a queue's `ready` messages its TTL and length limits remove at once.
    /// `time` is in milliseconds since 1970.
    ///
    /// The count for `maximumLength` is exact. The index has neither the time nor the body size of each message, so the
    /// other counts may be too high. That for `maximumBytes` is too low if Kafka producers have compressed the records.
    package func countOverLimits(
        _ settings: QueueSettings, of key: PartitionKey, ready: OffsetRanges, time: Int64
    ) -> Int64 {
        let dropsHead = settings.overflow == .dropHead
        var count = dropsHead ? max(ready.count - (settings.maximumLength ?? .max), 0) : 0
        let room = dropsHead ? settings.maximumBytes : nil
        guard settings.messageLifetime != nil || room != nil, let partition = partition(key) else { return count }
        var (sizes, isExpiring, seen) = ([(count: Int64, bytes: Int64)](), true, Int64(0))
        partition.forEachBatchGroup { group in
            let some = ready.count(in: group.baseOffset..<group.endOffset)
            seen += some
            if isExpiring, let lifetime = settings.messageLifetime {
                isExpiring = group.maxTimestamp <= time - lifetime
                // A group of several entries may begin with much older messages.
                if isExpiring || group.firstIndex < group.lastIndex { count = max(count, seen) }
            }
            if some > 0, room != nil { sizes.append((some, group.byteCount)) }
            return isExpiring || room != nil
        }
        guard var room else { return count }
        while let (some, bytes) = sizes.popLast() {
            if bytes > room { return max(count, seen - Int64(Int128(some) * Int128(room) / Int128(bytes))) }
            (room, seen) = (room - bytes, seen - some)
        }
        return count
    }
}
