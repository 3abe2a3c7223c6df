import HoldfastBroker
import HoldfastBytes

/// Expires committed offsets, transactional ids and idempotent producers that were idle for too long.
struct Expiry {
    /// Times of the next checks.
    private var nextOffsetCheck = Instant.zero
    private var nextProducerCheck = Instant.zero

    mutating func commands(_ replica: Replica, _ settings: DutySettings, now: Instant) -> [Command] {
        guard now >= min(nextOffsetCheck, nextProducerCheck), let time = replica.agreedMilliseconds else { return [] }
        var commands: [Command] = []
        if now >= nextOffsetCheck {
            nextOffsetCheck = now + .milliseconds(settings.offsetCheckMilliseconds)
            let oldest = time - settings.offsetRetentionMilliseconds
            if replica.broker.hasExpiredOffsets(before: oldest) { commands.append(.offsets(.expire(before: oldest))) }
        }
        if now >= nextProducerCheck {
            nextProducerCheck = now + .milliseconds(settings.expirationCheckMilliseconds)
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
