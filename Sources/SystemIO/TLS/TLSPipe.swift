import Glibc
import HoldfastBytes
import HoldfastCSystem

/// Copies one client's bytes between its TLS socket and a plaintext local socket to the node. For the TLS thread only.
/// Both sockets are edge-triggered, so `work` must transfer bytes until neither socket is ready.
final class TLSPipe {
    private enum Phase {
        case handshake, open
        /// The node has closed the connection; the client can still read the last bytes.
        case lingering
        case closed
    }

    /// Size of each buffer in bytes: the largest TLS record.
    private static let bufferSize = 16 * 1024
    private static let transfersPerTurn = 64
    private static let handshakeTimeout = Duration.seconds(10)
    private static let lingerTime = Duration.seconds(1)

    private let loop: EventLoop
    private let client: Int32
    let session: TLSSession
    /// The TLS thread's end of the local socket to the node; -1 until the handshake is complete.
    private var node: Int32 = -1
    private var phase = Phase.handshake
    private var toNode = TransferBuffer(capacity: 0)
    private var toClient = TransferBuffer(capacity: 0)
    private var clientHasEnded = false
    private var nodeHasEnded = false
    /// Whether the event loop will call `work` again without an event.
    private var isQueued = false
    private var timer: TimerID?
    /// Called once with the node's end of the local socket, and the subject of the client's certificate.
    private let onOpen: (Int32, String?) -> Void
    /// Called once at the end; `reason` is nil unless something failed.
    private let onClose: (_ reason: String?) -> Void

    /// Takes over `client`, a connected socket. If this fails, the socket is closed.
    init(
        loop: EventLoop, client: Int32, context: TLSContext, onOpen: @escaping (Int32, String?) -> Void,
        onClose: @escaping (String?) -> Void
    ) throws(SystemError) {
        self.loop = loop
        self.client = client
        self.onOpen = onOpen
        self.onClose = onClose
        session = TLSSession(context, descriptor: client)
        do throws(SystemError) {
            let result = holdfast_set_nodelay(client)
            if result < 0 { throw SystemError("configuring the socket", errno: -result) }
            try loop.register(client, [.readable, .writable, .edges], self)
        } catch {
            holdfast_close(client)
            throw error
        }
        timer = loop.schedule(after: Self.handshakeTimeout) { [weak self] in
            self?.close("the handshake took too long")
        }
    }

    private func handshake() {
        switch session.handshake() {
        case .needsReadable, .needsWritable: return
        case .done: break
        case .ended: return close("closed during the handshake")
        case .failed(let reason):
            return close(session.isWithoutTLS ? "a client without TLS connected to the TLS port" : reason)
        }
        if let timer { loop.cancel(timer) }
        var ends: (Int32, Int32) = (-1, -1)
        let result = holdfast_socket_pair(&ends.0, &ends.1)
        if result < 0 { return close("no local socket: errno \(-result)") }
        do throws(SystemError) {
            try loop.register(ends.0, [.readable, .writable, .edges], self)
        } catch {
            holdfast_close(ends.0)
            holdfast_close(ends.1)
            return close("\(error)")
        }
        node = ends.0
        toNode = TransferBuffer(capacity: Self.bufferSize)
        toClient = TransferBuffer(capacity: Self.bufferSize)
        phase = .open
        onOpen(ends.1, session.peerSubject)
    }

    private func work() {
        if phase == .handshake { handshake() }
        for _ in 0..<Self.transfersPerTurn {
            guard phase == .open || phase == .lingering else { return }
            let hasReceived = receive()
            let hasSent = phase == .open && send()
            if !hasReceived && !hasSent { return }
        }
        // Let other clients be served. No event will report the remaining bytes, so call `work` again soon.
        if isQueued { return }
        isQueued = true
        loop.soon { [weak self] in
            self?.isQueued = false
            self?.work()
        }
    }

    /// Transfers bytes from the client to the node; true if any have moved.
    private func receive() -> Bool {
        var hasMoved = false
        if toNode.isEmpty, !clientHasEnded {
            switch session.read(into: toNode.free) {
            case .done(let count):
                if phase == .open { toNode.filled(count) }
                hasMoved = true
            case .needsReadable, .needsWritable: break
            case .ended:
                clientHasEnded = true
                if phase == .lingering { close(nil) }
            // Not reported as an error: many clients close their socket without ending TLS first.
            case .failed: close(nil)
            }
        }
        guard phase == .open else { return hasMoved }
        if !toNode.isEmpty {
            let sent = toNode.withPiece { holdfast_send(node, $0, 1, 0) }
            if sent > 0 {
                toNode.taken(Int(sent))
                hasMoved = true
            } else if sent == -Int(EPIPE) || sent == -Int(ECONNRESET) {
                // The node has stopped reading, so drop the client's data. The node's last output is still sent.
                toNode.removeAll()
            } else if sent != -Int(EAGAIN) {
                close("the local socket failed: errno \(-sent)")
                return false
            }
        }
        if clientHasEnded, toNode.isEmpty { _ = holdfast_shutdown_writing(node) }
        return hasMoved
    }

    /// Transfers bytes from the node to the client; true if any have moved.
    private func send() -> Bool {
        var hasMoved = false
        if toClient.isEmpty, !nodeHasEnded {
            let buffer = toClient.free
            let count = holdfast_receive(node, buffer.baseAddress, buffer.count)
            if count > 0 {
                toClient.filled(Int(count))
                hasMoved = true
            } else if count != -Int(EAGAIN) {
                nodeHasEnded = true
            }
        }
        if !toClient.isEmpty {
            switch session.write(toClient.bytes) {
            case .done(let count):
                toClient.taken(count)
                hasMoved = true
            case .needsReadable, .needsWritable: break
            case .ended, .failed: close(nil)
            }
        }
        if nodeHasEnded, toClient.isEmpty, phase == .open { beginLinger() }
        return hasMoved
    }

    private func beginLinger() {
        phase = .lingering
        session.sendCloseNotify()
        if clientHasEnded { return close(nil) }
        _ = holdfast_shutdown_writing(client)
        toNode.removeAll()
        timer = loop.schedule(after: Self.lingerTime) { [weak self] in self?.close(nil) }
    }

    func close(_ reason: String?) {
        guard phase != .closed else { return }
        phase = .closed
        if let timer { loop.cancel(timer) }
        for descriptor in [client, node] where descriptor >= 0 {
            loop.unregister(descriptor)
            holdfast_close(descriptor)
        }
        onClose(reason)
    }
}

extension TLSPipe: EventHandler {
    func ready(_ events: Readiness) { work() }
}

/// Buffer that is refilled only when it is empty. Bytes are taken from its front.
private struct TransferBuffer {
    private let storage: ByteStorage
    private var range = 0..<0

    init(capacity: Int) { storage = ByteStorage(capacity: capacity) }

    var isEmpty: Bool { range.isEmpty }
    var free: UnsafeMutableRawBufferPointer { storage.bytes }
    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: storage.bytes[range]) }

    mutating func filled(_ count: Int) { range = 0..<count }
    mutating func taken(_ count: Int) { range = range.lowerBound + count..<range.upperBound }
    mutating func removeAll() { range = 0..<0 }

    func withPiece(_ body: (UnsafePointer<holdfast_piece>) -> Int) -> Int {
        var piece = holdfast_piece(base: bytes.baseAddress, length: bytes.count)
        return body(&piece)
    }
}
