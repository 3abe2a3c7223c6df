import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// The scheduler's state for one queue.
struct ScheduleState {
    /// Tick in which the queue is served again; nil if it has no timer.
    fileprivate var timer: Int?
    /// Whether a majority has confirmed this leader since the queue began to wait for a read barrier.
    fileprivate var isConfirmed = false
    /// Whether the queue is in the scheduler's list `due`.
    fileprivate var isDue = false
    /// Whether the queue is in the scheduler's list `awaitingReadBarrier`.
    fileprivate(set) var awaitsReadBarrier = false
    /// Whether the queue is in the scheduler's list `blocked`.
    fileprivate var isBlocked = false
    /// Value of `WorkBudget.turn` when the queue was last served.
    fileprivate(set) var servedInTurn = 0
}

/// Decides in which order the queues are served. Background work is added to `due` in small batches. So a client is
/// served soon, even if all queues have work in the same second.
final class QueueScheduler {
    /// Maximum number of queues that move to `due` at a time, from `elapsed` or from `blocked`.
    static let batchSize = 256
    /// Maximum number of uncommitted commands that the queues propose by themselves, such as automatic deletions. A
    /// follower may have to apply them all in one turn of its event loop.
    private static let maximumOwnCommands = 256

    private let context: QueueContext
    /// Queues to be served as soon as there is budget.
    private var due = Deque<LeaderQueue>()
    /// Queues whose deliveries wait until a majority has confirmed that this node leads.
    private var awaitingReadBarrier: [LeaderQueue] = []
    /// Queues whose dead letters or deletion wait for capacity in the log.
    private var blocked = Deque<LeaderQueue>()
    /// Queues to be served in a later tick, by that tick.
    private var timers: [Int: [QueueID]] = [:]
    /// Queues whose timer has fired.
    private var elapsed = Deque<QueueID>()
    /// Number of commands that the queues have proposed by themselves, and that are not applied yet.
    private var ownCommands = 0

    init(_ context: QueueContext) { self.context = context }

    var dueCount: Int { due.count }
    var needsReadBarrier: Bool { !awaitingReadBarrier.isEmpty }
    var hasLogCapacity: Bool { ownCommands < Self.maximumOwnCommands && !context.replica.isCongested }
    var hasWork: Bool { !due.isEmpty || !elapsed.isEmpty || !blocked.isEmpty && hasLogCapacity }

    // MARK: Adding work

    func markDue(_ queue: LeaderQueue) {
        guard !queue.schedule.isDue else { return }
        queue.schedule.isDue = true
        due.append(queue)
    }

    /// Like `markDue`. With `isConfirmed`, the queue needs no further read barrier for its next deliveries.
    func markDue(_ queue: LeaderQueue, isConfirmed: Bool) {
        if isConfirmed { queue.schedule.isConfirmed = true }
        markDue(queue)
    }

    /// Schedules the queue to be served within `wait`. Ticks may come late, so the timer fires early and is then set
    /// again.
    func schedule(_ queue: LeaderQueue, within wait: Duration) {
        let early = Duration.milliseconds(min(wait, .seconds(80)).wholeMilliseconds * 3 / 4)
        let tick = max(context.replica.tick(in: early), context.replica.ticks + 1)
        guard tick < queue.schedule.timer ?? .max else { return }
        queue.schedule.timer = tick
        timers[tick, default: []].append(queue.id)
    }

    func scheduleRetry(_ queue: LeaderQueue) { schedule(queue, within: QueueContext.retryInterval) }

    func awaitReadBarrier(_ queue: LeaderQueue) {
        guard !queue.schedule.awaitsReadBarrier else { return }
        queue.schedule.awaitsReadBarrier = true
        awaitingReadBarrier.append(queue)
    }

    /// Whether a queue may propose background work, such as dead letters, now. If not, it is served again when it may.
    func mayPropose(for queue: LeaderQueue) -> Bool {
        if context.isBudgetSpent {
            markDue(queue)
        } else if hasLogCapacity {
            return true
        } else if !queue.schedule.isBlocked {
            queue.schedule.isBlocked = true
            blocked.append(queue)
        }
        return false
    }

    func beginOwnCommand() { ownCommands += 1 }
    func endOwnCommand() { ownCommands -= 1 }

    // MARK: Taking work

    func tick() {
        guard !timers.isEmpty, let ids = timers.removeValue(forKey: context.replica.ticks) else { return }
        elapsed.append(contentsOf: ids)
    }

    func onLeadershipConfirmed() {
        for queue in awaitingReadBarrier {
            queue.schedule.awaitsReadBarrier = false
            queue.schedule.isConfirmed = true
            markDue(queue)
        }
        awaitingReadBarrier = []
    }

    /// Marks some of the queues whose timer has fired as due. `find` returns nil for a queue that no longer exists.
    func admitElapsed(find: (QueueID) -> LeaderQueue?) {
        for _ in 0..<min(elapsed.count, Self.batchSize) {
            let id = elapsed.removeFirst()
            context.charge(1)
            guard let queue = find(id), queue.schedule.timer ?? .max <= context.replica.ticks else { continue }
            queue.schedule.timer = nil
            markDue(queue)
        }
    }

    /// Marks up to `batchSize` blocked queues as due, if the log has capacity.
    func admitBlocked() {
        guard !blocked.isEmpty, hasLogCapacity else { return }
        for _ in 0..<min(blocked.count, Self.batchSize) {
            let queue = blocked.removeFirst()
            queue.schedule.isBlocked = false
            markDue(queue)
        }
    }

    /// Takes the next queue to serve. `isConfirmed` tells whether the read barrier that it waited for has succeeded.
    func takeDue() -> (queue: LeaderQueue, isConfirmed: Bool)? {
        guard let queue = due.popFirst() else { return nil }
        let isConfirmed = queue.schedule.isConfirmed
        queue.schedule.isDue = false
        queue.schedule.isConfirmed = false
        queue.schedule.servedInTurn = context.budget.turn
        return (queue, isConfirmed)
    }

    func close() {
        due = []
        awaitingReadBarrier = []
        blocked = []
        timers = [:]
        elapsed = []
    }

    /// Describes the first broken invariant; nil if all hold.
    func checkInvariants() -> String? {
        if !due.allSatisfy(\.schedule.isDue) || !blocked.allSatisfy(\.schedule.isBlocked)
            || !awaitingReadBarrier.allSatisfy(\.schedule.awaitsReadBarrier)
        {
            return "a queue is in a list of the scheduler without its flag"
        }
        return ownCommands < 0 ? "\(ownCommands) own commands are uncommitted" : nil
    }
}
