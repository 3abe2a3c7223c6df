import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

package enum SubscriptionError: Error, Equatable, Sendable {
    /// Leadership has ended. The next leader may still apply the change.
    case notLeading
    /// The log or its index cannot be read now.
    case unreadable
    case refused(BrokerError)
    /// The change would keep messages from the group's consumers. The text tells the client why.
    case objection(String)
    /// Disks are low on space, or a topic's owner has used up its disk quota.
    case lowDisk
}

package typealias SubscriptionReply<Value> = (Result<Value, SubscriptionError>) -> Void

/// A *take*: one request for messages, such as a RocketMQ POP or a fetch of a Kafka share consumer.
package struct TakeRequest: Sendable {
    package struct Source: Sendable {
        package let topic: UInt32
        /// Partitions that the consumer wants; nil for all.
        package let partitions: Set<UInt32>?

        package init(topic: UInt32, partitions: Set<UInt32>? = nil) {
            self.topic = topic
            self.partitions = partitions
        }
    }

    /// Maximum number of messages that one token holds.
    package static let maximumHeld = 16_384
    package static let maximumAnswerBytes = 1 << 20

    package let group: ByteString
    /// Topics to take from. One answer has the messages of one topic. Missing subscriptions are made.
    package let sources: [Source]
    /// Identifies who holds the delivered messages: this request if it has an `invisibleTime` (RocketMQ), or else the
    /// consumer's session (Kafka). It is not 0.
    package let token: UInt64
    /// Time for which the messages are hidden, in milliseconds. Nil locks them in the leader's memory instead.
    package let invisibleTime: Int64?
    package var maximumCount = 32
    /// Maximum size of the answer, in bytes. Its first message may be larger.
    package var maximumBytes = TakeRequest.maximumAnswerBytes
    /// Longest wait for a message, in milliseconds.
    package var waitMilliseconds: Int64 = 0
    /// Filter for messages that were never delivered. The whole group skips those that do not match.
    package var filter: MessageFilter?
    /// Whether the take keeps the order of each partition even if the group's settings do not ask for that.
    package var isOrdered = false
    /// Whether the consumer may handle the messages of an answer side by side. An ordered answer then has only one.
    package var isConcurrent = false
    /// User of the consumer. The take counts in that user's quotas, and so does a subscription that it makes.
    package var user = Principal.anonymous
    /// Whether the answer may come from the group's retry topic instead. Its copies have passed a filter already.
    package var wantsRetries = false
    /// Whether the consumer accepts retries whose originals are in other topics. If not, the take gets no retries at
    /// all while the group has any of those.
    package var acceptsForeignRetries = true

    package init(group: ByteString, sources: [Source], token: UInt64, invisibleTime: Int64?) {
        self.group = group
        self.sources = sources
        self.token = token
        self.invisibleTime = invisibleTime
    }

    var kind: Subscription.Kind { invisibleTime == nil ? .kafka : .rocketMQ }
}

/// Whether the caller of a pending take can use messages now.
package enum Demand {
    case ready
    /// The caller has too many unsent bytes.
    case paused
    case gone
}

/// Messages of one partition in the answer to a take.
package struct TakenMessages: Sendable {
    package let subscription: UInt64
    package let key: PartitionKey
    /// Offsets of the messages, with their delivery counts from 1. Each offset has a record.
    package var deliveries = AttemptTable()
    /// Record batches with exactly these records, in ascending order. Only a take with locks gets compressed ones.
    package var batches: [ByteSlice] = []
}

/// Proof that a request has taken a message. It stays valid until the message is delivered again.
package struct TakeReceipt: Hashable, Sendable {
    package let subscription: UInt64
    package let partition: UInt32
    package let offset: Int64
    package let token: UInt64
    /// Whether the request has asked for order. Its message then cannot be accepted ahead of a failed one.
    package var isOrdered = false

    package init(subscription: UInt64, partition: UInt32, offset: Int64, token: UInt64) {
        self.subscription = subscription
        self.partition = partition
        self.offset = offset
        self.token = token
    }
}

/// Kind of acknowledgement that a consumer gives for messages that it holds.
package enum AckType: UInt8, Sendable, BinaryCodable {
    case accept
    /// The messages are delivered again: at once if they are locked, or else after a given time.
    case release
    /// The messages become dead letters.
    case reject
    /// The consumer keeps the messages for longer. This is refused after a `release`.
    case renew
}

package struct SubscriptionLimits: Sendable {
    /// Number of unsettled messages from which a partition delivers only retries.
    package var unsettledOfPartition = 250_000

    /// Maximum number of unsettled messages of one partition. The subscription's owner has `own` unsettled messages in
    /// total, and may have `quota`. The limit falls to 1,000 at half the quota, and to 1 at the full quota. So one
    /// stalled group does not stop the owner's other groups.
    func unsettledOfPartition(own: Int, quota: Int) -> Int {
        min(unsettledOfPartition, own < quota / 2 ? .max : own < quota ? 1_000 : 1)
    }
}

/// Numbers of messages that this node has handled as the leader, since its start.
package struct SubscriptionEvents: Sendable {
    package internal(set) var delivered = 0
    package internal(set) var redelivered = 0
    package internal(set) var accepted = 0
    package internal(set) var filtered = 0
    package internal(set) var deadLettered = 0
}

/// Numbers of a subscription's messages.
package struct SubscriptionCounts: Equatable, Sendable {
    /// Offsets that were never delivered.
    package var backlog = 0
    package var inFlight = 0
    /// Messages that wait for another delivery.
    package var retrying = 0
    /// Messages that wait to be copied to the dead-letter topic.
    package var deadPending = 0
    /// Offsets that were deleted before they were settled.
    package var deleted = 0
    /// Messages that a filter has skipped in this term.
    package var filtered = 0
    /// Whether a partition has so many unsettled messages that it delivers only retries.
    package var isAtLimit = false
    /// Reason why dead letters cannot be stored now; nil if they can.
    package var deadLetterProblem: String?

    package init() {}
}

extension TakeReceipt: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(subscription, partition, offset, token, isOrdered)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        subscription = try reader.read()
        partition = try reader.read()
        offset = try reader.read()
        token = try reader.read()
        isOrdered = try reader.read()
    }
}

extension TakenMessages: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(subscription, key, deliveries, batches) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        subscription = try reader.read()
        key = try reader.read()
        deliveries = try reader.read()
        batches = try reader.read()
    }
}
