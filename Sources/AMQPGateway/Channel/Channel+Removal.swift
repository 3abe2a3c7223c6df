import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues

/// Rights for the methods that remove messages. An exclusive queue ends with its connection anyway, so its owner needs
/// no right to delete.
extension Channel {
    /// The queue that a purge or a deletion names, if the client may delete its messages.
    func queueToEmpty(_ given: ByteString) throws(AMQPError) -> QueueName {
        let name = try queueName(given)
        if !manager.belongs(named(name), to: client) { try require(.delete, .queue, name) }
        return named(name)
    }

    /// The queue that `basic.consume` or `basic.get` names, if the client may take its messages.
    func queueToConsume(_ given: ByteString) throws(AMQPError) -> QueueName {
        let name = try queueName(given)
        try require(.read, .queue, name)
        try requireNoDenialOfDelete(.queue, name)
        return named(name)
    }

    /// Throws if an access rule explicitly denies `delete` on the resource. Such a rule also forbids consuming, which
    /// removes messages, and unbinding, which keeps messages from arriving.
    func requireNoDenialOfDelete(_ kind: BindingRequest.Target, _ name: ByteString) throws(AMQPError) {
        let link = session.link
        if link.rights.areUnlimited || kind == .queue && manager.belongs(named(name), to: client) { return }
        guard link.rights.mustRefuse(ifDenied: .delete, .topic, named(name).topicName) else { return }
        let resource = "\(kind == .queue ? "queue" : "exchange") '\(name)' in vhost '\(host)'"
        throw AMQPError(.accessRefused, "a rule denies delete on \(resource) to user '\(link.client.user)'")
    }

    /// Closes the channel if the access rules no longer allow one of its consumers. Unacked messages are requeued.
    func checkConsumers() {
        do throws(AMQPError) {
            for name in consumers.values.compactMap(\.queueName).sorted() { _ = try queueToConsume(name) }
        } catch {
            interrupt(error)
        }
    }
}
