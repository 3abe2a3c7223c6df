import HoldfastBroker
import HoldfastBytes

/// Ids of the subscriptions that need an operator. The leader's sweep keeps them up to date.
package struct SubscriptionAlarms {
    /// Time for which a deletion of unsettled messages raises an alarm.
    private static let deletionTime = Duration.seconds(900)

    /// Subscriptions with a partition that delivers only retries.
    package private(set) var atLimit: Set<UInt64> = []
    /// Subscriptions whose dead letters cannot be stored.
    package private(set) var blocked: Set<UInt64> = []
    /// Subscriptions whose unsettled messages were deleted lately.
    package private(set) var losing: Set<UInt64> = []
    /// Numbers of the messages that were deleted in this term, and the ends of their alarms.
    private var deletions: [UInt64: (count: Int, end: Instant)] = [:]

    mutating func update(_ owner: LeaderSubscription, limit: Int, now: Instant) {
        let (id, old) = (owner.id, deletions[owner.id])
        remove(id)
        var deleted = 0
        for partition in owner.partitions.values {
            if partition.attempts.messageCount >= limit { atLimit.insert(id) }
            if partition.counts.deadLetterProblem != nil { blocked.insert(id) }
            deleted += partition.counts.deleted
        }
        guard let new = deleted > old?.count ?? 0 ? (deleted, now + Self.deletionTime) : old else { return }
        deletions[id] = new
        if now < new.1 { losing.insert(id) }
    }

    mutating func remove(_ id: UInt64) {
        atLimit.remove(id)
        blocked.remove(id)
        losing.remove(id)
        deletions[id] = nil
    }
}
