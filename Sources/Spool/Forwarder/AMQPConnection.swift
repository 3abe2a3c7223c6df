import HoldfastAMQPWire
import HoldfastBytes
import HoldfastBlockingClient
import HoldfastRecords

/// Blocking AMQP 0-9-1 client with one channel. The connection closes when the object is deallocated.
final class AMQPConnection {
    /// The cluster has closed the channel and discarded its open transaction. `channel.open` reopens the channel.
    struct ChannelClosedError: Error {
        let code: UInt16
        let text: String
    }

    private static let frameBytes = 128 << 10
    /// Maximum size of a message's properties, in bytes. They must fit into one frame.
    static let maximumPropertyBytes = frameBytes - 20
    /// Heartbeat interval. The cluster closes a connection that is silent for two intervals, which lets the spool's
    /// next connection take over.
    private static let heartbeatSeconds: UInt16 = 5

    private let host: any ForwarderHost
    private let address: BrokerAddress
    private let socket: any ByteStream
    private let timeoutMilliseconds: Int
    private var input = FrameSplitter(maximumFrame: frameBytes)
    private var output = FrameWriter(maximumFrame: frameBytes)
    private var returns: [QueueMessage] = []
    /// Reason why the cluster has blocked the connection; nil if it accepts messages.
    private var blockedReason: ByteString?

    /// Connects, logs in and opens the channel. Throws if the node at `address` reports another id than `cluster`.
    init(
        to address: BrokerAddress, of cluster: String, _ host: any ForwarderHost, _ settings: ClientSettings,
        virtualHost: ByteString
    ) throws {
        (self.host, self.address, timeoutMilliseconds) = (host, address, settings.requestTimeoutMilliseconds)
        socket = try host.connect(to: address)
        output.protocolHeader()
        let greeting: AMQPMethod
        do { greeting = try receiveMethod() } catch { throw SpoolError("\(error); it may be no AMQP port") }
        guard case .connectionStart(let server, let mechanisms, _) = greeting,
            server["cluster_name"]?.text == ByteString(cluster)
        else { throw SpoolError("\(address) is no node of cluster \(cluster), or an older build", isOutage: false) }
        let usesCertificate = settings.login == nil && mechanisms.description.hasSuffix("EXTERNAL")
        let secret = "\0\(settings.login?.user ?? "guest")\0\(settings.login?.password ?? "guest")"
        let capabilities: FieldTable = ["connection.blocked": .bool(true), "authentication_failure_close": .bool(true)]
        try call(
            .connectionStartOk(
                properties: ["product": .text(ByteString(settings.clientID)), "capabilities": .table(capabilities)],
                mechanism: usesCertificate ? "EXTERNAL" : "PLAIN", response: usesCertificate ? "" : ByteString(secret),
                locale: "en_US"), on: 0)
        output.method(
            .connectionTuneOk(channelMax: 1, frameMax: UInt32(Self.frameBytes), heartbeat: Self.heartbeatSeconds),
            channel: 0)
        try call(.connectionOpen(host: virtualHost), on: 0)
        try call(.channelOpen)
    }

    /// Adds a message to the output. The next `call` sends it.
    func publish(_ message: QueueMessage, isMandatory: Bool) {
        let method = AMQPMethod.publish(exchange: message.exchange, key: message.routingKey, isMandatory: isMandatory)
        output.method(method, channel: 1)
        output.content(properties: message.properties, body: message.body, channel: 1)
    }

    /// Sends a method and returns the reply. Throws `ChannelClosedError` if the cluster refuses the method or an
    /// earlier publish.
    @discardableResult func call(_ method: AMQPMethod, on channel: UInt16 = 1) throws -> AMQPMethod {
        output.method(method, channel: channel)
        return try receiveMethod()
    }

    /// Closes the channel, which discards the open transaction. Returns an error for the caller to throw, so that the
    /// case is handled like a refusal by the cluster.
    func closeChannel(because reason: String) throws -> ChannelClosedError {
        try call(.channelClose(CloseReply()))
        return ChannelClosedError(code: 0, text: reason)
    }

    /// Removes and returns the messages that have come back by `basic.return`, in order.
    func takeReturns() -> [QueueMessage] {
        defer { returns = [] }
        return returns
    }

    /// Reads the header and the body that follow a method with content.
    func content() throws -> (properties: ByteSlice, body: ByteSlice) {
        let header = try ContentHeader(try frame().payload)
        var body = ByteWriter()
        while body.count < header.bodySize { body.bytes(try frame().payload) }
        return (header.properties, body.finish())
    }

    private func receiveMethod() throws -> AMQPMethod {
        try socket.send(output.finish())
        while true {
            switch try AMQPMethod(try frame().payload) {
            case .connectionBlocked(let reason): blockedReason = reason
            case .connectionUnblocked: blockedReason = nil
            case .returned(_, _, let exchange, let key):
                let (properties, body) = try content()
                returns.append(QueueMessage(exchange: exchange, routingKey: key, properties: properties, body: body))
            case .channelClose(let reply):
                output.method(.channelCloseOk, channel: 1)
                throw ChannelClosedError(code: reply.code, text: reply.text.description)
            case .connectionClose(let reply):
                throw SpoolError(reply.text.description, isOutage: reply.code == ReplyCode.connectionForced.rawValue)
            case let method: return method
            }
        }
    }

    /// Next frame that is not a heartbeat. Heartbeats do not extend the time limit.
    private func frame() throws -> AMQPFrame {
        let deadline = host.now + .milliseconds(timeoutMilliseconds)
        while host.now < deadline {
            if let frame = try input.next() {
                if frame.kind != .heartbeat { return frame }
                continue
            }
            let chunk = try socket.receive()
            if chunk.isEmpty { throw SpoolError("\(address) has closed the connection") }
            input.append(chunk)
        }
        if let blockedReason { throw SpoolError("the cluster takes no messages: \(blockedReason)", isOutage: false) }
        throw SpoolError("\(address) has not answered within \(timeoutMilliseconds) ms")
    }
}
