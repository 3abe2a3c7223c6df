import HoldfastBroker
import HoldfastBytes

/// A consumer group whose members are only in the leader's memory, and which has topics for its failed messages.
package struct GroupReport: Sendable {
    package let memberCount: Int
    /// Number of retries that are due, and that the group has not committed.
    package let retries: Int64
    /// Number of dead letters that were not redriven.
    package let deadLetters: Int64
    /// Name of the topic with the dead letters; nil if it does not exist yet.
    package let deadLetterTopic: ByteString?

    package init(memberCount: Int, retries: Int64, deadLetters: Int64, deadLetterTopic: ByteString?) {
        self.memberCount = memberCount
        self.retries = retries
        self.deadLetters = deadLetters
        self.deadLetterTopic = deadLetterTopic
    }
}

/// A member of a group that has a `GroupReport`.
package struct MemberReport: Sendable {
    package typealias Subscription = (topic: ByteString, filter: ByteString)

    package let id: ByteString
    package let host: ByteString
    /// How the member consumes, in the protocol's words.
    package let mode: String
    package let subscriptions: [Subscription]

    package init(id: ByteString, host: ByteString, mode: String, subscriptions: [Subscription]) {
        self.id = id
        self.host = host
        self.mode = mode
        self.subscriptions = subscriptions
    }
}
