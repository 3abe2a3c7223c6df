import HoldfastAMQPMessages
import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastQueueSessions
import HoldfastRecords

/// Size of the publishes and acks of a channel since its last `tx.commit` or `tx.rollback`.
struct Transaction {
    /// Memory overhead charged for each buffered message, in addition to its properties and body, in bytes.
    fileprivate static var messageCost: Int { 768 }

    /// Number of publishes and acks. An ack with `multiple` counts once.
    fileprivate var operations = 0
    /// Size of the messages, in bytes.
    fileprivate var bytes = 0
    /// Memory of the messages, in bytes.
    fileprivate var heldBytes = 0
    /// Whether the last publish is a spool's progress message. See `Outbox.outcomeHeader`.
    fileprivate var isFromSpool = false
}

extension Channel {
    /// Counts a publish of `bytes`, or an ack. Throws if the transaction becomes too large.
    func countOperation(bytes: Int) throws(AMQPError) {
        let count = gateway.settings.maximumTransactionOperations
        let size = gateway.settings.maximumTransactionBytes
        guard let open = transaction, open.operations < count, open.bytes + bytes <= size else {
            throw .unsupported("a transaction may have at most \(count) operations and \(size) bytes")
        }
        transaction?.operations += 1
    }

    /// Charges the memory for a message, which the node keeps until the transaction ends.
    func countMessage(_ message: QueueMessage, _ properties: MessageProperties) throws(AMQPError) {
        let bytes = message.properties.count + message.body.count
        try countOperation(bytes: bytes)
        try session.hold(bytes + Transaction.messageCost)
        transaction?.heldBytes += bytes + Transaction.messageCost
        transaction?.bytes += bytes
        transaction?.isFromSpool = Outbox.asksForOutcome(message, properties)
    }

    func commit() throws(AMQPError) {
        guard let open = transaction else { throw .notTransactional }
        queues.commit(isFromSpool: open.isFromSpool)
        request(.sync) { [self] _ in
            restartTransaction()
            updateConsumerBytes()
            send(.txCommitOk)
        }
    }

    func restartTransaction() {
        openPublishes = 0
        guard let open = transaction else { return }
        transaction = Transaction()
        session.heldBytes -= open.heldBytes
    }
}

extension AMQPError {
    static let notTransactional = AMQPError(.preconditionFailed, "channel is not transactional")
}
