import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Keeps the `PriorityIndex` of a queue up to date.
extension QueueManager {
    /// Values for `ReadyMessages.maximumSpans`. A span covers at least 64 offsets. Below level 4, snapshots and older
    /// builds need 16 bytes for each gap.
    private static let maximumSpans = (saved: 1 << 18, unsaved: 1 << 14)
    /// Number of offsets that a delivery waits to be ranked, below level 4. No index is saved there, and a new leader
    /// would have to read the whole queue first.
    private static let lookAhead: Int64 = 16_384

    /// Maximum number of `LeaderQueue.knownPriorities`. An open Kafka transaction makes them pile up.
    private static let maximumKnown = 64

    private var savesPriorities: Bool { replica.broker.level >= .fourth }

    /// Call it just after the part's entry is proposed.
    func rememberPriority(of part: PendingQueueUpdate.Part) {
        let queue = part.queue
        guard let priority = part.priority, queue.knownPriorities.count < Self.maximumKnown,
            let end = queue.key.flatMap({ leader.admission.endOffset(of: $0, replica.broker) })
        else { return }
        queue.knownPriorities.append((end - part.added.count..<end, priority))
        queue.unsavedRanking += Int(part.added.count + part.added.bytes >> 10)
    }

    /// Reads the priorities of new messages. Returns false if deliveries must wait for that.
    ///
    /// The goal stays until deliveries have had their turn. Otherwise fast publishers could keep them waiting for ever.
    func rank(_ queue: LeaderQueue) -> Bool {
        guard queue.hasPriorities else { return true }
        queue.dispatch.maximumSpans = savesPriorities ? Self.maximumSpans.saved : Self.maximumSpans.unsaved
        while let offset = queue.dispatch.nextToRank {
            let goal = queue.rankGoal ?? min(queue.dispatch.end, savesPriorities ? .max : offset + Self.lookAhead)
            queue.rankGoal = goal
            while queue.knownPriorities.first?.offsets.upperBound ?? .max <= offset {
                queue.knownPriorities.removeFirst()
            }
            if let (offsets, priority) = queue.knownPriorities.first, offsets.contains(offset) {
                queue.dispatch.rank(offsets.clamped(to: 0..<queue.dispatch.end), as: priority)
                continue
            }
            if offset >= goal { break }
            guard !work.isSpent else {
                markDue(queue)
                return false
            }
            switch lookUp(offset, in: queue) {
            case .pending: return false
            case .gap(let offsets): skip(offsets, of: queue)
            case .message(let stored):
                queue.dispatch.rank(queue.summary(of: stored))
                queue.unsavedRanking += 1 + stored.message.body.count >> 10
            }
        }
        queue.rankGoal = queue.rankGoal ?? queue.dispatch.end
        return true
    }

    /// Whether the message at `ReadyMessages.next` has the highest priority.
    func confirmNext(_ stored: StoredMessage, of queue: LeaderQueue) -> Bool {
        guard queue.hasPriorities else { return true }
        queue.unsavedRanking += 1 + stored.message.body.count >> 10
        return queue.dispatch.confirmNext(queue.summary(of: stored))
    }

    /// Ends a visit of the queue. `isServed` is false if deliveries have not had their turn since the goal was set.
    func finishRanking(_ queue: LeaderQueue, isServed: Bool) {
        guard queue.hasPriorities else { return }
        if isServed {
            queue.rankGoal = nil
            if queue.dispatch.nextToRank != nil { markDue(queue) }
        }
        // The next leader repeats the work since the last save. That takes it a few turns.
        guard queue.owner == nil, savesPriorities, queue.unsavedRanking > replica.settings.stepsPerTurn / 8,
            !queue.dispatch.ready.isEmpty, let index = queue.dispatch.savedPriorities
        else { return }
        queue.unsavedRanking = 0
        makeRoom(for: index.byteCount)
        let place = open.place(of: queue)
        open.parts[place].step.priorities = index
        open.byteCount += index.byteCount
    }
}
