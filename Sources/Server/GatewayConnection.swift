import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastSystemIO

/// Connects the socket of a client with its session in the gateway. Serves clients of every protocol.
final class GatewayConnection: ConnectionHandler, ClientConnection {
    private let connection: Connection
    private let kind: ClientDoor.Kind
    private let logger: LineLogger
    private var hasReceived = false
    /// Whether an AMQP session has closed the connection. That is how every such connection should end.
    private var isClosingInOrder = false
    private var input: (any ClientInput)?

    /// Largest frame of a client that has not logged in yet, in bytes.
    private static let maximumFrameBeforeLogin = 64 * 1024

    /// `subject` is that of the client's certificate; nil if it has none.
    init(_ connection: Connection, through door: ClientDoor, of hub: GatewayHub, subject: String?, logger: LineLogger) {
        self.connection = connection
        self.logger = logger
        kind = door.kind
        guard case .kafka(let maximumFrame) = kind else {
            input = hub.openOnLeader(self, by: door.listener, of: door.gateway, user: subject)
            return
        }
        let needsLogin = door.listener.needsLogin
        if needsLogin { connection.maximumFrame = min(maximumFrame, Self.maximumFrameBeforeLogin) }
        // On a Kafka port with login, the login tells who the client is, not the subject of its certificate.
        input = hub.open(self, by: door.listener, of: door.gateway, user: needsLogin ? nil : subject)
    }

    func loginSucceeded() {
        if case .kafka(let maximumFrame) = kind { connection.maximumFrame = maximumFrame }
    }

    func connection(_ connection: Connection, received bytes: ByteSlice) {
        hasReceived = true
        input?.receive(bytes)
    }

    func connectionClosed(_ connection: Connection, reason: CloseReason) {
        input?.connectionEnded()
        input = nil
        if case .closedByPeer = reason { return }
        if isClosingInOrder { return }
        let words = Self.words(for: reason, hasReceived: hasReceived)
        logger.info("client connection closed", ["peer": connection.peer, "reason": words])
    }

    /// Describes for the log why a connection ended, for example because the client used another protocol.
    static func words(for reason: CloseReason, hasReceived: Bool) -> String {
        switch hasReceived ? nil : reason.foreignProtocol {
        case .http?: "an HTTP client connected to the Kafka port"
        case .tls?: "a TLS client connected to the plain port"
        case nil: reason.description
        }
    }

    func connectionDrained(_ connection: Connection) {
        input?.drained()
    }

    func send(_ pieces: [StoredBytes]) {
        for piece in pieces {
            switch piece {
            case .memory(let slice): connection.send(slice)
            case .file(let file, let offset, let length):
                do {
                    try connection.send(file: file, offset: offset, length: length)
                } catch {
                    return connection.close(.fileFailed(error))
                }
            }
        }
    }

    func setReading(_ enabled: Bool) {
        if enabled { connection.resumeReading() } else { connection.pauseReading() }
    }

    func close(reason: String) {
        if case .amqp = kind {
            isClosingInOrder = true
            logger.info("closing client connection", ["peer": connection.peer, "reason": reason])
        } else {
            logger.warning("closing client connection", ["peer": connection.peer, "reason": reason])
        }
        connection.closeAfterFlush()
    }

    func abort(reason: String) { connection.close(.closedLocally(reason)) }

    var queuedBytes: Int { connection.queuedBytes }

    var clientHost: String { HostLimit.host(of: connection.peer) }
}
