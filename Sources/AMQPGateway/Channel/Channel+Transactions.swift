import AMQPWire
import Broker
import Bytes
import Node
import Records

/// Publishes and acks of a channel since its last `tx.commit` or `tx.rollback`.
struct Transaction {
    /// Memory that a kept message is taken to use besides its properties and body, in bytes.
    fileprivate static var messageCost: Int { 768 }

    fileprivate var publishes: [(message: QueueMessage, isMandatory: Bool)] = []
    fileprivate var verdicts: [(delivery: UnackedDelivery, verdict: Verdict)] = []
    /// Number of methods. An ack with `multiple` counts once.
    fileprivate var operations = 0
    /// Size of the messages, in bytes.
    fileprivate var bytes = 0

    fileprivate var heldBytes: Int { bytes + publishes.count * Self.messageCost }

    mutating func add(_ delivery: UnackedDelivery, _ verdict: Verdict) { verdicts.append((delivery, verdict)) }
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

    /// Keeps a copy of `message` until the commit. A slice would keep its whole receive buffer in memory.
    func keep(_ message: QueueMessage, isMandatory: Bool) throws(AMQPError) {
        let bytes = message.properties.count + message.body.count
        try countOperation(bytes: bytes)
        try session.hold(bytes + Transaction.messageCost)
        var copy = message
        copy.properties = message.properties.detached()
        if message.body.count < message.body.storage.capacity { copy.body = message.body.detached() }
        transaction?.bytes += bytes
        transaction?.publishes.append((copy, isMandatory))
    }

    /// Passes the whole transaction to the desk, or nothing of it.
    func commit(_ frame: AMQPFrame) throws(AMQPError) {
        guard let open = transaction else { throw .notTransactional }
        guard open.publishes.isEmpty || session.mayStore(frame) else { return }
        var publications: [Publication] = []
        var unrouted: [(message: QueueMessage, isMandatory: Bool)] = []
        // Twice the limit leaves room for the records' own bytes. The desk checks the exact size of the entry.
        var room = 2 * gateway.settings.maximumTransactionBytes
        var isUnrouted = [Bool](repeating: false, count: open.publishes.count)
        let budget = desk.requestSteps + desk.maximumTransactionSteps
        for (position, var publish) in open.publishes.enumerated() {
            guard desk.requestSteps <= budget else {
                throw AMQPError(.preconditionFailed, "the messages of this transaction are too costly to route")
            }
            var properties = try Self.decode(publish.message.properties)
            if position == isUnrouted.count - 1 {
                Outbox.fillOutcome(isUnrouted.dropLast(), in: &publish.message, &properties)
            }
            guard let publication = try route(publish.message, properties, isMandatory: publish.isMandatory) else {
                unrouted.append(publish)
                isUnrouted[position] = true
                continue
            }
            publications.append(publication)
            room -= publication.byteCount
            if room < 0 { throw AMQPError(.preconditionFailed, "the copies of a transaction's messages are too large") }
        }
        do {
            try desk.commit(publications, open.verdicts.map { ($0.delivery.receipt, $0.verdict) })
        } catch {
            throw AMQPError(error)
        }
        for (delivery, _) in restartTransaction() { release(delivery) }
        session.wakeStarved()
        whenStored { [self] in
            for (message, isMandatory) in unrouted { replyOrReturn(message, isMandatory: isMandatory) }
            send(.txCommitOk)
        }
    }

    /// Drops the publishes. Deliveries that the transaction has acked are unacked again.
    func rollBack() { unacked.restore(restartTransaction().map(\.delivery)) }

    private func restartTransaction() -> [(delivery: UnackedDelivery, verdict: Verdict)] {
        guard let open = transaction else { return [] }
        transaction = Transaction()
        session.heldBytes -= open.heldBytes
        return open.verdicts
    }
}

extension AMQPError {
    static let notTransactional = AMQPError(.preconditionFailed, "channel is not transactional")
}
