import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastQueueSessions

/// Reasons why a session does not handle its next frame, and the frames that it has deferred.
struct InputState {
    /// Memory of a frame in `deferred` besides its payload, in bytes.
    private static var frameCost: Int { 128 }

    /// Number of results that the session waits for: from the leader, or from the check of a password.
    var awaitedResults = 0
    /// Whether the next frame waits for the commit of earlier operations.
    var awaitsCommit = false
    /// Whether a wait has just ended, so that `onSent` must resume the handling of frames.
    var hasWaitEnded = false
    /// Whether the next frame waits because of backpressure. The gateway tries it again at the end of each turn.
    var isStalled = false
    /// Whether publishes wait for disk space or a leader. Meanwhile frames are deferred, except some acks.
    var isBlocked = false
    var isRunning = false
    /// Number of frames that may be handled before the session checks again whether it must pause.
    var framesUntilCheck = 0
    /// Channel whose unfinished message still refers to a receive buffer.
    var borrower: Channel?
    /// Frames that were parsed but not yet handled. They are handled before the frames in `AMQPSession.input`.
    private var deferred = Deque<AMQPFrame>()
    private(set) var deferredBytes = 0
    /// Number of publishes, acks, nacks and rejects in `deferred`, by channel. No ack of that channel may pass them.
    private(set) var orderedCounts: [UInt16: Int] = [:]

    var isWaiting: Bool { (awaitedResults > 0 || awaitsCommit) && !isBlocked }

    mutating func deferFrame(_ frame: AMQPFrame, asFirst: Bool) {
        if asFirst { deferred.prepend(frame) } else { deferred.append(frame) }
        deferredBytes += frame.payload.count + Self.frameCost
        if frame.isPublish || frame.isSettlement { orderedCounts[frame.channel, default: 0] += 1 }
    }

    mutating func takeDeferred() -> AMQPFrame? {
        guard deferredBytes > 0, let frame = deferred.popFirst() else { return nil }
        deferredBytes -= frame.payload.count + Self.frameCost
        if frame.isPublish || frame.isSettlement, let count = orderedCounts[frame.channel] {
            orderedCounts[frame.channel] = count > 1 ? count - 1 : nil
        }
        return frame
    }

    /// Drops the deferred frames and ends all waits, because the connection ends.
    mutating func reset() {
        awaitedResults = 0
        awaitsCommit = false
        hasWaitEnded = true
        isBlocked = false
        borrower = nil
        deferred = []
        deferredBytes = 0
        orderedCounts = [:]
    }
}

extension AMQPSession {
    /// Maximum size of a blocked connection's deferred frames, in bytes. Beyond it, the session stops reading.
    private static let blockedBytes = 1 << 20
    /// Memory that each connection may hold even when the node is over its total limit, in bytes.
    private static let guaranteedBytes = 256 << 10

    /// Handles the received frames until none is left or the session must wait.
    func proceed() {
        guard !inputState.isRunning, !inputState.isStalled else { return }
        inputState.isRunning = true
        inputState.hasWaitEnded = false
        link.beginRateQuotas(clientID: nil)
        if phase == .awaitsHeader, let header = input.protocolHeader() { handleProtocolHeader(header) }
        if phase != .awaitsHeader { handleFrames() }
        currentMethod = 0
        lend(to: nil)
        link.endRateQuotas()
        inputState.isRunning = false
    }

    /// Resumes a stalled session. The gateway calls this at the end of an event loop turn.
    func retry() {
        inputState.isStalled = false
        proceed()
        if link.isPaused, !backlog.isFull { link.markDirty() }
    }

    func beginWait() { inputState.awaitedResults += 1 }

    /// Ends the wait for a result. The next frames are handled only at the end of the event loop turn, because the
    /// connection may be in the middle of an event now.
    func endWait() {
        inputState.awaitedResults = max(inputState.awaitedResults - 1, 0)
        inputState.hasWaitEnded = true
        link.markDirty()
    }

