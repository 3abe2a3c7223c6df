import HoldfastAMQPMessages
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords

/// Methods that a spool handles in its own way.
extension Channel {
    /// Handles the methods that a spool treats specially, and returns false for all other methods. Stores a declaration
    /// for the cluster and replies with success. Refuses consuming, deleting, purging and unbinding.
    func handleInSpool(_ method: AMQPMethod, _ frame: AMQPFrame) throws(AMQPError) -> Bool {
        switch method {
        case .exchangeDeclare(let name, let type, let options, let arguments):
            let kept = AMQPMethod.exchangeDeclare(
                name: name, type: type, options: options.subtracting(.noWait), arguments: arguments)
            keep(options.contains(.passive) ? nil : kept, frame, options.contains(.noWait), .exchangeDeclareOk)
        case .queueDeclare(let name, let options, let arguments):
            if name.isEmpty || options.contains(.exclusive) {
                throw Self.unsupportedInSpool("exclusive or unnamed queues")
            }
            lastQueue = name
            let kept = AMQPMethod.queueDeclare(name: name, options: options.subtracting(.noWait), arguments: arguments)
            let reply = AMQPMethod.queueDeclareOk(name: name, messages: 0, consumers: 0)
            keep(options.contains(.passive) ? nil : kept, frame, options.contains(.noWait), reply)
        case .queueBind(let given, let exchange, let key, let noWait, let arguments):
            let queue = try queueName(given)
            let key = given.isEmpty && key.isEmpty ? queue : key
            let kept = AMQPMethod.queueBind(queue: queue, exchange: exchange, key: key, arguments: arguments)
            keep(kept, frame, noWait, .queueBindOk)
        case .exchangeBind(let destination, let source, let key, let noWait, let arguments):
            let kept = AMQPMethod.exchangeBind(destination: destination, source: source, key: key, arguments: arguments)
            keep(kept, frame, noWait, .exchangeBindOk)
        case .consume, .get: throw Self.unsupportedInSpool("consumers")
        case .exchangeDelete, .exchangeUnbind, .queueDelete, .queueUnbind, .queuePurge:
            throw Self.unsupportedInSpool("deleting, purging or unbinding")
        default: return false
        }
        return true
    }

    /// Stores `method` in the outbox, and sends the reply after the commit unless `noWait` is set. `method` is nil for
    /// a passive declaration, which stores nothing.
    private func keep(_ method: AMQPMethod?, _ frame: AMQPFrame, _ noWait: Bool, _ reply: AMQPMethod) {
        if let method {
            guard session.mayStore(frame) else { return }
            var body = ByteWriter()
            method.encode(into: &body)
            let message = QueueMessage(
                exchange: "", routingKey: "", properties: MessageProperties().encode(), body: body.finish())
            // Use another channel, because the record is neither confirmed nor part of a transaction.
            let own = queueSession.addChannel()
            own.publish(Outbox.record(of: message, .method), [])
            own.close()
        }
        request(.sync) { [self] _ in if !noWait { send(reply) } }
    }

    private static func unsupportedInSpool(_ subject: String) -> AMQPError {
        let text = "this is a spool, which only accepts messages; connect to the cluster for \(subject)"
        return AMQPError(.accessRefused, text, isUnsupported: true)
    }
}
