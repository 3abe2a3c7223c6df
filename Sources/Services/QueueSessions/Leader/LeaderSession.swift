import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues

/// The leader's side of a `QueueSession`. It carries out a client's publishes, acks and requests in order, and tells
/// the client's node when they are committed. It serves one attachment. While that node is unreachable, it only keeps
/// the client's unacked messages and consumers.
final class LeaderSession {
    enum Progress {
        case idle
        /// The session's quantum, or the budget of this turn of the event loop, is spent.
        case outOfBudget
        /// The next publish waits for the log, disk space, a rate quota, an internal queue, or a Kafka transaction.
        case stalled
    }

    /// Result of an attempt to take one message from a batch.
    private enum Attempt {
        case taken
        /// The message stays in the batch until `serve` is called again.
        case stalled
        /// The message stays in the batch, because its queue is over a disk quota. The next attempt blocks the session.
        case retry
    }

    private struct Entry {
        var number: UInt64
        let channel: UInt64
        var operation: ChannelOperation
    }

    /// A message that may be a duplicate: an open Kafka transaction has a record with the same id. It waits for the
    /// commit or abort until `deadline`. This is a class, because each test of a large optional struct copies it.
    private final class Undecided {
        let message: Publication
        let deadline: Instant

        init(_ message: Publication, until deadline: Instant) {
            self.message = message
            self.deadline = deadline
        }
    }

    /// Maximum size of the operations that wait, in bytes. A node that keeps to its own limits stays below it.
    private static let maximumInboxBytes = 256 << 20
    /// Time for which the publishes of a closed connection may wait for a rate quota or for the log.
    private static let lingerTime = Duration.seconds(30)

    let id: QueueClient
    let manager: QueueManager
    let origin: NodeSessions
    /// The attachment, without its channels.
    let identity: Attachment
    let cascades = SessionCascades()
    let publisher: SessionPublisher
    private let flow = WriteFlow()
    /// Whether the session is restored, and still reaches its node.
    private(set) var isAttached = false
    /// Whether the session is in the replicated state, or in the log on its way there.
    private(set) var isStored: Bool = false
    /// Value of `SessionState.hasClaims`, including a change that is not applied yet.
    var hasClaims = false
    /// Value of `lastHeard` of the `LeaderSession` that this one replaces; zero if this leader had none for the client.
    var heardBefore = Instant.zero
    /// Whether the leader ends the session, because its node is unreachable or has restarted.
    var hasExpired = false
    private var channels: [UInt64: LeaderChannel] = [:]
    private var inbox = Deque<(entry: Entry, size: Int)>()
    private var inboxBytes = 0
    /// Whether the session is in a list of those with operations to carry out.
    var isListed = false
    /// Value of `QueueManager.requestSteps` at which the current call of `serve` ends.
    private var quantumEnd = 0
    /// Whether the next publish waits for disk space. Other channels' settlements pass it, and free space.
    private var isBlocked = false
    /// Channels whose settlements must not overtake while `isBlocked`, mostly because their own publish is waiting.
    private var blockedChannels: Set<UInt64> = []
    var allowance = ResultAllowance()
    /// Topic number of the queue for whose disk quota the next publish waits.
    private var awaitedQueue: UInt32?
    /// Message of the next operation, if it waits for a Kafka transaction.
    private var undecided: Undecided?
    private var waitBudget = TransactionWaitBudget()
    /// Time at which the connection's end has arrived; nil while the connection is open.
    private(set) var closingSince: Instant?
    /// The last message that the client has fetched, until it settles any.
    var fetched: CopyWatch.Original? { willSet { if let fetched { server.copies.forget(fetched) } } }
    /// Last operation that is carried out, if no report covers it yet.
    private var unreported: UInt64?
    private var outcomes: [OperationOutcome] = []
    /// Whether an operation that no report covers yet may have changed the log.
    private var hasUnreportedWrites: Bool = false
    /// Whether the client has rejected a message since its last `get`, which must then see the dead letter.
    private var hasRejected: Bool = false
    /// Number of reports that wait for a commit.
    private var waitingReports: Int = 0
    /// Whether the client waits for the next report. Other reports wait for a tick, so that acks share log entries.
    private var isReportUrgent = false
    private var isReportScheduled = false
    /// The latest wait for `min.insync.replicas` nodes, and the number of reports and responses that it still holds
    /// back.
    private var copying: (wait: CopyWait, count: Int)?
    /// See `SessionCommand.maximumFetchedBytes`.
    var fetchedBytes = 0
    var output: SessionOutput = SessionOutput()

