import HoldfastAMQPWire
import HoldfastBytes

/// Reasons why a session does not handle its next frame, and the frames that it has parsed but not handled.
///
/// A frame is *held* while its own channel waits, and *deferred* while the whole connection is blocked. The held frames
/// of a channel are older than its deferred frames, and those are older than the frames in `AMQPSession.input`.
struct InputState {
    /// Memory of a held or deferred frame besides its payload, in bytes.
    private static var frameCost: Int { 128 }
    /// Size of the held frames from which the session parses no further input, in bytes.
    private static var maximumHeldBytes: Int { 256 << 10 }

    /// Number of results that the handshake waits for: from the leader, or from the check of a password.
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
    /// Whether `connection.close` is held until all channels have finished their work.
    private var awaitsChannels = false
    /// Number of frames that may be handled before the session checks again whether it must pause.
    var framesUntilCheck = 0
    /// Size of the methods whose requests wait for the leader, in bytes.
    var requestBytes = 0
    /// Channel whose unfinished message still refers to a receive buffer.
    var borrower: Channel?
    /// Held frames by channel number. They outlast a `Channel`, because a client may open its number again at once.
    private var held: [UInt16: Deque<AMQPFrame>] = [:]
    private(set) var heldBytes = 0
    /// Channels with held frames that are still to be tried in this pass. The next one is last.
    var resumable: [UInt16] = []
    private var deferred = Deque<AMQPFrame>()
    private(set) var deferredBytes = 0
    /// Number of publishes, acks, nacks and rejects in `deferred`, by channel. No ack of that channel may pass them.
    private(set) var orderedCounts: [UInt16: Int] = [:]
    /// Channels that have deferred a method other than a publish, ack, nack or reject since `deferred` was last empty.
    private(set) var channelsWithDeferredMethods: Set<UInt16> = []

    /// Whether no channel may go on.
    var isWaiting: Bool { (awaitedResults > 0 || awaitsCommit) && !isBlocked }
    /// Whether only held frames may be handled.
    var isFull: Bool { heldBytes >= Self.maximumHeldBytes || awaitsChannels }

    // MARK: Held frames

    mutating func hold(_ frame: AMQPFrame, asFirst: Bool) {
        if asFirst {
            held[frame.channel, default: []].prepend(frame)
        } else {
            held[frame.channel, default: []].append(frame)
        }
        heldBytes += frame.payload.count + Self.frameCost
    }

    /// Holds `connection.close` until the next pass.
    mutating func holdClose(_ frame: AMQPFrame) {
        hold(frame, asFirst: true)
        awaitsChannels = true
        resumable = []
    }

    /// Starts a pass over the held frames. Channel 0 comes last, because `connection.close` follows all other frames.
    mutating func beginPass() { resumable = held.keys.sorted { $0 &- 1 > $1 &- 1 } }

    mutating func takeHeld(of channel: UInt16) -> AMQPFrame? {
        guard let frame = held[channel]?.popFirst() else { return nil }
        if held[channel]?.isEmpty == true { held[channel] = nil }
        if channel == 0 { awaitsChannels = false }
        heldBytes -= frame.payload.count + Self.frameCost
        return frame
    }

    // MARK: Deferred frames

    mutating func deferFrame(_ frame: AMQPFrame) {
        deferred.append(frame)
        deferredBytes += frame.payload.count + Self.frameCost
        if frame.isPublish || frame.isSettlement {
            orderedCounts[frame.channel, default: 0] += 1
        } else if frame.kind == .method {
            channelsWithDeferredMethods.insert(frame.channel)
        }
    }

    mutating func takeDeferred() -> AMQPFrame? {
        guard deferredBytes > 0, let frame = deferred.popFirst() else { return nil }
        deferredBytes -= frame.payload.count + Self.frameCost
        if frame.isPublish || frame.isSettlement, let count = orderedCounts[frame.channel] {
            orderedCounts[frame.channel] = count > 1 ? count - 1 : nil
        }
        if deferredBytes == 0 { channelsWithDeferredMethods = [] }
        return frame
    }

    /// Takes all held and deferred frames. Those of each channel keep their order.
    mutating func takeAll() -> [AMQPFrame] {
        var frames: [AMQPFrame] = []
        beginPass()
        while let channel = resumable.popLast() {
            while let frame = takeHeld(of: channel) { frames.append(frame) }
        }
        while let frame = takeDeferred() { frames.append(frame) }
        return frames
    }

    /// Drops all frames and ends all waits, because the connection ends.
    mutating func reset() {
        awaitedResults = 0
        awaitsCommit = false
        hasWaitEnded = true
        isBlocked = false
        borrower = nil
        _ = takeAll()
    }
}
