import HoldfastBytes
import HoldfastKafkaWire

/// A connection to one broker. `enqueue` buffers requests, `flush` sends them, `receive` returns responses in order.
final class BrokerConnection {
    struct Pending {
        let correlationId: Int32
        let key: ApiKey
        let version: Int16
        /// Time at which the request was enqueued.
        let sentAt: Instant
    }

    let address: BrokerAddress
    private let network: any ClientNetwork
    private let settings: ClientSettings
    private let stream: any ClientStream
    private let clientID: ByteSlice
    /// Newest version that both the broker and this client support, by API key.
    private var versions: [Int16: Int16] = [:]
    private var output = ByteWriter(capacity: 0)
    private var nextCorrelationId: Int32 = 0
    private var pending = Deque<Pending>()
    /// True once the broker has responded to a request after the handshake. If the broker closes the connection after
    /// that, a missing login is not the cause.
    var hasServed = false

    /// Connects, asks for the broker's API versions (KIP-511) and logs in, all within `timeoutMilliseconds`.
    init(
        _ network: any ClientNetwork, _ address: BrokerAddress, _ settings: ClientSettings, timeoutMilliseconds: Int
    ) throws(RequestError) {
        self.address = address
        self.network = network
        self.settings = settings
        clientID = ByteSlice(utf8: settings.clientID)
        let deadline = network.now + .milliseconds(max(timeoutMilliseconds, 1))
        do throws(ConnectionError) {
            stream = try network.connect(to: address, timeoutMilliseconds: timeoutMilliseconds)
        } catch {
            throw Self.connectError(error)
        }
        do throws(RequestError) {
            try negotiateVersions(until: deadline)
            if let login = settings.login { try logIn(login, until: deadline) }
        } catch {
            // The caller's request was not sent yet, so the error must not say that it may have been executed.
            guard case .lost(let lost) = error else { throw error }
            throw Self.connectError(versions.count > 1 ? lost : addingLikelyCause(lost))
        }
    }

    /// Adds the likely cause to the error of a connection that failed before the broker's first response.
    private func addingLikelyCause(_ lost: ConnectionError) -> ConnectionError {
        switch lost.kind {
        case .broken: ConnectionError(lost.reason + "; it may be no Kafka port")
        case .closed where settings.tls == nil: ConnectionError(lost.reason + "; it may want TLS, or is no Kafka port")
        case .closed, .untrusted, .tlsMismatch, .notKafka: lost
        }
    }

    private static func connectError(_ lost: ConnectionError) -> RequestError {
        switch lost.kind {
        case .broken, .closed, .notKafka: .unreachable(lost.reason)
        case .untrusted: .failed(.untrusted(lost.reason))
        case .tlsMismatch: .failed(.tlsMismatch(lost.reason))
        }
    }

    private func negotiateVersions(until deadline: Instant) throws(RequestError) {
        // Every broker supports version 0 of ApiVersions.
        versions[ApiKey.apiVersions.rawValue] = 0
        let response = try exchange(
            ApiVersionsRequest(), ApiVersionsResponse.self, timeoutMilliseconds: milliseconds(until: deadline))
        if response.errorCode.isError {
            throw .failed(.unsupported("\(address) refused to name its API versions: \(response.errorCode)"))
        }
        for theirs in response.apiKeys {
            guard let key = ApiKey(rawValue: theirs.apiKey), key != .apiVersions else { continue }
            let ours = SupportedApis[key]
            let best = min(ours.maximum, theirs.maxVersion)
            if best >= max(ours.minimumServed, theirs.minVersion) { versions[theirs.apiKey] = best }
        }
    }

    /// Milliseconds until `deadline`; at least 1, so that a response that has already arrived is still read.
    func milliseconds(until deadline: Instant) -> Int {
        let now = network.now
        return deadline > now ? Int((deadline - now).wholeMilliseconds) + 1 : 1
    }

    /// Random nonce of 128 bits, in characters that SCRAM allows.
    func newNonce() -> String { String(network.random(), radix: 36) + String(network.random(), radix: 36) }