    init(id: QueueClient, _ attachment: Attachment, _ manager: QueueManager, over origin: NodeSessions) {
        self.id = id
        self.manager = manager
        self.origin = origin
        var identity = attachment
        identity.channels = []
        self.identity = identity
        publisher = SessionPublisher(
            identity, manager, node: origin.server.node, authorizer: origin.server.authorizer,
            metrics: origin.server.metrics)
    }

    var server: SessionServer { origin.server }
    var user: Principal { identity.client.principal }
    var isLockedOut: Bool { publisher.permissions.isLockedOut }
    /// Time of the client's last sign of life. If it had disconnected before this attachment, that is `heardBefore`.
    var lastHeard: Instant { identity.isClosing ? heardBefore : origin.pipe.lastHeard }
    /// Value of `lastHeard` if the client has gone while its node was out of reach; otherwise nil.
    var absentSince: Instant? { hasExpired || identity.isClosing ? lastHeard : nil }
    var sortedChannels: [LeaderChannel] { channels.values.sorted { $0.id < $1.id } }

    private func channel(_ id: UInt64) -> LeaderChannel {
        if let known = channels[id] { return known }
        let channel = LeaderChannel(id: id, of: self)
        channels[id] = channel
        return channel
    }

    // MARK: Starting and ending

    /// `copies` is the number of nodes that have the session's earlier operations, if one of them needs to know that.
    func restore(_ reported: [Attachment.Channel], _ state: SessionState?, copies: Int, accessIndex: UInt64) {
        guard !isAttached else { fatalError("session \(id) is restored twice for one attachment") }
        isAttached = true
        isStored = state != nil
        hasClaims = state?.hasClaims == true
        let results = resolve(state?.outcomes ?? [], copies: copies)
        send(.attached(lastOperation: state?.lastOperation ?? 0, results, accessIndex: accessIndex))
        for known in reported where channels[known.id] == nil { channel(known.id).restore(known) }
        manager.onRestored(id)
    }

    /// Stops all work, because the pipe to the node has ended. The node sends the pending operations again.
    func detach() {
        isAttached = false
        inbox = []
        output.blockedConsumers = BlockedConsumers()
        undecided = nil
        fetched = nil
        for channel in channels.values { channel.rollBack() }
        cascades.dropWaiters()
    }

    /// Detaches the session, and passes each channel to `end`.
    func end(_ end: (LeaderChannel) -> Void) {
        detach()
        sortedChannels.forEach(end)
        channels = [:]
    }

    // MARK: Input

    func enqueue(_ operation: ChannelOperation, number: UInt64, channel: UInt64) {
        let entry = Entry(number: number, channel: channel, operation: operation)
        let size = operation.size
        guard number <= Int64.max, inboxBytes < Self.maximumInboxBytes else { return origin.pipe.close() }
        if isBlocked, overtake(entry) { return }
        if case .request(.close) = operation { closingSince = server.node.clock.now }
        inbox.append((entry, size))
        inboxBytes += size
        server.list(self)
    }

    /// Carries out a settlement ahead of blocked publishes. Returns false if the operation must wait.
    private func overtake(_ entry: Entry) -> Bool {
        if entry.operation.hasOutcome || channels[entry.channel]?.ignoresSettlements == true {
            blockedChannels.insert(entry.channel)
        }
        guard case .settle(let settlements) = entry.operation, !blockedChannels.contains(entry.channel) else {
            return false
        }
        settle(settlements, on: entry.channel)
        manager.whenStored { [self] in if $0 { send(.settled(number: entry.number)) } }
        return true
    }

    private func setBlocked(_ value: Bool, on channel: LeaderChannel) {
        guard value != isBlocked else { return }
        blockedChannels = value ? [channel.id] : []
        isBlocked = value
        send(.blocked(value))
        guard value else { return }
        for item in inbox.takeAll() {
            if overtake(item.entry) { inboxBytes -= item.size } else { inbox.append(item) }
        }
    }

