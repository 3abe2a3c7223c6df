import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Finds and creates each `DeadLetterQueue`.
final class FallbackQueues: Moving {
    enum Lookup {
        case found(LeaderQueue)
        /// The queue is being created. Ask again later.
        case creating
        case unavailable
    }

    /// The messages that a queue is for.
    enum Purpose: Hashable {
        /// Dead letters of a queue that are kept without a bound. They may go to an application's queue of that name.
        case deadLetters
        case spare
        /// Unroutable messages of one user. Each user has its own queue, so that it displaces nobody else's messages.
        case unroutable(sender: ByteString)
    }

    private struct Key: Hashable {
        let source: QueueName
        let purpose: Purpose
    }

    let mover: Mover
    /// Queues for spare messages that were found since the last `forget`.
    private var known: [Key: LeaderQueue] = [:]
    /// Queues that could not be created since the last `forget`.
    private var refused: Set<Key> = []
    /// Names that applications have claimed since the last `forget`.
    private var claimed: Set<QueueName> = []

    init(_ mover: Mover) { self.mover = mover }

    func forget() {
        known = [:]
        refused = []
        claimed = []
    }

    /// Keeps further messages out of the queue with this name, for now.
    func giveUp(_ name: QueueName) {
        known = [:]
        claimed.insert(name)
    }

    /// Finds the queue for `source`. A missing one is created for `owner` if `mayCreate` agrees, which seals the
    /// pending entry. `onCreated` runs when it exists.
    func queue(
        for source: QueueName, owner: ByteString, _ purpose: Purpose, mayCreate: () -> Bool = { true },
        onCreated: @escaping () -> Void = {}
    ) -> Lookup {
        let key = Key(source: source, purpose: purpose)
        let isForSpare = purpose != .deadLetters
        let isForUnroutable = isForSpare && purpose != .spare
        if let queue = known[key], !queue.isDeleted, !router.isBeingDeleted(queue.id) {
            return .found(queue)
        }
        for attempt in DeadLetterQueue.attempts {
            context.charge(Steps.request)
            let declaration = DeadLetterQueue.declaration(
                for: source, owner: owner, attempt: attempt, isForUnroutable: isForUnroutable)
            if claimed.contains(declaration.name) { continue }
            if log.changing.contains(declaration.name) { return .creating }
            if let found = registry.queue(named: declaration.name) {
                guard found.owner == nil, !isForSpare || DeadLetterQueue.source(of: found.declaration) == source,
                    !isForUnroutable || found.declaration.owner == owner
                else {
                    continue
                }
                if isForSpare { known[key] = found }
                return .found(found)
            }
            if mover.lifecycle.isTakenByTopic(declaration.name) { continue }
            guard log.hasSpaceForMoves, !isForSpare || !refused.contains(key),
                mover.lifecycle.hasCapacity(for: declaration), mayCreate()
            else { return .unavailable }
            scheduler.beginOwnCommand()
            mover.lifecycle.create(declaration) { [self] result in
                scheduler.endOwnCommand()
                if case .success = result { onCreated() } else { refused.insert(key) }
            }
            return .creating
        }
        return .unavailable
    }
}
