import HoldfastBroker

/// Expires committed offsets, transactional ids and idempotent producers that were idle for too long.
struct Expiry {
    /// Times of the next checks, in monotonic nanoseconds.
    private var nextOffsetCheck: UInt64 = 0
    private var nextProducerCheck: UInt64 = 0

    mutating func commands(_ replica: Replica, _ settings: DutySettings, now: UInt64) -> [Command] {
        guard now >= min(nextOffsetCheck, nextProducerCheck), let time = replica.agreedMilliseconds else { return [] }
        var commands: [Command] = []
        if now >= nextOffsetCheck {
            nextOffsetCheck = now + UInt64(settings.offsetCheckMilliseconds) * 1_000_000
            let oldest = time - settings.offsetRetentionMilliseconds
            if replica.broker.hasExpiredOffsets(before: oldest) { commands.append(.offsets(.expire(before: oldest))) }
        }
        if now >= nextProducerCheck {
            nextProducerCheck = now + UInt64(settings.expirationCheckMilliseconds) * 1_000_000
            let oldest = time - settings.transactionExpirationMilliseconds
            if replica.broker.hasExpiredTransactions(before: oldest) {
                commands.append(.transactions(.expire(before: oldest)))
            }
            let oldestProducer = time - settings.producerExpirationMilliseconds
            if replica.broker.hasExpiredProducers(before: oldestProducer) {
                commands.append(.producers(.expire(before: oldestProducer)))
            }
        }
        return commands
    }
}
