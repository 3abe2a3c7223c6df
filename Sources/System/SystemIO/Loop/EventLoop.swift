import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts

/// Event loop of one thread, based on epoll. Other threads may call only `Mailbox.post`. One turn (iteration):
/// 1. Wait for events, then read the clocks. `now` keeps its value for the whole turn.
/// 2. Call the handlers of ready descriptors, then serve the clients for which earlier turns had no time.
/// 3. Deliver mailboxes, fire due timers, run `soon` work.
/// 4. Call the `onTurnEnd` hooks.
/// 5. Write the queued output of all connections.
package final class EventLoop: Clock {
    package private(set) var now: Instant
    package private(set) var inputTime: Instant
    package private(set) var wallMilliseconds: Int64
    package private(set) var turns: UInt64 = 0
    /// Durations of the turns, without the wait for events.
    package let turnTimes = LogLinearHistogram()
    /// Monotonic time that a test sets by hand; nil if the loop reads the system's clock.
    var manualTime: Instant?

    /// Threads for large output; nil if the loop sends everything itself. File ranges need them.
    package internal(set) var senders: SenderPool?
    package internal(set) var receivers: ReceiverPool?

    let waker: Waker
    private let epoll: Int32
    private var registrations: [Registration] = []
    private var timers = TimerHeap()
    private var mailboxes: [Inbox] = []
    private var deferredWork: [() -> Void] = []
    private var turnEndHooks: [() -> Void] = []
    private var flushables: [any TurnFlushable] = []
    /// Empty list that takes the place of `flushables` during a flush, so that no turn allocates one.
    private var spareFlushables: [any TurnFlushable] = []
    /// Connections whose input was postponed because a turn ran out of time, in the order in which they will be served.
    private var postponed = Deque<Connection>()
    private var stopRequested = false
    private var lastConnectionID: UInt64 = 0
    private let readyEvents: UnsafeMutablePointer<holdfast_ready>
    /// Buffer for the list of byte ranges that one system call sends. All connections of the loop share it.
    let pieces: UnsafeMutablePointer<holdfast_piece>
    private var sharedInput = ByteSlice.empty.storage

    /// Time budget of one turn for client requests. Further requests wait for the next turn.
    private static let dispatchLimit = Duration.milliseconds(10)
    private static let readyCapacity = 256
    static let vectorCapacity = 256
    private static let wakerTag = UInt64.max

    /// A registered descriptor. Descriptor numbers are reused after a close, so `generation` identifies stale events.
    private struct Registration {
        var handler: (any EventHandler)?
        var generation: UInt32 = 0
    }

    /// The loop's side of a `Mailbox`.
    private struct Inbox {
        let signal: MailSignal
        let drain: () -> Void
    }

    package init() throws(SystemError) {
        waker = try Waker()
        epoll = holdfast_epoll_create()
        readyEvents = .allocate(capacity: Self.readyCapacity)
        pieces = .allocate(capacity: Self.vectorCapacity)
        now = SystemClock.now
        inputTime = now
        wallMilliseconds = holdfast_wall_milliseconds()
        if epoll < 0 { throw SystemError("creating an epoll descriptor", errno: -epoll) }
        let added = holdfast_epoll_add(epoll, waker.descriptor, HOLDFAST_READABLE | HOLDFAST_EDGES, Self.wakerTag)
        if added < 0 { throw SystemError("watching an eventfd", errno: -added) }
        let ignored = holdfast_ignore_sigpipe()
        if ignored < 0 { throw SystemError("ignoring SIGPIPE", errno: -ignored) }
    }

    deinit {
        if epoll >= 0 { holdfast_close(epoll) }
        readyEvents.deallocate()
        pieces.deallocate()
    }
}

// MARK: - Running

extension EventLoop {
    package func run() {
        while !stopRequested { turn() }
        stopRequested = false
    }

    /// Ends `run` after the current iteration. For the loop thread only; other threads can post to a mailbox.
    package func stop() { stopRequested = true }

