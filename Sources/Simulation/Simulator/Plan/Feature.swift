/// A broker feature or event that can be involved in a message of the `MixedWorkload`. The message then *meets* it.
package enum Feature: String, CaseIterable, Sendable, CustomStringConvertible {
    // A client of this protocol has sent or received the message. `rocketmq` is the remoting protocol.
    case kafka, amqp, rocketmq, grpc
    // Ways to send a message. An AMQP transaction can also settle one.
    case kafkaTransaction = "kafka-transaction"
    case amqpTransaction = "amqp-transaction"
    case halfMessage = "half-message"
    case delayedMessage = "delayed-message"
    case spool
    /// The message's id was sent twice to a topic or queue with a window.
    case deduplication
    // Settings of the message's topic.
    case compaction
    case asyncFlush = "async-flush"
    // Consumers of the topic. `retry`: a consumer that pulls has sent the message back.
    case shareGroup = "share-group"
    case pop, retry
    // Arguments of the message's queue.
    case timeToLive = "ttl"
    case lengthLimit = "length-limit"
    case rejectPublish = "reject-publish"
    case deliveryLimit = "delivery-limit"
    case priority
    case singleActiveConsumer = "single-active-consumer"
    /// The message's topic or queue needs more copies than a majority.
    case minimumCopies = "min-insync"
    /// Access rules are enforced, the message's clients are ordinary users, and an intruder uses their ids.
    case tenants
    // Places through which the message has passed.
    case deadLetters = "dead-letters"
    case fanOut = "fan-out"
    case delayedExchange = "delayed-exchange"
    case stream
    /// An operator has returned the message from the dead letters of a queue or a group.
    case redrive
    // Things that have happened while the message was on its way. `fault` means that a new leader was elected.
    case policy
    case definitionImport = "import"
    case fault

    package var description: String { rawValue }

    static let protocols: [Feature] = [.kafka, .amqp, .rocketmq, .grpc]

    /// Whether only a topic can have this feature. The broker refuses it for a queue.
    fileprivate var needsTopic: Bool {
        [.halfMessage, .delayedMessage, .compaction, .asyncFlush, .shareGroup, .pop, .retry].contains(self)
    }

    /// Whether only a queue can have this feature. The broker refuses to declare a queue with a topic's name.
    fileprivate var needsQueue: Bool {
        [
            .amqp, .amqpTransaction, .timeToLive, .lengthLimit, .rejectPublish, .deliveryLimit, .priority,
            .singleActiveConsumer, .deadLetters, .fanOut, .delayedExchange, .stream, .policy, .definitionImport,
        ].contains(self)
    }
}

/// Two different features, in the order of their declaration.
package struct FeaturePair: Hashable, Sendable, CustomStringConvertible {
    /// Reason why no message meets both features.
    package enum Obstacle: String, CaseIterable, Sendable {
        case topicAndQueue = "the broker refuses: one feature is only for topics, and the other only for queues"
        case wayOfSending = "the broker refuses, or no request can ask for both: a message is sent in one way"
        /// The pair triggers a known bug, so random plans leave it out. A stored plan reproduces the bug.
        case openFault = "left out until a known fault is fixed"
    }

    package static let all = Feature.allCases.enumerated().flatMap { position, first in
        Feature.allCases[(position + 1)...].map { FeaturePair(first: first, second: $0) }
    }

    /// Pairs that trigger a known bug.
    static let open: [FeaturePair] = []

    package let first: Feature
    package let second: Feature

    package var description: String { "\(first) + \(second)" }

    /// Reason why no message can meet both features; nil if random runs are expected to cover this pair.
    package var obstacle: Obstacle? {
        if first.needsTopic && second.needsQueue || first.needsQueue && second.needsTopic { return .topicAndQueue }
        // A spool forwards in Kafka's transactions, and refuses the other two.
        let ways: [Feature] = [.kafkaTransaction, .spool, .halfMessage, .delayedMessage]
        if ways.contains(first), ways.contains(second), first.needsTopic || second.needsTopic { return .wayOfSending }
        return Self.open.contains(self) ? .openFault : nil
    }
}