    private var mustYield: Bool { manager.isBusy || manager.requestSteps >= quantumEnd }

    /// Carries out the pending operations, for about `quantum` steps.
    func serve(quantum: Int) -> Progress {
        quantumEnd = manager.requestSteps + quantum
        defer { if isReportUrgent { report() } else { scheduleReport() } }
        while case (var entry, let size)? = inbox.popFirst() {
            let progress = mustYield ? .outOfBudget : perform(&entry)
            guard progress == .idle else {
                inbox.prepend((entry, size))
                return progress
            }
            inboxBytes -= size
        }
        guard inboxBytes == 0 || !isAttached else {
            fatalError("session \(id) has \(inboxBytes) bytes in no operation")
        }
        return .idle
    }

    private func perform(_ entry: inout Entry) -> Progress {
        manager.charge(items: 1)
        if !isStored, entry.operation.needsStoredSession {
            manager.change(id, .open(node: origin.pipe.peer.rawValue))
            isStored = true
        }
        if mayWrite(entry) { hasUnreportedWrites = true }
        switch entry.operation {
        case .publish(var batch):
            defer { entry.operation = .publish(batch) }
            return take(&batch, from: &entry.number, on: channel(entry.channel), isStaged: false)
        case .stage(var batch):
            defer { entry.operation = .stage(batch) }
            return take(&batch, from: &entry.number, on: channel(entry.channel), isStaged: true)
        case .commit(let settlements, let isFromSpool):
            let channel = channel(entry.channel)
            let rules: any CommitRules = isFromSpool ? SpoolRules() : ApplicationRules()
            do {
                if !channel.hasFailed, try !commit(settlements, on: channel, number: entry.number, rules) {
                    return .stalled
                }
            } catch {
                fail(channel, at: entry.number, error)
            }
        case .rollBack: channels[entry.channel]?.rollBack()
        case .settle(let settlements): settle(settlements, on: entry.channel)
        case .resettle(let settlements, let refusal): channels[entry.channel]?.resettle(settlements, refusal: refusal)
        case .limitChannel(let count): channel(entry.channel).limit(to: count)
        case .limitConsumers(let count): channels[entry.channel]?.limitConsumers(to: count)
        case .close(let lastTag, let hasFailed):
            // After a failed or refused publish, the channel ignores acks. Until the node learns of that, it still
            // claims those messages, so they must not be requeued yet. The node then sends `close` again.
            guard hasFailed || channels[entry.channel]?.ignoresSettlements != true else { break }
            channels.removeValue(forKey: entry.channel)?.close(lastSeenTag: lastTag)
        case .request(let request):
            if isReportUrgent || request == .sync || request == .close { report() }
            let channel = request.takesMessages ? channel(entry.channel) : channels[entry.channel]
            let run = SessionRequest(request, number: entry.number, of: self, channel, id: entry.channel).run
            if case .get = request, exchange(&hasRejected, with: false) {
                manager.whenStored { if $0 { run() } }
            } else {
                run()
            }
            return .idle
        }
        unreported = entry.number
        return .idle
    }

    private func settle(_ settlements: [Settlement], on channel: UInt64) {
        channels[channel]?.settle(settlements)
        hasUnreportedWrites = true
        if settlements.contains(where: { $0.disposition == .reject || $0.disposition == .fail }) { hasRejected = true }
    }

    /// Requests wait for their own writes.
    private func mayWrite(_ entry: Entry) -> Bool {
        switch entry.operation {
        case .publish, .stage, .commit, .settle, .resettle: true
        case .close: channels[entry.channel]?.hasClaims == true
        case .rollBack, .limitChannel, .limitConsumers, .request: false
        }
    }

    // MARK: Publishing

