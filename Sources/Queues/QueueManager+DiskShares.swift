import HoldfastBroker
import HoldfastNode

/// Publishes to owners whose share of the disk is used up; see `DiskShares`.
extension QueueManager {
    /// Owners that would get a copy of the message, and whose shares are used up.
    package func blockedOwners(of publication: Publication) -> [Principal] {
        context.charge(publication.queues.count)
        return context.blockedOwners(of: publication.queues, publication.delayed)
    }

    /// Returns the message without its copies for `blockedOwners`; nil if it has no such copies.
    func withoutBlockedOwners(_ publication: Publication) -> Publication? {
        if blockedOwners(of: publication).isEmpty { return nil }
        var rest = publication
        rest.queues.removeAll { context.isBlocked(UInt32($0)) }
        if let delayed = rest.delayed, context.isBlocked(delayed.queue.topic) { rest.delayed = nil }
        return rest
    }
}

extension QueueContext {
    var diskShares: DiskShares { replica.diskShares }

    /// Whether the owner of a topic or queue has used up its share of the disk.
    func isBlocked(_ topic: UInt32) -> Bool { diskShares.blockedOwner(ofTopic: topic) != nil }

    func blockedOwners(of queues: [QueueID], _ delayed: DelayedCopies?) -> [Principal] {
        let topics = queues.map { UInt32($0) } + (delayed.map { [$0.queue.topic] } ?? [])
        return topics.compactMap(diskShares.blockedOwner)
    }
}
