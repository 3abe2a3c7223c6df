import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRocketMQWire

/// One connection of a gRPC client. It makes each call a request of `base`, so that both protocols have the same
/// authentication, rate quotas, sends and bounds. No call depends on an earlier one, because a client may change its
/// node at any time.
final class GRPCSession: ClientSession {
    /// Maximum size of a request without the bodies of messages, in bytes.
    static let maximumRequestBytes = 256 << 10
    /// Size up to which the frequent calls do not count in `BodyBudget`, in bytes.
    private static let smallRequestBytes = 8 << 10
    /// Body that a shorter message of Telemetry counts as. One frame can have thousands of empty ones.
    private static let smallestBody = ByteSlice([UInt8](repeating: 0, count: 1 << 10))

    let base: RocketMQSession
    /// Calls whose response the client still awaits, by stream.
    var calls: [Int32: GRPCCall] = [:]
    /// The stream on which the client gets its settings and the checks of half messages.
    var telemetry: (stream: Int32, headers: CallHeaders)?
    /// Namespace of the producer that gets those checks; nil until it has named a topic.
    var producerNamespace: Namespace?
    private(set) var lastCall = Instant.zero
    /// Number of messages that `Renewals` has for this connection.
    var renewalCount = 0
    /// Tokens of the responses that `Renewals` has for this connection, by stream.
    var renewedTokens: [Int32: UInt64] = [:]

    init(_ base: RocketMQSession) {
        self.base = base
        base.grpc = self
    }

    var link: ClientLink { base.link }
    private var gateway: RocketMQGateway { base.gateway }

    // MARK: Calls

    func receive(_ frame: ByteSlice) {
        let input: CallInput
        do { input = try CallInput(frame: frame) } catch { return link.close(reason: "malformed call: \(error)") }
        let stream = input.stream
        switch input.kind {
        case .begin: begin(input, input.headers, frame)
        case .message: if let telemetry, telemetry.stream == stream { begin(input, telemetry.headers, frame) }
        case .end: if telemetry?.stream == stream { endTelemetry() }
        case .cancel:
            if telemetry?.stream == stream { telemetry = nil }
            calls.removeValue(forKey: stream)?.onCancel.take()?()
            gateway.grpc.consumers.renewals.cancel(stream: stream, of: self)
        case .login: logIn(input, frame)
        }
    }

    /// Checks the signature of a call before its message has arrived. A valid one gets no response.
    private func logIn(_ input: CallInput, _ frame: ByteSlice) {
        guard link.mustLogIn, let method = GRPCMethod.byPath[input.headers[.path]] else { return }
        let command = RemotingCommand(.heartbeat, opaque: input.stream, format: .binary, body: .empty)
        let request = Request(command: command, frame: frame, responder: Responder(base, command))
        let call = GRPCCall(self, method, request.responder, timeout: nil)
        calls.updateValue(call, forKey: input.stream)?.onCancel.take()?()
        guard gateway.authenticator.admit(request, headers: input.headers) else { return }
        calls[input.stream] = nil
        request.responder.finish()
    }

    private func begin(_ input: CallInput, _ headers: CallHeaders, _ frame: ByteSlice) {
        guard let method = GRPCMethod.byPath[headers[.path]] else {
            let reason = "\(headers[.path].prefix(100)) is not supported"
            // Probes call other services, such as gRPC's health check.
            if headers[.path].hasPrefix(GRPCMethod.servicePath) { base.reportRefusal(reason, isPermanent: true) }
            return base.write(CallOutput(stream: input.stream, status: .unimplemented, reason: reason))
        }
        gateway.metrics.requests += 1
        gateway.grpc.callCount += 1
        lastCall = link.hub.now
        let isCostly = method == .telemetry || input.message.count > Self.smallRequestBytes
        let command = RemotingCommand(
            method == .sendMessage ? .sendMessage : .heartbeat, opaque: input.stream, format: .binary,
            body: !isCostly ? .empty : input.message.count < Self.smallestBody.count ? Self.smallestBody : input.message
        )
        let request = Request(command: command, frame: frame, responder: Responder(base, command))
        let call = GRPCCall(self, method, request.responder, timeout: headers.timeout)
        calls.updateValue(call, forKey: input.stream)?.onCancel.take()?()
        let isNew = input.kind == .begin
        guard base.needsNoSignature || gateway.authenticator.admit(request, headers: headers, isNew: isNew) else {
            return
        }
        if method == .sendMessage || method == .receiveMessage,
            request.holdForRateQuota(method == .sendMessage ? .producerByteRate : .consumerByteRate)
        {
            return
        }
        if link.summary.name == nil { link.summary.setName(headers[.clientID]) }
        link.permissions.beginRequest()
        link.beginRateQuotas(clientID: nil)
        do {
            guard method == .sendMessage || input.message.count <= Self.maximumRequestBytes else {
                throw GRPCStatus(.payloadTooLarge, "the request exceeds \(Self.maximumRequestBytes) bytes")
            }
            if try gateway.bodies.admit(request) { try handle(call, ProtobufMessage(input.message), request, headers) }
        } catch {
            call.fail(error)
        }
        link.endRateQuotas()
    }

