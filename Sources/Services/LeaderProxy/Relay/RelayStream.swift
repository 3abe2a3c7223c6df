import HoldfastBytes
import HoldfastNode

/// Bytes of one `ProxyPipe`, with flow control in both directions. The window acts like a socket's buffer.
///
/// The receiver gives credit for `maximumWindow`. The sender uses only its lane's window, or what the link carries in
/// one round trip if that is more.
final class RelayStream {
    static let maximumWindow = 4 << 20

    let number: UInt64
    private let window: Int
    /// Link that carries the stream; nil when the stream has ended.
    private(set) var link: RelayLink?
    private var end: ProxyPipe?
    private var output = Deque<ByteSlice>()
    private(set) var queuedBytes = 0
    /// Bytes that the other side would still accept.
    private var credit: Int
    private var isQueued = false
    /// Bytes that were received and not yet given back as credit.
    private var uncreditedBytes = 0
    /// Sequence position of the next message that this side sends.
    private var sendPosition = RelayPosition.first
    /// Sequence position of the next message that this side expects.
    private var expectedPosition = RelayPosition.first

    init(number: UInt64, credit: Int, on link: RelayLink, end: ProxyPipe) {
        self.number = number
        window = end.window
        self.credit = credit
        self.link = link
        self.end = end
        link.streams[number] = self
    }

    // MARK: Sending

    /// Queues bytes for the other side. Drops them if the stream is not open.
    func send(_ pieces: [ByteSlice]) {
        guard link != nil else { return }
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
        credit = min(credit + count, Self.maximumWindow)
        end?.onCredit()
        enqueueIfReady()
    }

    /// Number of bytes that this side may send now.
    private var sendableBytes: Int {
        let reach = min(max(window, link?.bytesPerRoundTrip ?? 0), Self.maximumWindow)
        return max(min(queuedBytes, credit - (Self.maximumWindow - reach)), 0)
    }

    private func enqueueIfReady() {
        guard !isQueued, sendableBytes > 0 else { return }
        isQueued = true
        link?.enqueue(self)
    }

    /// Takes up to `limit` bytes from the queue; nil if the stream has ended or must wait. `endTurn` must follow
    /// any other result.
    func takeTurn(limit: Int) -> (pieces: [ByteSlice], count: Int)? {
        guard link != nil, endTurn() else { return nil }
        let count = min(limit, sendableBytes)
        var pieces: [ByteSlice] = []
        var missing = count
        while missing > 0, let piece = output.first {
            let length = min(piece.count, missing)
            pieces.append(piece.slice(0, length))
            if length == piece.count { output.removeFirst() } else { output[0] = piece.dropFirst(length) }
            missing -= length
        }
        guard missing == 0 else { fatalError("stream \(number) lacks \(missing) of its \(queuedBytes) queued bytes") }
        credit -= count
        queuedBytes -= count
        return (pieces, count)
    }

    /// Finishes the stream's turn to send. Returns whether it has more bytes and credit, and so needs another turn.
    func endTurn() -> Bool {
        isQueued = sendableBytes > 0
        return isQueued
    }

    // MARK: Receiving

    /// Checks the position of a received message. Returns false, and ends the stream, if it is out of order. Without
    /// this check, a `tx.commit` could overtake its publishes, and the client would believe that they are stored.
    @discardableResult func admit(_ position: RelayPosition) -> Bool {
        guard position == expectedPosition else {
            abort(reason: "messages between the nodes arrived out of order")
            return false
        }
        expectedPosition = expectedPosition.next
        return true
    }

    func onBytes(_ bytes: ByteSlice) {
        uncreditedBytes += bytes.count
        guard uncreditedBytes <= Self.maximumWindow else { return abort(reason: "the other node exceeded the window") }
        end?.onBytes(bytes)
    }

    /// Gives the other side credit for all received bytes. Small amounts are accumulated first, to save messages.
    func release() {
        guard uncreditedBytes >= window / 4 else { return }
        link?.send(.credit(stream: number, count: UInt32(uncreditedBytes)))
        uncreditedBytes = 0
    }

    // MARK: Closing

    /// Closes both sides, and drops the queued bytes.
    func abort(reason: String) {
        link?.send(.close(stream: number, reason: reason))
        onClosed()
    }

    /// Called when the other side has closed the stream, or the link has broken.
    func onClosed() { forget()?.onFinished() }

    /// Ends the stream on this side without notifying its pipe. Returns the pipe; nil if it had ended before.
    @discardableResult func forget() -> ProxyPipe? {
        link?.streams[number] = nil
        defer {
            link = nil
            end = nil
            output = []
            queuedBytes = 0
        }
        return end
    }
}
