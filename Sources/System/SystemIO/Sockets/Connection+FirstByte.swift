import Glibc
import HoldfastBytes

/// A port that serves several protocols tells them apart by the client's first byte.
extension Connection {
    /// Shows the first byte to the handler. Returns whether reading may go on.
    func reportFirstByte() -> Bool {
        var byte: UInt8 = 0
        // Without TLS the byte stays in the socket, because a TLS handshake may need it.
        let peeked = tls == nil ? recv(descriptor, &byte, 1, Int32(MSG_PEEK)) : 0
        if peeked < 0, errno == EAGAIN || errno == EINTR { return false }
        guard peeked == 1 || withUnsafeMutableBytes(of: &byte, { receive(into: $0) }) == 1 else { return false }
        settings.reportsFirstByte = false
        handler?.connection(self, beginsWith: byte)
        if peeked != 1, state == .open {
            let first = ByteSlice([byte])
            if settings.receive == .raw { handler?.connection(self, received: first) } else { assembler.append(first) }
        }
        return state == .open
    }

    /// Gives all input to another handler, as it arrives. Call this only from `connection(_:beginsWith:)`.
    package func switchToRaw(_ handler: any ConnectionHandler) {
        self.handler = handler
        settings.receive = .raw
        assembler = FrameAssembler(maximumFrame: 1, bufferSize: 64)
        settings.receiveBuffer = 32 << 10
    }

    /// Ends this connection, and gives its socket to `listener`. Call this only from `connection(_:beginsWith:)`.
    package func switchToTLS(_ listener: TLSListener) {
        guard tls == nil, state == .open else { fatalError("connection \(id) cannot begin TLS") }
        state = .closed
        loop.unregister(descriptor)
        if let reachabilityTimer { loop.cancel(reachabilityTimer) }
        handler = nil
        receiveQuota = nil
        onReleased.take()?(self)
        listener.adopt(descriptor, peer: peer)
    }
}
