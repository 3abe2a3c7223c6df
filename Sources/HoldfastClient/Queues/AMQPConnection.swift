import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords

/// A connection to the AMQP 0-9-1 port of one node. It never reconnects.
package final class AMQPConnection: StreamHandler {
    private static let frameBytes = 128 << 10

    let engine: ClientEngine
    let address: BrokerAddress
    private var stream: (any ClientStream)?
    private var storage = ByteStorage(capacity: frameBytes)
    /// Number of bytes of `storage` that hold received frames.
    private var filled = 0
    private var input = FrameSplitter(maximumFrame: frameBytes)
    private var output = FrameWriter(maximumFrame: frameBytes)
    private var channels: [UInt16: AMQPChannel] = [:]
    private var channelLimit = UInt16.max
    private var waiters: [Completion<AMQPConnection>] = []
    /// Timer of the handshake, and later of the heartbeats.
    private var timer: ClientTimer?
    private var cancelPassword: (() -> Void)?
    private var password = "guest"
    private let renewal: TokenRenewal
    private var isGreeted = false
    private var isDrained = true
    /// Number of half heartbeat intervals since the last received byte.
    private var silentTicks = 0
    private var isReady = false
    /// Whether the broker is a node of Holdfast; false before its greeting.
    private(set) var isHoldfast = false
    private(set) var failure: HoldfastError?
    /// Reason why the node takes no messages now; nil if it takes them.
    private(set) var blockage: HoldfastError?
    /// Id of the method for which the broker has closed the connection with NOT_IMPLEMENTED.
    private(set) var unsupportedMethod: UInt32?

    /// Starts to connect.
    init(_ engine: ClientEngine, _ address: BrokerAddress) {
        self.engine = engine
        self.address = address
        renewal = TokenRenewal(engine)
        guard let credentials = engine.settings.credentials else {
            open()
            return
        }
        let isProtected = engine.settings.tls != nil || address.isLoopback
        let isClearAnyway = credentials.mechanism == .plain || credentials.mechanism == .oauthBearer
        guard isProtected || isClearAnyway || engine.settings.allowsClearAMQPPassword else {
            let problem = "AMQP authentication would send the password in cleartext to \(address)"
            failure = HoldfastError(.invalidArgument, "\(problem); use TLS, or set allowsClearAMQPPassword")
            return
        }
        cancelPassword = engine.password(of: credentials) { [self] result in
            switch result {
            case .failure(let error): onFailure(error)
            case .success(let given):
                password = given
                open()
            }
        }
    }

    private func open() {
        stream = engine.network.connect(to: address, handler: self)
        let limit = Duration(engine.settings.connectTimeout)
        timer = engine.after(limit) { [self] in
            onFailure(.lost("connecting to \(address) took longer than \(limit.wholeMilliseconds) ms"))
        }
        stream?.send(AMQPFrame.protocolHeader)
    }

    /// Calls `completion` when the handshake has ended; at once if it has already.
    func whenReady(_ completion: @escaping Completion<AMQPConnection>) {
        waiters.append(completion)
        if isReady || failure != nil { notifyWaiters() }
    }

    private func notifyWaiters() {
        for waiter in exchange(&waiters, with: []) { waiter(failure.map { .failure($0) } ?? .success(self)) }
    }

    /// Starts to open a channel. It takes methods at once.
    package func openChannel() throws(HoldfastError) -> AMQPChannel {
        if let failure { throw failure }
        guard let number = (1...channelLimit).first(where: { channels[$0] == nil }) else {
            throw .temporary("all \(channelLimit) channels of the connection to \(address) are in use")
        }
        let channel = AMQPChannel(number, of: self)
        channels[number] = channel
        channel.call(.channelOpen) { _ in }
        return channel
    }

    func release(channel number: UInt16) { channels[number] = nil }

    // MARK: Output

    /// Sends a method at the end of this turn, together with the others.
    func send(_ method: AMQPMethod, content: QueueMessage? = nil, on channel: UInt16 = 0) {
        if output.count == 0 { engine.after(.zero, flush) }
        output.method(method, channel: channel)
        if let content { output.content(properties: content.properties, body: content.body, channel: channel) }
    }

    private func flush() {
        for piece in output.finish() {
            isDrained = false
            stream?.send(piece)
        }
    }

    package func onDrained() { isDrained = true }

    private var heartbeatSeconds: UInt16 { UInt16(clamping: max(engine.settings.amqpHeartbeat.components.seconds, 1)) }

    /// Counts ticks instead of time, so that a pause of this process does not look like an unreachable node.
    private func scheduleHeartbeat() {
        timer = engine.after(.seconds(heartbeatSeconds) / 2) { [self] in
            silentTicks += 1
            if silentTicks > 4 { return onFailure(.lost("\(address) missed two heartbeats")) }
            if isDrained { output.heartbeat() }
            flush()
            scheduleHeartbeat()
        }
    }

    // MARK: Input

    package func receiveBuffer() -> UnsafeMutableRawBufferPointer {
        if isKnownUniquelyReferenced(&storage) { filled = 0 }
        if storage.capacity - filled < 4096 {
            storage = ByteStorage(capacity: Self.frameBytes)
            filled = 0
        }
        return UnsafeMutableRawBufferPointer(rebasing: storage.bytes[filled...])
    }

    package func onReceived(_ count: Int) {
        let chunk = ByteSlice(storage: storage, lower: filled, count: count)
        // A TLS alert has the record type 21 (RFC 8446, section 5.1).
        if !isGreeted, input.bufferedBytes == 0, chunk[0] == 21 {
            return onFailure(HoldfastError(.tlsMismatch, "\(address) requires TLS, and this client does not use it"))
        }
        input.append(chunk)
        filled = filled + count
        silentTicks = 0
        do {
            while failure == nil, let frame = try input.next() {
                if frame.channel != 0 {
                    try channels[frame.channel]?.onFrame(frame)
                } else if frame.kind != .heartbeat {
                    try onMethod(AMQPMethod(frame.payload))
                }
            }
        } catch {
            onFailure(error as? HoldfastError ?? .lost("\(address) sent a malformed frame: \(error)"))
        }
    }

    private func onMethod(_ method: AMQPMethod) throws(HoldfastError) {
        switch method {
        case .connectionStart(let server, let mechanisms, _) where !isGreeted: try logIn(to: server, mechanisms)
        case .connectionTune(let channelMax, let frameMax, _) where isGreeted && !isReady:
            if channelMax > 0 { channelLimit = channelMax }
            if frameMax > 0 { output.maximumFrame = min(max(Int(frameMax), AMQPFrame.minimumLimit), Self.frameBytes) }
            let frame = UInt32(output.maximumFrame)
            send(.connectionTuneOk(channelMax: channelLimit, frameMax: frame, heartbeat: heartbeatSeconds))
            send(.connectionOpen(host: try shortString(engine.settings.virtualHost, "the virtual host")))
        case .connectionOpenOk where isGreeted && !isReady:
            isReady = true
            timer?.cancel()
            scheduleHeartbeat()
            renewLater()
            engine.emit(.connected, "connected to \(address)", ["broker": address.description])
            notifyWaiters()
        // The node may be cut off, while the other nodes serve.
        case .connectionBlocked(reason: "no leader"): throw .lost("\(address) has no leader")
        case .connectionBlocked(let reason):
            blockage = .temporary("the cluster is not accepting messages: \(reason)")
            engine.emit(.throttled, "\(address) is not accepting messages: \(reason)", ["broker": address.description])
        case .connectionUnblocked: blockage = nil
        case .updateSecretOk where isReady: renewLater()
        case .connectionClose(let reply):
            let code = ReplyCode(rawValue: reply.code)
            let text = "\(address): \(reply.text)"
            if code == .connectionForced { throw .lost(text) }
            if code == .notImplemented { unsupportedMethod = reply.method }
            throw isReady
                ? .temporary(text) : HoldfastError(code == .accessRefused ? .authenticationFailed : .refused, text)
        default: throw .lost("\(address) sent an unexpected method")
        }
    }

    private func logIn(to server: FieldTable, _ mechanisms: ByteString) throws(HoldfastError) {
        isGreeted = true
        // Another cluster must not get the password.
        let cluster = server["cluster_name"]?.text
        if let known = engine.clusterID, ByteString(known) != cluster {
            throw .temporary("\(address) is not a node of cluster \(known)")
        }
        isHoldfast = server["product"]?.text == "Holdfast"
        engine.hasReachedAMQP = true
        if isHoldfast { engine.clusterID = cluster?.description }
        let user = engine.settings.credentials?.user
        let usesCertificate = user == nil && mechanisms.split(separator: " ").contains("EXTERNAL")
        let secret = ByteString("\0\(user ?? "guest")\0\(password)")
        if engine.settings.credentials?.mechanism != .oauthBearer { password = "" }
        let capabilities: FieldTable = [
            "connection.blocked": .bool(true), "authentication_failure_close": .bool(true),
            "consumer_cancel_notify": .bool(true), "holdfast.delivery_count": .bool(true),
        ]
        send(
            .connectionStartOk(
                properties: [
                    "product": .text(ByteString(engine.settings.clientID)), "capabilities": .table(capabilities),
                ],
                mechanism: usesCertificate ? "EXTERNAL" : "PLAIN", response: usesCertificate ? "" : secret,
                locale: "en_US"))
    }

    /// Plans the renewal of an OAuth token. AMQP does not tell when a token expires, so the client reads it there.
    private func renewLater() {
        guard let lifetime = renewal.lifetime(of: password) else { return }
        renewal.schedule(replacing: password, within: lifetime) { [self] token in
            password = token
            send(.updateSecret(secret: ByteString(token), reason: "renewal"))
        }
    }

    package func onFailure(_ cause: HoldfastError) {
        guard failure == nil else { return }
        let hint = isGreeted ? "" : "; it may not be an AMQP port"
        let error = !isReady && cause.code == .connectionLost ? .unreachable(cause.description + hint) : cause
        if isReady { engine.emit(.disconnected, error.description, ["broker": address.description]) }
        failure = error
        isReady = false
        engine.failedAMQP.insert(address)
        timer?.cancel()
        cancelPassword.take()?()
        renewal.cancel()
        stream.take()?.close()
        for (_, channel) in exchange(&channels, with: [:]).sorted(by: { $0.key < $1.key }) {
            channel.end(error.with(mayBeStored: true))
        }
        notifyWaiters()
    }
}

extension BrokerAddress {
    var isLoopback: Bool {
        let parts = host.split(separator: ".", omittingEmptySubsequences: false)
        return host == "localhost" || host == "::1"
            || parts.count == 4 && parts[0] == "127" && parts.allSatisfy { UInt8($0)?.description == String($0) }
    }
}

/// Converts a name. Throws if it does not fit into a short string of AMQP.
func shortString(_ text: String, _ subject: String) throws(HoldfastError) -> ByteString {
    if text.utf8.count <= 255 { return ByteString(text) }
    throw HoldfastError(.invalidArgument, "\(subject) is \(text.utf8.count) bytes; the limit is 255")
}
