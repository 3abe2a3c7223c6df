import HoldfastBroker
import HoldfastBytes

extension ConfigEntry {
    /// The setting with which a shard logs that another shard has, had or may have a topic with the same name.
    package static let spreadMark = ConfigEntry(name: "holdfast.spread", value: "true")
    /// Replaces `spreadMark` while the topic has FIFO or deduplication in a shard. RocketMQ's sends are then refused.
    package static let conflictMark = ConfigEntry(name: spreadMark.name, value: "conflict")
    /// A new topic with this setting is refused if another shard uses its name. It is not stored.
    package static let notSpread = ConfigEntry(name: spreadMark.name, value: "false")
}

extension Topic {
    /// `ConfigEntry.spreadMark` or `conflictMark`, if the topic has one.
    package var spreadMark: ConfigEntry? { overrides.first { $0 == .spreadMark || $0 == .conflictMark } }
    package var hasSpreadMark: Bool { spreadMark != nil }
}

extension SubscriptionStart {
    /// The start for a group that has no position in `topic`.
    ///
    /// A RocketMQ group may have read a spread topic in another shard for long. This shard cannot know that, so it
    /// replaces RocketMQ's default by the log start. Kafka's clients see separate clusters, and keep their default.
    package func adjusted(for topic: Topic?) -> SubscriptionStart {
        if case .earliestIfYoung = self, topic?.hasSpreadMark == true { .earliest } else { self }
    }
}
