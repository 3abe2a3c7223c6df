import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

/// Reason why a session's publishes wait for an unknown time.
package enum BlockReason {
    case lowDisk, noLeader
}

/// A protocol's side of a `QueueSession`. No method is called while the protocol itself calls the session.
package protocol QueueSessionDelegate: AnyObject {
    /// Number of bytes of deliveries that the client's socket can take now. Call `updateCredit` when it has changed.
    var deliveryCapacity: Int { get }
    /// Called when a leader has accepted the session, and this node knows the current users and access rules.
    func onOpened()
    /// Called when `hasCapacity`, `awaitsOutcomes` or `blockReason` may have changed.
    func onProgress()
    /// Called once, last. `failure` is nil if `close` has committed everything. Otherwise it says why the session is
    /// lost, and `abandoned` is the number of messages whose confirm will not come. A lost session still takes the
    /// publishes of channels that are `isUnconfirmed`, until `close` is called.
    func onEnded(failure: String?, abandoned: Int)
}

/// The session of one client with the queues, on the node that has the client's socket. It outlives failovers.
///
/// The session numbers the client's operations, and keeps them until they are committed. It *attaches* to each new
/// leader: it reports what its client holds, learns which operations have taken effect, and sends the others again.
/// `AMQPGateway.md` has the invariants and the failure schedules.
package final class QueueSession {
    private enum State {
        case detached, attaching, attached, ended
    }

    /// Progress of a session after `lose`. Only its publishes without confirms are left, because the client will not
    /// send those again. A new session takes them over (`QueueSessions.adopt`).
    private enum Loss {
        /// Some pending publishes may be stored. The response to the next attachment tells which.
        case inDoubt
        /// No pending publish is stored, so a new session can take them over.
        case resolved
    }

    private struct Request {
        var number: UInt64 = 0
        var request: QueueRequest
        let channel: QueueChannel?
        let completion: QueueChannel.Completion<QueueResponse>
    }

    /// Maximum memory of a session's pending messages, in bytes. At this limit, further publishes wait.
    private static var window: Int { 8 << 20 }
    /// Size from which a batch takes no further message, in bytes.
    static var batchBytes: Int { 60 << 10 }
    /// Memory that is charged for each pending message besides its bytes. This also limits the logged outcomes.
    private static var messageCost: Int { 256 }
    /// Number of uncommitted acknowledgements from which deliveries stop.
    private static var maximumClaims: Int { 100_000 }
    /// Number of uncommitted operations from which the session `isBacklogged`.
    private static var maximumOperations: Int { 20_000 }

    let id: QueueClient
    let usage: UserUsage
    private unowned let owner: QueueSessions
    private var delegate: (any QueueSessionDelegate)?
    private var identity: Attachment
    private var state = State.detached
    private var loss: Loss?
    /// Whether no leader has confirmed an attachment yet. Such a session has had no delivery.
    private(set) var isNew: Bool = true
    /// Number of the first operation that was never sent to a leader. It is valid while the session is not attached.
    private var firstUnsent: UInt64 = 0
    /// Time since the session was last attached, without the pauses of this process.
    private var detachedTime = Duration.zero
    /// Reason why the session's own pending publishes wait.
    private(set) var ownBlockReason: BlockReason?
    /// Whether the session waits for memory that other sessions keep until disks have space.
    var isBlockedByOthers = false
    /// Channels whose end is not committed yet.
    private var channels: [UInt64: QueueChannel] = [:]
    private var lastID: UInt64 = 0

    private var nextNumber: UInt64 = 1
    private var pending = Deque<PendingOperation>()
    private var requests: [Request] = []
    /// Sum of `PendingOperation.cost`.
    private var pendingBytes = 0
    private var pendingClaims = 0
    /// Channel of the operation that is still being filled: either `openMessages` or `openSettlements`.
    private var openChannel: QueueChannel?
    private var openMessages = MessageBatch.Builder()
    private var openSettlements = SettlementBuilder()
    private var unsent = Deque<SessionCommand>()
    /// Number of bytes that the leader may still deliver; nil until the client has a consumer.
    private var credit: Int?
    /// Size of the messages from `get` requests that the leader still counts against its limit, in bytes.
    private var fetchedBytes = 0
    /// Whether the session is in the owner's list of those with something to send.
    var isListed = false
    /// Whether the session is in the owner's list of those that wait for memory.
    var awaitsMemory = false

    init(
        id: QueueClient, _ identity: Attachment, _ usage: UserUsage, _ owner: QueueSessions,
        _ delegate: (any QueueSessionDelegate)?
    ) {
        self.id = id
        self.usage = usage
        self.identity = identity
        self.owner = owner
        self.delegate = delegate
    }

    var user: Principal { identity.client.principal }
    var isNodeStopping: Bool { owner.isNodeStopping }
    var hasEnded: Bool { state == .ended }
    var isDetached: Bool { state == .detached }
    var isAttached: Bool { state == .attached }
    var hasUnsent: Bool { !unsent.isEmpty }
    var unconfirmedCount: Int { pending.reduce(0) { $0 + $1.unconfirmedCount } }

    // MARK: For the protocol

    /// Whether the client may begin another publish. If not, `onProgress` follows.
    package var hasCapacity: Bool {
        guard pendingBytes < Self.window else { return false }
        return openMessages.count > 0 || owner.hasMemory(for: self, isIdle: pendingBytes == 0)
    }

    /// Whether the node has memory for a publish that cannot wait for `hasCapacity`, because its connection ends.
    package var hasReserve: Bool { owner.hasMemory(for: self, isIdle: true) }

    package var blockReason: BlockReason? { ownBlockReason ?? (isBlockedByOthers ? .lowDisk : nil) }
    /// Whether a publish or a transaction has no outcome yet.
    package var awaitsOutcomes: Bool { pendingBytes > 0 || openMessages.count > 0 }
    /// Whether so many operations are uncommitted that the client must not add any but settlements.
    package var isBacklogged: Bool { pending.count >= Self.maximumOperations }

    package func addChannel() -> QueueChannel {
        let channel = QueueChannel(id: newID(), of: self)
        channels[channel.id] = channel
        return channel
    }

    /// Ends the session after its pending operations. Close the channels first.
    package func close() {
        identity.isClosing = true
        guard loss == nil else { return handOverIfDue() }
        submit(.close, of: nil) { [self] _ in
            send(.end)
            let delegate = delegate
            end()
            delegate?.onEnded(failure: nil, abandoned: 0)
        }
    }

    /// Adapts the leader's credit to `deliveryCapacity`. Small changes are left out, to save messages.
    package func updateCredit() {
        if fetchedBytes > 0, delegate?.deliveryCapacity ?? 0 > 0 { releaseFetched() }
        guard let old = credit, state == .attached else { return }
        let wanted = pendingClaims < Self.maximumClaims && !isBacklogged ? delegate?.deliveryCapacity ?? 0 : 0
        guard wanted > 0 && old <= wanted / 4 * 3 || old > 2 * wanted else { return }
        credit = wanted
        send(.credit(Int64(wanted - old)))
    }

    /// Tells the leader that the client has room for the responses to further `get` requests.
    private func releaseFetched() {
        guard fetchedBytes >= SessionCommand.maximumFetchedBytes / 2 else { return }
        send(.fetched(Int64(fetchedBytes)))
        fetchedBytes = 0
    }

    // MARK: For the channels

    func newID() -> UInt64 {
        lastID += 1
        return lastID
    }

    func isCollectingMessages(of channel: QueueChannel) -> Bool { openChannel === channel && openMessages.count > 0 }

    func beginConsuming() {
        credit = credit ?? 0
        updateCredit()
    }

    func add(_ message: RoutableMessage, _ options: PublishOptions, of channel: QueueChannel) {
        if openChannel !== channel || openMessages.count == 0 { beginOperation(of: channel) }
        openMessages.append(message, options, at: owner.host.level)
        if openMessages.byteCount >= Self.batchBytes { finishOpenOperation() }
    }

    func add(_ claim: Claim, _ disposition: Disposition, of channel: QueueChannel) {
        if openChannel !== channel || openMessages.count > 0 { beginOperation(of: channel) }
        openSettlements.add(claim, disposition)
    }

    private func beginOperation(of channel: QueueChannel) {
        finishOpenOperation()
        openChannel = channel
        owner.list(self)
    }

    func finishOpenOperation() {
        guard let channel = openChannel.take() else { return }
        guard openMessages.count > 0 else {
            let operation = PendingOperation(.settle(openSettlements.settlements), of: channel)
            operation.claims = openSettlements.claims
            openSettlements = SettlementBuilder()
            return submit(operation)
        }
        let batch = openMessages.finish()
        if channel.isTransactional { channel.staged.append(batch) }
        submit(PendingOperation(channel.isTransactional ? .stage(batch) : .publish(batch), of: channel))
    }

    func submit(_ operation: PendingOperation) {
        finishOpenOperation()
        guard state != .ended, loss == nil || operation.unconfirmedCount > 0 else { return }
        let batch = operation.operation.batch
        operation.number = nextNumber
        nextNumber += UInt64(batch?.count ?? 1)
        if operation.operation.hasOutcome {
            let bytes = operation.staged.reduce(batch?.bytes.storage.capacity ?? 0) { $0 + $1.bytes.count }
            setCost(of: operation, to: bytes + (batch?.count ?? 1) * Self.messageCost)
        }
        if case .settle = operation.operation { operation.channel.lastSettlement = operation.number }
        pendingClaims += operation.claims.count
        pending.append(operation)
        send(.operation(number: operation.number, channel: operation.channel.id, operation.operation))
    }

    func submit(
        _ request: QueueRequest, of channel: QueueChannel?,
        _ completion: @escaping QueueChannel.Completion<QueueResponse>
    ) {
        finishOpenOperation()
        guard state != .ended, loss == nil else { return }
        if case .get = request { releaseFetched() }
        requests.append(Request(number: nextNumber, request: request, channel: channel, completion: completion))
        send(.operation(number: nextNumber, channel: channel?.id ?? 0, .request(request)))
        nextNumber += 1
    }

    /// Removes the channel's settlements that follow the first of some nacked publishes. Returns the operation that
    /// replaces them. It requeues the messages that the client has acked or rejected.
    func takeBackSettlements(of channel: QueueChannel, after publishes: ClosedRange<UInt64>) -> PendingOperation {
        finishOpenOperation()
        var requeues = [Settlement]()
        var builder = SettlementBuilder()
        if channel.lastSettlement > publishes.lowerBound {
            channel.lastSettlement = 0
            drop { operation in
                guard operation.channel === channel, operation.number > publishes.lowerBound,
                    case .settle(let settlements) = operation.operation
                else { return false }
                requeues += settlements.filter { !$0.disposition.removesMessage }
                // A delivery without acks has left its queue by the client's choice.
                for claim in operation.claims { builder.add(claim, claim.receipt.needsAck ? .requeue : .ack) }
                countGivenUpAcks(operation.claims.count { $0.receipt.needsAck })
                return true
            }
        }
        let operation = PendingOperation(
            .resettle(requeues + builder.settlements, refusal: publishes.upperBound), of: channel)
        operation.claims = builder.claims
        return operation
    }

    func countGivenUpAcks(_ count: Int) { owner.givenUpAcks += UInt64(count) }

    private func setCost(of operation: PendingOperation, to cost: Int) {
        guard cost != operation.cost else { return }
        pendingBytes += cost - operation.cost
        operation.channel.pendingBytes += cost - operation.cost
        owner.charge(cost - operation.cost, to: self)
        operation.cost = cost
    }

    /// Frees the memory of an operation that has left `pending`.
    private func release(_ operation: PendingOperation) {
        setCost(of: operation, to: 0)
        pendingClaims -= operation.claims.count
        guard pendingBytes >= 0, pendingClaims >= 0 else {
            fatalError("operation \(operation.number) of session \(id) was released twice")
        }
    }

    // MARK: Sending

    private func send(_ command: SessionCommand) {
        guard state == .attached else { return }
        unsent.append(command)
        owner.list(self)
    }

    /// Takes the commands for one message to the leader; nil if there are none.
    func takeMessage() -> SessionMessage? {
        finishOpenOperation()
        var commands: [SessionCommand] = []
        var size: Int = 0
        while size < Self.batchBytes, let command = unsent.popFirst() {
            size += command.size
            commands.append(command)
        }
        return commands.isEmpty ? nil : .commands(id, commands, size: size)
    }

    /// Begins to attach to a leader, and returns the message for that.
    func attach() -> SessionMessage {
        finishOpenOperation()
        state = .attaching
        var claims: [UInt64: [Claim]] = [:]
        for operation in pending where !operation.followsFailure {
            claims[operation.channel.id, default: []] += operation.claims
        }
        if !isNew, !owner.host.level.rules.storesSessionsLate { identity.isNew = false }
        var attachment = identity
        attachment.channels = sortedChannels.map { $0.attachment(with: claims[$0.id] ?? []) }
        let command = SessionCommand.attach(attachment)
        return .commands(id, [command], size: command.size)
    }

    private var sortedChannels: [QueueChannel] { channels.values.sorted { $0.id < $1.id } }

    func onDisconnected() {
        unsent = []
        if state == .attached { firstUnsent = nextNumber }
        if state != .ended { state = .detached }
        if credit != nil { credit = 0 }
        fetchedBytes = 0
    }

    // MARK: Events

    func handle(_ event: SessionEvent) {
        switch (state, event) {
        case (.attaching, .attached(let last, let outcomes, _)) where loss != nil: resolve(through: last, outcomes)
        case (.attaching, .attached(let last, let outcomes, let index)): onAttached(last, outcomes, accessIndex: index)
        case (.attaching, .expired): resolve(through: nil, [])
        case (.attaching, .expiredAfter(let last, let outcomes)): resolve(through: last, outcomes)
        case (.attached, .committed(let last, let outcomes)): onCommitted(through: last, outcomes)
        case (.attached, .settled(let number)):
            drop { if case .settle = $0.operation { $0.number == number } else { false } }
            updateCredit()
        case (.attached, .blocked(let isBlocked)):
            ownBlockReason = isBlocked ? .lowDisk : nil
            wake()
        case (.attached, .response(let number, let response)): complete(number, .success(response))
        case (.attached, .refusal(let number, let refusal)): complete(number, .failure(refusal))
        case (.attached, .deliveries(let deliveries)):
            var channel: QueueChannel?
            for delivery in deliveries {
                if channel?.id != delivery.channel { channel = channels[delivery.channel] }
                credit? -= delivery.size
                channel?.onDelivery(delivery)
            }
            wake()
        case (.attached, .cancelled(let channel, let consumer)): channels[channel]?.onCancelled(consumer)
        case (.attached, .timedOut(let channel, let tag, let time)): channels[channel]?.onTimedOut(tag, after: time)
        default: break
        }
    }

    func wake() { delegate?.onProgress() }

    private func onCommitted(through last: UInt64, _ outcomes: [OperationOutcome]) {
        var rest = outcomes[...]
        while let first = pending.first, first.number <= last, first.finish(through: last, &rest) {
            release(pending.removeFirst())
            if identity.isNew, first.operation.needsStoredSession { identity.isNew = false }
            if case .close = first.operation { channels.removeValue(forKey: first.channel.id)?.delegate = nil }
        }
        if !outcomes.isEmpty { forgetOutcomes() }
        wake()
    }

    private func complete(_ number: UInt64, _ result: Result<QueueResponse, QueueRefusal>) {
        guard let position = requests.firstIndex(where: { $0.number == number }) else { return }
        let request = requests.remove(at: position)
        if request.request.needsStoredSession, case .success = result { identity.isNew = false }
        switch (request.request, result) {
        case (.get, .success(let response)):
            guard let delivery = response.delivery else { break }
            fetchedBytes += delivery.size
            request.channel?.accept(delivery)
        case (.purge, _), (.deleteQueue, _), (.resumeDeletion, _): forgetOutcomes()
        default: break
        }
        request.completion(result)
    }

    /// Lets the leader remove the outcomes that no pending operation or request needs.
    private func forgetOutcomes() {
        send(.forget(through: min(pending.first?.number ?? nextNumber, requests.first?.number ?? .max) - 1))
    }

    private func drop(where isDropped: (PendingOperation) -> Bool) {
        for operation in pending.takeAll() {
            if isDropped(operation) { release(operation) } else { pending.append(operation) }
        }
    }

    // MARK: A new leader

    private func finishStored(through last: UInt64, _ outcomes: [OperationOutcome]) {
        var rest = outcomes.sorted { $0.numbers.lowerBound < $1.numbers.lowerBound }[...]
        for operation in Array(pending) where operation.number <= last { _ = operation.finish(through: last, &rest) }
    }

    private func onAttached(_ last: UInt64, _ outcomes: [OperationOutcome], accessIndex: UInt64) {
        finishStored(through: last, outcomes)
        finishOpenOperation()
        state = .attached
        detachedTime = .zero
        ownBlockReason = nil
        let unanswered = requests
        requests = []
        retryOperations()
        updateCredit()
        for request in unanswered { retryRequest(request, outcomes) }
        if !outcomes.isEmpty { forgetOutcomes() }
        if last > 0 { identity.isNew = false }
        if isNew {
            isNew = false
            owner.host.whenApplied(accessIndex) { [self] in delegate?.onOpened() }
        } else {
            owner.resumedCount += 1
        }
        wake()
    }

    /// Sends the pending operations again, with new numbers. Settlements are safe to retry. A new leader has no staged
    /// messages, so it gets those of each uncommitted transaction again.
    private func retryOperations() {
        func stage(_ batches: [MessageBatch], of channel: QueueChannel) {
            for batch in batches { submit(PendingOperation(.stage(batch), of: channel)) }
        }
        for operation in pending.takeAll() {
            release(operation)
            switch operation.operation {
            case .close: break
            case _ where operation.followsFailure:
                operation.countAsDiscarded()
                continue
            case .stage, .rollBack: continue
            case .publish(let batch) where batch.count == 0: continue
            default: stage(operation.staged, of: operation.channel)
            }
            submit(operation)
        }
        for channel in sortedChannels { stage(channel.staged, of: channel) }
    }

    private func retryRequest(_ old: Request, _ outcomes: [OperationOutcome]) {
        var request = old.request
        if request.takesMessages, old.channel?.isClosed == true {
            return old.completion(.failure(QueueRefusal(.conflict, "the channel is closed")))
        }
        if case .removed(let removal) = outcomes.last(where: { $0.numbers.contains(old.number) })?.kind {
            if case .purge = request { return old.completion(.success(QueueResponse(messages: removal.messages))) }
            if case .deleteQueue(let name, let ifUnused, let ifEmpty) = request {
                request = .resumeDeletion(name, removal, ifUnused: ifUnused, ifEmpty: ifEmpty)
            }
        }
        submit(request, of: old.channel, old.completion)
    }

    // MARK: No leader

    package var awaitsLeader: Bool { state == .detached || state == .attaching }

    /// Blocks, and at last ends, a session without a leader. `elapsed` is the time since the last call.
    func tick(elapsed: Duration, _ timeouts: SessionTimeouts) {
        guard awaitsLeader, delegate != nil else { return }
        detachedTime = detachedTime + elapsed
        guard detachedTime >= timeouts.block else { return }
        if isNew || detachedTime >= timeouts.close {
            // On a slow link, the leader's response may take this long.
            let cause = state == .attaching ? "the leader has not accepted this session" : "this node has had no leader"
            return lose("\(cause) for \(detachedTime.wholeSeconds) s")
        }
        finishOpenOperation()
        var givenUp: [PendingOperation] = []
        drop { operation in
            guard case .publish(let batch) = operation.operation, let delegate = operation.channel.delegate,
                delegate.isConfirming, operation.channel.failedAt == nil
            else { return false }
            delegate.onPublished(batch.count, .unknown)
            givenUp.append(operation)
            return true
        }
        for publish in givenUp { publish.channel.onGivenUp(publish.number) }
        ownBlockReason = .noLeader
        wake()
    }

    /// Gives up everything that the client will retry, and tells the protocol to close the connection.
    package func lose(_ failure: String) {
        guard loss == nil else { return }
        finishOpenOperation()
        loss = .inDoubt
        ownBlockReason = nil
        requests = []
        var abandoned = 0
        drop {
            guard $0.unconfirmedCount == 0 else { return false }
            if case .publish(let batch) = $0.operation { abandoned += batch.count }
            return true
        }
        for channel in sortedChannels { channel.close() }
        guard let delegate = delegate.take() else { return close() }
        delegate.onEnded(failure: failure, abandoned: abandoned)
        handOverIfDue()
    }

    /// Removes the publishes that must not be sent again. `last` is the last operation that has taken effect. If it is
    /// nil, each publish that was ever sent may be stored.
    private func resolve(through last: UInt64?, _ outcomes: [OperationOutcome]) {
        lose("this node was cut off from the leader for too long")
        if let last { finishStored(through: last, outcomes) }
        drop { publish in
            let isDiscarded = publish.followsFailure || last == nil && publish.number < firstUnsent
            if isDiscarded { publish.countAsDiscarded() }
            return isDiscarded || publish.unconfirmedCount == 0
        }
        firstUnsent = 0
        loss = .resolved
        handOverIfDue()
    }

    /// Ends a lost session once its connection has ended and no publish is in doubt.
    private func handOverIfDue() {
        finishOpenOperation()
        guard state != .ended, identity.isClosing, pending.isEmpty || loss == .resolved else { return }
        let publishes = pending.map { (operation: $0, delegate: $0.channel.delegate) }
        end()
        if !publishes.isEmpty { owner.adopt(publishes, of: identity) }
    }

    private func end() {
        finishOpenOperation()
        // An attachment may be on its way, and the leader would then keep the session.
        if state == .attaching { unsent.append(.end) }
        drop { _ in true }
        guard pendingBytes == 0, pendingClaims == 0 else {
            fatalError("session \(id) ends with \(pendingBytes) bytes and \(pendingClaims) claims of no operation")
        }
        abandon()
        owner.onEnded(self)
    }

    /// Drops all state, and breaks the reference cycles.
    func abandon() {
        for channel in channels.values { channel.delegate = nil }
        state = .ended
        delegate = nil
        channels = [:]
        pending = []
        requests = []
        openChannel = nil
    }
}