    /// Commits a channel's transaction. Returns false if that must wait.
    private func commit(
        _ settlements: [Settlement], on channel: LeaderChannel, number: UInt64, _ rules: any CommitRules
    )
        throws(QueueError) -> Bool
    {
        rules.prepare(channel)
        if awaitedQueue == nil { awaitedQueue = channel.awaitedQueue(rules.assurance) }
        let mayUseReserve = rules.assurance == .transaction
        if channel.hasStagedMessages,
            try !requestWrite(of: channel.stagedBytes, on: channel, mayUseReserve: mayUseReserve)
        {
            return false
        }
        // The awaited queue has room again, but another may have none.
        if channel.awaitedQueue(rules.assurance) != nil || rules.mustWait(channel) { return false }
        guard let spares = channel.spareCopies() else { return false }
        if let message = channel.undecidedMessage(), startTransactionWait(for: message) { return false }
        allowance.onPublished(bytes: channel.stagedBytes)
        record(number, try channel.commit(settlements, rules, spares: spares))
        return true
    }

    /// Publishes the messages of a batch, or stages them for an AMQP transaction. `number` is the operation number of
    /// the first message. If message 7 of 5...9 must wait, `batch` keeps 7...9, and `number` is 7. If it fails the
    /// channel instead, 8 and 9 are discarded, and the next report covers them.
    private func take(_ batch: inout MessageBatch, from number: inout UInt64, on channel: LeaderChannel, isStaged: Bool)
        -> Progress
    {
        publisher.refreshRateQuota()
        publisher.forgetPermissions()
        let mayLackQuota = !isStaged && publisher.replica.diskQuotas.isExceeded
        while batch.count > 0, !channel.hasFailed {
            if mustYield { return .outOfBudget }
            let first = number
            do {
                let attempt = try takeFirst(
                    &batch, &number, on: channel, isStaged: isStaged, mayLackQuota: mayLackQuota)
                if attempt == .stalled { return .stalled }
            } catch {
                fail(channel, at: first, error)
            }
        }
        if batch.count > 0 {
            unreported = number + UInt64(batch.count - 1)
            isReportUrgent = true
        }
        return .idle
    }

    /// Takes the first message of a batch, unless it must wait. Only `advance` changes `batch` and `number`.
    private func takeFirst(
        _ batch: inout MessageBatch, _ number: inout UInt64, on channel: LeaderChannel, isStaged: Bool,
        mayLackQuota: Bool
    ) throws(QueueError) -> Attempt {
        let size = batch.firstSize
        let options = batch.firstOptions
        guard try requestWrite(of: isStaged ? nil : size, on: channel) else { return .stalled }
        let own = number
        var rest = batch
        func advance() {
            batch = rest
            number += 1
            unreported = own
            isReportUrgent = true
            if isStaged { channel.stagedBytes += size } else { allowance.onPublished(bytes: size) }
        }
        let message: RoutableMessage
        do { message = try rest.next() } catch { throw .broker(.unreadableRecords) }
        var publication: Publication
        do { publication = try publisher.route(message, options) } catch {
            if error.needsRoutingAgain, mayLackQuota || manager.mayLackDelayQueues || manager.isImporting {
                return .stalled
            }
            advance()
            throw error
        }
        if mayLackQuota {
            publication.isResult = allowance.covers(size)
            if let queue = publisher.awaitedQueue(of: publication, options.contains(.confirmed) ? .confirm : .none) {
                awaitedQueue = queue
                return .retry
            }
        }
        if !isStaged, let queue = manager.queueWithoutRoom(forIDOf: publication) {
            awaitedQueue = queue
            return .retry
        }
        if !isStaged, manager.mayAwaitTransactions, manager.awaitsTransaction(publication) {
            if startTransactionWait(for: publication) { return .stalled }
            // The message will be refused. Without a confirm, only closing the channel tells the publisher so.
            guard options.contains(.confirmed) else { throw .broker(.originalInTransaction) }
        }
        guard !isStaged, publication.isUnroutable || mayLackQuota && !options.contains(.confirmed) else {
            advance()
            if isStaged {
                try channel.stage(publication, options)
            } else {
                take(publication, options, number: own, on: channel)
            }
            return .taken
        }
        guard let spares = publisher.spareCopies(of: publication, options) else { return .stalled }
        advance()
        // The spare copies must be in the entry that records the operation.
        if publication.isUnroutable {
            manager.ensureCapacity(for: size)
            publisher.onUnrouted(publication, options, spares.first)
            record(own, .unrouted)
        } else {
            take(publication, options, number: own, on: channel)
            for copy in spares { publisher.keep(publication, as: copy) }
        }
        return .taken
    }

