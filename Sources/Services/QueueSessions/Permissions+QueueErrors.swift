import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastQueues

/// Checks that throw the refusal for a session's client. Each refusal is counted and logged.
extension Permissions {
    /// Access rules treat queues and exchanges as topics, and name the default exchange "amq.default".
    func require(_ action: QueueAction, on given: QueueName, isExchange: Bool = false) throws(QueueError) {
        let name = given.name.isEmpty ? given.sibling("amq.default") : given
        guard mustRefuse(action, on: name, isExchange: isExchange) else { return }
        throw .accessRefused(isExchange ? .exchange(name) : .queue(name), user: client.user, needs: action.operation)
    }

    /// Throws if the client is locked out. This also stops operations that need no permission, such as direct replies.
    func requireLogin() throws(QueueError) {
        guard isLockedOut else { return }
        auditRefusal("use", "a revoked login")
        throw .lockedOut(user: client.user)
    }

    /// Throws if a rule explicitly denies `delete`. Such a rule also forbids consuming, which removes messages, and
    /// unbinding, which keeps messages from arriving.
    func requireNoDenialOfDelete(on name: QueueName, isExchange: Bool = false) throws(QueueError) {
        guard !areUnlimited, mustRefuse(ifDenied: .delete, .topic, name.topicName) else { return }
        throw .deletionDenied(isExchange ? .exchange(name) : .queue(name), user: client.user)
    }

    /// Throws unless the client may take messages. `isOwner` tells whether the queue is exclusive to its connection.
    func requireTaking(from queue: QueueName, isOwner: @autoclosure () -> Bool) throws(QueueError) {
        if areUnlimited { return }
        let isOwner = isOwner()
        if isOwner, queue.isForReplies { return }
        try require(.read, on: queue)
        if !isOwner { try requireNoDenialOfDelete(on: queue) }
    }
}