    /// Runs one iteration: waits for events, for at most `maximumWait` (nil: no limit), and handles them.
    package func turn(maximumWait: Duration? = nil) {
        let count = wait(maximumWait)
        turns &+= 1
        for position in 0..<count { dispatch(readyEvents[position]) }
        servePostponed()
        if waker.awake() {
            for mailbox in mailboxes where mailbox.signal.take() { mailbox.drain() }
        }
        fireTimers()
        runDeferredWork()
        for hook in turnEndHooks { hook() }
        flushConnections()
        turnTimes.record(currentTime - now)
    }

    private var currentTime: Instant { manualTime ?? SystemClock.now }

    private func wait(_ maximumWait: Duration?) -> Int {
        var limit = maximumWait.map { max($0, .zero).wholeNanoseconds } ?? -1
        if let deadline = timers.nextDeadline() {
            // Read the clock again: `now` may be old, and the wait would then be too long.
            let untilTimer = max(deadline - currentTime, .zero).wholeNanoseconds
            limit = limit < 0 ? untilTimer : min(limit, untilTimer)
        }
        if !deferredWork.isEmpty || !flushables.isEmpty || !postponed.isEmpty || stopRequested { limit = 0 }
        if limit != 0 && !waker.prepareToSleep() { limit = 0 }
        let count = holdfast_epoll_wait(epoll, readyEvents, Int32(Self.readyCapacity), limit)
        guard count >= 0 else { fatalError("epoll_wait: errno \(-count)") }
        readClocks()
        return Int(count)
    }

    /// Each turn does this itself. Call it after blocking work that is done before the loop runs.
    package func readClocks() {
        updateInputTime()
        now = inputTime
    }

    /// Call this after each read from a socket. The bytes may have been sent after the turn began, and a delayed
    /// message stamped with the turn's start would be delivered too early. `now` is not advanced, so that no timeout
    /// expires while other input is still unread.
    func updateInputTime() {
        inputTime = currentTime
        wallMilliseconds = holdfast_wall_milliseconds()
    }

    private func dispatch(_ event: holdfast_ready) {
        if event.tag == Self.wakerTag { return }
        let descriptor = Int(truncatingIfNeeded: event.tag & 0xffff_ffff)
        let generation = UInt32(truncatingIfNeeded: event.tag >> 32)
        guard descriptor < registrations.count, registrations[descriptor].generation == generation else { return }
        registrations[descriptor].handler?.ready(Readiness(rawValue: event.events))
    }

    private func fireTimers() {
        for timer in timers.due(at: now) {
            if let action = timers.takeAction(timer) { action() }
        }
    }

    private func runDeferredWork() {
        guard !deferredWork.isEmpty else { return }
        let work = deferredWork
        deferredWork = []
        for item in work { item() }
    }

    private func flushConnections() {
        guard !flushables.isEmpty else { return }
        var dirty = exchange(&flushables, with: exchange(&spareFlushables, with: []))
        defer {
            dirty.removeAll(keepingCapacity: true)
            spareFlushables = dirty
        }
        if dirty.count == 1 { return dirty[0].flushAtTurnEnd() }
        for order in FlushOrder.allCases {
            for flushable in dirty where flushable.flushOrder == order { flushable.flushAtTurnEnd() }
        }
    }
}

// MARK: - Time for clients

extension EventLoop {
    /// Whether this turn has used up its time for clients. This runs after every request, so it uses the kernel's cheap
    /// coarse clock, which lags by a few milliseconds.
    package var isTurnOverBudget: Bool {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC_COARSE, &time)
        let coarse = Instant(sinceStart: .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec))
        return (manualTime ?? coarse) > now + Self.dispatchLimit
    }

    /// Whether a client with new input must wait: other clients are queued, or this turn has no time left.
    var isBusy: Bool { !postponed.isEmpty || isTurnOverBudget }

    func postpone(_ connection: Connection) { postponed.append(connection) }

    /// Serves postponed connections until the turn's time is up. Always serves at least one, so that peer traffic
    /// cannot starve clients.
    private func servePostponed() {
        while let connection = postponed.popFirst() {
            connection.takeTurn()
            if isTurnOverBudget { return }
        }
    }
}

