import HoldfastBytes

package struct HTTPServerSettings: Sendable {
    package var host: String
    package var port: UInt16
    /// Above this number, the host with the most connections loses the one whose last request is oldest.
    package var maximumConnections = 64
    /// Largest request in bytes, head and body together.
    package var requestLimit = 8 * 1024
    /// Higher limits for requests to some paths. The head alone still has at most `requestLimit` bytes.
    package var pathLimits: [String: Int] = [:]
    /// Time limit for a complete request, from its first byte. For the first request it starts with the connection.
    package var requestTimeout = Duration.seconds(5)
    /// Time after which a connection that is kept open without a request is closed.
    package var idleTimeout = Duration.seconds(30)
    /// Most bytes in answers that clients have not read completely, over all connections. One answer may be larger.
    package var unreadLimit = 128 << 20

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }
}

/// Answers that wait in the buffers of all connections. If they are too large, the oldest lose their connections.
final class UnreadAnswers {
    private let limit: Int
    /// Oldest first. An answer counts in full, because its memory is only freed when all of it is sent.
    private var answers: [(connection: Connection, bytes: Int)] = []

    init(limit: Int) { self.limit = limit }

    /// Makes room for an answer of `bytes`. Call this before the answer is given to `connection`.
    func add(bytes: Int, for connection: Connection) {
        answers.removeAll { $0.connection.queuedBytes == 0 }
        var total = answers.reduce(bytes) { $0 + $1.bytes }
        while total > limit, !answers.isEmpty {
            let oldest = answers.removeFirst()
            total -= oldest.bytes
            oldest.connection.close(.closedLocally("too many answers are unread"))
        }
        answers.append((connection, bytes))
    }
}

/// Open connections of an `HTTPServer`, in the order of their last requests.
final class HTTPConnections {
    private var shares: HostShares<Connection>
    private var places: [UInt64: UInt64] = [:]
    private var lastPlace: UInt64 = 0
    /// Number of connections that were closed to make room.
    private(set) var displaced: UInt64 = 0

    init(limit: Int) { shares = HostShares(limit: limit) }

    /// Called when a connection is new, and for each of its requests.
    func noteActivity(of connection: Connection) {
        remove(connection)
        lastPlace += 1
        places[connection.id] = lastPlace
        guard let loser = shares.add(connection, id: lastPlace, host: withoutPort(connection.peer)) else { return }
        displaced += 1
        loser.close(.closedLocally("too many connections"))
    }

    func remove(_ connection: Connection) {
        if let place = places.removeValue(forKey: connection.id) { shares.remove(place) }
    }
}

/// HTTP/1.1 server of the admin port: GET, HEAD and POST, one request at a time per connection. Event-loop thread only.
package final class HTTPServer {
    private let listener: Listener
    private let connections: HTTPConnections

    /// `route` is called on the loop for every request. It answers through the `HTTPReply`, at once or later.
    package init(
        loop: EventLoop, settings: HTTPServerSettings, route: @escaping (HTTPRequest, HTTPReply) -> Void
    ) throws(SystemError) {
        var connection = ConnectionSettings(receive: .raw)
        connection.receiveBuffer = 4096
        connection.readBudget = settings.requestLimit
        let listenerSettings = ListenerSettings(
            host: settings.host, port: settings.port, maximumConnections: .max, connection: connection)
        let connections = HTTPConnections(limit: settings.maximumConnections)
        self.connections = connections
        let unread = UnreadAnswers(limit: settings.unreadLimit)
        listener = try Listener(loop: loop, settings: listenerSettings) { connection in
            HTTPSession(connection, loop, settings, connections, unread, route)
        }
    }

    /// Creates a server whose `respond` answers every request at once.
    package convenience init(
        loop: EventLoop, settings: HTTPServerSettings, respond: @escaping (HTTPRequest) -> HTTPResponse
    ) throws(SystemError) {
        try self.init(loop: loop, settings: settings, route: { request, reply in reply.send(respond(request)) })
    }

    package var port: UInt16 { listener.port }
    package var connectionCount: Int { listener.connectionCount }
    /// Number of connections that were closed to make room for others.
    package var displacedConnections: UInt64 { connections.displaced }

    /// Stops accepting and ends every connection.
    package func close() {
        listener.close()
        listener.closeConnections("shutting down")
    }
}
