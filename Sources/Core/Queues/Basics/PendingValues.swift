import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Place of a delayed or half message in its internal queue.
package struct PendingPosition: Equatable, Sendable {
    package let key: PartitionKey
    package let offset: Int64

    package init(key: PartitionKey, offset: Int64) {
        self.key = key
        self.offset = offset
    }
}

/// The producers of one user that have the same group name. Only they get the checks of that user's half messages.
package struct ProducerGroup: Hashable, Comparable, Sendable, BinaryCodable {
    package let owner: Principal
    package let name: ByteString

    package init(_ name: ByteString, of owner: Principal) {
        self.owner = owner
        self.name = name
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        owner = try reader.read()
        name = try reader.read()
    }

    package func encode(into writer: inout ByteWriter) { writer.write(owner, name) }

    package static func < (left: Self, right: Self) -> Bool { (left.owner, left.name) < (right.owner, right.name) }
}

/// Rules for half messages: RocketMQ's transactional messages, which stay invisible until their producer commits them.
/// A *check* asks the producer whether to commit or roll back. A message that stays undecided is *parked* in a separate
/// internal queue. All nodes should have the same settings.
package struct HalfMessageSettings: Sendable {
    /// Age at which a message is first checked, unless it has its own.
    package var firstCheck = Duration.seconds(6)
    package var checkInterval = Duration.seconds(30)
    /// Number of checks after which a message is parked.
    package var maximumChecks = 15
    /// Age at which a message is parked, even if it was never checked.
    package var maximumAge = Duration.days(3)
    /// Topic that gets a copy of each parked message, so that clients can read it; nil for no copies.
    package var parkedTopic: ByteString?

    package init() {}
}

package enum HalfMessageDecision: UInt8, Sendable, BinaryCodable {
    case commit = 1
    case rollback = 2
}

/// Result of a request to end a half message.
package enum HalfMessageOutcome: UInt8, Sendable, BinaryCodable {
    /// This request has ended the message, and the end is committed.
    case ended = 1
    /// No open message has the offset. It may have been parked, or ended: also by an earlier try of this request.
    case notFound = 2
    /// The message has another producer group or transaction id.
    case mismatch = 3
    /// The client may not write to the message's topic.
    case denied = 4
    /// The message was dropped, because its topic is deleted.
    case targetDeleted = 5
    /// Another user has sent the message.
    case foreign = 6
}

/// Request to commit or roll back one half message.
package struct HalfMessageEnd: Sendable {
    package let offset: Int64
    package let decision: HalfMessageDecision
    /// Whether `offset` is that of a parked message.
    package var isParked = false
    /// Producer group that the message must have; nil for any.
    package var producerGroup: ByteString?
    /// Transaction id that the message must have; nil for any.
    package var transactionID: ByteString?
    /// User who must have sent the message; nil for any.
    package var owner: Principal?
    /// Numbers of the topics that the client is known to have the permission for; nil for all topics.
    package var allowedTopics: [UInt32]?
    /// Name of the message's topic, if the client gives it. A retried commit needs it, because the half message that
    /// names the topic is gone by then.
    package var topic: ByteString?

    package init(offset: Int64, _ decision: HalfMessageDecision) {
        self.offset = offset
        self.decision = decision
    }
}

/// Request to a producer to end one of its half messages.
package struct HalfMessageCheck: Sendable {
    package let position: PendingPosition
    package let target: PartitionKey
    package let producerGroup: ProducerGroup
    package let transactionID: ByteString
    /// Number of checks of the message so far, including this one.
    package let count: UInt32
    /// The message. Its timestamp is the time at which the leader stored it.
    package let record: Record

    package init(
        position: PendingPosition, target: PartitionKey, producerGroup: ProducerGroup, transactionID: ByteString,
        count: UInt32, record: Record
    ) {
        self.position = position
        self.target = target
        self.count = count
        self.record = record
        self.producerGroup = producerGroup
        self.transactionID = transactionID
    }
}

/// An open or parked half message, for operators.
package struct HalfMessageSummary: Equatable, Sendable {
    package let offset: Int64
    package let target: PartitionKey
    package let producerGroup: ByteString
    package let transactionID: ByteString
    /// Time at which the message was stored or parked, in milliseconds since 1970.
    package let timestamp: Int64
    /// Number of checks so far; 0 for a parked message.
    package let checks: UInt32
}

/// Events of delayed and half messages while this node was the leader, since it started.
package struct PendingEvents: Equatable, Sendable {
    /// Delayed messages that have reached their topic.
    package internal(set) var released: UInt64 = 0
    package internal(set) var committed: UInt64 = 0
    package internal(set) var rolledBack: UInt64 = 0
    package internal(set) var checks: UInt64 = 0
    package internal(set) var parked: UInt64 = 0
    /// Messages that were dropped, because their topic is deleted.
    package internal(set) var dropped: UInt64 = 0
    /// Times that a topic has refused a message for its size or its missing key. The message is tried again later.
    package internal(set) var refusals: UInt64 = 0
    /// Records that could not be decoded. They stay in the log.
    package internal(set) var unreadable: UInt64 = 0
}

/// A topic or a delayed exchange whose due message is postponed.
package struct Postponement: Equatable, Sendable {
    /// Nil if the message is for `topic`.
    package let exchange: QueueName?
    package let topic: UInt32
    /// Reason for the latest refusal.
    package let obstacle: Obstacle
    /// Time by which each refused message has been tried again.
    package let until: Instant

    func isFor(_ envelope: PendingEnvelope) -> Bool {
        exchange == envelope.exchange && (exchange != nil || topic == envelope.target.topic)
    }
}

/// Numbers of the messages in the internal queues, by the entries that this node has applied.
package struct PendingCounts: Equatable, Sendable {
    package private(set) var delayed: Int64 = 0
    /// Half messages that wait for their end.
    package private(set) var open: Int64 = 0
    package private(set) var parked: Int64 = 0
    /// Time of the oldest open half message, in milliseconds since 1970; nil if there is none. In an old log segment,
    /// it may be the time of a later message.
    package private(set) var oldestOpen: Int64?
    package let events: PendingEvents

    package init(_ broker: Broker, _ environment: QueueEnvironment) {
        func count(_ key: PartitionKey?) -> Int64 { key.map { broker.size(ofTopic: $0.topic).records } ?? 0 }
        let openKey = broker.internalQueue(named: InternalQueueName.open)
        events = environment.pendingEvents
        open = count(openKey)
        parked = count(broker.internalQueue(named: InternalQueueName.parked))
        delayed = broker.internalQueues.reduce(-open - parked) { $0 + count(PartitionKey(queue: $1)) }
        if open > 0 { oldestOpen = openKey.flatMap(broker.firstTimestamp)?.time }
    }
}
