import Glibc
import HoldfastBytes
import HoldfastCSystem

/// Non-blocking TCP connection, with or without TLS. For the event-loop thread only.
///
/// Queued output is written at the end of each iteration of the event loop, in as few system calls as possible. Large
/// output and file ranges are sent by the `SenderPool`; meanwhile no other thread writes to the socket or closes it.
package final class Connection {
    /// Id of the connection, unique within its event loop.
    package let id: UInt64
    /// "address:port" of the other side.
    package let peer: String
    package private(set) var bytesReceived: UInt64 = 0
    package private(set) var bytesSent: UInt64 = 0
    package private(set) var isReadingPaused = false
    /// Memory for large frames, shared with other connections; nil if unlimited. Set it before anything is received.
    package var receiveMemory: ReceiveMemory?
    /// Further limit for the connection's large frames; nil if it has none. It is released with the handler: a weak
    /// reference would make each use of its target slower.
    package var receiveQuota: (any ReceiveQuota)?

    let loop: EventLoop
    let descriptor: Int32
    let tls: TLSStream?
    var settings: ConnectionSettings
    let files: SystemDiskQueue?
    var handler: (any ConnectionHandler)?
    /// Called on the loop after `connectionClosed`, for example to count connections.
    var onReleased: ((Connection) -> Void)?

    var state = State.open
    var interest: Readiness = []
    var assembler: FrameAssembler
    var receiver = ByteReceiver()
    var isDelivering = false
    /// Whether the connection waits in the loop's queue for `takeTurn`.
    var isPostponed = false
    var largeFrame = LargeFrame.none
    var output = OutputQueue()
    var isFlushQueued = false
    var isBlocked = false
    /// Whether a sender thread has the socket.
    var isLent = false
    /// Whether a receiver thread reads from the socket.
    var isReceiving: Bool = false
    var reachabilityTimer: TimerID?
    /// Last result of `transmittedBytes`; nil without `limitUnsent`.
    private var transmitted: Int?
    /// Value of `bytesReceived` up to which the handler gets input after `closeAfterFlush`; nil if it gets none.
    var lateInputEnd: UInt64?
    private var closing = Closing()

    private struct Closing {
        var timer: TimerID?
        var lingerBudget = 1 << 20
        /// Whether the client has reset the connection while its input was blocked.
        var isReset = false
    }

    enum State {
        case open, flushing, lingering, closed
    }

    /// State of a frame that is larger than the receive buffer: waiting for memory from `receiveMemory`, or arriving.
    enum LargeFrame {
        case none, waiting, arriving
    }

    private static let lingerTime = Duration.seconds(1)
    /// Maximum input that is delivered after `closeAfterFlush`, in bytes: about the size of both sockets' buffers.
    private static let lateInputBytes: UInt64 = 10 << 20

    /// Takes over `descriptor`, a connected non-blocking socket. If this fails, the descriptor is closed.
    init(
        loop: EventLoop, descriptor: Int32, tls: TLSStream? = nil, id: UInt64, peer: String,
        settings: ConnectionSettings, files: SystemDiskQueue?
    ) throws(SystemError) {
        self.loop = loop
        self.descriptor = descriptor
        self.tls = tls
        self.id = id
        self.peer = peer
        self.settings = settings
        self.files = files
        switch settings.receive {
        case .frames(let maximum):
            assembler = FrameAssembler(maximumFrame: maximum, bufferSize: settings.receiveBuffer)
            assembler.dropStorage()
        case .raw:
            assembler = FrameAssembler(maximumFrame: 1, bufferSize: 64)
        }
        do throws(SystemError) {
            try configureSocket()
            try loop.register(descriptor, .readable, self)
            interest = .readable
        } catch {
            holdfast_close(descriptor)
            throw error
        }
    }

    private func configureSocket() throws(SystemError) {
        var result = holdfast_set_nodelay(descriptor)
        if result == 0 && settings.kernelBuffers > 0 {
            result = holdfast_set_buffers(descriptor, Int32(settings.kernelBuffers), Int32(settings.kernelBuffers))
        }
        if result < 0 { throw SystemError("configuring the socket", peer, errno: -result) }
    }

    /// False once the connection is closed or closing. Anything sent then is dropped.
    package var isOpen: Bool { state == .open }

    /// Asks the kernel whether the other side has closed, also if unread input comes first. Needs `isOpen`.
    package var hasPeerClosed: Bool {
        let readHangUp: Int16 = 0x2000  // POLLRDHUP, which Swift cannot import
        var query = pollfd(fd: descriptor, events: readHangUp, revents: 0)
        return poll(&query, 1, 0) > 0
    }

    /// Whether input has arrived that the handler has not got yet. The end of the input counts, too.
    package var hasUnreadInput: Bool {
        guard isOpen else { return false }
        return isReceiving || assembler.bufferedBytes > 0 || tls?.hasBufferedInput == true
            || holdfast_poll_one(descriptor, UInt32(HOLDFAST_READABLE), 0) > 0
    }

    /// Number of queued bytes that the operating system has not taken yet, including file ranges.
    package var queuedBytes: Int { output.count }

    /// Upper bound of the memory for encrypted copies of queued bytes, in bytes. They outlast a write only if the
    /// socket is full.
    package var encryptedBytes: Int {
        tls != nil && (isBlocked || isLent) ? min(output.count, TLSStream.batchBytes) : 0
    }

    /// Maximum size of a frame, in bytes. A new value applies from the next frame on.
    package var maximumFrame: Int {
        get { assembler.maximumFrame }
        set { assembler.maximumFrame = newValue }
    }

    var limitsUnsent: Bool { transmitted != nil }

    func countReceived(_ count: Int) { bytesReceived += UInt64(count) }
    func countSent(_ count: Int) { bytesSent += UInt64(count) }
}

