import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Progress of reading the priorities of one queue's messages.
struct PriorityScan {
    /// Maximum number of ranges in `known`. Ranges pile up while an open Kafka transaction holds back messages.
    private static let maximumKnown = 64

    /// Deliveries wait until the priorities of all ready messages below this offset are known.
    fileprivate var goal: Int64?
    /// Recent publishes that need not be read, because all messages of their entry have the same priority.
    fileprivate var known = Deque<(offsets: Range<Int64>, priority: UInt8)>()
    /// Work on priorities since the `PriorityIndex` was last saved in the log: the number of messages plus their KiB.
    fileprivate var unsavedWork = 0

    /// Clears `goal` after a client's request or ack, so that the next delivery considers all messages confirmed so
    /// far.
    mutating func resetGoal() { goal = nil }

    mutating func remember(_ priority: UInt8, of added: MessageVolume, endingAt end: Int64) {
        guard known.count < Self.maximumKnown else { return }
        known.append((end - added.count..<end, priority))
        unsavedWork += Int(added.count + added.bytes >> 10)
    }
}

/// Reads ready messages before their delivery, for queues that need their sizes or priorities.
final class QueueScanner {
    /// Number of messages whose sizes are read before the next queue gets its turn.
    private static let sizesPerVisit = 4_096

    private let context: QueueContext
    private let scheduler: QueueScheduler
    private let reader: MessageReader
    private let log: QueueLog

    init(context: QueueContext, scheduler: QueueScheduler, reader: MessageReader, log: QueueLog) {
        self.context = context
        self.scheduler = scheduler
        self.reader = reader
        self.log = log
    }

    /// Reads the sizes of new messages, if the queue has a byte limit. Returns false if deliveries must wait for that.
    @discardableResult func scanSizes(of queue: LeaderQueue) -> Bool {
        guard queue.settings.maximumBytes != nil else { return true }
        var count = 0
        while let offset = queue.messages.nextToMeasure {
            // After a failover, a long queue is read a part at a time, while deliveries continue.
            let isFarEnough = queue.messages.measured.count >= 4 * Self.sizesPerVisit
            if context.isBudgetSpent || isFarEnough && count >= Self.sizesPerVisit {
                scheduler.markDue(queue)
                return isFarEnough
            }
            count += 1
            switch reader.lookUp(offset, in: queue) {
            case .pending: return isFarEnough
            case .gap(let offsets): log.skip(offsets, in: queue)
            case .message(let stored):
                let message = queue.summary(of: stored)
                queue.messages.measure(message)
                if let (start, bytes) = queue.unmeasured, offset >= start {
                    queue.unmeasured = (offset + 1, max(bytes - Int64(message.size), 0))
                }
            }
        }
        queue.unmeasured = nil
        return true
    }

    /// Reads the priorities of new messages. Returns false if deliveries must wait for that.
    ///
    /// `PriorityScan.goal` stays fixed until deliveries have had their turn. Otherwise fast publishers could block
    /// deliveries for ever.
    func scanPriorities(of queue: LeaderQueue) -> Bool {
        guard queue.hasPriorities else { return true }
        while let offset = queue.messages.nextToRank {
            let goal = queue.priorityScan.goal ?? queue.messages.end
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

    /// Ends a call of `Dispatcher.serve`, and saves the priority index if that is due. `isServed` is true if deliveries
    /// have had their turn since `PriorityScan.goal` was set.
    func endVisit(of queue: LeaderQueue, isServed: Bool) {
        guard queue.hasPriorities else { return }
        if isServed {
            queue.priorityScan.goal = nil
            if queue.messages.nextToRank != nil { scheduler.markDue(queue) }
        }
        // Save the index after enough work. The next leader repeats only the unsaved work, within a few turns.
        guard queue.priorityScan.unsavedWork > context.settings.replication.stepsPerTurn / 8,
            !queue.messages.ready.isEmpty, let index = queue.messages.savedPriorities
        else { return }
        queue.priorityScan.unsavedWork = 0
        log.save(index, of: queue)
    }
}
