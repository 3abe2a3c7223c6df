import HoldfastBytes
import HoldfastCSystem

/// TLS port with its own thread, so that slow handshakes do not delay the node. For each client, this thread passes the
/// decrypted bytes to the node through a local socket.
package final class TLSListener {
    /// Client whose handshake is complete.
    package struct Arrival: Sendable {
        /// Node's end of the local socket, non-blocking. The receiver takes it over.
        package let descriptor: Int32
        /// Client's address, as "address:port".
        package let peer: String
        /// Subject of the client's certificate (RFC 2253); nil if it has shown none.
        package let subject: String?

        /// Closes the socket. Call this if nobody takes it over.
        package func refuse() { holdfast_close(descriptor) }
    }

    private let commands: Mailbox<Void>

    /// Opens the port and starts a thread, which runs until the process ends. `onArrival` is called on that thread.
    package init(
        host: String, port: UInt16, files: TLSFiles, maximumConnections: Int, hosts: HostLimit, logger: LineLogger,
        onArrival: @escaping @Sendable (Arrival) -> Void
    ) throws(TLSSetupError) {
        let context = try TLSContext(files)
        do throws(SystemError) {
            let loop = try EventLoop()
            let clients = TLSClients(
                loop: loop, context: context, maximumConnections: maximumConnections, hosts: hosts, logger: logger,
                onArrival: onArrival)
            let acceptor = try Acceptor(loop: loop, host: host, port: port)
            acceptor.onAccept = clients.accept
            commands = loop.makeMailbox { _ in acceptor.close() }
            // From here on, only the new thread uses the loop.
            nonisolated(unsafe) let thread = loop
            _ = try WorkerThread("tls") { thread.run() }
        } catch {
            throw TLSSetupError(error)
        }
    }

    /// Stops accepting; open connections stay.
    package func close() { commands.post(()) }
}

/// Clients of one `TLSListener`. For the TLS thread only.
private final class TLSClients {
    private let loop: EventLoop
    private let context: TLSContext
    private let maximumConnections: Int
    private let hosts: HostLimit
    private let logger: LineLogger
    private let onArrival: @Sendable (TLSListener.Arrival) -> Void
    private var connectionCount = 0
    /// Clients whose handshake is in progress. They are limited to half of the connections, so cannot fill the port.
    private var handshakes: FairConnectionLimiter<TLSPipe>

    init(
        loop: EventLoop, context: TLSContext, maximumConnections: Int, hosts: HostLimit, logger: LineLogger,
        onArrival: @escaping @Sendable (TLSListener.Arrival) -> Void
    ) {
        self.loop = loop
        self.context = context
        self.maximumConnections = maximumConnections
        self.hosts = hosts
        self.logger = logger
        self.onArrival = onArrival
        handshakes = FairConnectionLimiter(limit: max(maximumConnections / 2, 1))
    }

    func accept(_ descriptor: Int32, _ address: SocketAddress) {
        let peer = address.description
        guard connectionCount < maximumConnections, hosts.admit(peer) else {
            holdfast_close(descriptor)
            return
        }
        connectionCount += 1
        let id = loop.newConnectionID()
        do throws(SystemError) {
            // The loop keeps the pipe alive while its sockets are open.
            let pipe = try TLSPipe(
                loop: loop, client: descriptor, context: context,
                onOpen: { [self] in
                    handshakes.remove(id)
                    onArrival(.init(descriptor: $0, peer: peer, subject: $1))
                },
                // After the port is closed, only these closures keep the `TLSClients` alive.
                onClose: { [self] in closed(id, peer, $0) })
            let evicted = handshakes.add(pipe, id: id, host: withoutPort(peer))
            evicted?.close("more than \(handshakes.limit) handshakes are not complete")
        } catch {
            closed(id, peer, "\(error)")
        }
    }

    private func closed(_ id: UInt64, _ peer: String, _ reason: String?) {
        handshakes.remove(id)
        connectionCount -= 1
        hosts.release(peer)
        if let reason { logger.info("tls connection refused", ["peer": peer, "reason": reason]) }
    }
}