// MARK: - Flow control and closing

extension Connection {
    /// Stops reading and delivering frames. A paused connection does not notice that the other side has closed.
    package func pauseReading() {
        guard isOpen else { return }
        isReadingPaused = true
        updateInterest()
    }

    package func resumeReading() {
        guard isReadingPaused else { return }
        isReadingPaused = false
        updateInterest()
        // Frames that arrived before the pause are already in the buffer, so no event will report them.
        guard assembler.bufferedBytes > 0 else { return }
        loop.soon { if self.claimTurn() { self.deliverFrames() } }
    }

    /// Limits the unsent data in the kernel to about `bytes`; further output stays in this connection's queue. From now
    /// on, `close` also drops the kernel's unsent bytes, so that the other side gets only `transmittedBytes`.
    package func limitUnsent(to bytes: Int32) {
        guard isOpen, transmitted == nil else { return }
        transmitted = 0
        guard case let result = holdfast_set_unsent_limit(descriptor, bytes), result < 0 else { return }
        close(.failed(SystemError("configuring the socket", peer, errno: -result)))
    }

    /// Part of `bytesSent` that has left this machine. It may be too low with TLS. Without `limitUnsent`, it is all.
    package func transmittedBytes() -> Int {
        let taken = Int(bytesSent)
        guard let known = transmitted, known < taken, state != .closed else { return transmitted ?? taken }
        // If the kernel cannot tell, all bytes count as transmitted.
        var unsent = max(Int(holdfast_unsent_bytes(descriptor)), 0)
        // The other side cannot decrypt a part of a record.
        if unsent > 0, tls != nil { unsent += TLSStream.recordBytes }
        let count = max(known, taken - unsent)
        transmitted = count
        return count
    }

    /// Closes the connection now and drops its output. The handler is called later, from the loop.
    package func close(_ reason: CloseReason = .closedLocally("closed")) {
        guard state != .closed else { return }
        // Ignore an error: the kernel then still sends the bytes, which can only cause duplicates.
        if transmittedBytes() < bytesSent, state == .open { _ = holdfast_reset_on_close(descriptor) }
        if state != .lingering, !isLent { tls?.sendCloseNotify() }
        state = .closed
        if let timer = closing.timer { loop.cancel(timer) }
        if let reachabilityTimer { loop.cancel(reachabilityTimer) }
        output.removeAll()
        endLargeFrame()
        loop.unregister(descriptor)
        if isLent || isReceiving {
            // `shutdown` ends a running job. Do not close the descriptor yet: a new connection could get the same
            // number while a thread still uses it. The end of the last job closes it.
            holdfast_shutdown(descriptor)
        } else {
            holdfast_close(descriptor)
        }
        loop.soon {
            self.handler?.connectionClosed(self, reason: reason)
            self.receiveQuota = nil
            self.handler = nil
            self.onReleased?(self)
            self.onReleased = nil
        }
    }

