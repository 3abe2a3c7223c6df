import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRocketMQWire

/// One call of a gRPC client. Its handler either throws, or ends it exactly once: with `respond`, or through
/// `responder`. A call does not refer to its frame, so it keeps no receive buffer in memory.
final class GRPCCall {
    /// Memory that a pending call counts beside its message, in bytes.
    private static let ownBytes = 1 << 10

    let session: GRPCSession
    let method: GRPCMethod
    let stream: Int32
    /// Time at which the client gives up.
    let deadline: Instant
    /// Handle for the parts that gRPC shares with remoting. The session translates their response.
    private(set) var responder: Responder
    /// Adds the fields after the status to a response of those parts, or to an error. An error has no `SendResponse`.
    var addFields: (inout ProtobufWriter, SendResponse?) -> Void = { _, _ in }
    /// Called if the client gives up the call, or its connection ends.
    var onCancel: (() -> Void)?

    init(_ session: GRPCSession, _ method: GRPCMethod, _ responder: Responder, timeout: Duration?) {
        self.session = session
        self.method = method
        self.responder = responder
        stream = responder.opaque
        deadline = timeout.map { session.link.hub.now + $0 } ?? .distantFuture
    }

    var gateway: RocketMQGateway { session.base.gateway }
    var isOpen: Bool { session.calls[stream] === self && session.link.isOpen }
    /// Time until which the call waits for a majority.
    var leaderDeadline: Instant { gateway.hub.now + gateway.settings.sendTimeout }

    /// Counts the memory of a call that is about to wait. See `Responder.holding`.
    func hold(_ message: ProtobufMessage, besides bytes: Int = 0) throws(RocketMQError) {
        responder = try responder.holding(Self.ownBytes + message.bytes.count + bytes)
    }

    /// Ends the call with a response that has `status` and `fields`, and then the responses in `more`.
    func respond(_ status: GRPCStatus = .ok, more: [ByteSlice] = [], fields: (inout ProtobufWriter) -> Void) {
        if isOpen { write(status, more: more, fields: fields) }
        responder.finish()
    }

    func write(_ status: GRPCStatus, more: [ByteSlice] = [], fields: (inout ProtobufWriter) -> Void) {
        session.calls[stream] = nil
        var end: CallStatus? = .ok
        if method == .telemetry {
            // Clients ignore the status in this stream, and would wait for their settings.
            let ends: [GRPCCode: CallStatus] = [.unauthorized: .unauthenticated, .unavailable: .unavailable]
            end = status == .ok ? nil : ends[status.code] ?? .invalidArgument
        }
        session.write(to: stream, status, more: more, end: end, fields: fields)
    }

    func fail(_ error: any Error) {
        if let error = error as? RocketMQError { return responder.fail(error) }
        gateway.metrics.failedRequests += 1
        if error is DecodeError { gateway.grpc.malformedCount += 1 }
        let status = error as? GRPCStatus ?? GRPCStatus(.badRequest, "malformed protobuf: \(error)")
        if status.code.isPermanent { session.base.reportRefusal(status.reason, isPermanent: true) }
        respond(status) { addFields(&$0, nil) }
    }
}

extension ProtobufMessage {
    /// Reads the name in a `Resource`. Its namespace becomes a prefix of the name.
    func topic(_ number: Int) throws -> RocketMQTopic {
        let name = try Namespace.fullName(of: try message(number))
        do { return try RocketMQTopic(name) } catch { throw GRPCStatus(.illegalTopic, error.remark) }
    }

    func group(_ number: Int) throws -> ByteString {
        let name = try Namespace.fullName(of: try message(number))
        do { return try GroupName.parse(name) } catch { throw GRPCStatus(.illegalConsumerGroup, error.remark) }
    }
}
