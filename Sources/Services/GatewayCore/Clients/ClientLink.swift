import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// One client connection of any protocol: its flow control, identity and permissions. A link reads only while the
/// session and the node can take more requests, and no rate quota is exceeded. While leadership changes, received
/// frames wait.
package final class ClientLink {
    package let hub: GatewayHub
    package let protocolID: ProtocolID
    /// Sequence number of the link. The hub numbers its links in the order in which it opens them.
    let number: UInt64
    /// Whether the link serves a single request that another node has forwarded.
    package let isForwarded: Bool
    package private(set) var client: ClientIdentity
    package private(set) lazy var permissions = makePermissions()
    /// Quota usage of the client's user.
    package private(set) var quotaUsage: QuotaUsage
    /// State of the login; nil if the client has logged in or need not log in.
    var login: SASLExchange?
    /// Nil unless the client has logged in with an OAuth token, and is not dismissed yet.
    var token: TokenSession?
    var rateUsage = RateQuotaUsage()
    /// Time until which a rate quota keeps the link from reading; `zero` if the link is not throttled.
    var mutedUntil = Instant.zero
    /// Whether the held frames wait for `mutedUntil`.
    var holdsForRateQuota = false
    package private(set) var isClosed = false
    var activity: ClientActivity
    package var summary: ClientSummary
    package let openedAt: Instant
    /// Size of the responses that the session and the connection hold, in bytes, when they were last counted.
    private(set) var unreadBytes = 0

    /// Whether the link stops reading while the log is congested. Sessions with their own backpressure set this to
    /// false.
    package var pausesWhenCongested = true
    /// Whether a denial by `permissions` waits for the `RefusalVerifier`. Sessions whose operations the leader checks
    /// set this to false.
    package var verifiesRefusals = true
    /// Whether the link outlives its token by the time for a login. Its session must call `refuseIfTokenExpired` for
    /// each request but a renewal. Kafka's clients renew a token only before their next request.
    package var allowsLateRenewal = false
    /// Whether the idle timeout is off, because the protocol has its own way to find dead clients.
    package var mayBeSilent = false
    /// Whether the session wants an `onSent` call once the connection's queue is empty, because it has more to send.
    package var awaitsDrain = false
    /// Nil unless the client has logged in with a password, and was not dismissed for a change of it.
    var passwordLogin: PasswordLogin?
    /// Whether the client has requested changes to users. If a change revokes the client's own login, the connection
    /// stays open briefly, so that the response can still be sent.
    package var hasChangedUsers = false

    private var connection: (any ClientConnection)?
    private var session: (any ClientSession)?
    /// Whether the connection was told to close. Frames that it still delivers are dropped.
    private var isClosing = false
    /// Whether responses and further requests wait for the `RefusalVerifier`.
    package private(set) var isVerifyingRefusal = false
    /// Whether the first held frame waits for the `RefusalVerifier`, rather than for something else.
    private var holdsForRefusal = false
    private var isDirty = false
    package private(set) var isPaused = false
    /// Start of the current pause, from which `delay` counts. It is reset when throttling by a rate quota ends, unless
    /// the client has disconnected meanwhile.
    var pausedSince = Instant.zero
    /// Set while the link reads input that has waited in the socket during a long pause, or a stall of the process.
    private var oldInput: OldInput?
    /// Frames that wait until a leader is known, or until earlier requests of this client have completed.
    private var held: [ByteSlice] = []
    /// Size of the frame that waits for another thread or for its turn to write, in bytes; 0 if none does.
    private var offloadedBytes = 0 {
        didSet {
            hub.offloadedBytes += offloadedBytes - oldValue
            quotaUsage.add(offloadedBytes - oldValue, of: .largeRequests)
        }
    }
    /// Size of the large frame that the server is receiving, in bytes; 0 if there is none.
    package var arrivingBytes = 0 { didSet { quotaUsage.add(arrivingBytes - oldValue, of: .largeRequests) } }

    init(
        _ hub: GatewayHub, _ protocolID: ProtocolID, _ connection: any ClientConnection, _ client: ClientIdentity,
        isForwarded: Bool
    ) {
        self.hub = hub
        self.protocolID = protocolID
        number = hub.openedLinks
        activity = ClientActivity(lastSeen: hub.now)
        openedAt = hub.now
        summary = ClientSummary(openedAt: hub.agreedMilliseconds)
        self.connection = connection
        self.client = client
        self.isForwarded = isForwarded
        quotaUsage = hub.replica.quotas.quotaUsage(of: client.principal)
    }

    package var replica: Replica { hub.node.replica }
    package var isOpen: Bool { !isClosed && !isClosing }
    package var mustLogIn: Bool { login != nil }
    package var isMuted: Bool { mutedUntil > .zero }
    package var queuedBytes: Int { connection?.queuedBytes ?? 0 }
    /// Part of `summary.sentBytes` that an abort would not drop.
    package var writtenBytes: Int { connection.map { $0.writtenBytes ?? summary.sentBytes - $0.queuedBytes } ?? 0 }
    var isDraining: Bool { session?.isDraining == true }
    package var clientAddress: String? { connection?.clientAddress }

    /// See `ClientConnection.limitUnsent`.
    package func limitUnsent() { connection?.limitUnsent() }

    func begin(_ session: any ClientSession) { self.session = session }

    private func makePermissions() -> Permissions {
        hub.authorizer.permissions(of: client, link: isClosed ? nil : self)
    }

    package func auditFailedAuthentication(of name: ByteString?, reason: String) {
        hub.authorizer.auditFailedAuthentication(
            of: name, host: client.host, listener: client.listener.name, reason: reason)
    }

    /// Called when the client has proven that it is `user`.
    func setUser(_ user: ByteString, credential: CredentialVersion?) {
        passwordLogin = nil
        login = nil
        hub.awaitingLogin.remove(number)
        client = ClientIdentity(
            principal: .user(user), host: client.host, listener: client.listener, credential: credential)
        permissions = makePermissions()
        chargeAll(sign: -1)
        quotaUsage = replica.quotas.quotaUsage(of: client.principal)
        chargeAll(sign: 1)
        rateUsage = RateQuotaUsage()
        connection?.loginSucceeded()
    }

    private func chargeAll(sign: Int) {
        quotaUsage.add(sign * chargedUnreadBytes, of: .unreadResponses)
        quotaUsage.add(sign * (arrivingBytes + offloadedBytes), of: .largeRequests)
    }

    func end() {
        isClosed = true
        dropUnhandled()
        offloadedBytes = 0
        arrivingBytes = 0
        permissions.link = nil
        session?.onEnd()
        connection = nil
        session = nil
        count(unread: 0)
    }

    private func dropUnhandled() {
        let frames = exchange(&held, with: []) + (connection?.takeBufferedFrames() ?? [])
        for frame in frames { session?.onDropped(frame) }
    }

    /// Called when the connection has read to the end of its input. Returns true, and stops reading, if the session
    /// must handle earlier input first, or a refusal is still to be sent. The connection finds the end again later.
    package func postponeEnd() -> Bool {
        guard isOpen, isVerifyingRefusal || session?.needsTimeForInput == true else { return false }
        pause()
        return true
    }

    /// Called once, when the connection is gone, even if this node has closed it.
    package func connectionEnded() { hub.close(self) }

    /// Ends the link while its connection still sends. The queued bytes count for the user until `connectionEnded`.
    /// `ClientLimits` no longer sees them, so the connection is aborted if they exceed the user's memory quota.
    package func endBeforeConnection() {
        guard let connection else { return }
        hub.close(self)
        count(unread: connection.queuedBytes + connection.encryptedBytes)
        guard chargedUnreadBytes > 0, responseBudget < 0 else { return }
        connection.abort(reason: "the user has exceeded its quota of unread-answer-bytes")
        count(unread: 0)
    }

    /// Sends the responses that are ready, then closes the connection. `reason` is for the log.
    package func close(reason: String) {
        guard isOpen else { return }
        if !isVerifyingRefusal { session?.sendReady() }
        isClosing = true
        dropUnhandled()
        connection?.close(reason: reason)
    }

    /// Closes the connection for a reason on the node's side. The client should connect again. With `mayDrain`, a
    /// session that `isDraining` closes the connection itself.
    func dismiss(reason: String, mayDrain: Bool = false) {
        if isOpen { session?.onDismissed(reason: reason) }
        if !mayDrain || !isDraining { close(reason: reason) }
    }

    /// Closes the connection, unless the session does that itself. The hub calls this at each tick of an outage.
    func close(for outage: Outage) {
        let reason = "this node cannot serve clients: \(outage)"
        if session?.onOutage(reason: reason) != true { close(reason: reason) }
    }

    /// Withholds all responses until the leader has confirmed a refusal. Otherwise closes the connection without them,
    /// so that the client tries again. A forwarded request has passed a read barrier already.
    package func onRefusal() {
        guard isOpen, verifiesRefusals, !isForwarded, !exchange(&isVerifyingRefusal, with: true) else { return }
        hub.refusals.verify(basedOn: hub.refusals.version) { [weak self] verdict in
            guard let self, isOpen else { return }
            guard verdict == .confirmed else { return dismiss(reason: RefusalVerifier.reason) }
            // The client would take the refusal as final, although it may succeed after a new login.
            guard !permissions.isLockedOut else { return dismiss(reason: "the login was revoked") }
            isVerifyingRefusal = false
            let mustRelease = exchange(&holdsForRefusal, with: false)
            flush()
            if mustRelease { release() }
        }
    }

    /// Closes the connection now, without the responses that are not sent yet.
    package func abort(reason: String) {
        connection?.abort(reason: reason)
        hub.close(self)
    }

    package func send(_ pieces: [StoredBytes]) {
        activity.isRecent = true
        for piece in pieces { summary.sentBytes += piece.length }
        connection?.send(pieces)
    }

    // MARK: Requests

    package func receive(_ frame: ByteSlice) {
        // After a stall, input comes before the next tick.
        if hasTokenExpired { checkTokenExpiry(now: hub.now) }
        guard isOpen else {
            session?.onDropped(frame)
            return
        }
        activity.isRecent = true
        activity.hasSentRequest = true
        summary.receivedBytes += frame.count
        if replica.lacksState { return refuse(frame, "this node does not have the cluster's state yet") }
        if !held.isEmpty { return hold(frame) }
        if isVerifyingRefusal {
            holdsForRefusal = true
            return hold(frame)
        }
        if hub.awaitsImport, !isForwarded {
            let mayWait = (hub.now - openedAt).wholeMilliseconds < hub.settings.importWaitMilliseconds
            return mayWait ? holdForLeader(frame) : refuse(frame, GatewayHub.importReason)
        }
        if hub.users.areStale, !isForwarded, mustLogIn || !permissions.areUnlimited { return holdForLeader(frame) }
        if replica.isTransferringLeadership, !isForwarded { return holdForLeader(frame) }
        session?.receive(frame)
        pauseIfFull()
    }

    /// Takes a frame that the connection has read after `close`.
    package func receiveAfterClose(_ frame: ByteSlice) { session?.onReadAfterClose(frame) }

    /// Closes the connection instead of handling `frame`.
    package func refuse(_ frame: ByteSlice, _ reason: String) {
        session?.onDropped(frame)
        close(reason: reason)
    }

    /// Keeps a frame until `release`. All later frames wait, too.
    package func hold(_ frame: ByteSlice) {
        held.append(frame)
        pause()
    }

    package func holdForLeader(_ frame: ByteSlice) {
        hub.waiting.addHeld(self)
        hold(frame)
    }

    /// Holds a frame with records until it is this client's turn to write. Returns false if the client may write now.
    package func holdForTurn(_ frame: ByteSlice, of flow: WriteFlow) -> Bool {
        guard login == nil, replica.leader?.mayWrite(frame.count, flow) == false else { return false }
        hold(frame)
        offloadedBytes = frame.count
        flow.onTurn = { [weak self] in
            guard let self, !isClosed else { return }
            offloadedBytes = 0
            hub.waiting.addHeld(self)
        }
        return true
    }

    /// Holds a frame while another thread runs `work`, for example to decompress it. Then `keep` gets the result, and
    /// the session receives the same frame again, before any later frame.
    package func hold<Value: Sendable>(
        _ frame: ByteSlice, during work: @escaping @Sendable () -> Value, _ keep: @escaping (Value) -> Void
    ) {
        hold(frame)
        offloadedBytes = frame.count
        hub.frameJobs.add(self, user: client.user) { [self] done in
            replica.compute(in: .messages, work) { [weak self] result in
                done()
                self?.offloadedBytes = 0
                keep(result)
                self?.release()
            }
        }
    }

    /// Handles the frames that were held. Some may be held again.
    ///
    /// Only the code that has held the first frame may call this, and only once. Otherwise a worker thread could still
    /// be checking that frame, and the session would apply the result to the next one.
    package func release() {
        let frames = held
        held = []
        for frame in frames {
            summary.receivedBytes -= frame.count
            receive(frame)
        }
        // Frames may be held again, many times in one turn. The charge comes last, so that the first frame has budget.
        hub.scans.charge(frames.count)
        if isPaused { resumeIfDrained() }
    }

    // MARK: Old requests

    /// Time for which the present request may have waited at this node, beyond `StallDetector.tolerance`. It is zero
    /// unless the process has stalled, or the link has paused for long. A timeout should be shorter by this time.
    package var delay: Duration {
        var arrival = hub.stalls.lastTick
        if isPaused { arrival = min(arrival, pausedSince) }
        if let oldInput { arrival = min(arrival, oldInput.arrival) }
        return max(hub.node.clock.inputTime - arrival - StallDetector.tolerance, .zero)
    }

    /// Whether the present request is old, and its client has hung up.
    package var isAbandoned: Bool { delay >= StallDetector.abandonmentDelay && hasClientClosed }

    /// Whether the client has closed its end, also if unread input comes first. This may take a system call.
    package var hasClientClosed: Bool { connection?.hasClientClosed == true }

    /// Notes that the unread input, if there is any, may have arrived as early as `start`. If the link was paused from
    /// 0:00 to 0:03, the requests that it reads next count as 3 seconds old.
    func markOldInput(since start: Instant) {
        let isListed = oldInput != nil
        oldInput = OldInput(since: start, now: hub.now, earlier: oldInput)
        if reviewOldInput(), !isListed { hub.waiting.addDelayed(self) }
    }

    /// Clears `oldInput` once that input is read, or its reading time is over. Returns whether `oldInput` is still set.
    @discardableResult func reviewOldInput() -> Bool {
        guard let end = oldInput?.end else { return false }
        if !isPaused, hub.now >= end || connection?.hasUnreadInput != true { oldInput = nil }
        return oldInput != nil
    }

    // MARK: Responses

    /// Makes the session send its ready responses at the end of this turn of the event loop.
    package func markDirty() {
        guard !isDirty, isOpen else { return }
        isDirty = true
        hub.waiting.addDirty(self)
    }

    func flush() {
        isDirty = false
        guard isOpen, !isVerifyingRefusal else { return }
        session?.sendReady()
        session?.onSent()
        if isPaused { resumeIfDrained() } else { recount() }
    }

    /// Called when the connection has sent everything that was queued.
    package func drained() {
        if awaitsDrain {
            markDirty()
            hub.turns.request?()
        }
        if isPaused { resumeIfDrained() } else { recount() }
    }

    // MARK: Flow control

    /// Number of bytes by which the unread responses of the client's user may still grow; negative above its memory
    /// quota. Gateways shrink their responses when the budget is low.
    package var responseBudget: Int { quotaUsage.room(for: .unreadResponses) }

    /// Whether the unread responses of the client's user take more than half of its memory quota.
    package var isOutputMemoryLow: Bool {
        !quotaUsage.isAmple(.unreadResponses) && quotaUsage[.unreadResponses] > responseBudget
    }

    /// Whether the user's memory quota has room for a large frame of `bytes`. Each user may have one frame of any size.
    /// The server enforces the limit for all users together.
    package func mayReceive(large bytes: Int) -> Bool {
        mustLogIn || !quotaUsage.hasQuota || quotaUsage[.largeRequests] == 0
            || bytes <= quotaUsage.room(for: .largeRequests)
    }

    /// Part of `unreadBytes` that the user is charged for. The first `ClientLimits.guaranteedBytes` of each connection
    /// are free. The node cannot reclaim them, so if they counted, a user could shrink the other users' quotas just by
    /// opening many connections.
    private var chargedUnreadBytes: Int { max(unreadBytes - ClientLimits.guaranteedBytes, 0) }

    /// Updates `unreadBytes`. Returns whether the backlog is so large that the link must stop reading.
    @discardableResult private func recount() -> Bool {
        guard let backlog = session?.backlog, let connection else { return false }
        let queued = connection.queuedBytes
        count(unread: backlog.bytes + queued + connection.encryptedBytes)
        var limit = login == nil ? hub.settings.maximumQueuedBytes : hub.settings.maximumBytesBeforeLogin
        if unreadBytes > ClientLimits.guaranteedBytes, !quotaUsage.isAmple(.unreadResponses), responseBudget < 0 {
            limit = min(limit, ClientLimits.guaranteedBytes)
        }
        return backlog.isFull || max(backlog.bytes, queued) > limit
    }

    private func count(unread bytes: Int) {
        hub.unreadBytes += bytes - unreadBytes
        let before = chargedUnreadBytes
        unreadBytes = bytes
        if bytes <= ClientLimits.guaranteedBytes { activity.behindSince = nil }
        guard chargedUnreadBytes != before else { return }
        let wasLow = isOutputMemoryLow
        quotaUsage.add(chargedUnreadBytes - before, of: .unreadResponses)
        if isOutputMemoryLow, !wasLow { hub.lowOutputMemoryCount += 1 }
    }

    /// Updates `activity`. A client that reads slowly, or that waits for this node, does not count as idle.
    func observe(now: Instant) {
        let before = unreadBytes
        recount()
        if unreadBytes > ClientLimits.guaranteedBytes, activity.behindSince == nil { activity.behindSince = now }
        if activity.isRecent || unreadBytes != before || waitsForNode || mayBeSilent { activity.lastSeen = now }
        activity.isRecent = false
    }

    var waitsForNode: Bool { connection?.queuedBytes == 0 && (isPaused || session?.backlog.isEmpty == false) }

    private var isFull: Bool { recount() || isMuted }
    private var waitsForLog: Bool { pausesWhenCongested && replica.isCongested }

    func pauseIfFull() {
        guard !isPaused, !isClosed else { return }
        if waitsForLog {
            hub.waiting.addCongested(self)
        } else if !isFull {
            return
        }
        pause()
    }

    private func pause() {
        if !isPaused {
            // Clear `oldInput` if that input is read, because the next `resume` would keep its arrival time. A client
            // that is paused again and again from 0:00 on would otherwise have a `delay` of a minute at 1:00.
            if held.isEmpty, oldInput != nil, connection?.hasUnreadInput != true { oldInput = nil }
            pausedSince = hub.now
        }
        isPaused = true
        connection?.setReading(false)
    }

    private func resumeIfDrained() {
        if isFull || !held.isEmpty { return }
        // Register with the hub, which resumes the link when the congestion ends.
        if waitsForLog { return hub.waiting.addCongested(self) }
        resume()
    }

    func resume() {
        guard isPaused, isOpen, !isFull, held.isEmpty else { return }
        isPaused = false
        if hub.now - pausedSince > StallDetector.tolerance {
            markOldInput(since: pausedSince)
        } else {
            reviewOldInput()
        }
        connection?.setReading(true)
    }
}

extension FairQueue {
    /// Adds a job for `link`. If the client disconnects before the job begins, the job is dropped, unless it
    /// `outlivesLink`. The connections of one host that give the same `user` count as one client.
    package func add(_ link: ClientLink, user: ByteString? = nil, outlivesLink: Bool = false, _ work: @escaping Work) {
        let isDropped = { link.isClosed && !outlivesLink }
        add(host: link.client.host, client: user ?? "\(link.number)", isDropped: isDropped, work)
    }
}

extension ClientLink: AppendSender {}
