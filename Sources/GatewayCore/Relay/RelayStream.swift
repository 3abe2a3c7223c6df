import HoldfastBytes
import HoldfastNode

/// Owner of one side of a `RelayStream`: the client's socket on a follower, or its session on the leader.
protocol RelayEndpoint: AnyObject {
    /// Called with the next bytes from the other side. Call `RelayStream.release` when they are consumed.
    func onBytes(_ bytes: ByteSlice)
    func onCredit()
    /// Called when all queued bytes are sent.
    func onSent()
    /// Called when the other side has closed the stream, or the link has broken. No other call follows.
    func onClosed(isAbort: Bool, reason: String)
    /// Called when this side has closed the stream, and has nothing more to send. No other call follows.
    func onFinished()
    /// Whether the endpoint waits for a deadline, and so needs calls of `tick`.
    var needsTick: Bool { get }
    /// Called about 20 times a second.
    func tick(now: Instant)
}

/// Bytes of one relayed connection, with flow control in both directions. The window acts like a socket's buffer.
final class RelayStream {
    /// Maximum number of bytes that one side may send before the other side has consumed them.
    static let window = 256 << 10
    static let outOfOrder = "messages between the nodes have arrived out of order"

    let number: UInt64
    /// Term in which the stream was opened. The stream ends with that term.
    let term: UInt64
    /// Link that carries the stream; nil when the stream has ended.
    private(set) var link: RelayLink?
    private(set) var end: (any RelayEndpoint)?
    private var output = Deque<ByteSlice>()
    private(set) var queuedBytes = 0
    /// Bytes that this side may still send.
    private var credit: Int
    private var isQueued = false
    /// Bytes that were received and not yet given back as credit.
    private var uncreditedBytes = 0
    /// Sequence position of the next message that this side sends.
    private var sendPosition = RelayPosition.first
    /// Sequence position of the next message that this side expects.
    private var expectedPosition = RelayPosition.first
    /// Reason and time limit of a close that waits for `output`; nil while the stream is open.
    private var closing: (reason: String, deadline: Instant)?

    init(number: UInt64, term: UInt64, credit: Int, on link: RelayLink, end: any RelayEndpoint) {
        self.number = number
        self.term = term
        self.credit = credit
        self.link = link
        self.end = end
        link.streams[number] = self
    }

    var isOpen: Bool { link != nil && closing == nil }

    // MARK: Sending

    /// Queues bytes for the other side. Drops them if the stream is not open.
    func send(_ pieces: [ByteSlice]) {
        guard isOpen else { return }
        for piece in pieces where !piece.isEmpty {
            output.append(piece)
            queuedBytes += piece.count
        }
        enqueueIfReady()
    }

    func takeSendPosition() -> RelayPosition {
        defer { sendPosition = sendPosition.next }
        return sendPosition
    }

    func onCredit(_ count: Int) {
        credit = min(credit + count, Self.window)
        end?.onCredit()
        enqueueIfReady()
    }

    private func enqueueIfReady() {
        guard !isQueued, queuedBytes > 0, credit > 0 else { return }
        isQueued = true
        link?.enqueue(self)
    }

    /// Takes up to `limit` bytes from the queue; nil if the stream has ended. `endTurn` must follow.
    func takeTurn(limit: Int) -> (pieces: [ByteSlice], count: Int)? {
        guard link != nil else { return nil }
        let count = min(limit, credit, queuedBytes)
        var pieces: [ByteSlice] = []
        var missing = count
        while missing > 0, let piece = output.first {
            let length = min(piece.count, missing)
            pieces.append(piece.slice(0, length))
            if length == piece.count { output.removeFirst() } else { output[0] = piece.dropFirst(length) }
            missing -= length
        }
        credit -= count
        queuedBytes -= count
        return (pieces, count)
    }

    /// Finishes the stream's turn to send. Returns whether it has more bytes and credit, and so needs another turn.
    func endTurn() -> Bool {
        isQueued = queuedBytes > 0 && credit > 0
        guard queuedBytes == 0 else { return isQueued }
        if let closing { finish(isAbort: false, reason: closing.reason) } else { end?.onSent() }
        return false
    }

    // MARK: Receiving

    /// Checks the position of a received message. Returns false, and ends the stream, if it is out of order. Without
    /// this check, a `tx.commit` could overtake its publishes, and the client would believe that they are stored.
    @discardableResult func admit(_ position: RelayPosition) -> Bool {
        guard position == expectedPosition || position == .unknown else {
            fail(Self.outOfOrder)
            return false
        }
        expectedPosition = expectedPosition.next
        return true
    }

    func onBytes(_ bytes: ByteSlice) {
        uncreditedBytes += bytes.count
        guard uncreditedBytes <= Self.window else { return fail("the other node has exceeded the relay's window") }
        end?.onBytes(bytes)
    }

    /// Gives the other side credit for all received bytes except `retainedBufferBytes`. Small amounts are accumulated
    /// first, to save messages.
    func release(keeping retainedBufferBytes: Int) {
        let count = uncreditedBytes - retainedBufferBytes
        guard count >= Self.window / 4 else { return }
        uncreditedBytes -= count
        link?.send(.credit(stream: number, count: UInt32(count)))
    }

    // MARK: Closing

    /// Sends the queued bytes, then closes. Gives up at `deadline`.
    func close(reason: String, deadline: Instant) {
        guard isOpen else { return }
        closing = (reason, deadline)
        if queuedBytes == 0 { finish(isAbort: false, reason: reason) }
    }

    /// Closes now, and drops the queued bytes.
    func abort(reason: String) { finish(isAbort: true, reason: reason) }

    var needsTick: Bool { closing != nil || end?.needsTick == true }

    func tick(now: Instant) {
        if let closing, closing.deadline <= now { return abort(reason: closing.reason) }
        end?.tick(now: now)
    }

    func onClosed(isAbort: Bool, reason: String) { forget()?.onClosed(isAbort: isAbort, reason: reason) }

    /// Aborts the stream on both sides. The local endpoint is notified as if the other side had closed it.
    func fail(_ reason: String) {
        link?.send(.close(stream: number, isAbort: true, reason: reason))
        onClosed(isAbort: true, reason: reason)
    }

    private func finish(isAbort: Bool, reason: String) {
        link?.send(.close(stream: number, isAbort: isAbort, reason: reason))
        forget()?.onFinished()
    }

    /// Ends the stream on this side without notifying its endpoint. Returns the endpoint; nil if it had ended before.
    @discardableResult func forget() -> (any RelayEndpoint)? {
        link?.streams[number] = nil
        defer { (link, end, output, queuedBytes) = (nil, nil, [], 0) }
        return end
    }
}
