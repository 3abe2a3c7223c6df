import HoldfastBytes

/// One connection of `HTTPServer`. Serves one request at a time, and buffers later requests. Event-loop thread only.
final class HTTPSession: ConnectionHandler {
    let connection: Connection
    private let settings: HTTPServerSettings
    private let loop: EventLoop
    private let connections: HTTPConnections
    private let unread: UnreadResponses
    private let route: (HTTPRequest, HTTPReply) -> Void
    /// Received bytes that are not parsed yet.
    private var buffer: [UInt8] = []
    private var request: HTTPRequest?
    private var deadline: TimerID?

    init(
        _ connection: Connection, _ loop: EventLoop, _ settings: HTTPServerSettings, _ connections: HTTPConnections,
        _ unread: UnreadResponses, _ route: @escaping (HTTPRequest, HTTPReply) -> Void
    ) {
        self.connection = connection
        self.loop = loop
        self.settings = settings
        self.connections = connections
        self.unread = unread
        self.route = route
        connections.recordActivity(of: connection)
        awaitRequest(within: settings.requestTimeout)
    }

    /// Whether the next request may be served. False while earlier responses are unread (backpressure).
    private var isIdle: Bool { connection.isOpen && request == nil && connection.queuedBytes == 0 }

    private func awaitRequest(within timeout: Duration) {
        cancelDeadline()
        deadline = loop.schedule(after: timeout) { [weak self] in
            self?.deadline = nil
            self?.connection.close(.closedLocally("no request in time"))
        }
    }

    private func cancelDeadline() {
        if let deadline { loop.cancel(deadline) }
        deadline = nil
    }

    func connection(_ connection: Connection, received bytes: ByteSlice) {
        if buffer.isEmpty && request == nil { awaitRequest(within: settings.requestTimeout) }
        bytes.withUnsafeBytes { buffer.append(contentsOf: $0) }
        serveNext()
    }

    func connectionClosed(_ connection: Connection, reason: CloseReason) {
        connections.remove(connection)
        cancelDeadline()
        request = nil
        buffer = []
    }

    func connectionDrained(_ connection: Connection) {
        awaitRequest(within: buffer.isEmpty ? settings.idleTimeout : settings.requestTimeout)
        connection.resumeReading()
        serveNext()
    }

    private func serveNext() {
        guard isIdle else { return }
        do throws(HTTPRequestError) {
            guard let end = headEnd() else {
                if buffer.count <= settings.requestLimit { return }
                throw HTTPRequestError(status: 431, reason: "request longer than \(settings.requestLimit) bytes")
            }
            var parsed = try HTTPRequest(head: buffer[..<end])
            let bodyStart = end + 4
            let upload = settings.uploadLimit(parsed)
            if upload != nil { awaitRequest(within: settings.requestTimeout) }
            let limit = upload ?? settings.pathLimits[parsed.path] ?? settings.requestLimit
            guard parsed.bodyLength <= limit - bodyStart else {
                throw HTTPRequestError(status: 413, reason: "request longer than \(limit) bytes")
            }
            let next = bodyStart + parsed.bodyLength
            if buffer.count < next { return }
            parsed.body = ByteSlice(Array(buffer[bodyStart..<next]))
            buffer.removeFirst(next)
            cancelDeadline()
            request = parsed
            connections.recordActivity(of: connection)
            connection.pauseReading()
            route(parsed, HTTPReply(self))
        } catch {
            refuse(error)
        }
    }

    /// Offset of the empty line that ends the request head; nil if the first `requestLimit` bytes have none.
    private func headEnd() -> Int? {
        let limit = min(buffer.count, settings.requestLimit)
        guard limit >= 4 else { return nil }
        for start in 0...(limit - 4) where buffer[start] == 0x0d {
            if buffer[start + 1] == 0x0a && buffer[start + 2] == 0x0d && buffer[start + 3] == 0x0a { return start }
        }
        return nil
    }

    func respond(_ response: HTTPResponse) {
        guard let served = request, connection.isOpen else { return }
        request = nil
        unread.add(bytes: response.body.count, for: connection)
        connection.send(response.head(keepsAlive: served.keepsAlive))
        if served.method != "HEAD", response.status != 304 { connection.send(response.body) }
        guard served.keepsAlive else {
            return connection.closeAfterFlush(within: settings.idleTimeout)
        }
        awaitRequest(within: settings.idleTimeout)
    }

    private func refuse(_ problem: HTTPRequestError) {
        cancelDeadline()
        let response = HTTPResponse.text(problem.reason + "\n", status: problem.status)
        connection.send(response.head(keepsAlive: false))
        connection.send(response.body)
        connection.closeAfterFlush(within: settings.requestTimeout)
    }
}