    /// Sends the queued output and then closes, or closes after `timeout`. Further output is ignored. So is further
    /// input, unless `deliversInput` is set: the handler then gets what is read while the connection lingers.
    package func closeAfterFlush(within timeout: Duration = .seconds(5), deliversInput: Bool = false) {
        guard state == .open else { return }
        state = .flushing
        isReadingPaused = false
        // A closing connection cannot switch to another protocol any more.
        settings.reportsFirstByte = false
        if deliversInput { lateInputEnd = bytesReceived + Self.lateInputBytes } else { assembler.dropStorage() }
        if assembler.largeFrame == nil { endLargeFrame() }
        closeLater(timeout)
        updateInterest()
        queueFlush()
    }

    /// Shuts down the sending side, and reads input until the other side closes. Closing with unread input would
    /// make the kernel send a reset, and the client could lose the last response.
    func linger() {
        guard state == .flushing else { return }
        state = .lingering
        tls?.sendCloseNotify()
        let result = holdfast_shutdown_writing(descriptor)
        if result < 0 { return close(.closedLocally("closed")) }
        closeLater(Self.lingerTime)
        updateInterest()
    }

    private func closeLater(_ delay: Duration, _ reason: CloseReason = .closedLocally("closed")) {
        if let timer = closing.timer { loop.cancel(timer) }
        closing.timer = loop.schedule(after: delay) { [weak self] in self?.close(reason) }
    }

    private func drainLingering() {
        withUnsafeTemporaryAllocation(byteCount: 16 * 1024, alignment: 16) { scratch in
            while true {
                let count = holdfast_receive(descriptor, scratch.baseAddress, scratch.count)
                if count == -Int(EAGAIN) { return }
                closing.lingerBudget -= max(count, 0)
                if count <= 0 || closing.lingerBudget < 0 { return close(.closedLocally("closed")) }
            }
        }
    }

    /// Whether the handler gets the input.
    var deliversInput: Bool { state == .open || state == .lingering && lateInputEnd != nil }
    var isInputBlocked: Bool { isReadingPaused || largeFrame == .waiting }

    func updateInterest() {
        guard state != .closed else { return }
        var wanted: Readiness = []
        if !isReceiving, deliversInput ? !isInputBlocked && !isPostponed : state == .lingering {
            wanted.insert(.readable)
        }
        if isBlocked { wanted.insert(.writable) }
        // epoll reports a reset even with an empty interest set. Edge-triggered mode reports it only once.
        if closing.isReset, wanted.isEmpty { wanted = .edges }
        guard wanted != interest else { return }
        interest = wanted
        loop.setInterest(descriptor, wanted)
        queueBufferedRead()
    }
}

// MARK: - Events

extension Connection: EventHandler {
    package func ready(_ events: Readiness) {
        if state == .lingering {
            if isReceiving { return }
            if !deliversInput { return drainLingering() }
            if isInputBlocked, events.contains(.broken) { return close(.closedByPeer) }
        }
        if deliversInput && !isInputBlocked && !events.isDisjoint(with: [.readable, .broken]) && claimTurn() {
            readSocket()
        }
        guard state == .open || state == .flushing else { return }
        if events.contains(.broken) && (isInputBlocked || state == .flushing) {
            if state == .open, settings.yieldsWhenBusy, output.isEmpty {
                // A client that closes with unread input sends a reset. Its last requests may just wait for their turn.
                if !exchange(&closing.isReset, with: true) { closeLater(Self.lingerTime, .closedByPeer) }
                return updateInterest()
            }
            let error = holdfast_socket_error(descriptor)
            return close(error == 0 ? .closedByPeer : .failed(SystemError("connection", peer, errno: -error)))
        }
        if events.contains(.writable) && isBlocked {
            isBlocked = false
            updateInterest()
            queueFlush()
        }
    }
}
