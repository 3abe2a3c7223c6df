import HoldfastAMQPWire
import HoldfastBytes
import HoldfastClient
import HoldfastRecords

/// Blocking calls on one AMQP channel to the cluster. It never retries or reconnects by itself.
final class OutboxSession {
    /// The cluster has closed the channel and discarded its open transaction. `openChannel` opens a new one.
    struct ChannelClosedError: Error {
        let code: UInt16
        let text: String
    }

    private let network: any RunnableNetwork
    private let engine: ClientEngine
    private let client: AMQPClient
    private var connection: AMQPConnection?
    private var channel: AMQPChannel?
    private var returns: [QueueMessage] = []

    init(_ settings: ClientSettings, _ network: any RunnableNetwork) throws {
        self.network = network
        engine = try ClientEngine(settings, network: network)
        client = AMQPClient(engine)
    }

    deinit {
        client.disconnect()
        engine.stop()
    }

    /// Connects to the next node, and opens the channel. Throws if the node reports another id than `cluster`.
    func open(cluster: String) throws {
        client.disconnect()
        engine.clusterID = cluster
        connection = try wait(for: client.connect)
        try openChannel()
    }

    func openChannel() throws {
        channel = try connection?.openChannel()
        returns = []
        channel?.onEvent = { [unowned self] in
            guard case .returned(_, _, let exchange, let key) = $0.method else { return }
            returns.append(QueueMessage(exchange: exchange, routingKey: key, properties: $0.properties, body: $0.body))
        }
    }

    /// Adds a message to the output. The next `call` sends it.
    func publish(_ message: QueueMessage, isMandatory: Bool) { channel?.publish(message, isMandatory: isMandatory) }

    /// Sends a method and returns the reply. Throws `ChannelClosedError` if the cluster refuses the method or an
    /// earlier publish.
    @discardableResult func call(_ method: AMQPMethod) throws -> AMQPReply {
        guard let channel else { throw SpoolError("the connection is not open") }
        do {
            return try wait { if case .channelClose = method { channel.close($0) } else { channel.call(method, $0) } }
        } catch {
            throw channel.refusal.map { ChannelClosedError(code: $0.code, text: $0.text.description) } ?? error
        }
    }

    /// Closes the channel, which discards the open transaction. Returns an error for the caller to throw, so that the
    /// case is handled like a refusal by the cluster.
    func closeChannel(because reason: String) throws -> ChannelClosedError {
        try call(.channelClose(CloseReply()))
        return ChannelClosedError(code: 0, text: reason)
    }

    /// Removes and returns the messages that have come back by `basic.return`, in order.
    func takeReturns() -> [QueueMessage] { exchange(&returns, with: []) }

    private func wait<Value>(for start: (@escaping Completion<Value>) -> Void) throws -> Value {
        do {
            return try network.wait(engine, for: start)
        } catch let error as HoldfastError {
            throw SpoolError(error.description, isOutage: ![.refused, .authenticationFailed].contains(error.code))
        }
    }
}