// MARK: - Work for later

extension EventLoop {
    /// Calls `action` once, on the loop, when `delay` has passed since `now`.
    @discardableResult
    package func schedule(after delay: Duration, _ action: @escaping () -> Void) -> TimerID {
        timers.schedule(at: now + max(delay, .zero), action)
    }

    /// Cancels a timer. Has no effect if it has fired or is cancelled already.
    package func cancel(_ timer: TimerID) { timers.cancel(timer) }

    package var pendingTimers: Int { timers.count }

    /// Runs `work` soon, but not inside this call.
    package func soon(_ work: @escaping () -> Void) { deferredWork.append(work) }

    /// Calls `hook` in every iteration of the loop, after all events are handled and before queued output is written.
    package func onTurnEnd(_ hook: @escaping () -> Void) { turnEndHooks.append(hook) }

    /// Queue for messages from other threads. `handler` runs on the loop and gets all messages since its last call.
    package func makeMailbox<Message: Sendable>(
        of type: Message.Type = Message.self, _ handler: @escaping ([Message]) -> Void
    ) -> Mailbox<Message> {
        let mailbox = Mailbox<Message>(waker: waker)
        mailboxes.append(
            Inbox(signal: mailbox.signal) {
                let messages = mailbox.take()
                if !messages.isEmpty { handler(messages) }
            })
        return mailbox
    }

    /// Memory for the next read from a client's socket. No slice refers to it. See `ByteReceiver`.
    func inputStorage() -> ByteStorage {
        if !isKnownUniquelyReferenced(&sharedInput) { sharedInput = ByteStorage(capacity: ByteReceiver.sharedBytes) }
        return sharedInput
    }

    func newConnectionID() -> UInt64 {
        lastConnectionID += 1
        return lastConnectionID
    }

    func flushAtTurnEnd(_ flushable: any TurnFlushable) { flushables.append(flushable) }
}

// MARK: - Descriptors

extension EventLoop {
    /// Watches `descriptor` and keeps `handler` alive until `unregister`. Do not close the descriptor before that.
    package func register(
        _ descriptor: Int32, _ interest: Readiness, _ handler: any EventHandler
    ) throws(SystemError) {
        guard descriptor >= 0 else { fatalError("register: descriptor \(descriptor)") }
        while registrations.count <= Int(descriptor) { registrations.append(Registration()) }
        guard registrations[Int(descriptor)].handler == nil else {
            fatalError("register: descriptor \(descriptor) is watched already")
        }
        registrations[Int(descriptor)].generation &+= 1
        // Skip the highest generation. It is reserved for `wakerTag`, the tag of wake-ups by other threads.
        if registrations[Int(descriptor)].generation == .max { registrations[Int(descriptor)].generation = 1 }
        let result = holdfast_epoll_add(epoll, descriptor, interest.rawValue, tag(descriptor))
        if result < 0 { throw SystemError("watching descriptor \(descriptor)", errno: -result) }
        registrations[Int(descriptor)].handler = handler
    }

    package func setInterest(_ descriptor: Int32, _ interest: Readiness) {
        let result = holdfast_epoll_change(epoll, descriptor, interest.rawValue, tag(descriptor))
        guard result == 0 else { fatalError("setInterest of descriptor \(descriptor): errno \(-result)") }
    }

    package func unregister(_ descriptor: Int32) {
        registrations[Int(descriptor)].handler = nil
        registrations[Int(descriptor)].generation &+= 1
        let result = holdfast_epoll_remove(epoll, descriptor)
        guard result == 0 else { fatalError("unregister of descriptor \(descriptor): errno \(-result)") }
    }

    private func tag(_ descriptor: Int32) -> UInt64 {
        UInt64(registrations[Int(descriptor)].generation) << 32 | UInt64(UInt32(bitPattern: descriptor))
    }
}