    var inFlight: Int { pending.count }
    /// Time at which the oldest pending request was enqueued; nil if no request is pending.
    var oldestSentAt: Instant? { pending.first?.sentAt }
    var outputBytes: Int { output.count }
    var hasOutput: Bool { output.count > 0 }

    func enqueue<Request: KafkaRequestBody>(
        _ request: Request, expectsResponse: Bool = true
    ) throws(RequestError) {
        let version = min(try version(of: Request.apiKey), request.newestVersion)
        nextCorrelationId &+= 1
        request.encodeFrame(
            into: &output, version: version, correlationId: nextCorrelationId, clientId: clientID)
        guard expectsResponse else { return }
        pending.append(Pending(
            correlationId: nextCorrelationId, key: Request.apiKey, version: version,
            sentAt: network.now))
    }

    func flush() throws(RequestError) {
        guard output.count > 0 else { return }
        let bytes = output.finish()
        do {
            try stream.send(bytes, timeoutMilliseconds: settings.requestTimeoutMilliseconds)
        } catch {
            throw .lost(error)
        }
    }

    /// Returns the response to the oldest pending request; nil if it does not arrive within the timeout.
    func receive<Response: KafkaResponseBody>(
        _ type: Response.Type, timeoutMilliseconds: Int
    ) throws(RequestError) -> Response? {
        let frame: ByteSlice
        do {
            guard let next = try stream.receiveFrame(
                maximum: settings.maximumResponseBytes, timeoutMilliseconds: timeoutMilliseconds)
            else { return nil }
            frame = next
        } catch {
            throw .lost(error)
        }
        guard let expected = pending.popFirst() else {
            throw .lost(ConnectionError("\(address) sent an answer without a request"))
        }
        guard expected.key == Response.apiKey else { fatalError("waiting for \(Response.apiKey), not \(expected.key)") }
        do {
            let (correlationId, body) = try Response.decode(frame: frame, version: expected.version)
            guard correlationId == expected.correlationId else {
                throw RequestError.lost(ConnectionError("\(address) answers out of order"))
            }
            return body
        } catch let failure as RequestError {
            throw failure
        } catch {
            throw .failed(.malformed("\(expected.key) from \(address): \(error)"))
        }
    }

    /// Sends a request and waits for its response. Call it only while no other request waits for a response.
    func exchange<Request: KafkaRequestBody, Response: KafkaResponseBody>(
        _ request: Request, _ type: Response.Type, timeoutMilliseconds: Int
    ) throws(RequestError) -> Response {
        try enqueue(request)
        return try awaitResponse(type, timeoutMilliseconds: timeoutMilliseconds)
    }

    /// Sends the buffered requests, and returns the response to the oldest pending request. Throws on timeout.
    func awaitResponse<Response: KafkaResponseBody>(
        _ type: Response.Type, timeoutMilliseconds: Int
    ) throws(RequestError) -> Response {
        try flush()
        if let response = try receive(type, timeoutMilliseconds: timeoutMilliseconds) { return response }
        throw .lost(ConnectionError("\(address) has not answered \(Response.apiKey) within \(timeoutMilliseconds) ms"))
    }

    private func version(of key: ApiKey) throws(RequestError) -> Int16 {
        guard let version = versions[key.rawValue] else {
            throw .failed(.unsupported("\(address) and this client have no version of \(key) in common"))
        }
        return version
    }
}

/// Reason why a request failed, and whether a retry can help.
enum RequestError: Error {
    /// No connection could be opened, so the request was not sent. A retry can succeed.
    case unreachable(String)
    /// The connection failed before the response arrived. The request may have been executed. A retry can succeed.
    case lost(ConnectionError)
    /// A broker returned a temporary error, or the leader is unknown. A retry can succeed.
    case retriable(String)
    /// The broker does not know the topic. A retry can succeed if the topic was created a moment ago.
    case unknownTopic(String)
    /// The error is permanent, so a retry would not help.
    case failed(HoldfastError)
}
