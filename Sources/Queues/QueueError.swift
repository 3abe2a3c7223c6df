import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Reason why the desk refuses a request. The texts follow RabbitMQ's, because some clients compare them.
package struct QueueError: Error, Equatable, Sendable {
    package enum Kind: Sendable {
        case notFound
        /// The queue is exclusive to another connection.
        case locked
        /// The request contradicts the state or a limit, or has invalid arguments.
        case conflict
        case forbidden
        /// Leadership has ended. The next leader may still carry the request out.
        case notLeading
    }

    package let kind: Kind
    package let text: String

    init(_ kind: Kind, _ text: String) {
        self.kind = kind
        self.text = text
    }

    package static let notLeading = QueueError(.notLeading, "the leader has changed; connect again")
    static let defaultExchange = QueueError(.forbidden, "operation not permitted on the default exchange")

    init(missing kind: String, _ name: QueueName) { self.init(.notFound, "no \(name.words(kind))") }

    init(_ fault: InvalidArgumentError, of kind: String, _ name: QueueName) {
        self.init(.conflict, "invalid arg '\(fault.argument)' for \(name.words(kind)): expected \(fault.expected)")
    }

    /// The user's share of the memory for `things` is used up.
    init(usedUp things: String, by user: ByteString) {
        let who = user.isEmpty ? "the operator" : "user '\(user)'"
        self.init(.conflict, "\(who) has no memory left for \(things); delete some first")
    }

    init(_ error: BrokerError) {
        self.init(error == .unknownTopic || error == .unknownExchange ? .notFound : .conflict, "\(error)")
    }
}

extension QueueName {
    /// Description for messages. `kind` is "queue" or "exchange".
    func words(_ kind: String) -> String { "\(kind) '\(name)' in vhost '\(host)'" }
}

/// Compares a declaration with the existing queue or exchange of the same name.
struct Equivalence {
    let kind: String
    let name: QueueName

    func require<Value: Equatable>(_ field: String, _ received: Value, _ current: Value) throws(QueueError) {
        if received != current { throw refusal(field, "'\(received)'", "'\(current)'") }
    }

    func require(_ names: [ByteString], _ received: FieldTable, _ current: FieldTable) throws(QueueError) {
        for name in names {
            let (new, old) = (received[name], current[name])
            if (new ?? .void).isEquivalent(to: old ?? .void) { continue }
            throw refusal(name.description, Self.words(new), Self.words(old))
        }
    }

    private func refusal(_ field: String, _ received: String, _ current: String) -> QueueError {
        let values = "received \(received) but current is \(current)"
        return QueueError(.conflict, "inequivalent arg '\(field)' for \(name.words(kind)): \(values)")
    }

    private static func words(_ value: FieldValue?) -> String {
        if case .bool(let flag) = value { return "'\(flag)'" }
        return (value?.text?.description ?? value?.integer?.description).map { "'\($0)'" } ?? "none"
    }
}
