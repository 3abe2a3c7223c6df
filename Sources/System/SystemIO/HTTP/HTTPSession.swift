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
    /// Size of the arriving upload with its head; 0 if there is none. It saves parsing the head after each read.
    private var uploadBytes = 0
    private var request: HTTPRequest?
    private var deadline: TimerID?
    /// Whether the body of `request` is not read yet. A response then ends the connection.
    private var hasUnreadBody = false
    private var bodyReader: HTTPBodyReader?
    private var onBody: ((ByteSlice) -> Void)?
    /// Whether a part of the response to `request` is sent.
    private var isStreaming = false
    private var onPartSent: (() -> Void)?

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

    var awaitsClient: Bool { onBody != nil || onPartSent != nil }

    private func awaitRequest(within timeout: Duration) {
        cancelDeadline()
        deadline = loop.schedule(after: timeout) { [weak self] in
            self?.deadline = nil
            self?.connection.close(.closedLocally("timed out waiting for a request"))
        }
    }

    private func cancelDeadline() {
        if let deadline { loop.cancel(deadline) }
        deadline = nil
    }

    func connection(_ connection: Connection, received bytes: ByteSlice) {
        if buffer.isEmpty && request == nil { awaitRequest(within: settings.requestTimeout) }
        bytes.withUnsafeBytes { buffer.append(contentsOf: $0) }
        if bodyReader == nil { serveNext() } else { continueBody() }
    }

    func connectionClosed(_ connection: Connection, reason: CloseReason) {
        connections.remove(connection)
        cancelDeadline()
        request = nil
        buffer = []
        bodyReader = nil
        _ = (onBody.take(), onPartSent.take())
    }

    func connectionDrained(_ connection: Connection) {
        guard request == nil else { return onPartSent.take()?() ?? () }
        awaitRequest(within: buffer.isEmpty ? settings.idleTimeout : settings.requestTimeout)
        connection.resumeReading()
        serveNext()
    }

    private func serveNext() {
        guard isIdle else { return }
        if buffer.count < uploadBytes { return awaitRequest(within: settings.requestTimeout) }
        do throws(HTTPRequestError) {
            guard let end = headEnd() else {
                if buffer.count <= settings.requestLimit { return }
                throw HTTPRequestError(status: 431, reason: "request longer than \(settings.requestLimit) bytes")
            }
            var parsed = try HTTPRequest(head: buffer[..<end], isExtended: settings.isExtended)
            let bodyStart = end + 4
            let upload = settings.uploadLimit(parsed, withoutPort(connection.peer))
            if upload != nil { awaitRequest(within: settings.requestTimeout) }
            let limit = upload ?? settings.pathLimits[parsed.path] ?? settings.requestLimit
            hasUnreadBody = settings.isExtended && (parsed.isChunked || parsed.bodyLength > 0)
            let length = hasUnreadBody ? 0 : parsed.bodyLength
            guard length <= limit - bodyStart else {
                throw HTTPRequestError(status: 413, reason: "request longer than \(limit) bytes")
            }
            let next = bodyStart + length
            uploadBytes = upload != nil && buffer.count < next ? next : 0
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

    func readBody(limit: Int, _ completion: @escaping (ByteSlice) -> Void) {
        guard let request, connection.isOpen else { return }
        guard hasUnreadBody else { return completion(request.body) }
        bodyReader = HTTPBodyReader(request, limit: limit)
        onBody = completion
        if request.header("expect")?.lowercased() == "100-continue", request.bodyLength <= limit {
            connection.send(ByteSlice(utf8: "HTTP/1.1 100 Continue\r\n\r\n"))
        }
        awaitRequest(within: settings.idleTimeout)
        connection.resumeReading()
        continueBody()
    }

    private func continueBody() {
        do throws(HTTPRequestError) {
            guard let body = try bodyReader?.read(from: &buffer) else { return }
            bodyReader = nil
            hasUnreadBody = false
            cancelDeadline()
            connection.pauseReading()
            onBody.take()?(body)
        } catch {
            refuse(error)
            request = nil
            bodyReader = nil
            _ = onBody.take()
        }
    }

    func respond(part: HTTPResponse, then next: @escaping () -> Void) {
        guard let request, connection.isOpen else { return }
        onPartSent = next
        awaitRequest(within: settings.idleTimeout)
        var head = part
        if request.isVersion11 { head.headers.append(("Transfer-Encoding", "chunked")) }
        let keepsAlive = request.keepsAlive && request.isVersion11
        if !isStreaming { connection.send(head.head(keepsAlive: keepsAlive, hasLength: false)) }
        isStreaming = true
        sendChunk(part.body, for: request)
    }

    /// HTTP/1.0 has no chunks. There, the end of the connection ends the body.
    private func sendChunk(_ bytes: ByteSlice, for request: HTTPRequest) {
        if request.isVersion11 { connection.send(ByteSlice(utf8: String(bytes.count, radix: 16) + "\r\n")) }
        connection.send(bytes)
        if request.isVersion11 { connection.send(ByteSlice(utf8: "\r\n")) }
    }

    func respond(_ response: HTTPResponse) {
        guard let served = request, connection.isOpen else { return }
        request = nil
        unread.add(bytes: response.body.count, for: connection)
        let keepsAlive = served.keepsAlive && !hasUnreadBody && (served.isVersion11 || !isStreaming)
        if isStreaming {
            guard response.status == 200 else { return connection.close(.closedLocally("the response failed")) }
            isStreaming = false
            for chunk in [response.body, .empty] { sendChunk(chunk, for: served) }
        } else {
            connection.send(response.head(keepsAlive: keepsAlive))
            if served.method != "HEAD", response.status != 304 { connection.send(response.body) }
        }
        guard keepsAlive else {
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
