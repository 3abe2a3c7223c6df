import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Finds and creates the queues `dlq.<source>` (`DeadLetterQueue`).
final class FallbackQueues: Moving {
    enum Lookup {
        case found(LeaderQueue)
        /// The queue is being created. Ask again later.
        case creating
        case unavailable
    }

    let mover: Mover
    /// Queues for spare messages that were found since the last `forget`, by source.
    private var known: [QueueName: LeaderQueue] = [:]
    /// Sources whose queue could not be created since the last `forget`.
    private var refused: Set<QueueName> = []

    init(_ mover: Mover) { self.mover = mover }

    func forget() {
        known = [:]
        refused = []
    }

    /// Finds the queue for `source`. An application may have a queue of that name, and then gets its dead letters
    /// there, but no spare messages.
    ///
    /// A missing queue is created for `owner` if `mayCreate` agrees, which seals the pending entry. `onCreated` runs
    /// when it exists.
    func queue(
        for source: QueueName, owner: @autoclosure () -> ByteString, isForSpare: Bool, mayCreate: () -> Bool = { true },
        onCreated: @escaping () -> Void = {}
    ) -> Lookup {
        if isForSpare, let queue = known[source], !queue.isDeleted, !router.isBeingDeleted(queue.id) {
            return .found(queue)
        }
        for attempt in DeadLetterQueue.attempts {
            context.charge(Steps.request)
            let declaration = DeadLetterQueue.declaration(for: source, owner: owner(), attempt: attempt)
            if log.changing.contains(declaration.name) { return .creating }
            if let found = registry.queue(named: declaration.name) {
                guard found.owner == nil, !isForSpare || DeadLetterQueue.source(of: found.declaration) == source else {
                    continue
                }
                if isForSpare { known[source] = found }
                return .found(found)
            }
            if mover.lifecycle.isTakenByTopic(declaration.name) { continue }
            guard log.hasSpaceForMoves, !isForSpare || !refused.contains(source),
                mover.lifecycle.hasCapacity(for: declaration), mayCreate()
            else { return .unavailable }
            scheduler.beginOwnCommand()
            mover.lifecycle.create(declaration) { [self] result in
                scheduler.endOwnCommand()
                if case .success = result { onCreated() } else { refused.insert(source) }
            }
            return .creating
        }
        return .unavailable
    }
}
