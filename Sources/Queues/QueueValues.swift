import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Identifies one client connection (`QueueManager.newClient`). 0 is the operator, who may use all exclusive queues.
package typealias QueueClient = UInt64

package typealias QueueAnswer<Value> = (Result<Value, QueueError>) -> Void

package struct QueueCounts: Equatable, Sendable {
    package let ready: Int
    package let consumers: Int
}

/// Proof that a client holds a message. Its session must pass it to `QueueManager.settle` exactly once.
package struct Receipt: Equatable, Sendable {
    package let queue: QueueID
    let message: ReadyMessages.Summary
    let attempts: ReadyMessages.Attempts

    package var offset: Int64 { message.offset }
}

/// A message for a client.
package struct Delivery: Sendable {
    package let message: QueueMessage
    /// Nil if the client does not acknowledge messages. The message is then settled already.
    package let receipt: Receipt?
    /// False only if no leader has delivered this message before.
    package let isRedelivered: Bool
    /// Number of failed deliveries since this node began to lead.
    package let failures: Int
}

/// A client's decision about a message that it holds.
package enum Disposition: Sendable {
    case ack
    /// The message becomes a dead letter.
    case reject
    /// The message is delivered again.
    case requeue
    /// Like `requeue`, but the delivery counts as failed (`x-delivery-limit`).
    case fail
}

/// Subscription of a client to one queue.
package protocol QueueConsumer: AnyObject {
    /// Whether the client can take another message now. Call `QueueManager.wake` when this becomes true.
    var hasCapacity: Bool { get }
    /// Number of messages that the client waits for. They need not fit into its socket at once.
    var credit: Int { get }
    /// Number of this consumer's deliveries that the client has not settled.
    var unacked: Int { get }
    /// Sends a message to the client. It must not call the queue manager.
    func deliver(_ delivery: Delivery)
    /// Called after `QueueManager.wake(_:for:)`, when the queue has had a chance to deliver.
    func onServed()
    /// Called when the subscription has ended because the queue was deleted.
    func onQueueDeleted()
}

package struct ConsumerOptions: Sendable {
    /// Whether the queue must have no other consumer.
    package var isExclusive = false
    package var acknowledges = true
    /// Consumers get messages only while all with a higher priority have no capacity.
    package var priority: Int64 = 0
    /// Maximum size of a message's properties that the client can receive, in bytes.
    package var maximumPropertyBytes = Int.max

    package init() {}
}

/// A client whose rights or quota are limited, as the publisher of a message.
package protocol Publisher {
    /// User whose quota pays for the message; nil if there is no quota.
    var payer: ByteString? { get }
    func mayWrite(to queue: QueueName) -> Bool
}

/// Rights and quotas of users, for the work that the leader does for them by itself.
package protocol QueuePolicy: AnyObject {
    func mayWrite(_ user: ByteString, to queue: QueueName) -> Bool
    /// Whether a rule denies the user to write to an exchange. That is more than the lack of a rule that allows it.
    func isDenied(_ user: ByteString, exchange: QueueName) -> Bool
    /// Charges bytes to the user's `producer_byte_rate`. Returns the milliseconds that the user must wait.
    func chargeProduce(_ bytes: Int, to user: ByteString) -> Int
}

/// A binding as clients name it.
package struct BindingRequest: Equatable, Sendable {
    package enum Target: Sendable {
        case queue, exchange
    }

    package var source: QueueName
    package var target: Target
    /// Name of the queue or exchange, in the virtual host of `source`.
    package var destination: ByteString
    package var key: ByteString
    package var arguments: FieldTable

    package init(source: QueueName, target: Target, destination: ByteString, key: ByteString, arguments: FieldTable) {
        self.source = source
        self.target = target
        self.destination = destination
        self.key = key
        self.arguments = arguments
    }
}

/// A message and the queues that get a copy of it. In a later turn, it needs `QueueManager.withoutDeletedQueues`.
package struct Publication: Sendable {
    /// Approximate size in bytes of a record's own fields, with its share of the batch header and the table row.
    private static let overhead = 192

    /// Empty if the message is unroutable.
    package var queues: [QueueID]
    let message: QueueMessage
    /// Key of the message's record.
    let key: ByteSlice?
    /// An encoded `MessageHistory`.
    var history: ByteSlice?
    /// The message's own time to live, in milliseconds.
    let lifetime: Int64?
    let priority: UInt8?

    init(_ message: QueueMessage, _ attributes: MessageAttributes, key: ByteSlice?, to queues: [QueueID]) {
        self.queues = queues
        self.message = message
        self.key = key
        lifetime = attributes.lifetime
        priority = attributes.priority
    }

    /// Approximate size of one copy, in bytes.
    package var size: Int {
        message.body.count + message.properties.count + message.exchange.count + message.routingKey.count
            + (key?.count ?? 0) + (history?.count ?? 0) + Self.overhead
    }

    /// Approximate size of all copies, in bytes.
    package var byteCount: Int { size * queues.count }
}
