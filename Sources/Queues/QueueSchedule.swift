import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Order in which the queue manager looks at queues. Work that no client waits for joins `due` in small portions. So a
/// client is served soon, even if all queues have work in the same second.
struct QueueSchedule {
    /// Number of queues that join `due` from each other list at a time.
    static let portion = 256

    /// Queues to be looked at as soon as there is budget.
    var due = Deque<LeaderQueue>()
    /// Queues whose deliveries wait until a majority has confirmed that this node leads.
    var hungry: [LeaderQueue] = []
    /// Queues whose dead letters or deletion wait for room in the log.
    var blocked = Deque<LeaderQueue>()
    /// Queues to be looked at in a later tick, by that tick; and those whose tick has come.
    var timers: [Int: [QueueID]] = [:]
    var elapsed = Deque<QueueID>()
    /// Topics that this leader has not looked at yet. Some may be queues that it must watch.
    var unexamined: ArraySlice<UInt32> = []
    /// Exclusive queues whose connection has ended.
    var abandoned = Deque<(queue: LeaderQueue, cascades: [Cascade])>()
    /// Auto-delete exchanges that have lost a binding, and who waits for each.
    private(set) var unbound = Deque<QueueName>()
    private var cascadesOfUnbound: [QueueName: [Cascade]] = [:]

    mutating func add(unbound names: [QueueName], for cascades: [Cascade]) {
        for name in names {
            if cascadesOfUnbound[name] == nil { unbound.append(name) }
            let new = cascades.filter { $0 !== cascadesOfUnbound[name]?.last }
            new.begin()
            cascadesOfUnbound[name, default: []] += new
        }
    }

    /// The caller must end the cascades.
    mutating func takeUnbound() -> (name: QueueName, cascades: [Cascade]) {
        let name = unbound.removeFirst()
        return (name, cascadesOfUnbound.removeValue(forKey: name) ?? [])
    }

    /// Ends all cascades, because leadership has ended.
    func end() {
        for (_, cascades) in abandoned { cascades.end() }
        for name in unbound { cascadesOfUnbound[name]?.end() }
    }
}

extension QueueManager {
    /// Maximum number of the queue manager's own commands that wait for their commit. A follower may apply them in one
    /// turn.
    private static let maximumOwnCommands = 256

    func markDue(_ queue: LeaderQueue) {
        guard !queue.isDue else { return }
        queue.isDue = true
        agenda.due.append(queue)
    }

    /// Looks at the queue again, at the latest after this time. Ticks may come late, so a long wait is made in steps.
    func schedule(_ queue: LeaderQueue, afterMilliseconds wait: some BinaryInteger) {
        let tick = max(replica.tick(in: Int(min(wait, 80_000)) * 3 / 4), replica.ticks + 1)
        guard tick < queue.timer ?? .max else { return }
        queue.timer = tick
        agenda.timers[tick, default: []].append(queue.id)
    }

    var hasRoomInLog: Bool { ownCommands < Self.maximumOwnCommands && !replica.isCongested }

    /// Whether the queue manager may add work of its own to the log now. If not, `queue` is looked at again when it
    /// may.
    func mayWrite(for queue: LeaderQueue) -> Bool {
        if work.isSpent {
            markDue(queue)
        } else if hasRoomInLog {
            return true
        } else if !queue.isBlocked {
            queue.isBlocked = true
            agenda.blocked.append(queue)
        }
        return false
    }

    /// Whether `serveQueues` has something to do.
    var hasDueWork: Bool {
        !agenda.due.isEmpty || !agenda.elapsed.isEmpty || !agenda.unexamined.isEmpty || !agenda.abandoned.isEmpty
            || (!agenda.blocked.isEmpty || hasUnboundExchange) && hasRoomInLog
    }

    /// Whether an auto-delete exchange can be checked now. Before a sweep, that would pass over all ended bindings.
    private var hasUnboundExchange: Bool { !agenda.unbound.isEmpty && !hasUnsweptBindings }

    /// Looks once at each queue that is due, as far as the budget allows.
    func serveQueues() {
        let isJustConfirmed = commits.takeConfirmation()
        if isJustConfirmed {
            for queue in agenda.hungry {
                (queue.isHungry, queue.isConfirmed) = (false, true)
                markDue(queue)
            }
            agenda.hungry = []
        }
        guard isOpen, !work.isSpent else { return }
        admitWaitingWork()
        for _ in 0..<agenda.due.count {
            guard isOpen, !work.isSpent, let queue = agenda.due.popFirst() else { return }
            let isConfirmed = queue.isConfirmed || isJustConfirmed
            (queue.isDue, queue.isConfirmed) = (false, false)
            work.charge(Steps.queue)
            if queue.isGone { finishEnding(queue) } else { serve(queue, mayDeliver: isConfirmed || queue.owner != nil) }
        }
    }

    private func admitWaitingWork() {
        for _ in 0..<min(agenda.elapsed.count, QueueSchedule.portion) {
            let id = agenda.elapsed.removeFirst()
            work.charge(1)
            guard let queue = queues[id] ?? exclusive.ending[id], queue.timer ?? .max <= replica.ticks else {
                continue
            }
            queue.timer = nil
            markDue(queue)
        }
        for _ in 0..<min(agenda.abandoned.count, QueueSchedule.portion) where !work.isSpent {
            let (queue, cascades) = agenda.abandoned.removeFirst()
            end(exclusive: queue, for: cascades)
            cascades.end()
        }
        // Each of these lists leaves the larger part of the budget to `due`.
        var steps = replica.settings.stepsPerTurn / 8
        while steps > 0, let number = agenda.unexamined.popFirst() {
            let queue = queues[QueueID(number)] == nil ? restored(number) : nil
            let cost = queue.map { Steps.queue + Steps.decoding(bytes: $0.declaration.argumentBytes) } ?? 1
            work.charge(cost)
            steps -= cost
            if let queue, queue.needsWatching { add(queue) }
        }
        if agenda.unexamined.isEmpty { agenda.unexamined = [] }
        steps = replica.settings.stepsPerTurn / 8
        while steps > 0, hasUnboundExchange, hasRoomInLog {
            let (name, cascades) = agenda.takeUnbound()
            deleteIfUnbound(name, for: cascades)
            cascades.end()
            work.charge(Steps.request)
            steps -= Steps.command
        }
        guard !agenda.blocked.isEmpty, hasRoomInLog else { return }
        for _ in 0..<min(agenda.blocked.count, QueueSchedule.portion) {
            let queue = agenda.blocked.removeFirst()
            queue.isBlocked = false
            markDue(queue)
        }
    }
}