    private func handleFrames() {
        inputState.framesUntilCheck = 0
        var reading = link.hub.turns.stopwatch?()
        defer { gateway.chargeTime(since: &reading) }
        while phase != .closed, link.isOpen, !inputState.isWaiting, !inputState.isStalled {
            if phase == .open, !gateway.hasBudget {
                guard input.bufferedBytes + inputState.deferredBytes > 0 else { return }
                inputState.isStalled = true
                return gateway.markAwaitingBudget(self)
            }
            if inputState.framesUntilCheck == 0 {
                if mustPause { return stall() }
                gateway.chargeTime(since: &reading)
                inputState.framesUntilCheck = 64
            }
            inputState.framesUntilCheck -= 1
            guard let frame = nextFrame() else { return }
            // Large properties take long to decode, so check the time budget before the next frame.
            if frame.kind == .header, frame.payload.count > 1024 { inputState.framesUntilCheck = 0 }
            do { try handle(frame) } catch { fail(error) }
        }
    }

    private var mustPause: Bool {
        guard phase == .open, input.bufferedBytes + inputState.deferredBytes > 0 else { return false }
        return link.isMuted || unsentBytes > link.hub.settings.maximumQueuedBytes
    }

    private func nextFrame() -> AMQPFrame? {
        currentMethod = 0
        if !inputState.isBlocked, let frame = inputState.takeDeferred() { return frame }
        if inputState.isBlocked, inputState.deferredBytes >= Self.blockedBytes {
            stall()
            return nil
        }
        do {
            return try input.next()
        } catch {
            fail(error, canRead: false)
            return nil
        }
    }

    private func handle(_ frame: AMQPFrame) throws(AMQPError) {
        if phase == .awaitsStartOk { input.maximumFrame -= frame.payload.count + AMQPFrame.overhead }
        if phase == .closing { return handleWhileClosing(frame) }
        if frame.kind == .heartbeat {
            if frame.channel == 0 { return }
            throw AMQPError(.unexpectedFrame, "heartbeat on channel \(frame.channel)")
        }
        if inputState.isBlocked, !mayPassBlock(frame) { return inputState.deferFrame(frame.detached(), asFirst: false) }
        guard frame.channel != 0, phase == .open else { return try handleOnConnection(frame) }
        if recentChannel?.number != frame.channel { recentChannel = channels[frame.channel] }
        guard let channel = recentChannel else { return try openChannel(frame) }
        do {
            try channel.handle(frame)
        } catch {
            // The channel's end counts an unfinished message.
            if currentMethod == Channel.publishID, channel.incoming == nil { channel.onDiscarded(1) }
            channel.fail(error, method: currentMethod)
        }
    }

    // MARK: Channels

    private func openChannel(_ frame: AMQPFrame) throws(AMQPError) {
        guard frame.kind == .method, let queueSession else { throw .expectedMethod }
        let method = try AMQPMethod(frame.payload)
        currentMethod = method.id
        // If client and server close a channel at the same time, `close-ok` arrives after the channel is gone.
        if case .channelCloseOk = method { return }
        guard case .channelOpen = method else { throw AMQPError(.channelError, "expected 'channel.open'") }
        guard channels.count < parameters.maximumChannels else {
            let limit = parameters.maximumChannels
            throw AMQPError(
                .notAllowed, "number of channels opened (\(limit)) has reached the negotiated channel_max (\(limit))")
        }
        try hold(Channel.cost)
        channels[frame.channel] = Channel(frame.channel, of: self, queueSession)
        gateway.metrics.channels += 1
        send(.channelOpenOk, on: frame.channel)
    }

    /// Removes a channel that has ended, so that its channel number can be used again.
    func remove(_ channel: Channel) {
        channels[channel.number] = nil
        recentChannel = nil
        heldBytes -= Channel.cost
        gateway.metrics.channels -= 1
    }

    /// Makes `channel` the only channel whose unfinished message may refer to a receive buffer. The previous such
    /// channel copies its bytes. Otherwise every channel could keep a whole receive buffer in memory.
    func lend(to channel: Channel?) {
        if inputState.borrower !== channel { inputState.borrower?.detachContent() }
        inputState.borrower = channel
    }

