import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// The progress of one queue in learning the priorities of its messages.
struct PriorityScan {
    /// Maximum number of ranges in `known`. An open Kafka transaction makes them pile up.
    private static let maximumKnown = 64

    /// Deliveries wait until the priorities of all ready messages below this offset are known.
    fileprivate var goal: Int64?
    /// Recent publishes that need not be read, because all messages of their entry have the same priority.
    fileprivate var known = Deque<(offsets: Range<Int64>, priority: UInt8)>()
    /// Work on the priorities since their index was last saved in the log, in messages and KiB.
    fileprivate var unsavedWork = 0

    /// Called for a client's request or ack, so that the client meets all messages that were confirmed before.
    mutating func resetGoal() { goal = nil }

    mutating func remember(_ priority: UInt8, of added: MessageCount, endingAt end: Int64) {
        guard known.count < Self.maximumKnown else { return }
        known.append((end - added.count..<end, priority))
        unsavedWork += Int(added.count + added.bytes >> 10)
    }
}

/// Reads ready messages before their delivery, for queues that need their sizes or priorities.
final class QueueScanner {
    /// Values for `ReadyMessages.maximumSpans`. A span covers at least 64 offsets. Below level 4, snapshots and older
    /// builds need 16 bytes for each gap.
    private static let maximumSpans = (saved: 1 << 18, unsaved: 1 << 14)
    /// Number of offsets whose priorities a delivery waits for, below level 4. No index is saved there, and a new
    /// leader would have to read the whole queue first.
    private static let lookAhead: Int64 = 16_384
    /// Number of sizes that are read before the next queue gets its turn.
    private static let sizesPerVisit = 4_096

    private let context: QueueContext
    private let scheduler: QueueScheduler
    private let reader: MessageReader
    private let log: QueueLog

    init(_ context: QueueContext, _ scheduler: QueueScheduler, _ reader: MessageReader, _ log: QueueLog) {
        (self.context, self.scheduler, self.reader, self.log) = (context, scheduler, reader, log)
    }

    private var savesPriorities: Bool { context.broker.level >= .transactionsV2 }

    /// Reads the sizes of new messages, if the queue limits them. Returns false if deliveries must wait for that.
    @discardableResult func scanSizes(of queue: LeaderQueue) -> Bool {
        guard queue.settings.maximumBytes != nil else { return true }
        var count = 0
        while let offset = queue.messages.nextToMeasure {
            // After a change of leader a long queue is read in steps, while deliveries go on.
            let isFarEnough = queue.messages.measured.count >= 4 * Self.sizesPerVisit
            if context.isBudgetSpent || isFarEnough && count >= Self.sizesPerVisit {
                scheduler.markDue(queue)
                return isFarEnough
            }
            count += 1
            switch reader.lookUp(offset, in: queue) {
            case .pending: return isFarEnough
            case .gap(let offsets): log.skip(offsets, in: queue)
            case .message(let stored): queue.messages.measure(queue.summary(of: stored))
            }
        }
        return true
    }

    /// Reads the priorities of new messages. Returns false if deliveries must wait for that.
    ///
    /// The goal stays until deliveries have had their turn. Otherwise fast publishers could keep them waiting for ever.
    func scanPriorities(of queue: LeaderQueue) -> Bool {
        guard queue.hasPriorities else { return true }
        queue.messages.maximumSpans = savesPriorities ? Self.maximumSpans.saved : Self.maximumSpans.unsaved
        while let offset = queue.messages.nextToRank {
            let goal =
                queue.priorityScan.goal ?? min(queue.messages.end, savesPriorities ? .max : offset + Self.lookAhead)
            queue.priorityScan.goal = goal
            while queue.priorityScan.known.first?.offsets.upperBound ?? .max <= offset {
                queue.priorityScan.known.removeFirst()
            }
            if let (offsets, priority) = queue.priorityScan.known.first, offsets.contains(offset) {
                queue.messages.rank(offsets.clamped(to: 0..<queue.messages.end), as: priority)
                continue
            }
            if offset >= goal { break }
            guard !context.isBudgetSpent else {
                scheduler.markDue(queue)
                return false
            }
            switch reader.lookUp(offset, in: queue) {
            case .pending: return false
            case .gap(let offsets): log.skip(offsets, in: queue)
            case .message(let stored):
                queue.messages.rank(queue.summary(of: stored))
                queue.priorityScan.unsavedWork += 1 + stored.message.body.count >> 10
            }
        }
        queue.priorityScan.goal = queue.priorityScan.goal ?? queue.messages.end
        return true
    }

    /// Whether the message at `ReadyMessages.next` has the highest priority.
    func confirmNext(_ stored: StoredMessage, of queue: LeaderQueue) -> Bool {
        guard queue.hasPriorities else { return true }
        queue.priorityScan.unsavedWork += 1 + stored.message.body.count >> 10
        return queue.messages.confirmNext(queue.summary(of: stored))
    }

    /// Ends a visit of the queue. `isServed` is false if deliveries have not had their turn since the goal was set.
    func endVisit(of queue: LeaderQueue, isServed: Bool) {
        guard queue.hasPriorities else { return }
        if isServed {
            queue.priorityScan.goal = nil
            if queue.messages.nextToRank != nil { scheduler.markDue(queue) }
        }
        // The next leader repeats the work since the last save. That takes it a few turns.
        guard queue.owner == nil, savesPriorities, queue.priorityScan.unsavedWork > context.settings.stepsPerTurn / 8,
            !queue.messages.ready.isEmpty, let index = queue.messages.savedPriorities
        else { return }
        queue.priorityScan.unsavedWork = 0
        log.save(index, of: queue)
    }
}
