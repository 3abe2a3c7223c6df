import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastHTTP2
import HoldfastNode
import HoldfastSystemIO

/// A gateway whose ports also serve gRPC. Its port without TLS accepts TLS, too.
package protocol HTTP2Gateway: Gateway {
    /// Gateway for the calls of a new connection.
    var callGateway: any Gateway { get }
}

/// Connects the socket of a gRPC client with its session in the gateway, which sees only whole messages.
///
/// A paused link stops the client by HTTP/2's windows. The socket is still read: the link may wait for its responses to
/// be sent, and those may wait for a WINDOW_UPDATE.
package final class HTTP2Connection: ConnectionHandler, ClientConnection, HTTP2Holder {
    /// State that all HTTP/2 connections of a node share.
    package final class Shared {
        let loop: EventLoop
        let logger: LineLogger
        let memory = HTTP2Memory()
        /// Number of connections that were closed for a flood, or for an error in HTTP/2.
        package fileprivate(set) var failedConnections: UInt64 = 0

        package init(_ loop: EventLoop, _ logger: LineLogger) {
            self.loop = loop
            self.logger = logger
        }
    }

    /// Size of the socket's queue at which sending and reading stop. Frames such as PING cause output, too.
    private static let maximumSocketBytes = 1 << 20
    /// Maximum time for which an incomplete request may get no data.
    private static let stallTimeout = Duration.seconds(30)

    private let connection: Connection
    private let shared: Shared
    private let maximumMessageBytes: Int
    private let stallCheckInterval: Duration
    /// The state of HTTP/2; nil once the connection is closing.
    private var session: HTTP2Session?
    private var link: ClientLink?
    private var isReading = true
    private var isDeliveryQueued = false
    private var stallTimer: TimerID?

    package init(
        _ connection: Connection, _ listener: ClientListener, _ gateway: any Gateway, _ hub: GatewayHub,
        user: ByteString?, shared: Shared
    ) {
        let session = HTTP2Session()
        self.connection = connection
        self.shared = shared
        self.session = session
        maximumMessageBytes = session.maximumMessageBytes
        stallCheckInterval = min(Self.stallTimeout, .milliseconds(hub.settings.idleMilliseconds)) / 2
        if listener.needsAuthentication { session.maximumMessageBytes = gateway.descriptor.maximumLoginFrame }
        flush()
        link = hub.open(self, by: listener, of: gateway, user: user)
    }

    // MARK: Requests

    package func connection(_ connection: Connection, received bytes: ByteSlice) {
        let hadOutput = queuedBytes > 0
        session?.receive(bytes, now: shared.loop.now)
        deliver()
        // A reset drops the output of its call.
        if hadOutput, queuedBytes == 0 { link?.drained() }
    }

    private func deliver() {
        while isReading, !isDeliveryQueued, let frame = session?.takeInput() ?? takeLogin() {
            link?.receive(frame)
            if shared.loop.isTurnOverBudget { deliverSoon() }
        }
        if isReading, !isDeliveryQueued { session?.grantWindows() }
        flush()
        guard let session else { return }
        if let link { shared.memory.update(self, of: link, bytes: session.heldBytes, since: session.heldSince) }
        guard isReading, session.heldBytes > 0, stallTimer == nil else { return }
        stallTimer = shared.loop.schedule(after: stallCheckInterval) { [self] in
            stallTimer = nil
            if !connection.isReadingPaused { session.refuseStalledCalls() }
            deliver()
        }
    }

    /// Lets a client log in before its requests count as a stranger's. Other clients of its host could evict those.
    private func takeLogin() -> ByteSlice? {
        guard let session, session.heldBytes > HTTP2Memory.guaranteedBytes, link?.mustLogIn == true else { return nil }
        return session.takeLogin()
    }

    private func deliverSoon() {
        guard !exchange(&isDeliveryQueued, with: true) else { return }
        shared.loop.soon {
            self.isDeliveryQueued = false
            self.deliver()
        }
    }

    package func setReading(_ enabled: Bool) {
        isReading = enabled
        if enabled { deliverSoon() } else if let timer = stallTimer.take() { shared.loop.cancel(timer) }
    }

    package func refuseHeldCalls(reason: String) {
        shared.logger.warning("refusing gRPC calls", ["peer": connection.peer, "reason": reason])
        session?.refuseHeldCalls(reason: reason)
        deliverSoon()
    }

    package func loginSucceeded() {
        link.map(shared.memory.release)
        session?.maximumMessageBytes = maximumMessageBytes
        deliverSoon()
    }

    // MARK: Responses

    package func send(_ pieces: [StoredBytes]) {
        for piece in pieces {
            guard case .memory(let frame) = piece else { fatalError("HTTP2Connection: output from a file") }
            session?.send(frame)
        }
        flush()
    }

    private func flush() {
        guard let session else { return }
        let output = session.takeOutput(limit: Self.maximumSocketBytes - connection.queuedBytes)
        if !output.isEmpty { connection.send(output) }
        if let failure = session.failure {
            shared.failedConnections += 1
            return finish(failure.reason)
        }
        if connection.queuedBytes < Self.maximumSocketBytes { return connection.resumeReading() }
        connection.pauseReading()
    }

    package func connectionDrained(_ connection: Connection) {
        flush()
        if connection.queuedBytes == 0 { link?.drained() }
    }

    package var queuedBytes: Int { connection.queuedBytes + (session?.unsentBytes ?? 0) }
    package var encryptedBytes: Int { connection.encryptedBytes }
    package var hasUnreadInput: Bool { session?.heldBytes ?? 0 > 0 || connection.hasUnreadInput }
    package var hasClientClosed: Bool { connection.isOpen && connection.hasPeerClosed }
    package var clientHost: ByteString { ByteString(HostLimit.host(of: connection.peer)) }
    package var clientAddress: String? { connection.peer }

    // MARK: Closing

    package func close(reason: String) {
        if let session { connection.send(session.takeOutput(limit: .max)) }
        finish(reason)
    }

    package func abort(reason: String) {
        let canSend = connection.queuedBytes == 0
        finish(reason)
        // Give the GOAWAY frame one turn to leave.
        guard canSend else { return connection.close() }
        _ = shared.loop.schedule(after: .milliseconds(1)) { [connection] in connection.close() }
    }

    private func finish(_ reason: String) {
        guard let session else { return }
        shared.logger.info("closing client connection", ["peer": connection.peer, "reason": reason])
        connection.send(session.finish(reason: reason))
        connection.closeAfterFlush()
        releaseSession()
        // The calls can no longer be answered, so they must not take messages while the socket lingers.
        if session.failure != nil { shared.loop.soon { self.link?.endBeforeConnection() } }
    }

    private func releaseSession() {
        session = nil
        link.map(shared.memory.release)
        setReading(false)
    }

    package func connectionClosed(_ connection: Connection, reason: CloseReason) {
        if session != nil, reason != .closedByPeer {
            shared.logger.info("client connection closed", ["peer": connection.peer, "reason": reason])
        }
        releaseSession()
        link.take()?.connectionEnded()
    }
}
