import Broker
import Bytes
import Ports

/// Runs all queues while this node leads. Sessions of clients call it, and never look at the broker's state themselves.
/// Each term has a new desk. `Node.docc/Queues.md` explains how it works.
package final class QueueDesk {
    /// Time after which work is tried again that could not be done, in milliseconds.
    static let retryMilliseconds = 100
    /// Most copies of dead letters that are routed in one tick.
    private static let movesPerTick = 1_024
    /// Number of topics that a new leader looks at in each tick, to find the queues that it must watch.
    private static let topicsPerTick = 2_000
    /// Time that consumers have to return after a change of leader, before their queues are deleted as unused.
    private static let graceNanoseconds: UInt64 = 60_000_000_000

    unowned let replica: Replica
    let entropy: any Entropy
    /// False once leadership has ended. Requests are then refused, and other calls do nothing.
    package private(set) var isOpen = true
    /// Topics with a smaller number were created before this term. `startedAt` is in monotonic nanoseconds.
    private let inheritedBelow: UInt32
    private let startedAt: UInt64
    /// Last `arrivalTime` that the clocks of a majority have confirmed, and when, in monotonic nanoseconds.
    var knownTime: (milliseconds: Int64, at: UInt64)

    private(set) var queues: [QueueID: LiveQueue] = [:]
    private var queueOfName: [QueueName: LiveQueue] = [:]
    /// Exclusive queues of each connection that has some.
    var exclusiveQueues: [QueueClient: [QueueID: LiveQueue]] = [:]
    var nextExclusiveID = LiveQueue.firstExclusiveID
    package internal(set) var exclusiveCount = 0
    /// Memory for the messages of all exclusive queues, in bytes.
    var exclusiveBytes = 0
    private var lastClient: QueueClient = 0
    /// Connections that have not ended.
    var clients: Set<QueueClient> = []
    var router = Router()
    /// Names of queues and exchanges that a command in the log is about to create or delete.
    var changing: Set<QueueName> = []

    var open = OpenDelivery()
    var commits = CommitOrder()
    /// Queues to be looked at in this turn of the event loop.
    private var due: [LiveQueue] = []
    /// Queues whose deliveries wait until a majority has confirmed that this node leads.
    var hungry: [LiveQueue] = []
    /// Queues whose dead letters wait for the next tick, and the rest of `movesPerTick` in this one.
    var movers = Deque<LiveQueue>()
    var movesLeft = movesPerTick
    /// Queues to be looked at in a later tick, by that tick.
    private var timers: [Int: [QueueID]] = [:]
    private var unexamined: ArraySlice<UInt32>
    private var changes = BrokerChanges()
    private var isWorking = false

    /// Queues that may have messages from the log in memory, in the order in which they first got some.
    var readers = Deque<LiveQueue>()
    var windowBytes = 0
    /// Counters of the queues that were deleted in this term.
    var deletedCounters = QueueCounters()

    init(_ replica: Replica, entropy: any Entropy, time: Int64) {
        self.replica = replica
        self.entropy = entropy
        inheritedBelow = replica.broker.directoryStamp.numbers
        startedAt = replica.clock.monotonicNanoseconds
        knownTime = (time, startedAt)
        unexamined = replica.broker.queueCount > 0 ? replica.broker.topicNumbers[...] : []
    }

    var now: UInt64 { replica.clock.monotonicNanoseconds }

    package func newClient() -> QueueClient {
        lastClient += 1
        clients.insert(lastClient)
        return lastClient
    }

    // MARK: Finding queues

    func queue(named name: QueueName) -> LiveQueue? {
        queueOfName[name] ?? replica.broker.topicNumber(named: name.topicName).flatMap { queue(QueueID($0)) }
    }

    /// Nil if the queue is deleted, or if the id is the number of an ordinary topic.
    func queue(_ id: QueueID) -> LiveQueue? {
        if let known = queues[id] { return known }
        guard isOpen, let made = UInt32(exactly: id).flatMap(restored) else { return nil }
        add(made)
        return made
    }

    /// Makes the leader's view of a queue that it has not used yet.
    func restored(_ number: UInt32) -> LiveQueue? {
        guard let state = replica.broker.queue(ofTopic: number),
            let partition = replica.broker.partition(PartitionKey(queue: number))
        else { return nil }
        let dispatch = Dispatch(state, partition, term: replica.term)
        let queue = LiveQueue(id: QueueID(number), state.declaration, owner: nil, dispatch, now: now)
        queue.marks = state.marks
        if number < inheritedBelow { queue.keptUntil = startedAt + Self.graceNanoseconds }
        return queue
    }

    func add(_ queue: LiveQueue) {
        queues[queue.id] = queue
        queueOfName[queue.name] = queue
        if queue.needsWatching { markDue(queue) }
    }

    /// Forgets a deleted queue, and tells its clients.
    func remove(_ queue: LiveQueue) {
        guard !queue.isGone else { return }
        queue.isGone = true
        queues[queue.id] = nil
        if queueOfName[queue.name] === queue { queueOfName[queue.name] = nil }
        dropWindows(of: queue)
        deletedCounters += queue.traffic.counters
        let consumers = queue.consumers.all
        queue.consumers = ConsumerRing(hasSingleActive: false)
        for consumer in consumers { consumer.queueDeleted() }
        for request in queue.requests.takeAll() { request.refuse(QueueRefusal(missing: "queue", queue.name)) }
    }

    /// Takes over what was applied to the queue.
    func refresh(_ queue: LiveQueue) {
        guard let key = queue.key, let state = replica.broker.queue(ofTopic: key.topic),
            let partition = replica.broker.partition(key)
        else { return }
        queue.dispatch.update(state, partition)
    }

    // MARK: Scheduling

    func markDue(_ queue: LiveQueue) {
        guard !queue.isDue else { return }
        queue.isDue = true
        due.append(queue)
    }

    /// Looks at the queue again, at the latest after this time. Ticks may come late, so a long wait is made in steps.
    func schedule(_ queue: LiveQueue, afterMilliseconds wait: some BinaryInteger) {
        let tick = max(replica.tick(in: Int(min(wait, 80_000)) * 3 / 4), replica.ticks + 1)
        guard tick < queue.timer ?? .max else { return }
        queue.timer = tick
        timers[tick, default: []].append(queue.id)
    }

    // MARK: Events

    func tick() {
        for id in timers.removeValue(forKey: replica.ticks) ?? [] {
            guard let queue = queues[id], queue.timer == replica.ticks else { continue }
            queue.timer = nil
            markDue(queue)
        }
        for number in unexamined.prefix(Self.topicsPerTick) where queues[QueueID(number)] == nil {
            if let queue = restored(number), queue.needsWatching { add(queue) }
        }
        unexamined = unexamined.dropFirst(Self.topicsPerTick)
        commits.mayAskMajority = true
        movesLeft = Self.movesPerTick
        if readers.count > 2 * queues.count { readers.removeAll(where: \.isGone) }
    }

    func onApplied(_ changes: BrokerChanges) {
        if !queues.isEmpty { self.changes.merge(changes) }
    }

    /// Answers clients, delivers messages and proposes the entry of this turn of the event loop.
    func endTurn() {
        guard !isWorking else { return }
        isWorking = true
        defer { isWorking = false }
        noteChanges()
        resumeMoves()
        repeat {
            noteChanges()
            answerWaits()
            serveQueues()
            propose()
        } while isOpen && (!due.isEmpty || commits.hasNews)
    }

    private func noteChanges() {
        if changes.isEmpty { return }
        let ids = changes.changedPartitions?.map { QueueID($0.topic) } ?? queues.keys.sorted()
        changes = BrokerChanges()
        for id in ids {
            guard let queue = queues[id], let key = queue.key else { continue }
            if replica.broker.hasTopic(key.topic) { markDue(queue) } else { remove(queue) }
        }
    }

    private func serveQueues() {
        let isConfirmed = commits.takeConfirmation()
        if isConfirmed {
            for queue in hungry {
                queue.isHungry = false
                markDue(queue)
            }
            hungry = []
        }
        let list = due
        due = []
        for queue in list {
            queue.isDue = false
            if isOpen, !queue.isGone { serve(queue, mayDeliver: isConfirmed || queue.owner != nil) }
        }
    }

    /// Ends the desk with this node's leadership. With `answers`, waiting clients are told.
    func close(answers: Bool) {
        isOpen = false
        var last = commits
        let requests = queues.sorted { $0.key < $1.key }.flatMap { $0.value.requests.takeAll() }
        for queue in queues.values { queue.consumers = ConsumerRing(hasSingleActive: false) }
        (queues, queueOfName, exclusiveQueues, due, hungry, timers) = ([:], [:], [:], [], [], [:])
        (open, commits, readers, router) = (OpenDelivery(), CommitOrder(), Deque(), Router())
        guard answers else { return }
        last.end()
        for request in requests { request.refuse(.notLeading) }
    }
}
