import HoldfastBroker
import HoldfastNode

/// Publishes to low disks, and to queues that are blocked by their owner's disk quota; see `DiskQuotas`.
extension QueueManager {
    /// Whether a worker's results of this size fit into the reserve of low disks.
    package func hasReserve(for bytes: Int) -> Bool {
        context.replica.diskSpace.hasSpaceToDrain(bytes: log.unproposedBytes + bytes)
    }

    /// Topic numbers of the queues and the delay queue that would get a copy of the message, and are blocked.
    package func blockedQueues(of publication: Publication) -> [UInt32] {
        context.charge(publication.queues.count)
        return publication.topics.filter { context.isBlocked($0, forResult: publication.isResult) }
    }

    /// Returns the message without its copies for `blockedQueues`; nil if it has no such copies.
    func withoutBlockedQueues(_ publication: Publication) -> Publication? {
        if blockedQueues(of: publication).isEmpty { return nil }
        var rest = publication
        rest.queues.removeAll { context.isBlocked(UInt32($0), forResult: publication.isResult) }
        if let delayed = rest.delayed, context.isBlocked(delayed.queue.topic, forResult: publication.isResult) {
            rest.delayed = nil
        }
        return rest
    }
}

extension QueueContext {
    var diskQuotas: DiskQuotas { replica.diskQuotas }

    func isBlocked(_ topic: UInt32) -> Bool { diskQuotas.isBlocked(topic) }

    func isBlocked(_ topic: UInt32, forResult isResult: Bool) -> Bool {
        diskQuotas.isBlocked(topic, forResult: isResult)
    }
}