    private func handle(
        _ call: GRPCCall, _ message: ProtobufMessage, _ request: Request, _ headers: CallHeaders
    ) throws {
        let client = GRPCClient(call: call, request: request, headers: headers)
        switch call.method {
        case .sendMessage: try GRPCProducer(call: call).send(message, request)
        case .queryRoute: try client.route(message)
        case .telemetry: try client.exchangeSettings(message)
        case .heartbeat: try client.heartbeat(message)
        case .notifyClientTermination: client.terminate()
        case _ where gateway.spool != nil: throw SpoolRequests.onlyProducers
        case .queryAssignment: try client.assignment(message)
        case .endTransaction: try GRPCProducer(call: call).endTransaction(message)
        case .receiveMessage: try gateway.grpc.consumers.receive(call, message, clientID: headers[.clientID])
        case .ackMessage: try gateway.grpc.consumers.acknowledge(call, message)
        case .changeInvisibleDuration: try gateway.grpc.consumers.postpone(call, message)
        case .forwardMessageToDeadLetterQueue: try gateway.grpc.consumers.reject(call, message)
        }
    }

    // MARK: Output

    /// Ends a call with the response that a part of the remoting gateway has given.
    func translate(_ response: RemotingCommand) {
        guard let call = calls[response.opaque] else { return }
        do throws(RocketMQError) {
            let code = response.responseCode ?? .systemError
            guard code == .success else { throw RocketMQError(code, response.remark) }
            let sent = call.method == .sendMessage ? try SendResponse(response.fields) : nil
            call.write(.ok) { call.addFields(&$0, sent) }
        } catch {
            let status = link.isLoginRefused ? GRPCStatus(.unauthorized, error.remark) : GRPCStatus(error)
            call.write(status) { call.addFields(&$0, nil) }
        }
    }

    func write(
        to stream: Int32, _ status: GRPCStatus, more: [ByteSlice] = [], end: CallStatus?,
        fields: (inout ProtobufWriter) -> Void
    ) {
        var first = ProtobufWriter()
        first.message(1, status.encode)
        fields(&first)
        var data = ByteWriter(capacity: more.reduce(256) { $0 + 5 + $1.count })
        for message in [first.finish()] + more {
            data.uint8(0)
            data.uint32(UInt32(message.count))
            data.bytes(message)
        }
        if end != nil, telemetry?.stream == stream { telemetry = nil }
        let reason = end ?? .ok == .ok ? "" : status.reason
        base.write(CallOutput(stream: stream, data: data.finish(), status: end, reason: reason))
    }

    func endTelemetry() {
        if let stream = telemetry.take()?.stream { base.write(CallOutput(stream: stream, status: .ok)) }
    }

    func sendReady() { base.sendReady() }
    func onSent() {}
    var backlog: SessionBacklog { base.backlog }

    func onEnd() {
        for stream in calls.keys.sorted() { calls.removeValue(forKey: stream)?.onCancel.take()?() }
        gateway.grpc.sessions[base.number] = nil
        base.grpc = nil
        base.onEnd()
    }
}
