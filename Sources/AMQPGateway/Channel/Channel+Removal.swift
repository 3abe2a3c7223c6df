import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues

/// Rights for the methods that remove messages. An exclusive queue ends with its connection anyway, so its owner needs
/// no right to delete.
extension Channel {
    enum RemovalRight {
        case delete, purge, noDenialOfDelete
    }

    /// Runs `body` if the client has the right, or owns the queue. Otherwise closes the channel. Only the leader knows
    /// the owner for sure, so `body` may run later.
    func authorize(_ right: RemovalRight, on queue: QueueName, then body: @escaping () -> Void) {
        let rights = session.link.rights
        if rights.areUnlimited { return body() }
        let action = right == .purge ? QueueAction.purge : .delete
        let hasRight =
            right == .noDenialOfDelete
            ? !rights.deny(.delete, .topic, queue.topicName) : rights.allow(action, on: queue)
        if hasRight { return body() }
        queues.request(
            .checkOwner(queue),
            awaitResult { [self] result throws(AMQPError) in
                switch (result, right) {
                case (.success, _): break
                case (.failure, .delete), (.failure, .purge): try require(action, .queue, queue.name)
                case (.failure, .noDenialOfDelete): try requireNoDenialOfDelete(.queue, queue.name)
                }
                body()
            })
    }

    /// Throws if an access rule explicitly denies `delete` on the resource. Such a rule also forbids consuming, which
    /// removes messages, and unbinding, which keeps messages from arriving.
    func requireNoDenialOfDelete(_ kind: BindingRequest.Target, _ name: ByteString) throws(AMQPError) {
        let link = session.link
        if link.rights.areUnlimited { return }
        guard link.rights.mustRefuse(ifDenied: .delete, .topic, named(name).topicName) else { return }
        let resource = "\(kind == .queue ? "queue" : "exchange") '\(name)' in vhost '\(host)'"
        throw AMQPError(.accessRefused, "a rule denies delete on \(resource) to user '\(link.client.user)'")
    }

    /// Closes the channel if the access rules no longer allow one of its consumers. Unacked messages are requeued.
    func checkConsumers() { consumers.values.sorted { $0.queueName < $1.queueName }.forEach(check) }

    func check(_ subscription: ChannelConsumer) {
        let name = subscription.queueName.name
        guard state == .open, name != replyAddress?.queue else { return }
        do throws(AMQPError) {
            try require(.read, .queue, name)
            if !subscription.ownsQueue { try requireNoDenialOfDelete(.queue, name) }
        } catch {
            fail(error, method: 0)
        }
    }
}
