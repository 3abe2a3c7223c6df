import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Runs all queues while this node leads. Sessions of clients call it, and never look at the broker's state themselves.
/// Each term has a new desk. `Queues.docc/Queues.md` explains how it works.
///
/// Nothing refers to the desk weakly: that would slow down its reference counting, which each frame needs.
package final class QueueManager: QueueService {
    /// Time after which work is tried again that could not be done, in milliseconds.
    static let retryMilliseconds = 100
    /// Time that consumers have to return after a change of leader, before their queues are deleted as unused.
    private static let gracePeriod = Duration.seconds(60)

    unowned let replica: Replica
    let leader: Leader
    let environment: QueueEnvironment
    /// False once leadership has ended. Requests are then refused, and other calls do nothing.
    package private(set) var isOpen = true
    /// Topics with a smaller number were created before this term.
    private let inheritedBelow: UInt32
    private let startedAt: Instant
    /// Last `arrivalTime` that the clocks of a majority have confirmed, and when.
    var knownTime: (milliseconds: Int64, at: Instant)

    private(set) var queues: [QueueID: LeaderQueue] = [:]
    private var queueOfName: [QueueName: LeaderQueue] = [:]
    /// Queue that was last found by its name. Most messages go where the last one went.
    private var recent: LeaderQueue?
    var exclusive = ExclusiveQueues()
    private var lastClient: QueueClient = 0
    /// Connections that have not ended.
    var clients: Set<QueueClient> = []
    var router: Router
    /// Names of queues and exchanges that a command in the log is about to create or delete.
    var changing: Set<QueueName> = []

    var open = PendingQueueUpdate()
    var commits = CommitOrder()
    /// Number of commands that the desk has proposed by itself, and that are not applied yet.
    var ownCommands = 0
    var agenda = QueueSchedule()
    var work: WorkBudget
    /// Topics that applied entries have changed since the last turn.
    private var changedTopics: [UInt32] = []
    private var isWorking = false
    var readAhead = ReadAhead()

    /// Counters of the queues that were deleted in this term, and of messages that have reached no queue.
    var otherCounters = QueueCounters()
    /// Dropped messages of all queues and exchanges in this term.
    package internal(set) var drops: [DropReason: UInt64] = [:]
    var notices = QueueNotices()
    /// Queues that have an alarm.
    var alarmed: [QueueID: LeaderQueue] = [:]

    init(_ replica: Replica, _ leader: Leader, _ environment: QueueEnvironment, time: Int64) {
        self.replica = replica
        self.leader = leader
        self.environment = environment
        inheritedBelow = replica.broker.directoryStamp.numbers
        startedAt = environment.clock.now
        knownTime = (time, startedAt)
        router = Router(maximumSteps: replica.settings.maximumRoutingSteps)
        work = WorkBudget(limit: replica.settings.stepsPerTurn)
        agenda.unexamined = replica.broker.queueCount > 0 ? replica.broker.topicNumbers[...] : []
    }

    var now: Instant { environment.clock.now }

    package var exclusiveCount: Int { exclusive.byName.count }
    /// Whether sessions must put their next frames off until the next turn of the event loop.
    package var isBusy: Bool { work.isSpent(.requests) }

    /// Whether the access rules let `user` write to a queue. The operator, whose name is empty, may write to all.
    func mayWrite(_ user: ByteString, to name: QueueName) -> Bool {
        user.isEmpty || environment.policy?.mayWrite(user, to: name) ?? true
    }

    package func newClient() -> QueueClient {
        lastClient += 1
        clients.insert(lastClient)
        return lastClient
    }

    // MARK: Finding queues

    func queue(named name: QueueName) -> LeaderQueue? {
        if let recent, recent.name == name { return recent }
        recent = queueOfName[name] ?? replica.broker.topicNumber(named: name.topicName).flatMap { queue(QueueID($0)) }
        return recent
    }

    /// Nil if the queue is deleted, or if the id is the number of an ordinary topic.
    func queue(_ id: QueueID) -> LeaderQueue? {
        if let recent, recent.id == id { return recent }
        if let known = queues[id] { return known }
        guard isOpen, let made = UInt32(exactly: id).flatMap(restored) else { return nil }
        work.charge(Steps.queue + Steps.decoding(bytes: made.declaration.argumentBytes))
        add(made)
        return made
    }

    /// Makes the leader's view of a queue that it has not used yet.
    func restored(_ number: UInt32) -> LeaderQueue? {
        guard let state = replica.broker.queue(ofTopic: number),
            let partition = replica.broker.partition(PartitionKey(queue: number))
        else { return nil }
        let dispatch = ReadyMessages(state, partition, term: replica.term)
        let queue = LeaderQueue(
            id: QueueID(number), state.declaration, owner: nil, dispatch, priorities: state.priorities, now: now)
        queue.marks = state.marks
        if number < inheritedBelow { queue.keptUntil = startedAt + Self.gracePeriod }
        return queue
    }

    func add(_ queue: LeaderQueue) {
        queues[queue.id] = queue
        (queueOfName[queue.name], recent) = (queue, nil)
        if queue.needsWatching { markDue(queue) }
    }

    /// Forgets a deleted queue, and tells its clients.
    func remove(_ queue: LeaderQueue) {
        guard !queue.isGone else { return }
        let waiting = queue.owner == nil ? queue.deadLetterCount : 0
        let unsettled = queue.dispatch.ready.count + Int64(queue.held) + queue.unstable
        countDrop(.deleted, in: queue, count: unsettled + waiting)
        queue.isGone = true
        (queues[queue.id], recent) = (nil, nil)
        alarmed[queue.id] = nil
        router.deleting.remove(queue.id)
        if queueOfName[queue.name] === queue { queueOfName[queue.name] = nil }
        dropWindows(of: queue)
        queue.reader.state = .idle
        releaseSlot(of: queue)
        otherCounters += queue.traffic.counters
        let consumers = queue.consumers.all
        work.charge(Steps.queue + Steps.message * consumers.count)
        queue.consumers = ConsumerRing(hasSingleActive: false)
        for consumer in consumers { consumer.onQueueDeleted() }
        queue.refuseClients(QueueError(missing: "queue", queue.name))
    }

    /// Takes over what was applied to the queue.
    func refresh(_ queue: LeaderQueue) {
        guard let key = queue.key, let state = replica.broker.queue(ofTopic: key.topic),
            let partition = replica.broker.partition(key)
        else { return }
        let end = queue.dispatch.end
        let deleted = queue.dispatch.update(state, partition)
        queue.unstable = max(partition.endOffset - queue.dispatch.end, 0)
        countDrop(.purged, in: queue, count: deleted)
        if deleted > 0 { queue.promised = OffsetRanges() }
        if let failing = queue.failing, failing < partition.logStartOffset { queue.failing = nil }
        promise(from: end, in: queue)
    }

    // MARK: Events

    package func renewBudget() -> TurnWork { work.renew() }
    package func flush() { propose(isLast: true) }

    package func tick() {
        if let ids = agenda.timers.removeValue(forKey: replica.ticks) { agenda.elapsed.append(contentsOf: ids) }
        commits.mayAskMajority = true
        router.sweep(limit: Replica.bindingsSweptPerTick)
        if readAhead.readers.count > 2 * queues.count { readAhead.readers.removeAll(where: \.isGone) }
        for notice in notices.take(now: now) { environment.onNotice?(notice) }
    }

    /// Looks at a queue whose messages a Kafka client is about to delete, so that they are counted as dropped.
    package func willPropose(_ command: Command) {
        switch command {
        case .topics(.delete(let number)): queue(QueueID(number)).map(refresh)
        case .records(.delete(let key, _)): queue(QueueID(key.topic)).map(refresh)
        default: break
        }
    }

    package func onApplied(_ changes: BrokerChanges) {
        if !queues.isEmpty { changedTopics += changes.changedTopics }
    }

    /// Answers clients, delivers messages and proposes the entry of this turn of the event loop.
    package func endTurn() {
        guard !isWorking else { return }
        isWorking = true
        defer { (isWorking, work.account) = (false, .requests) }
        repeat {
            work.account = .answers
            noteChanges()
            answerWaits()
            work.account = .queues
            serveQueues()
            propose()
        } while isOpen && (hasDueWork && !work.isSpent(.queues) || commits.hasNews && !work.isSpent(.answers))
    }

    private func noteChanges() {
        if changedTopics.isEmpty { return }
        let numbers = changedTopics
        changedTopics = []
        for number in numbers {
            guard let queue = queues[QueueID(number)] else { continue }
            if replica.broker.hasTopic(number) { markDue(queue) } else { remove(queue) }
        }
    }

    /// Ends the desk with this node's leadership. With `answers`, waiting clients are told.
    package func close(answers: Bool) {
        (isOpen, recent) = (false, nil)
        var last = commits
        let unfinished = agenda
        var asked: [LeaderQueue] = []
        for queue in queues.values {
            if queue.hasWaitingClients { asked.append(queue) }
            queue.consumers = ConsumerRing(hasSingleActive: false)
        }
        for (_, queue) in exclusive.byName { countDrop(.deleted, in: queue, count: Int64(queue.reader.own.count)) }
        (queues, queueOfName, alarmed, exclusive, agenda) = ([:], [:], [:], ExclusiveQueues(), QueueSchedule())
        (open, commits, readAhead, router) = (PendingQueueUpdate(), CommitOrder(), ReadAhead(), Router(maximumSteps: 0))
        guard answers else { return asked.forEach { ($0.requests, $0.operations) = ([], []) } }
        for notice in notices.take(now: nil) { environment.onNotice?(notice) }
        last.end()
        unfinished.end()
        for queue in asked.sorted(by: { $0.id < $1.id }) { queue.refuseClients(.notLeading) }
    }
}
