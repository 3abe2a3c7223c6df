import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Reason why a dead letter does not reach the queues of its dead-letter exchange.
package enum UnroutedReason: String, Sendable {
    case noExchange = "the message has exceeded the delivery limit, and the queue has no dead-letter exchange"
    case missingExchange = "the dead-letter exchange does not exist"
    case noRoute = "the dead-letter exchange has no route for the message"
    case targetFull = "the target queue is full"
    case cycle = "the message has been in the target queue before, and nobody has rejected it since"
    case denied = "an access rule forbids the dead-letter exchange or the target queue"
    case tooCostly = "the message is too costly to route, would get too many copies, or has passed 100 queues"
    case headersTooLarge = "the headers do not fit into a frame"
    case unreadable = "the Kafka record cannot be converted; the body is its batch"
    case lowDisk = "disks are low on space"
    case overRateQuota = "the user has exceeded the rate quota producer_byte_rate"
    case tooLarge = "the message is larger than max-request-bytes allows"
    case noDeadLetterQueue = "the queue dlq.<queue> is full or cannot be created"
    case noDelayQueue = "the delay queue is being created"
    case noPendingList = "the pending list of a full queue is being created"
    case targetBlocked = "the target queue exceeds its disk quota, or an open transaction has the message's id"
}

/// An event that concerns the messages of a queue, for the operator's log.
package struct QueueLogEvent: Sendable {
    package enum Kind: Equatable, Sendable {
        case dropped(DropReason)
        /// Replies or broadcasts have reached no queue, because their listeners are gone.
        case noListener
        /// The messages have gone to the queue with this name, usually `dlq.<queue>`.
        case diverted(to: ByteString, UnroutedReason)
        case alarm(QueueAlarm)

        fileprivate var isAlarm: Bool { if case .alarm = self { true } else { false } }
    }

    package let kind: Kind
    /// Name of the queue, or of the exchange for unroutable messages. Nil if the event sums up several queues.
    package let name: QueueName?
    package fileprivate(set) var count: Int64
}

/// Problem of a queue that lasts until an operator or an application acts.
package enum QueueAlarm: Equatable, Sendable {
    /// Consumers keep requeuing the message at this offset, and no delivery limit has stopped that.
    case failingMessage(offset: Int64)
    case deadLettersWait(UnroutedReason)
    /// The queue is full, and the first message of its pending list does not move.
    case lacksRoom

    /// Description for operators. It completes a sentence that begins with the queue's name.
    package var text: String {
        switch self {
        case .failingMessage(let offset): "has a message at offset \(offset) that consumers keep returning"
        case .deadLettersWait(let reason): "has pending dead letters because \(reason.rawValue)"
        case .lacksRoom: "is full, and confirmed messages are waiting for room in it"
        }
    }

    /// Advice for the operator.
    package var advice: String {
        switch self {
        case .failingMessage:
            "Fix the consumer. It can also reject the message without requeue; that drops the message unless the "
                + "queue has a dead-letter exchange."
        case .deadLettersWait:
            "They will move once the cause is fixed; 'holdfast queue describe' shows their exchange and key. Purging "
                + "the queue drops them."
        case .lacksRoom: "Consume from the queue, or raise its limit. Deleting the queue drops the pending messages."
        }
    }
}

/// Aggregates events, so that the operator's log gets few lines, however many messages are dropped.
struct QueueLogEvents {
    /// Maximum number of events in one interval that name their queue. Alarms and other events are counted
    /// separately.
    private static let maximumNamed = 10
    private static let interval = Duration.seconds(5)

    private var pending: [QueueLogEvent] = []
    /// Time before which `take` returns nothing.
    private var quietUntil = Instant.zero

    mutating func add(_ kind: QueueLogEvent.Kind, of name: QueueName, count: Int64) {
        var index = pending.firstIndex { $0.kind == kind && $0.name == name }
        // Alarms have their own allowance, so that drops do not crowd them out.
        let isNamed = pending.count { $0.kind.isAlarm == kind.isAlarm } < Self.maximumNamed
        if index == nil, !isNamed {
            if kind.isAlarm { return }
            index = pending.firstIndex { $0.kind == kind && $0.name == nil }
        }
        // Above the limit, omit the target queue. Otherwise each target would still make a separate event.
        if index == nil, !isNamed, case .diverted(_, let reason) = kind, kind != .diverted(to: "", reason) {
            return add(.diverted(to: "", reason), of: name, count: count)
        }
        guard let index else {
            return pending.append(QueueLogEvent(kind: kind, name: isNamed ? name : nil, count: count))
        }
        pending[index].count += count
    }

    /// The events that are due. If `now` is nil, all are due.
    mutating func take(now: Instant?) -> [QueueLogEvent] {
        guard !pending.isEmpty, now ?? quietUntil >= quietUntil else { return [] }
        quietUntil = (now ?? .zero) + Self.interval
        defer { pending = [] }
        return pending
    }
}
