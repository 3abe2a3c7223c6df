import HoldfastBytes
import HoldfastCPosix

/// One non-blocking TCP connection of a `SocketNetwork`.
package final class SocketStream: ClientStream {
    package enum Phase: Sendable { case resolving, connecting, shakingHands, open }

    /// Size in bytes up to which queued slices are joined into one system call.
    private static let joinedBytes = 64 << 10

    let address: BrokerAddress
    private var handler: (any StreamHandler)?
    private let tls: ClientTLSSession?
    private var descriptor: Int32 = -1
    /// Socket addresses that are still to try; nil until the name is resolved.
    private var candidates: [holdfast_posix_address]?
    private(set) var wasOpen = false
    private var queued = Deque<ByteSlice>()
    private var queuedBytes = 0
    /// Bytes, encrypted if there is TLS, that the kernel has not taken yet.
    private var unsent = ByteSlice.empty
    /// Whether the kernel's buffer is full.
    private var isBlocked = false
    /// Whether the handler waits for `onDrained`.
    private var isDraining = false
    /// Error that the next `flush` reports.
    private var failure: HoldfastError?

    init(_ address: BrokerAddress, _ handler: any StreamHandler, _ tls: ClientTLSSession?) {
        self.address = address
        self.handler = handler
        self.tls = tls
    }

    /// The step that the connection has reached. It stays when the connection ends.
    package var phase: Phase {
        if wasOpen { return tls?.isEstablished == false ? .shakingHands : .open }
        return candidates == nil ? .resolving : .connecting
    }

    var isClosed: Bool { handler == nil }
    /// Whether `flush` has work.
    var hasNews: Bool { failure != nil || isDraining && wasOpen && !isBlocked && tls?.isEstablished != false }

    var interest: pollfd {
        pollfd(fd: descriptor, events: Int16(POLLIN | (isBlocked || !wasOpen ? POLLOUT : 0)), revents: 0)
    }

    func connect(to addresses: [holdfast_posix_address], after error: Int32 = 0) {
        guard let first = addresses.first else {
            failure = .unreachable("connecting to \(address) failed: \(errorText(error))")
            return
        }
        candidates = Array(addresses.dropFirst())
        descriptor = holdfast_posix_connect(first)
        if descriptor < 0 { connect(to: candidates ?? [], after: descriptor) }
    }

    package func send(_ bytes: ByteSlice) {
        guard !isClosed, !bytes.isEmpty else { return }
        queued.append(bytes)
        queuedBytes += bytes.count
        isDraining = true
        if queuedBytes >= 4 * Self.joinedBytes { write() }
    }

    package func close() {
        closeSocket()
        handler = nil
        queued = []
        unsent = .empty
    }

    private func closeSocket() {
        if descriptor >= 0 { holdfast_posix_close(descriptor) }
        descriptor = -1
    }

    func fail(_ error: HoldfastError) {
        let handler = handler
        close()
        handler?.onFailure(error)
    }

    /// Lets the next `flush` fail if the broker's host has become unreachable. Keepalive covers only idle connections.
    func checkReachability() {
        guard wasOpen, failure == nil, !isClosed, holdfast_posix_is_unreachable(descriptor) else { return }
        failure = .lost("the host of \(address) has become unreachable")
    }

    /// Sends what the kernel takes. Returns true if it has called the handler.
    func flush() -> Bool {
        write()
        guard !isClosed, hasNews else { return false }
        if let failure {
            // The last bytes of the broker may say why it has closed the connection.
            if wasOpen { read() }
            fail(failure)
        } else {
            isDraining = false
            handler?.onDrained()
        }
        return true
    }

    func onReady(_ events: Int32) {
        guard !isClosed else { return }
        if !wasOpen, case let result = holdfast_posix_connect_result(descriptor), result != 0 {
            closeSocket()
            return connect(to: candidates ?? [], after: result)
        }
        wasOpen = true
        if events & POLLOUT != 0 { isBlocked = false }
        if events != POLLOUT { read() }
    }

    private func write() {
        while wasOpen, !isClosed, !isBlocked, failure == nil {
            if unsent.isEmpty {
                let plain = tls?.isEstablished == false ? .empty : takeQueued()
                do {
                    unsent = try tls?.encrypt(plain) ?? plain
                } catch {
                    failure = error
                }
                if unsent.isEmpty { return }
            }
            let count = unsent.withUnsafeBytes { holdfast_posix_send(descriptor, $0.baseAddress, $0.count) }
            if count < 0, count != -EAGAIN { failure = ended("sending to", count) }
            unsent = unsent.dropFirst(max(count, 0))
            isBlocked = !unsent.isEmpty
        }
    }

    private func takeQueued() -> ByteSlice {
        guard var taken = queued.popFirst() else { return .empty }
        if let second = queued.first, taken.count + second.count <= Self.joinedBytes {
            var writer = ByteWriter(capacity: min(queuedBytes, Self.joinedBytes))
            writer.bytes(taken)
            while let next = queued.first, writer.count + next.count <= Self.joinedBytes {
                writer.bytes(queued.removeFirst())
            }
            taken = writer.finish()
        }
        queuedBytes -= taken.count
        return taken
    }

    private func read() {
        // The bound leaves time for the other connections.
        for _ in 0..<16 {
            guard let handler else { return }
            let buffer = handler.receiveBuffer()
            let count = holdfast_posix_read(descriptor, buffer.baseAddress, buffer.count)
            if count == -EAGAIN { return }
            guard count > 0 else { return fail(ended("receiving from", count)) }
            if let tls {
                tls.receive(UnsafeRawBufferPointer(rebasing: buffer[..<count]))
                decrypt(tls)
            } else {
                handler.onReceived(count)
            }
            if count < buffer.count { return }
        }
    }

    private func decrypt(_ tls: ClientTLSSession) {
        do {
            while let handler, case let count = try tls.decrypt(into: handler.receiveBuffer()), count > 0 {
                handler.onReceived(count)
            }
        } catch {
            fail(error)
        }
    }

    private func ended(_ operation: String, _ result: Int) -> HoldfastError {
        if tls?.isEstablished == false {
            return .unreachable("\(address) closed the connection during the TLS handshake; it may not use TLS")
        }
        let isClosed = [0, ECONNRESET, EPIPE].contains(Int32(-result))
        return .lost(isClosed ? "\(address) closed the connection" : "\(operation) \(address): \(errorText(result))")
    }
}

/// TLS of one connection, without I/O.
protocol ClientTLSSession: AnyObject {
    var isEstablished: Bool { get }
    /// Returns the bytes to send: those of the handshake, and `plain` encrypted.
    func encrypt(_ plain: ByteSlice) throws(HoldfastError) -> ByteSlice
    func receive(_ bytes: UnsafeRawBufferPointer)
    /// Decrypts received bytes, and returns their number; 0 if more must arrive.
    func decrypt(into buffer: UnsafeMutableRawBufferPointer) throws(HoldfastError) -> Int
}
