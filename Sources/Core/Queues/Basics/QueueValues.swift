import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

package typealias QueueReply<Value> = (Result<Value, QueueError>) -> Void

package struct QueueCounts: Equatable, Sendable {
    package let ready: Int
    package let consumers: Int
}

/// Throws if the client may not make its request. A request may wait, for example for a commit, and permissions may
/// change meanwhile. So the manager calls this just before it runs the request.
package typealias RequestPermit = () throws(QueueError) -> Void

/// Called just before a purge or a deletion takes effect. It can throw to prevent that.
package typealias RemovalCheck = (QueueID) throws(QueueError) -> Void

/// Identifies an operation of a session. The operation's log entry records that it has taken effect.
package struct OperationID: Sendable {
    let client: QueueClient
    let number: UInt64

    package init(_ client: QueueClient, _ number: UInt64) {
        self.client = client
        self.number = number
    }
}

/// Proof that a client holds a message. Its session must pass it to `QueueManager.settle` exactly once.
package struct Receipt: Equatable, Sendable {
    package let queue: QueueID
    let message: ReadyMessages.Summary
    let attempts: ReadyMessages.Attempts
    /// Whether the client acknowledges the message. If not, its node does so on arrival, and the message never counts
    /// as unacked.
    package let needsAck: Bool

    package var offset: Int64 { message.offset }
    package var bodyBytes: Int { Int(message.size) }

    func follows(_ other: Receipt) -> Bool {
        offset - 1 == other.offset && queue == other.queue && needsAck == other.needsAck
    }
}

/// A message for a client.
package struct Delivery: Equatable, Sendable {
    package let message: QueueMessage
    package let receipt: Receipt
    /// False only if no leader has delivered this message before.
    package let isRedelivered: Bool
    /// Whether the consumer is told `requeues` and `failures`, as in a quorum queue. False if both are 0.
    package var showsCounts = false

    /// Number of earlier deliveries, as far as this leader knows. Only failed ones outlive a failover.
    package var requeues: Int { Int(max(receipt.attempts.requeues, receipt.attempts.failures)) }
    /// Number of failed deliveries.
    package var failures: Int { Int(receipt.attempts.failures) }
}

/// A client's decision about a message that it holds.
package enum Disposition: UInt8, Sendable, BinaryCodable {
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
    /// Number of messages that the client's prefetch limit still allows, regardless of the space in its socket.
    var credit: Int { get }
    /// Number of this consumer's deliveries that the client has not settled.
    var unacked: Int { get }
    /// Sends a message to the client. The implementation must not call the `QueueManager`.
    func deliver(_ delivery: Delivery)
    /// Called after `QueueManager.wake(_:for:)`, when the queue has had a chance to deliver.
    func onServed()
    /// Called when the subscription has ended because the queue was deleted.
    func onQueueDeleted()
    /// Time of the last sign of life from the client's node.
    var lastHeard: Instant { get }
}

extension QueueConsumer {
    package var lastHeard: Instant { .distantFuture }
}

package struct ConsumerOptions: Equatable, Sendable {
    /// Whether the queue must have no other consumer.
    package var isExclusive = false
    package var acknowledges = true
    /// Priority of the consumer (`x-priority`). It gets messages only while no consumer with a higher priority has
    /// capacity.
    package var priority: Int64 = 0
    /// Maximum size of a message's properties that the client can receive, in bytes.
    package var maximumPropertyBytes = Int.max
    /// The consumer's own `QueueSettings.consumerTimeout`.
    package var timeout: Int64?
    /// Position in a stream; nil for its end, and for other queues.
    package var streamStart: StreamStart?
    /// Selection of a stream's messages; nil for all of them.
    package var streamFilter: StreamFilter?

    package init() {}
}

/// A client whose permissions or rate quota are limited, as the publisher of a message.
package protocol Publisher {
    /// User whose rate quota pays for the message; nil if there is none.
    var payer: ByteString? { get }
    func mayWrite(to queue: QueueName) -> Bool
}

/// Permissions and rate quotas of users, for work that the leader does on their behalf, such as dead-lettering.
package protocol QueuePolicy: AnyObject {
    func mayWrite(_ user: ByteString, to queue: QueueName) -> Bool
    /// Whether a deny rule forbids the user to write to the exchange. The lack of an allow rule does not count.
    func isDenied(_ user: ByteString, exchange: QueueName) -> Bool
    /// Reason why `user` may not add `names` to the `Topic.sources` of a group's topic; nil if the user may.
    func objection(toSources names: [ByteString], of topic: UInt32, group: ByteString, by user: Principal) -> String?
    /// Charges bytes to the user's `producer_byte_rate`. Returns the milliseconds that the user must wait.
    func chargeProduce(_ bytes: Int, to user: ByteString) -> Int
}

