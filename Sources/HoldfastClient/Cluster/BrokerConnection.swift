import HoldfastBytes
import HoldfastKafkaWire

/// A connection to one Kafka broker. Responses arrive in the order of the requests. It never reconnects.
package final class BrokerConnection: StreamHandler {
    private struct Pending {
        let key: ApiKey
        let correlationId: Int32
        /// Time that the broker may hold the request on purpose.
        let extraWait: Duration
        let completion: Completion<ByteSlice>
    }

    package let address: BrokerAddress
    let engine: ClientEngine
    private var stream: (any ClientStream)?
    private var assembler: FrameAssembler
    private let clientID: ByteSlice
    /// Versions that both the broker and this client support, by API key.
    var versions: [Int16: ClosedRange<Int16>] = [ApiKey.apiVersions.rawValue: 0...0]
    private var nextCorrelationId: Int32 = 0
    private var pending = Deque<Pending>()
    /// Completions of the requests from `sendUnconfirmed` whose bytes the operating system has not taken yet.
    private var unconfirmed: [Completion<Void>] = []
    private var waiters: [Completion<BrokerConnection>] = []
    private var hasSent = false
    private var timer: ClientTimer?
    private var cancelPassword: (() -> Void)?
    let renewal: TokenRenewal
    /// Requests that wait while the OAuth token is renewed, because Kafka allows no other request during
    /// authentication. Nil if no renewal is in flight.
    var afterRenewal: [() -> Void]?
    /// Time since which the oldest request waits for bytes.
    private var waitingSince = Instant.zero
    private var throttledUntil = Instant.zero
    /// Likely reason if the broker closes the connection in the handshake, or at a metadata request.
    var hint = ""
    /// Metadata response from the handshake. It is kept only while the `whenReady` callbacks run, and serves their
    /// metadata requests without topics. A node without a leader would not respond to a second request.
    var greeting: MetadataResponse?
    /// Whether the handshake is complete and the connection has not failed.
    package private(set) var isReady = false
    package private(set) var failure: HoldfastError?
    /// Bytes written to the stream since its send buffer was last empty.
    package private(set) var unsentBytes = 0

    /// Starts to connect.
    init(_ engine: ClientEngine, _ address: BrokerAddress) {
        self.engine = engine
        self.address = address
        renewal = TokenRenewal(engine)
        assembler = FrameAssembler(maximumFrame: max(engine.settings.maximumResponseBytes, 1))
        clientID = ByteSlice(utf8: engine.settings.clientID)
        guard let credentials = engine.settings.credentials else {
            open(password: "")
            return
        }
        cancelPassword = engine.password(of: credentials) { [self] in $0.then(onHandshake, open) }
    }

    private func open(password: String) {
        stream = engine.network.connect(to: address, handler: self)
        let limit = Duration(engine.settings.connectTimeout)
        timer = engine.after(limit) { [self] in
            let problem = hasSent ? "\(address) did not respond within" : "connecting to \(address) took longer than"
            let guess = hasSent && pending.first?.key == .apiVersions ? hint : ""
            onFailure(.unreachable("\(problem) \(limit.wholeMilliseconds) ms\(guess)"))
        }
        shakeHands(password: password, onHandshake)
    }

    private func onHandshake(_ result: Result<Void, HoldfastError>) {
        if let error = result.error ?? failure { return onFailure(error) }
        timer?.cancel()
        isReady = true
        assembler.trustsLength = true
        engine.emit(.connected, "connected to \(address)", ["broker": address.description])
        notifyWaiters()
        greeting = nil
    }

    /// Calls `completion` when the handshake has ended; at once if it has already.
    func whenReady(_ completion: @escaping Completion<BrokerConnection>) {
        waiters.append(completion)
        if isReady || failure != nil { notifyWaiters() }
    }

    private func notifyWaiters() {
        for waiter in exchange(&waiters, with: []) { waiter(failure.map { .failure($0) } ?? .success(self)) }
    }

    /// Closes the connection. Its requests fail.
    package func close() { onFailure(.lost("the client closed the connection to \(address)")) }

    // MARK: Requests

    /// Sends a request. `completion` never runs before this call returns.
    /// - Parameters:
    ///   - extraWait: time that the broker may hold the request, such as the wait of a fetch.
    ///   - size: expected size of the request in bytes.
    package func send<Request: KafkaRequestBody, Response: KafkaResponseBody>(
        _ request: Request, _ type: Response.Type, extraWait: Duration = .zero, size: Int = 0,
        _ completion: @escaping Completion<Response>
    ) {
        if let greeting, (request as? MetadataRequest)?.topics == [], let response = greeting as? Response {
            engine.after(.zero) { completion(.success(response)) }
            return
        }
        if afterRenewal != nil, Request.apiKey != .saslHandshake, Request.apiKey != .saslAuthenticate {
            afterRenewal?.append { [self] in send(request, type, extraWait: extraWait, size: size, completion) }
            return
        }
        guard let version = write(request, size, completion) else { return }
        let key = Request.apiKey
        pending.append(
            Pending(key: key, correlationId: nextCorrelationId, extraWait: extraWait) { [self] result in
                completion(
                    result.flatMap { frame in
                        Result {
                            // Bytes after the last field are ignored, as in Kafka's own clients.
                            var reader = ByteReader(frame.dropFirst(4))
                            if SupportedApis[key].responseHeaderIsFlexible(version) { try reader.skipKafkaTags() }
                            return try Response(from: &reader, version: version)
                        }.mapError {
                            .malformed("\(key) from \(address): \($0)").with(mayBeStored: true)
                        }
                    })
            })
        watch()
    }

    /// `send` for callers in other modules, for which the compiler cannot specialise it.
    package func produce(_ request: ProduceRequest, size: Int, _ completion: @escaping Completion<ProduceResponse>) {
        send(request, ProduceResponse.self, size: size, completion)
    }

    /// Sends a request that has no response. It is complete when the operating system has its bytes.
    func sendUnconfirmed(_ request: some KafkaRequestBody, size: Int, _ completion: @escaping Completion<Void>) {
        if afterRenewal != nil {
            afterRenewal?.append { [self] in sendUnconfirmed(request, size: size, completion) }
            return
        }
        guard write(request, size, completion) != nil else { return }
        unconfirmed.append(completion)
        watch()
    }

    /// Returns the version of the request; nil if it has failed.
    private func write<Request: KafkaRequestBody, Value>(
        _ request: Request, _ size: Int, _ completion: @escaping Completion<Value>
    ) -> Int16? {
        let newest = request.newestVersion
        guard let stream, let common = versions[Request.apiKey.rawValue], common.lowerBound <= newest else {
            let problem = "\(address) and this client have no version of \(Request.apiKey) in common"
            engine.after(.zero) { [failure] in completion(.failure(failure ?? HoldfastError(.unsupported, problem))) }
            return nil
        }
        if pending.isEmpty && unconfirmed.isEmpty { waitingSince = engine.now }
        nextCorrelationId &+= 1
        var writer = ByteWriter(capacity: size + 256)
        let version = min(common.upperBound, newest)
        request.encodeFrame(into: &writer, version: version, correlationId: nextCorrelationId, clientId: clientID)
        unsentBytes += writer.count
        stream.send(writer.finish())
        return version
    }

    /// Notes the throttle time of a response. The broker reads no request for that long (KIP-219).
    package func throttle(milliseconds: Int32) {
        guard milliseconds > 0 else { return }
        throttledUntil = engine.now + min(.milliseconds(milliseconds), engine.operationTimeout)
        engine.emit(
            .throttled, "\(address) is throttling this client for \(milliseconds) ms",
            ["broker": address.description, "milliseconds": "\(milliseconds)"])
    }

    /// Starts the timer for the oldest request. One timer serves many requests in turn.
    private func watch() {
        guard timer?.isPending != true, !pending.isEmpty || !unconfirmed.isEmpty else { return }
        let limit = engine.requestTimeout + (pending.first?.extraWait ?? .zero)
        let deadline = max(waitingSince, throttledUntil) + limit
        let since = waitingSince
        let throttled = throttledUntil
        timer = engine.after(deadline - engine.now) { [self] in
            guard since == waitingSince, throttled == throttledUntil, !pending.isEmpty || !unconfirmed.isEmpty else {
                return watch()
            }
            let key = pending.first?.key ?? .produce
            onFailure(.lost("\(address) did not respond to \(key) within \(limit.wholeMilliseconds) ms"))
        }
    }

    // MARK: Stream

    package func receiveBuffer() -> UnsafeMutableRawBufferPointer { assembler.writableBuffer() }

    package func onReceived(_ count: Int) {
        assembler.filled(count)
        waitingSince = engine.now
        do throws(FrameError) {
            while failure == nil, let frame = try assembler.next() {
                guard frame.count >= 4, Int32(bitPattern: frame.uint32(at: 0)) == pending.first?.correlationId else {
                    return onFailure(.lost("\(address) responded out of order"))
                }
                pending.removeFirst().completion(.success(frame))
            }
        } catch {
            onFailure(explained(error))
        }
    }

    /// Names the protocol of a response that is not Kafka's. Its first four bytes were read as a length.
    private func explained(_ error: FrameError) -> HoldfastError {
        switch error {
        case _ where isReady: .lost("\(address): \(error); see maximumResponseBytes")
        case .badLength(0x4854_5450, _): .unreachable("\(address) speaks HTTP, so it is not a Kafka port")
        case .badLength(0x414d_5150, _): .unreachable("\(address) speaks AMQP, so it is not a Kafka port")
        // A TLS alert (RFC 8446, section 5.1): record type 21, then the version.
        case .badLength(0x1503_0000...0x1503_ffff, _):
            HoldfastError(.tlsMismatch, "\(address) requires TLS, and this client does not use it")
        case .badLength: .unreachable("\(address) does not speak the Kafka protocol: \(error)")
        }
    }

    package func onDrained() {
        unsentBytes = 0
        hasSent = true
        for completion in exchange(&unconfirmed, with: []) { completion(.success(())) }
    }

    package func onFailure(_ cause: HoldfastError) {
        guard failure == nil else { return }
        var error = cause
        if cause.code == .connectionLost {
            if !isReady { error.code = .unreachable }
            if !isReady || pending.first?.key == .metadata { error.description += hint }
        }
        if isReady { engine.emit(.disconnected, error.description, ["broker": address.description]) }
        failure = error.with(mayBeStored: false)
        isReady = false
        timer?.cancel()
        cancelPassword.take()?()
        renewal.cancel()
        stream.take()?.close()
        for request in pending.takeAll() { request.completion(.failure(error.with(mayBeStored: true))) }
        for completion in exchange(&unconfirmed, with: []) { completion(.failure(error.with(mayBeStored: true))) }
        notifyWaiters()
    }
}
