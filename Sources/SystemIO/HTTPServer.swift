package struct HTTPServerSettings: Sendable {
    package var host: String
    package var port: UInt16
    package var maximumConnections = 64
    /// Largest request in bytes, head and body together.
    package var requestLimit = 8 * 1024
    /// Higher limits for requests to some paths. The head alone still has at most `requestLimit` bytes.
    package var pathLimits: [String: Int] = [:]
    /// Time limit for a complete request, from its first byte. For the first request it starts with the connection.
    package var requestNanoseconds: UInt64 = 5_000_000_000
    /// Time after which a connection that is kept open without a request is closed.
    package var idleNanoseconds: UInt64 = 30_000_000_000

    package init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }
}

/// HTTP/1.1 server of the admin port: GET, HEAD and POST, one request at a time per connection. Event-loop thread only.
package final class HTTPServer {
    private let listener: Listener

    /// `route` is called on the loop for every request. It answers through the `HTTPReply`, at once or later.
    package init(
        loop: EventLoop, settings: HTTPServerSettings, route: @escaping (HTTPRequest, HTTPReply) -> Void
    ) throws(SystemError) {
        var connection = ConnectionSettings(receive: .raw)
        connection.receiveBuffer = 4096
        connection.readBudget = settings.requestLimit
        let listenerSettings = ListenerSettings(
            host: settings.host, port: settings.port, maximumConnections: settings.maximumConnections,
            connection: connection)
        listener = try Listener(loop: loop, settings: listenerSettings) { connection in
            HTTPSession(connection, loop, settings, route)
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

    /// Stops accepting and ends every connection.
    package func close() {
        listener.close()
        listener.closeConnections("shutting down")
    }
}
