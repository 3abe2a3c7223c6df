import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Runs all queues while this node leads. Sessions of clients call it, and never look at the broker's state themselves.
/// Each term has a new manager. `Queues.docc/Queues.md` explains how it works.
///
/// The manager owns the components that hold the state. Each component knows only those declared before it here. The
/// extensions of the manager check the requests of clients, and pass them on to the components.
///
/// Do not refer to the manager weakly: that would slow down its reference counting, which runs for each frame.
package final class QueueManager: QueueService {
    let context: QueueContext
    let scheduler: QueueScheduler
    let monitor: QueueMonitor
    let reader: MessageReader
    let log: QueueLog
    let registry: QueueRegistry
    let lifecycle: QueueLifecycle
    let hostRemover: VirtualHostRemover
    private let importer = ImportRunner()
    let router: MessageRouter
    let writer: MessageWriter
    let lists: PendingListMover
    let spares: SpareKeeper
    let deadLetters: DeadLetterMover
    let dispatcher: Dispatcher
    let streams: StreamDispatcher
    let pending: PendingMover
    let delays: DelayScheduler
    package let halfMessages: HalfMessageStore
    let checker: HalfMessageChecker
    let orphans: OrphanSweeper
    package let subscriptions: SubscriptionManager
    private var isInEndTurn = false
    private var hasAdoptedHosts = false

    init(replica: Replica, leader: Leader, environment: QueueEnvironment) {
        context = QueueContext(replica: replica, leader: leader, environment: environment)
        scheduler = QueueScheduler(context)
        monitor = QueueMonitor(context)
        reader = MessageReader(context, scheduler)
        log = QueueLog(context: context, scheduler: scheduler, monitor: monitor)
        registry = QueueRegistry(context: context, scheduler: scheduler, monitor: monitor, reader: reader, log: log)
        let scanner = QueueScanner(context: context, scheduler: scheduler, reader: reader, log: log)
        lifecycle = QueueLifecycle(context: context, scheduler: scheduler, registry: registry, log: log)
        hostRemover = VirtualHostRemover(
            context: context, scheduler: scheduler, registry: registry, log: log, lifecycle: lifecycle)
        router = MessageRouter(context, registry)
        writer = MessageWriter(context: context, registry: registry, log: log, scanner: scanner)
        let mover = Mover(
            context: context, scheduler: scheduler, monitor: monitor, registry: registry, reader: reader, log: log,
            lifecycle: lifecycle, router: router, writer: writer)
        lists = PendingListMover(mover)
        spares = SpareKeeper(mover)
        pending = PendingMover(mover, DelayedExchanges(mover: mover, lists: lists, spares: spares))
        deadLetters = DeadLetterMover(mover, pending: pending, lists: lists, spares: spares)
        dispatcher = Dispatcher(
            context: context, scheduler: scheduler, monitor: monitor, registry: registry, reader: reader, log: log,
            scanner: scanner, lifecycle: lifecycle, deadLetters: deadLetters,
            transfers: TransferMover(mover: mover, pending: pending, spares: spares))
        streams = StreamDispatcher(context: context, scheduler: scheduler, registry: registry, reader: reader, log: log)
        delays = DelayScheduler(context: context, mover: pending)
        halfMessages = HalfMessageStore(context: context, log: log, mover: pending)
        checker = HalfMessageChecker(context: context, log: log, mover: pending, store: halfMessages)
        orphans = OrphanSweeper(context: context, mover: pending, delays: delays, store: halfMessages)
        subscriptions = SubscriptionManager(mover)
    }

    /// False once leadership has ended. The manager then refuses requests, and ignores all other calls.
    package var isOpen: Bool { context.isOpen }
    /// Whether sessions must defer their next operations until the next turn of the event loop.
    package var isBusy: Bool { context.budget.isSpent(.requests) }
    /// Work that sessions have done in this turn of the event loop, in steps.
    package var requestSteps: Int { context.budget.steps(of: .requests) }

    /// Calls `done` with true when all changes so far are committed, and a majority has confirmed this leader since the
    /// call. `done` gets false if leadership ends first. Callbacks run in order, at the end of a turn of the event
    /// loop.
    package func whenStored(_ done: @escaping (Bool) -> Void) { log.whenStored(done) }

    // MARK: QueueService

    package var openBytes: Int { log.unproposedBytes }

    /// Whether the queue has room for a Kafka producer's next batch. That batch may then exceed the length limit.
    /// Records of open transactions count only for transactional batches, because they may never become messages.
    package func takesRecords(at key: PartitionKey, isTransactional: Bool) -> Bool {
        guard let queue = registry.queue(QueueID(key.topic)), let applied = context.broker.partition(key)?.endOffset
        else { return true }
        let proposed = (context.proposedEndOffset(of: key) ?? applied) - applied
        var count = 1 + Int(max(proposed - queue.uncommitted.count, 0))
        var hasTooManyGaps = false
        if isTransactional, queue.settings.hasLengthLimit, let state = context.broker.queue(ofTopic: key.topic) {
            hasTooManyGaps = state.hasTooManyGaps
            count += Int(state.transactions.openCount)
        }
        if !hasTooManyGaps, writer.hasCapacity(in: queue, for: count, bytes: 1) { return true }
        countRefusal(by: queue)
        return false
    }

    package func prepareRetention(at key: PartitionKey, before offset: Int64) -> Int64 {
        subscriptions.prepareRetention(at: key, before: offset)
    }

    package func limitSpareMessages(of queues: [SpareQueue], to room: Int64) { spares.limit(queues, to: room) }

    package func tick() {
        scheduler.tick()
        log.tick()
        reader.prune(queueCount: registry.loaded.count)
        monitor.tick()
        subscriptions.tick()
        guard !context.broker.internalQueues.isEmpty else { return }
        delays.isDue = true
        halfMessages.isDue = true
        orphans.isDue = true
        halfMessages.meter.isDue = context.diskQuotas.isShort
        checker.tick()
    }

    package func renewBudget() -> TurnWork { context.budget.renew() }
    package func flush() { log.proposeEntries(flushes: true) }

    package func onApplied(_ changes: BrokerChanges) {
        registry.onApplied(changes)
        subscriptions.onApplied(changes)
        delays.onApplied(changes)
        if changes.parts.contains(.topics) { orphans.needsSweep = true }
    }

    /// Loads a queue whose messages a Kafka client is about to delete, so that the operator's log names them.
    package func willPropose(_ command: Command) {
        switch command {
        case .topics(.delete(let number)): registry.queue(QueueID(number)).map(registry.refresh)
        case .records(.delete(let key, _)): registry.queue(QueueID(key.topic)).map(registry.refresh)
        default: break
        }
    }

    package func endTurn() {
        guard !isInEndTurn else { return }
        isInEndTurn = true
        defer {
            isInEndTurn = false
            context.budget.kind = .requests
        }
        if !hasAdoptedHosts, context.settings.storesVirtualHosts {
            hasAdoptedHosts = true
            adoptVirtualHosts()
        }
        if isIdle { return }
        repeat {
            context.budget.kind = .replies
            registry.processChanges()
            log.replyToClients()
            context.budget.kind = .queues
            serveQueues()
            log.proposeEntries()
        } while isOpen && canContinue
    }

    /// Whether a pass of `endTurn` would do nothing. Each step of that pass has its condition here.
    private var isIdle: Bool {
        log.isIdle && !registry.hasChanges && !hasQueueWork && !hasPendingWork && !halfMessages.meter.isDue
            && !isImporting
    }

    private var hasQueueWork: Bool {
        scheduler.hasWork || registry.hasUnexaminedTopics || lifecycle.hasWork || hostRemover.hasWork
            || subscriptions.hasWork || spares.hasWork
    }

    /// Whether the messages in internal queues need work.
    private var hasPendingWork: Bool {
        halfMessages.isDue || checker.isDue || delays.isDue || orphans.isDue || pending.retries.isDue
    }

    /// Whether work is left for which this turn has budget.
    private var canContinue: Bool {
        let hasWork = hasQueueWork || hasPendingWork && !context.replica.isCongested
        return hasWork && !context.budget.isSpent(.queues) || log.hasResults && !context.budget.isSpent(.replies)
    }

    /// Serves each due queue once, as far as the work budget allows.
    private func serveQueues() {
        let isJustConfirmed = log.takeConfirmation()
        if isJustConfirmed { scheduler.onLeadershipConfirmed() }
        guard isOpen, !context.isBudgetSpent else { return }
        scheduler.admitElapsed { registry.loaded[$0] }
        // Background work leaves the larger part of the budget to the queues that are due.
        registry.examineTopics(steps: context.settings.replication.stepsPerTurn / 8)
        lifecycle.deleteUnboundExchanges(steps: context.settings.replication.stepsPerTurn / 8)
        hostRemover.serve(steps: context.settings.replication.stepsPerTurn / 8)
        importer.serve(self)
        spares.serve()
        if halfMessages.isDue { halfMessages.serve() }
        if checker.isDue { checker.serve() }
        if delays.isDue { delays.serve() }
        if orphans.isDue { orphans.serve() }
        if pending.retries.isDue { pending.retries.serve(pending) }
        if halfMessages.meter.isDue { halfMessages.meter.serve(halfMessages.allQueues) }
        if subscriptions.hasWork { subscriptions.serve() }
        scheduler.admitBlocked()
        for _ in 0..<scheduler.dueCount {
            guard isOpen, !context.isBudgetSpent, let (queue, isConfirmed) = scheduler.takeDue() else { return }
            context.charge(Steps.queue)
            guard queue.pendingList.target == nil else {
                lists.serve(queue)
                continue
            }
            guard !queue.settings.isStream else {
                streams.serve(queue, mayDeliver: isConfirmed || isJustConfirmed)
                registry.loaded[queue.id].map(monitor.updateAlarm)
                continue
            }
            dispatcher.serve(queue, mayDeliver: isConfirmed || isJustConfirmed)
            lists.wakeList(of: queue)
        }
    }

    package func close(notifiesWaiters: Bool) {
        context.close()
        // All components clear their state before the first reply, because a client's callback may call the manager
        // again.
        var commits = log.close()
        let cascades = lifecycle.close()
        let awaited = registry.close()
        let halfRequests = halfMessages.close()
        let hostRequests = hostRemover.close()
        let failSubscribers = subscriptions.close()
        delays.close()
        scheduler.close()
        reader.close()
        monitor.close()
        guard notifiesWaiters else {
            return awaited.forEach {
                $0.waiters.requests = []
                $0.waiters.operations = []
            }
        }
        monitor.reportLogEvents(now: nil)
        commits.end()
        cascades.end()
        failSubscribers()
        for fail in halfRequests { fail(.notLeading) }
        for reply in hostRequests { reply(.failure(.notLeading)) }
        for queue in awaited { queue.failWaiters(.notLeading) }
    }
}

extension QueueEnvironment: QueueServiceFactory {
    package func makeService(_ replica: Replica, _ leader: Leader) -> any QueueService {
        QueueManager(replica: replica, leader: leader, environment: self)
    }
}

extension Leader {
    /// The manager of the queues. Nil once the term is over.
    package var queues: QueueManager? { queueService as? QueueManager }
}