/// A binding as a client describes it, with names instead of ids.
package struct BindingRequest: Equatable, Sendable {
    package enum Target: UInt8, Sendable, BinaryCodable {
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

/// A message and the queues that get a copy of it. If it is kept for a later turn of the event loop, queues may be
/// deleted meanwhile: pass it through `QueueManager.withoutDeletedQueues`.
package struct Publication: Sendable {
    /// Approximate storage overhead of one message, in bytes: record fields, batch header and `ProduceTable` row.
    private static let overhead = 192
    /// Size in bytes below which a copy costs about as much as a reference to a shared batch.
    private static let smallBytes = 512

    /// Target queues; empty if the message is unroutable, or only delayed.
    package var queues: [QueueID]
    /// Targets that the default exchange has found by their names; empty if `routingKey` alone has led there.
    package internal(set) var namedQueues: [QueueID]
    var message: QueueMessage
    /// Key of the message's record.
    let key: ByteSlice?
    /// Number and size of the `PlainHeaders` that the record gets.
    private(set) var plainHeaders: (count: Int, bytes: Int)
    /// An encoded `MessageHistory`.
    var history: ByteSlice?
    /// The message's own time to live, in milliseconds.
    let lifetime: Int64?
    let priority: UInt8?
    var delayed: DelayedCopies?
    /// Time of the first acknowledgement, for deduplication.
    package var time = IDTime.direct
    /// Whether the message looks like the result of a worker's job: its publisher holds unacked messages of about this
    /// size (`ResultAllowance`). Only the disk quotas look at this.
    package var isResult = false

    @inline(__always) init(
        _ message: QueueMessage, _ attributes: MessageAttributes, key: ByteSlice?, to queues: [QueueID],
        named: [QueueID] = [], history: ByteSlice? = nil, delayed: DelayedCopies? = nil
    ) {
        plainHeaders = PlainHeaders(of: message, key: key).extent
        self.queues = queues
        namedQueues = named
        self.message = message
        self.key = key
        self.history = history
        self.delayed = delayed
        lifetime = attributes.lifetime
        priority = attributes.priority
    }

    mutating func omitPlainHeaders() { plainHeaders = (0, 0) }

    /// Exchange to which the message was published.
    package var exchange: ByteString { message.exchange }
    package var routingKey: ByteString { message.routingKey }
    package var body: ByteSlice { message.body }

    /// Numbers of the topics that get a copy: those of the queues, and of the delay queue.
    package var topics: [UInt32] { queues.map { UInt32($0) } + (delayed.map { [$0.queue.topic] } ?? []) }
    package var isUnroutable: Bool { queues.isEmpty && delayed == nil }
    /// Memory of the message's routes, in bytes.
    package var routeBytes: Int { 8 * (queues.count + namedQueues.count) + (delayed?.headerBytes ?? 0) }
    var copyCount: Int { queues.count + (delayed?.envelopes.count ?? 0) }
    private var delayedBytes: Int { delayed.map { size * $0.envelopes.count + $0.headerBytes } ?? 0 }

    /// Approximate size of one copy, in bytes.
    package var size: Int {
        message.body.count + message.properties.count + message.exchange.count + message.routingKey.count
            + (key?.count ?? 0) + (history?.count ?? 0) + plainHeaders.bytes + Self.overhead
    }

    /// Size that counts for rate quotas, in bytes. Each queue counts in full: it reads and delivers the message by
    /// itself.
    package var chargedBytes: Int { size * queues.count + delayedBytes }

    var isShared: Bool { queues.count > 1 }
    /// Whether the message may be copied even if `isShared`, to keep the batches of its queues whole.
    var isSmall: Bool { size < Self.smallBytes }

    /// Approximate size in the log for all queues together, in bytes. A small message may need less.
    package var byteCount: Int {
        delayedBytes + (isShared && !isSmall ? size + Self.overhead * (queues.count - 1) : size * queues.count)
    }
}

/// First message that a consumer of a stream gets. A position outside the stream stands for its nearer end.
package enum StreamStart: Equatable, Sendable {
    /// The first message from this offset on that has arrived at `time` or later, in milliseconds since 1970.
    case offset(Int64, time: Int64 = 0)
    case age(milliseconds: Int64)
    case last

    /// Value of `time` that asks for the newest message up to the offset. A new leader then finds the same `last`.
    static let orEarlier = Int64.min
}
