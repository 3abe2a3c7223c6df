import Bytes
import GatewayCore
import Node
import Ports
import SystemIO

/// Connects the socket of a client with its session in the gateway. Serves clients of every protocol.
final class GatewayConnection: ConnectionHandler, ClientConnection {
    private let connection: Connection
    private let hub: GatewayHub
    private let logger: LineLogger
    private let maximumFrame: Int
    private let port: String
    private var hasReceived = false
    private var link: ClientLink?

    /// Largest frame of a client that has not logged in yet, in bytes.
    private static let maximumFrameBeforeLogin = 64 * 1024

    /// `port` names the protocol in log lines. `user` is the subject of the client's certificate; nil if it has none.
    init(
        _ connection: Connection, gateway: any Gateway, of hub: GatewayHub, by listener: ClientListener, user: String?,
        maximumFrame: Int, port: String, logger: LineLogger
    ) {
        self.connection = connection
        self.hub = hub
        self.logger = logger
        self.maximumFrame = maximumFrame
        self.port = port
        if listener.needsLogin { connection.maximumFrame = min(maximumFrame, Self.maximumFrameBeforeLogin) }
        link = hub.open(self, by: listener, of: gateway, user: user)
    }

    func loginSucceeded() { connection.maximumFrame = maximumFrame }

    func connection(_ connection: Connection, received bytes: ByteSlice) {
        hasReceived = true
        link?.receive(bytes)
    }

    func connectionClosed(_ connection: Connection, reason: CloseReason) {
        if let link { hub.close(link) }
        link = nil
        if case .closedByPeer = reason { return }
        let words = Self.words(for: reason, hasReceived: hasReceived, port: port)
        logger.info("client connection closed", ["peer": connection.peer, "reason": words])
    }

    /// Describes for the log why a connection ended, for example because the client used another protocol.
    static func words(for reason: CloseReason, hasReceived: Bool, port: String) -> String {
        switch hasReceived ? nil : reason.foreignProtocol {
        case .http?: "an HTTP client connected to the \(port) port"
        case .tls?: "a TLS client connected to the plain port"
        case nil: reason.description
        }
    }

    func connectionDrained(_ connection: Connection) {
        link?.drained()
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
        logger.warning("closing client connection", ["peer": connection.peer, "reason": reason])
        connection.closeAfterFlush()
    }

    func abort(reason: String) { connection.close(.closedLocally(reason)) }

    var queuedBytes: Int { connection.queuedBytes }

    var clientHost: String { HostLimit.host(of: connection.peer) }
}
