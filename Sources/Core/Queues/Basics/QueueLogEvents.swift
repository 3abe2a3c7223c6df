import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// An event that concerns the messages of a queue, for the operator's log.
package struct QueueLogEvent: Sendable {
    package enum Kind: Equatable, Sendable {
        case dropped(DropReason)
        /// Replies or broadcasts have reached no queue, because their listeners are gone.
        case noListener
        /// The messages have gone to the queue with this name, usually `dlq.<queue>`.
        case diverted(to: ByteString, Obstacle)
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
    case deadLettersWait(Obstacle)
    /// The queue is full, and the first message of its pending list does not move.
    case lacksRoom

    /// Description for operators. It completes a sentence that begins with the queue's name.
    package var text: String {
        switch self {
        case .failingMessage(let offset): "has a message at offset \(offset) that consumers keep returning"
        case .deadLettersWait(let reason): "has pending dead letters because \(reason.text)"
        case .lacksRoom: "is full, and confirmed messages are waiting for room in it"
        }
    }

    /// Advice for the operator.
    package var advice: String {
        switch self {
        case .failingMessage:
            "Fix the consumer. It can also reject the message without requeue, which makes it a dead letter."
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