    // MARK: Backpressure

    private func stall() {
        inputState.isStalled = true
        gateway.markStalled(self)
    }

    /// Handles `frame` again in a later turn, before all others.
    func postpone(_ frame: AMQPFrame) {
        inputState.deferFrame(frame, asFirst: true)
        stall()
    }

    /// Whether the connection can take another message. If not, `frame` is deferred until earlier ones are committed.
    func mayStore(_ frame: AMQPFrame) -> Bool {
        if queueSession?.hasCapacity == true { return true }
        awaitCommit(before: frame)
        return false
    }

    /// Whether all earlier publishes have their outcome. If not, `frame` is deferred until then. So no response
    /// overtakes a returned message, or the error of a publish.
    func mayRespond(to frame: AMQPFrame) -> Bool {
        guard let queueSession, queueSession.awaitsOutcomes || queueSession.isBacklogged else { return true }
        awaitCommit(before: frame)
        return false
    }

    private func awaitCommit(before frame: AMQPFrame) {
        inputState.deferFrame(frame, asFirst: true)
        inputState.awaitsCommit = true
    }

    func onProgress() {
        guard phase == .open else { return link.markDirty() }
        // The socket may take seconds to close. Other consumers should get the messages now.
        guard link.isOpen else { return transition(to: .closed, reason: "") }
        let reason = queueSession?.blockReason
        if inputState.isBlocked != (reason != nil) { setBlocked(reason) }
        if inputState.awaitsCommit {
            inputState.awaitsCommit = false
            inputState.hasWaitEnded = true
        }
        link.markDirty()
    }

    /// Whether the user has memory for a message of `bytes`. If not, `frame` is deferred until memory is free.
    func mayHold(_ bytes: Int, _ frame: AMQPFrame) -> Bool {
        guard heldBytes + bytes > Self.guaranteedBytes, isOverQuota, phase == .open else { return true }
        postpone(frame)
        return false
    }

    private func setBlocked(_ reason: BlockReason?) {
        inputState.isBlocked = reason != nil
        inputState.hasWaitEnded = true
        guard parameters.supportsBlocked else { return }
        switch reason {
        case .lowDisk: send(.connectionBlocked(reason: "low on disk"))
        case .noLeader: send(.connectionBlocked(reason: "no leader"))
        case nil: send(.connectionUnblocked)
        }
    }

    /// Whether `frame` may overtake blocked publishes. Acks, nacks and rejects may, to free disk space. They overtake
    /// no publish of their own channel, because a deferred publish is lost if the connection ends. On a transactional
    /// channel, no frame overtakes another. A message that has begun is finished first.
    private func mayPassBlock(_ frame: AMQPFrame) -> Bool {
        if inputState.deferredBytes == 0, channels[frame.channel]?.incoming != nil { return true }
        guard inputState.deferredBytes == 0 || queueSession?.blockReason == .lowDisk else { return false }
        return frame.isSettlement && inputState.orderedCounts[frame.channel] == nil
            && channels[frame.channel]?.allowsAcksToOvertake == true
    }
}

extension AMQPFrame {
    private static let selectIDs = [AMQPMethod.confirmSelect(noWait: false), .txSelect].map(\.id)
    private static let settlementIDs = [
        AMQPMethod.ack(tag: 0, multiple: false), .reject(tag: 0, requeue: false),
        .nack(tag: 0, multiple: false, requeue: false),
    ].map(\.id)

    /// `AMQPMethod.id` of a method frame; 0 for other frames.
    private var methodID: UInt32 { kind == .method && payload.count >= 4 ? payload.uint32(at: 0) : 0 }
    var isPublish: Bool { methodID == Channel.publishID }
    /// Whether the frame turns on confirms or transactions.
    var isSelect: Bool { Self.selectIDs.contains(methodID) }
    var isSettlement: Bool { Self.settlementIDs.contains(methodID) }
}

extension AMQPError {
    static let expectedMethod = AMQPError(.unexpectedFrame, "expected method frame, got non method frame instead")
}