    private func take(_ publication: Publication, _ options: PublishOptions, number: UInt64, on channel: LeaderChannel)
    {
        let isKept = publish(publication, number: number, isConfirmed: options.contains(.confirmed))
        if isKept, !server.copies.isEmpty { server.copies.onPublished(publication, by: self) }
        if !isKept, options.contains(.confirmed) { channel.unknownRefusal = number }
    }

    /// Returns false if the message is refused, and no queue has stored it. Only then may the job that produced it be
    /// delivered again: otherwise each redelivery would add a duplicate. Without a confirm, `min.insync.replicas` does
    /// not apply, because the publisher would not learn of a refusal.
    private func publish(_ publication: Publication, number: UInt64, isConfirmed: Bool) -> Bool {
        let copies = isConfirmed ? manager.neededCopies(of: publication) : 0
        guard manager.canStore(copies: copies) else {
            record(number, .refused)
            return false
        }
        let success: OperationOutcome.Kind? = copies == 0 ? nil : .needsCopies(UInt8(clamping: copies))
        var refusal = OperationOutcome.Kind.refused
        let isTaken = manager.publish(publication, as: OperationID(id, number), success: success) { refusal = $0 }
        if let outcome = isTaken ? success : refusal { outcomes.add(OperationOutcome(number, outcome)) }
        return isTaken || refusal == .partlyRefused
    }

    // MARK: Backpressure

    /// Asks for permission to write `bytes` to the log. Returns false if the message must wait, and ask again later.
    /// `bytes` is nil for a message that is only staged, which needs neither disk space nor the log.
    private func requestWrite(of bytes: Int?, on channel: LeaderChannel, mayUseReserve: Bool = true)
        throws(QueueError) -> Bool
    {
        updateBlocked(toStore: bytes, on: channel, mayUseReserve: mayUseReserve)
        if let undecided { endTransactionWaitIfDue(undecided) }
        if mustWait(needsLog: bytes != nil) {
            if mustGiveUp { throw .disconnected }
            return false
        }
        // Clients take turns at a busy log. A refusal here puts this session in line.
        guard let bytes, let leader = publisher.replica.leader else { return true }
        return leader.mayWrite(bytes, flow)
    }

    /// Whether disk space, a congested log, a rate quota or a Kafka transaction holds the next message back.
    private func mustWait(needsLog: Bool) -> Bool {
        needsLog && (isBlocked || publisher.replica.isCongested) || publisher.isThrottled || undecided != nil
    }

    /// Whether the publishes of a closed connection fail instead of waiting. The close is behind them in the inbox, and
    /// only the close requeues the client's unacked messages. A full disk could delay that for hours.
    private var mustGiveUp: Bool {
        guard let closingSince else { return false }
        return isBlocked || server.node.clock.now - closingSince >= Self.lingerTime
    }

    /// Checks the disk space and the awaited queue's room again, and tells the node if `isBlocked` changes.
    /// With `mayUseReserve`, a worker may store the result of a job even on low disks (`ResultAllowance`).
    private func updateBlocked(toStore bytes: Int?, on channel: LeaderChannel, mayUseReserve: Bool) {
        let replica = publisher.replica
        if let queue = awaitedQueue {
            let isResult = mayUseReserve && bytes.map(allowance.covers) == true
            let hasRoom = replica.leader?.hasRoomForIDs(in: queue) != false
            if hasRoom, !replica.diskQuotas.isBlocked(queue, forResult: isResult) { awaitedQueue = nil }
        }
        guard let bytes else { return }
        allowance.isInForce = replica.diskSpace.areWritesBlocked
        let fits = !allowance.isInForce || mayUseReserve && allowance.covers(bytes) && manager.hasReserve(for: bytes)
        setBlocked(!fits || awaitedQueue != nil, on: channel)
    }

    /// Lets a message wait for the Kafka transaction that has its id. Returns false if it must be refused instead.
    private func startTransactionWait(for message: Publication) -> Bool {
        let limit = server.timeouts.undecided
        guard let deadline = waitBudget.deadline(now: server.node.clock.now, limit: limit) else { return false }
        undecided = Undecided(message, until: deadline)
        return true
    }

