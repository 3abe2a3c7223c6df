import HoldfastBytes

package struct HTTPServerSettings {
    package var host: String
    package var port: UInt16
    /// Maximum number of connections. At the limit, the least recently used connection of the busiest host is closed.
    package var maximumConnections = 64
    /// Maximum size of a request in bytes, head and body together.
    package var requestLimit = 8 * 1024
    /// Higher limits for requests to some paths. The head alone still has at most `requestLimit` bytes.
    package var pathLimits: [ByteString: Int] = [:]
    /// Higher limit for a request whose head shows a trusted caller; nil for others. For such a request,
    /// `requestTimeout` begins again whenever bytes arrive.
    package var uploadLimit: (HTTPRequest, _ clientHost: String) -> Int? = { _, _ in nil }
    /// Time limit for receiving a request, counted from its first byte. For the first request it starts on connect.
    package var requestTimeout = Duration.seconds(5)
    /// Time after which a connection that is kept open without a request is closed.
    package var idleTimeout = Duration.seconds(30)
    /// Maximum total size of the responses that clients have not read yet, in bytes. A single response may be larger.
    package var unreadLimit = 128 << 20
    /// Whether PUT, DELETE and chunked bodies are served, too. A request is then routed without its body, so that a
    /// login can be checked before `HTTPReply.readBody`.
    package var isExtended = false
    /// Whether the server is for HTTPS. `init` then opens no port; `startTLS` does.
    package var adoptsConnections = false

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }
}

/// Responses that wait in the output buffers. If their total size exceeds the limit, the oldest connections are closed.
final class UnreadResponses {
    private let limit: Int
    /// Unread responses, oldest first. Each counts in full, because its memory is freed only when all of it is sent.
    private var responses: [(connection: Connection, bytes: Int)] = []

    init(limit: Int) { self.limit = limit }

    /// Counts a response of `bytes`, and evicts older ones if necessary. Call this before sending it on `connection`.
    func add(bytes: Int, for connection: Connection) {
        responses.removeAll { $0.connection.queuedBytes == 0 }
        var total = responses.reduce(bytes) { $0 + $1.bytes }
        while total > limit, !responses.isEmpty {
            let oldest = responses.removeFirst()
            total -= oldest.bytes
            oldest.connection.close(.closedLocally("too many responses are unread"))
        }
        responses.append((connection, bytes))
    }
}

/// Open connections of an `HTTPServer`, in the order of their last requests.
final class HTTPConnections {
    private var limiter: FairConnectionLimiter<Connection>
    private var activities: [UInt64: UInt64] = [:]
    private var lastActivity: UInt64 = 0
    /// Number of connections that were closed because of the connection limit.
    private(set) var evicted: UInt64 = 0

    init(limit: Int) { limiter = FairConnectionLimiter(limit: limit) }

    /// Called when a connection is new, and for each of its requests.
    func recordActivity(of connection: Connection) {
        remove(connection)
        lastActivity += 1
        activities[connection.id] = lastActivity
        guard let victim = limiter.add(connection, id: lastActivity, host: withoutPort(connection.peer)) else { return }
        evicted += 1
        victim.close(.closedLocally("too many connections"))
    }

    func remove(_ connection: Connection) {
        if let activity = activities.removeValue(forKey: connection.id) { limiter.remove(activity) }
    }
}

/// HTTP/1.1 server. It serves one request at a time per connection. Event-loop thread only.
package final class HTTPServer {
    private let loop: EventLoop
    private let settings: HTTPServerSettings
    private let listener: Listener
    private var tls: TLSListener?
    private let connections: HTTPConnections
    private let makeSession: (Connection) -> HTTPSession

    /// Starts the server. `route` is called on the loop for each request, and may use its `HTTPReply` now or later.
    package init(
        loop: EventLoop, settings: HTTPServerSettings, route: @escaping (HTTPRequest, HTTPReply) -> Void
    ) throws(SystemError) {
        self.loop = loop
        self.settings = settings
        var connection = ConnectionSettings(receive: .raw)
        connection.receiveBuffer = 4096
        connection.readBudget = settings.requestLimit
        let listenerSettings = ListenerSettings(
            host: settings.host, port: settings.port, maximumConnections: .max, connection: connection)
        let connections = HTTPConnections(limit: settings.maximumConnections)
        self.connections = connections
        let unread = UnreadResponses(limit: settings.unreadLimit)
        makeSession = { HTTPSession($0, loop, settings, connections, unread, route) }
        listener =
            settings.adoptsConnections
            ? Listener(adoptingOn: loop, settings: listenerSettings, files: nil)
            : try Listener(loop: loop, settings: listenerSettings, onAccept: makeSession)
    }

    /// Opens the port for HTTPS. The settings must have `adoptsConnections`.
    package func startTLS(_ files: TLSFiles, hosts: HostLimit, logger: LineLogger) throws(TLSSetupError) {
        let arrivals = loop.makeMailbox(of: TLSListener.Arrival.self) { [self] in $0.forEach(adopt) }
        tls = try TLSListener(
            host: settings.host, port: settings.port, files: files, isHTTPS: true,
            maximumConnections: settings.maximumConnections, hosts: hosts, logger: logger
        ) { arrivals.post($0) }
    }

    private func adopt(_ arrival: TLSListener.Arrival) {
        if tls == nil { return arrival.stream.refuse() }
        listener.adopt(arrival.stream.descriptor, tls: arrival.stream, peer: arrival.peer, makeSession)
    }

    /// Creates a server that responds to every request synchronously, with the result of `respond`.
    package convenience init(
        loop: EventLoop, settings: HTTPServerSettings, respond: @escaping (HTTPRequest) -> HTTPResponse
    ) throws(SystemError) {
        try self.init(loop: loop, settings: settings, route: { request, reply in reply.send(respond(request)) })
    }

    package var port: UInt16 { listener.port }
    package var connectionCount: Int { listener.connectionCount }
    /// Number of connections that were closed because of the connection limit.
    package var evictedConnections: UInt64 { connections.evicted }

    /// Stops accepting and ends every connection.
    package func close() {
        tls.take()?.close()
        listener.close()
        listener.closeConnections("shutting down")
    }
}
