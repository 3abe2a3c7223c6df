import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

/// Publishes and acks of a channel since its last `tx.commit` or `tx.rollback`.
struct Transaction {
    /// Memory overhead charged for each buffered message, in addition to its properties and body, in bytes.
    fileprivate static var messageCost: Int { 768 }

    /// Buffered publishes, in order. `publication` is nil if no queue gets the message.
    fileprivate var publishes: [(message: QueueMessage, isMandatory: Bool, publication: Publication?)] = []
    fileprivate var dispositions: [(delivery: UnackedDelivery, disposition: Disposition)] = []
    /// Number of publishes and acks. An ack with `multiple` counts once.
    fileprivate var operations = 0
    /// Size of the messages, in bytes.
    fileprivate var bytes = 0
    /// Memory of the messages and their routes, in bytes.
    fileprivate var heldBytes = 0

    mutating func add(_ delivery: UnackedDelivery, _ disposition: Disposition) {
        dispositions.append((delivery, disposition))
    }
}

extension Channel {
    /// Counts a publish of `bytes`, or an ack. Throws if the transaction becomes too large.
    func countOperation(bytes: Int) throws(AMQPError) {
        let (count, size) = (gateway.settings.maximumTransactionOperations, gateway.settings.maximumTransactionBytes)
        guard let open = transaction, open.operations < count, open.bytes + bytes <= size else {
            throw AMQPError(.preconditionFailed, "a transaction has at most \(count) operations and \(size) bytes")
        }
        transaction?.operations += 1
    }

    /// Routes `message`, and keeps a copy until the commit. A slice would keep its whole receive buffer in memory.
    func keep(_ message: QueueMessage, _ properties: MessageProperties, isMandatory: Bool) throws(AMQPError) {
        let bytes = message.properties.count + message.body.count
        try countOperation(bytes: bytes)
        var copy = message
        copy.properties = message.properties.detached()
        if message.body.count < message.body.storage.capacity { copy.body = message.body.detached() }
        let publication = try route(copy, properties, isMandatory: isMandatory)
        let routeBytes = publication.map { $0.size - message.body.count + 8 * $0.queues.count } ?? 0
        try session.hold(bytes + routeBytes + Transaction.messageCost)
        transaction?.heldBytes += bytes + routeBytes + Transaction.messageCost
        transaction?.bytes += bytes
        transaction?.publishes.append((copy, isMandatory, publication))
    }

    /// Passes the whole transaction to the queue manager, or nothing of it.
    func commit(_ frame: AMQPFrame) throws(AMQPError) {
        guard let open = transaction else { throw .notTransactional }
        guard open.publishes.isEmpty || session.mayStore(frame) else { return }
        var publications: [Publication?]
        do {
            publications = try manager.withoutDeletedQueues(open.publishes.map(\.publication))
        } catch {
            throw AMQPError(error)
        }
        if var last = open.publishes.last, Outbox.mayBeProgress(last.message) {
            var properties = try Self.decode(last.message.properties)
            if Outbox.fillOutcome(publications.dropLast().map { $0 == nil }, in: &last.message, &properties) {
                publications.removeLast()
                publications.append(try route(last.message, properties, isMandatory: last.isMandatory))
            }
        }
        do {
            try manager.commit(
                publications.compactMap { $0 }, open.dispositions.map { ($0.delivery.receipt, $0.disposition) })
        } catch {
            throw AMQPError(error)
        }
        let unrouted = zip(open.publishes, publications).filter { $1 == nil }.map(\.0)
        for (delivery, _) in restartTransaction() { release(delivery) }
        session.wakeBlockedConsumers()
        whenStored { [self] in
            for (message, isMandatory, _) in unrouted { replyOrReturn(message, isMandatory: isMandatory) }
            send(.txCommitOk)
        }
    }

    /// Drops the publishes. Deliveries that the transaction has acked are unacked again.
    func rollBack() { unacked.restore(restartTransaction().map(\.delivery)) }

    private func restartTransaction() -> [(delivery: UnackedDelivery, disposition: Disposition)] {
        guard let open = transaction else { return [] }
        transaction = Transaction()
        session.heldBytes -= open.heldBytes
        return open.dispositions
    }
}

extension AMQPError {
    static let notTransactional = AMQPError(.preconditionFailed, "channel is not transactional")
}
