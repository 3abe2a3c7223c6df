import HoldfastBytes

/// The topic setting `holdfast.retention.keep.unread`.
extension BrokerState {
    func keepsUnread(_ topic: UInt32) -> Bool {
        directory.slot(topic).map { directory.topics[$0].settings.keepsUnread } ?? false
    }

    /// Groups that have a position in the topic, and the owner of a retry topic. The order differs between nodes.
    func readers(ofTopic topic: UInt32) -> [ByteString] {
        let committing = groupsByTopic.unsortedGroups(ofTopic: topic).filter {
            subscriptions.id(group: $0, topic: topic) == nil
        }
        let all = committing + subscriptions.unsortedGroups(ofTopic: topic)
        guard let owner = group(ofRetryTopic: topic), !all.contains(owner) else { return all }
        return all + [owner]
    }

    /// Offset up to which a group has read a partition; 0 if it has no position there.
    func readEnd(of group: ByteString, in key: PartitionKey) -> Int64 {
        let commit = offsets[group]?.offsets.offset(of: key)
        return max(position(of: group, in: key, commit: commit)?.finishedEnd ?? 0, 0)
    }

    /// Offset up to which all readers of its topic have read a partition; `Int64.max` if there are none.
    func readEnd(of key: PartitionKey) -> Int64 {
        readers(ofTopic: key.topic).reduce(.max) { min($0, readEnd(of: $1, in: key)) }
    }

    /// Offset up to which retention may delete, at most `offset`.
    func deletableEnd(of key: PartitionKey, before offset: Int64) -> Int64 {
        keepsUnread(key.topic) ? min(offset, readEnd(of: key)) : offset
    }

    /// Error if the command would let a compacted topic keep unread records; otherwise nil. Compaction removes records
    /// whether or not they were read. `apply` checks this, because two commands may each be harmless.
    func keepUnreadRefusal(of command: Command) -> BrokerError? {
        switch command {
        case .topics(.create(let name, _, _, let overrides, _)):
            return Self.keepUnreadRefusal(name, overrides, defaults: configs.topicDefaults)
        case .topics(.configure(let topic, let changes, let replacesAll)):
            guard let slot = directory.slot(topic), directory.topics[slot].queue == nil else { return nil }
            let overrides = directory.topics[slot].overrides.applying(changes, replacesAll: replacesAll)
            return Self.keepUnreadRefusal(directory.topics[slot].name, overrides, defaults: configs.topicDefaults)
        case .configuration(.set(.brokers, let changes, let replacesAll)):
            let defaults = ConfigCatalog.topicDefaults(configs.brokers.applying(changes, replacesAll: replacesAll))
            guard TopicSettings([], defaults: defaults).compacts else { return nil }
            for topic in directory.topics where topic.settings.keepsUnread {
                if let error = Self.keepUnreadRefusal(topic.name, topic.overrides, defaults: defaults) { return error }
            }
            return nil
        default: return nil
        }
    }

    private static func keepUnreadRefusal(
        _ topic: ByteString, _ overrides: [ConfigEntry], defaults: @autoclosure () -> [ConfigEntry]
    ) -> BrokerError? {
        guard overrides.contains(ConfigEntry(name: ConfigCatalog.keepUnreadName, value: "true")),
            TopicSettings(overrides, defaults: defaults()).compacts
        else { return nil }
        return .invalidConfig(
            name: ConfigCatalog.keepUnreadName, value: "true",
            expected: "false while topic '\(topic)' is compacted, because compaction also removes unread records")
    }
}

extension Broker {
    /// Whether the topic's retention waits for its groups.
    package func keepsUnread(topic: UInt32) -> Bool { state.keepsUnread(topic) }

    /// Groups that have a position in the topic, and the owner of a retry topic. They are not sorted.
    package func readers(ofTopic topic: UInt32) -> [ByteString] { state.readers(ofTopic: topic) }

    /// Estimated number of items that retention visits for one partition of the topic. A deletion visits all groups.
    package func retentionCost(ofTopic topic: UInt32) -> Int {
        guard settings(ofTopic: topic).deletesOldRecords else { return 1 }
        return 1 + state.groupsByTopic.groupCount(ofTopic: topic) + subscriptions.count(ofTopic: topic)
    }
}