    /// Stops waiting if the transaction has ended, or the deadline has passed.
    private func endTransactionWaitIfDue(_ waiting: Undecided) {
        let now = server.node.clock.now
        let isStillOpen = manager.awaitsTransaction(waiting.message)
        if isStillOpen, now < waiting.deadline { return }
        undecided = nil
        waitBudget.onWaitEnded(
            deadline: waiting.deadline, hasTimedOut: isStillOpen, now: now, limit: server.timeouts.undecided)
    }

    // MARK: Outcomes

    private func record(_ number: UInt64, _ outcome: OperationOutcome.Kind?) {
        manager.record(OperationID(id, number), outcome)
        if let outcome { outcomes.add(OperationOutcome(number, outcome)) }
        isReportUrgent = true
    }

    private func fail(_ channel: LeaderChannel, at number: UInt64, _ error: QueueError) {
        channel.hasFailed = true
        undecided = nil
        awaitedQueue = nil
        record(number, .failed(manager.refusal(for: error)))
    }

    func chargeRoutes(_ bytes: Int) throws(QueueError) { try server.chargeRoutes(bytes, to: identity.client) }
    func releaseRoutes(_ bytes: Int) { if bytes > 0 { server.releaseRoutes(bytes, of: identity.client) } }

    // MARK: Reports

    private var awaitsCommit: Bool { hasUnreportedWrites || waitingReports > 0 || copying != nil }

    /// Tells the node when the operations so far are committed.
    private func report() {
        guard isAttached, let last = unreported.take() else { return }
        let reported = outcomes
        outcomes = []
        isReportUrgent = false
        guard awaitsCommit else { return send(reported, through: last, copies: 0) }
        hasUnreportedWrites = false
        waitingReports += 1
        server.acknowledgements.whenAcknowledged(manager) { [self] isStored in
            waitingReports -= 1
            guard isStored else { return }
            guard let wait = nextWait(for: reported.neededCopies) else {
                return send(reported, through: last, copies: 0)
            }
            whenCopied(wait) { [self] in if let copies = $0 { send(reported, through: last, copies: copies) } }
        }
    }

    private func send(_ outcomes: [OperationOutcome], through last: UInt64, copies: Int) {
        send(.committed(through: last, resolve(outcomes, copies: copies)))
    }

    /// Calls `done` with true when the operations so far may be acknowledged, or with false if leadership ends first.
    /// These calls and the reports keep their order.
    func whenAcknowledged(_ done: @escaping (Bool) -> Void) {
        guard awaitsCommit else { return manager.whenStored(for: id, done) }
        server.acknowledgements.whenAcknowledged(manager) { [self] isStored in
            guard isStored, let wait = nextWait(for: 0) else { return done(isStored) }
            whenCopied(wait) { done($0 != nil) }
        }
    }

    /// The wait for a report or a response that needs `copies` nodes; nil if it need not wait. Reports keep their
    /// order: if report 1 waits for three nodes, report 2 does, too, even if two would be enough for it.
    private func nextWait(for copies: Int) -> CopyWait? {
        guard copies > 0 else { return copying?.wait }
        return server.acknowledgements.copyWait(for: max(copies, copying?.wait.copies ?? 0))
    }

    /// `done` gets the number of copies that was reached, or nil if leadership ends first.
    private func whenCopied(_ wait: CopyWait, _ done: @escaping (_ copies: Int?) -> Void) {
        copying = (wait, (copying?.count ?? 0) + 1)
        server.acknowledgements.whenCopied(wait) { [self] reached in
            copying?.count -= 1
            if copying?.count == 0 { copying = nil }
            done(reached)
        }
    }

    private func resolve(_ outcomes: [OperationOutcome], copies: Int) -> [OperationOutcome] {
        if outcomes.isEmpty { return outcomes }
        return outcomes.resolved(copies: copies, refusal: manager.refusal(for: .notEnoughReplicasAfterCommit))
    }

    private func scheduleReport() {
        guard unreported != nil, !isReportScheduled else { return }
        isReportScheduled = true
        server.atNextTick { [self] in
            isReportScheduled = false
            report()
        }
    }
}
