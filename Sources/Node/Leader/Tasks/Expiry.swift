import HoldfastBroker
import HoldfastBytes

/// Expires committed offsets, transactional ids and idempotent producers that were idle for too long.
enum Expiry {
    static func commands(_ replica: Replica, _ schedule: TaskSchedule, now: Instant) -> [Command] {
        guard now >= min(schedule.offsetExpiry, schedule.producerExpiry),
            let time = replica.clusterClock.agreedMilliseconds
        else { return [] }
        let settings = replica.settings.tasks
        var commands: [Command] = []
        if now >= schedule.offsetExpiry {
            schedule.offsetExpiry = now + .milliseconds(settings.offsetCheckMilliseconds)
            let oldest = time - settings.offsetRetentionMilliseconds
            if replica.broker.hasExpiredOffsets(before: oldest) { commands.append(.offsets(.expire(before: oldest))) }
        }
        if now >= schedule.producerExpiry {
            schedule.producerExpiry = now + .milliseconds(settings.expirationCheckMilliseconds)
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
