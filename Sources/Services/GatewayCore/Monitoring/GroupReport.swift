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

/// A disagreement between the members of a group. Their clients accept it, but the group can miss messages.
package struct GroupConflict: Equatable, Sendable {
    package enum Kind: Sendable, CaseIterable {
        /// Members filter one topic differently.
        case filters
        /// Members subscribe to different topics.
        case topics
        /// Two clients have the same id.
        case clientID
        /// The group has members of two protocols.
        case protocols
    }

    package let group: ByteString
    package let kind: Kind
    /// The members and their difference. It completes a sentence that begins with the group's name.
    package var detail: String
    package let since: Instant
    /// Time at which the members agreed again; nil while the conflict lasts.
    package var endedAt: Instant?

    package init(group: ByteString, kind: Kind, detail: String, since: Instant) {
        self.group = group
        self.kind = kind
        self.detail = detail
        self.since = since
    }
}
