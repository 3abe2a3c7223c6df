import HoldfastBytes
import HoldfastCNghttp2
import HoldfastRocketMQWire

/// The server's side of one HTTP/2 connection (RFC 9113) with gRPC calls. It turns received bytes into frames of
/// `CallInput`, and frames of `CallOutput` into bytes to send. It does no I/O, and never calls its owner.
///
/// Input stays in its stream until the owner takes it. The client may send more only after `grantWindows`.
package final class HTTP2Session {
    /// Reason to end the connection. The client gets it in a GOAWAY frame.
    package struct Failure {
        let code: nghttp2_error_code
        package let reason: String
    }

    static let connectionWindow: Int32 = 1 << 20
    /// HTTP/2's initial window of a stream. A message that needs more is *large*.
    private static let streamWindow = 65_535
    /// Total size of the large messages that may arrive side by side. Clients interleave all that have a window.
    private static let concurrentBytes = 4 << 20
    /// Once this many cancellations are pending, resets of calls that already have their result are dropped. A client
    /// can send any number of such resets.
    private static let maximumLateResets = 4 * CallInput.maximumCalls

    package var maximumMessageBytes = CallInput.maximumMessageBytes
    /// Once this is set, the owner must call `finish`.
    package internal(set) var failure: Failure?
    /// Size of the received headers and data that the owner has not taken yet.
    package internal(set) var heldBytes = 0
    /// Size of the responses that wait for a window, or for `takeOutput`.
    package internal(set) var unsentBytes = 0

    var library: OpaquePointer?
    var streams: [Int32: CallStream] = [:]
    var credit = FrameCredit()
    var now = Instant.zero
    /// Number of received bytes of data that are not yet returned to the connection's window.
    var ungrantedBytes = 0
    private var ready = Deque<Int32>()
    private var cancelled = Deque<Int32>()
    /// Streams whose next message is large and incomplete, oldest first.
    private var large: [CallStream] = []
    private var hasOfferedLogin = false

    package init() { openLibrary() }

    deinit { nghttp2_session_del(library) }

    // MARK: Input

    package func receive(_ bytes: ByteSlice, now: Instant) {
        guard failure == nil else { return }
        self.now = now
        credit.refill(now: now)
        check(
            bytes.withUnsafeBytes {
                nghttp2_session_mem_recv(library, $0.baseAddress?.assumingMemoryBound(to: UInt8.self), $0.count)
            })
    }

    /// Removes the next event of a call, and returns it as a frame of `CallInput`.
    package func takeInput() -> ByteSlice? {
        guard failure == nil else { return nil }
        if let id = cancelled.popFirst() { return CallInput(.cancel, stream: id).frame }
        while let id = ready.popFirst() {
            guard let stream = streams[id], stream.trailers == nil else { continue }
            if stream.missingBytes > 0 { return CallInput(.end, stream: id).frame }
            heldBytes -= stream.heldBytes
            let event = stream.takeMessage()
            heldBytes += stream.heldBytes
            stream.heldSince = now
            stream.isReady = false
            credit.earn(FrameCredit.progress)
            examine(stream)
            return event.frame
        }
        return nil
    }

    /// Returns the headers of the oldest call whose first message is arriving, as a frame of `CallInput`. It does so
    /// only once, because a refused login ends the connection.
    package func takeLogin() -> ByteSlice? {
        guard failure == nil, !hasOfferedLogin,
            let stream = streams.values.filter({ !$0.hasBegun && $0.input.count > 0 }).min(by: { $0.id < $1.id })
        else { return nil }
        hasOfferedLogin = true
        return CallInput(.login, stream: stream.id, headers: stream.headers).frame
    }

    /// Decides what the stream's input needs next: an error, the owner, or more data.
    func examine(_ stream: CallStream) {
        guard stream.trailers == nil, !stream.isReady else { return }
        if !stream.isPost || !stream.hasGRPCType {
            refuse(stream, .invalidArgument, "this port serves only gRPC: POST with content-type application/grpc")
        } else if !stream.unread.isEmpty, stream.unread[0] != 0 {
            refuse(stream, .unimplemented, "compressed gRPC messages are not supported")
        } else if stream.messageBytes > maximumMessageBytes {
            let reason = "the request is \(stream.messageBytes) bytes; the limit is \(maximumMessageBytes)"
            refuse(stream, .resourceExhausted, reason)
        } else if stream.missingBytes == 0 || (stream.hasEnded && stream.heldBytes == 0) {
            removeFromLarge(stream)
            stream.isReady = true
            ready.append(stream.id)
        } else if stream.hasEnded {
            refuse(stream, .internalError, "the request ended before its message was complete")
        } else if CallStream.prefixBytes + stream.messageBytes <= Self.streamWindow {
            grantWindow(stream)
        } else if !exchange(&stream.isLarge, with: true) {
            large.append(stream)
        }
    }

    // MARK: Flow control

    /// Lets the client send more. Call this when `takeInput` has no more events.
    package func grantWindows() {
        guard failure == nil else { return }
        check(Int(nghttp2_session_consume_connection(library, exchange(&ungrantedBytes, with: 0))))
        var total = 0
        for stream in large where total < Self.concurrentBytes {
            total += stream.messageBytes
            grantWindow(stream)
        }
    }

    private func window(of stream: CallStream) -> Int {
        Int(nghttp2_session_get_stream_local_window_size(library, stream.id))
    }

    private func grantWindow(_ stream: CallStream) {
        guard window(of: stream) < stream.missingBytes else { return }
        // The rest is for padding and for the next message.
        let increment = stream.missingBytes + Self.streamWindow / 4 - window(of: stream)
        stream.isStalled = false
        check(Int(nghttp2_submit_window_update(library, 0, stream.id, Int32(increment))))
    }

    private func removeFromLarge(_ stream: CallStream) {
        if exchange(&stream.isLarge, with: false) { large.removeAll { $0 === stream } }
    }

    /// Time at which the oldest of the `heldBytes` arrived.
    package var heldSince: Instant { streams.values.reduce(now) { $1.heldBytes > 0 ? min($0, $1.heldSince) : $0 } }

    /// Fails all calls that hold input, which frees `heldBytes`.
    package func refuseHeldCalls(reason: String) {
        for stream in streams.values where stream.heldBytes > 0 { refuse(stream, .resourceExhausted, reason) }
    }

    /// Fails the calls whose incomplete message has a window, but has not grown since the last call of this method.
    package func refuseStalledCalls() {
        for stream in streams.values where stream.heldBytes > 0 && !stream.isReady && window(of: stream) > 0 {
            guard exchange(&stream.isStalled, with: true) else { continue }
            refuse(stream, .unavailable, "the rest of the request did not arrive in time")
        }
    }

    // MARK: The end of a call

    private func refuse(_ stream: CallStream, _ status: CallStatus, _ reason: String) {
        if stream.hasBegun { cancelled.append(stream.id) }
        respond(CallOutput(stream: stream.id, status: status, reason: reason))
    }

    func dropInput(of stream: CallStream) {
        heldBytes -= stream.heldBytes
        stream.dropInput()
        removeFromLarge(stream)
    }

    /// Reports the reset of a call that has its result already. The response may still be on its way to the client.
    func onReset(_ id: Int32, code: UInt32) {
        guard code != NGHTTP2_NO_ERROR.rawValue, streams[id].map({ $0.hasBegun && $0.trailers != nil }) ?? true,
            cancelled.count < Self.maximumLateResets
        else { return }
        cancelled.append(id)
    }

    func onStreamClosed(_ id: Int32) {
        guard let stream = streams.removeValue(forKey: id) else { return }
        dropInput(of: stream)
        for piece in stream.output { unsentBytes -= piece.count }
        if stream.hasBegun, stream.trailers == nil || !stream.output.isEmpty { cancelled.append(id) }
        guard stream.trailers == nil else { return }
        // This also counts the resets that a client provokes from the server, by an error in a stream.
        credit.spend(FrameCredit.costly)
    }
}
