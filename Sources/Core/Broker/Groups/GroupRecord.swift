import HoldfastBytes

/// Progress of a group in one partition, whichever way its consumers read.
package struct GroupPosition: Equatable, Sendable {
    package let key: PartitionKey
    /// Offset below which the group has finished all messages. A consumer that pulls goes on here.
    package let offset: Int64
    /// First offset that the subscription has never delivered; without a subscription, `finishedEnd`.
    package private(set) var next: Int64
    /// Number of the messages below `next` that are not settled.
    package private(set) var unsettledCount = 0
    /// Id of the subscription through which the consumers read; nil if they commit offsets.
    package private(set) var subscription: UInt64?
    /// The commit that has set `offset`; nil if acknowledgements have moved the position since.
    package let commit: CommittedOffset?
    /// Number of offsets that were deleted before the group had finished them. A group's first position in a topic also
    /// includes that number for the partitions in which the group has no position.
    package private(set) var missed: Int64 = 0
    /// False if the position is only a guess: the group has no commit here, and its running Kafka consumers may have
    /// started at the end of the partition.
    package private(set) var isKnown = true
    /// Offsets that the group has committed past, although the leader saw no fetch of them. Only
    /// `GroupRecord.countedPositions` sets this.
    package fileprivate(set) var note: PartitionNote?

    /// Same as `offset`, except after a commit beyond the partition's end.
    package var finishedEnd: Int64 { min(offset, next) }

    fileprivate init(uncommitted key: PartitionKey, isKnown: Bool) {
        self.key = key
        offset = 0
        next = 0
        commit = nil
        self.isKnown = isKnown
    }

    fileprivate init(_ commit: CommittedOffset) {
        key = commit.key
        offset = commit.offset
        next = commit.finishedEnd
        self.commit = commit
        missed = commit.missed
    }

    fileprivate init(key: PartitionKey, commit: CommittedOffset?, stored: Subscription) {
        let own = stored[key.partition]
        if own.isCommitNewer, let commit {
            self.init(commit)
        } else {
            self.init(
                key: key, own: own, commit: commit?.offset == own.firstUnsettled ? commit : nil,
                id: stored.isActive ? stored.id : nil)
        }
        missed = own.missed.saturatingAdding(commit?.missed ?? 0)
    }

    private init(key: PartitionKey, own: Subscription.Position, commit: CommittedOffset?, id: UInt64?) {
        self.key = key
        offset = own.firstUnsettled
        self.commit = commit
        next = id == nil ? own.firstUnsettled : own.next
        subscription = id
        unsettledCount = id == nil ? 0 : own.attempts.messageCount
    }

    /// Number of the offsets that wait for their first delivery. Deleted records do not count.
    package func backlog(in partition: PartitionState) -> Int64 {
        max(partition.endOffset - max(next, partition.logStartOffset), 0)
    }

    package func lag(in partition: PartitionState) -> Int64 { backlog(in: partition) + Int64(unsettledCount) }
}

/// Place at which a group begins to read a partition.
package enum PartitionStart: Equatable, Sendable {
    case offset(Int64)
    case end
    /// The first record that is not older than this time, in milliseconds since 1970; the end if there is none.
    case timestamp(Int64)
}

/// A consumer group of any protocol: its kind, its settings and its positions. Gateways and tools read a group through
/// this type, and not through its committed offsets or its subscriptions.
///
/// A record shares memory with the broker: release it before `apply`, to avoid a copy-on-write.
package struct GroupRecord {
    /// The way in which the group's latest consumers read.
    package enum Kind: Sendable {
        /// Kafka's consumers, which commit offsets.
        case consumer
        /// RocketMQ's consumers that pull, and commit offsets.
        case pull
        /// Kafka's share consumers.
        case share
        /// RocketMQ's POP and gRPC consumers.
        case pop

        fileprivate init(_ stored: Subscription) { self = stored.kind == .kafka ? .share : .pop }
        fileprivate init(_ commit: CommittedOffset) {
            self = commit.metadata == CommittedOffset.permanentMetadata ? .pull : .consumer
        }

        /// Kind of the subscriptions through which such consumers read; nil if they commit offsets.
        package var subscriptionKind: Subscription.Kind? { self == .share ? .kafka : self == .pop ? .rocketMQ : nil }
    }

    package let name: ByteString
    private let broker: Broker
    private let offsets: ChunkedArray<CommittedOffset>

    fileprivate init(_ name: ByteString, _ broker: Broker) {
        self.name = name
        self.broker = broker
        offsets = broker.offsets(ofGroup: name)
    }

    // MARK: Kind and settings

    /// Nil if the group has no position, and has had no members that the log stores.
    package var kind: Kind? {
        let stored = broker.group(named: name)
        if stored?.memberCount ?? 0 > 0 { return .consumer }
        if broker.subscriptions.has(group: name) {
            // Ignore the retry topic: Java's POP consumers read it by pulling, so it does not show the group's kind.
            let all = broker.subscriptions.all(ofGroup: name)
            let retries = broker.retryTopic(ofGroup: name)
            let active = all.last { $0.isActive && $0.topic != retries }
            if let newest = active ?? (offsets.isEmpty ? all.last : nil) { return Kind(newest) }
        }
        if let commit = offsets.first { return Kind(commit) }
        return stored != nil ? .consumer : broker.hasEmptyShareGroup(name) ? .share : nil
    }

    /// Nil if the group has no position in the topic.
    package func kind(inTopic topic: UInt32) -> Kind? {
        let stored = subscription(to: topic)
        let commit = firstCommit(inTopic: topic)
        if let stored, stored.isActive || commit == nil { return Kind(stored) }
        return commit.map { Kind($0) }
    }

    /// Settings that differ from their defaults, sorted by name.
    package var settings: [ConfigEntry] { broker.configs[.group(name)] }

    /// Value of the setting `share.auto.offset.reset`; nil if the group has none.
    package var configuredStart: SubscriptionStart? {
        settings.first { $0.name == "share.auto.offset.reset" }.flatMap { SubscriptionStart($0.value) }
    }

    // MARK: Positions

    package func subscription(to topic: UInt32) -> Subscription? {
        broker.subscriptions.find(group: name, topic: topic)
    }

    package func hasCommitted(inTopic topic: UInt32) -> Bool { firstCommit(inTopic: topic) != nil }

    private func firstCommit(inTopic topic: UInt32) -> CommittedOffset? {
        offsets.element(at: offsets.lowerBound { $0.key.topic < topic }).flatMap { $0.key.topic == topic ? $0 : nil }
    }

    package func position(in key: PartitionKey) -> GroupPosition? {
        broker.position(of: name, in: key, commit: offsets.offset(of: key))
    }

    /// Whether the group's retry topic has messages that the group has not finished.
    package var hasPendingRetries: Bool {
        guard let topic = broker.retryTopic(ofGroup: name) else { return false }
        return (0..<UInt32(broker.partitionCount(ofTopic: topic) ?? 0)).contains { number in
            let key = PartitionKey(topic: topic, partition: number)
            guard let state = broker.partition(key) else { return false }
            return position(in: key)?.lag(in: state) ?? state.endOffset - state.logStartOffset > 0
        }
    }

    /// Numbers of the topics in which the group has positions, ascending.
    package var topics: [UInt32] {
        var found = broker.subscriptions.all(ofGroup: name).map(\.topic)
        for commit in offsets where commit.key.topic != found.last { found.append(commit.key.topic) }
        return Set(found).sorted()
    }

    /// All positions, sorted by partition.
    package var positions: [GroupPosition] {
        guard broker.subscriptions.has(group: name) else { return offsets.map { GroupPosition($0) } }
        let subscriptions = broker.subscriptions.all(ofGroup: name)
        let subscribed = Set(subscriptions.map(\.topic))
        var all = offsets.filter { !subscribed.contains($0.key.topic) }.map { GroupPosition($0) }
        for stored in subscriptions {
            for number in 0..<UInt32(broker.partitionCount(ofTopic: stored.topic) ?? 0) {
                let key = PartitionKey(topic: stored.topic, partition: number)
                all.append(GroupPosition(key: key, commit: offsets.offset(of: key), stored: stored))
            }
        }
        return all.sorted { $0.key < $1.key }
    }

    /// Positions for the group's message counts, sorted by partition. If the group has committed in only some
    /// partitions of a topic, each other partition that has had records gets a position at offset 0.
    package var countedPositions: [GroupPosition] {
        let isKnown = broker.group(named: name)?.memberCount ?? 0 == 0
        let own = positions
        let stored = broker.state.offsets[name]
        var all: [GroupPosition] = []
        var index = 0
        while index < own.count {
            let topic = own[index].key.topic
            for number in 0..<UInt32(broker.partitionCount(ofTopic: topic) ?? 0) {
                let key = PartitionKey(topic: topic, partition: number)
                if index < own.count, own[index].key == key {
                    all.append(own[index])
                    all[all.count - 1].note = stored?.note(of: key)
                    index += 1
                } else if broker.partition(key)?.endOffset ?? 0 > 0 {
                    all.append(GroupPosition(uncommitted: key, isKnown: isKnown || beginsAtOldest(in: key)))
                }
            }
            while index < own.count, own[index].key.topic == topic { index += 1 }
        }
        return all
    }

    /// Whether Kafka's consumers begin at the oldest record, whatever their `auto.offset.reset` says. They do if the
    /// group never had an offset in the partition, which was empty or absent at the group's first commit in the topic.
    /// The same holds in a topic that has replaced one which the group has read.
    package func beginsAtOldest(in key: PartitionKey) -> Bool {
        let knowsTopic =
            hasCommitted(inTopic: key.topic)
            || broker.rules.keepsGroupPositions && broker.hasReadPredecessor(of: key.topic, group: name)
        return knowsTopic && position(in: key) == nil && note(of: key)?.firstDue == nil
    }

    /// Whether the log has the group's start in the partition, or will never need it.
    package func hasBegun(in key: PartitionKey) -> Bool {
        !broker.rules.keepsGroupPositions || offsets.offset(of: key) != nil || beginsAtOldest(in: key)
            || broker.start(ofGroup: name, in: key) != nil
    }

    /// Offset at which Kafka's consumers go on before their first commit; nil if they choose one. See `GroupStarts`.
    /// `now` is in milliseconds since 1970.
    package func loggedStart(in key: PartitionKey, now: Int64, withTentative: Bool = false) -> Int64? {
        guard let offset = broker.start(ofGroup: name, in: key, withTentative: withTentative) else { return nil }
        return hasCommitted(inTopic: key.topic) || !broker.hasIgnored(offset, in: key, group: name, now: now)
            ? offset : nil
    }

    /// The starts from which a group without members will go on, as if it had committed them.
    package func startsOfStoppedGroup(now: Int64) -> [CommittedOffset] {
        guard let group = broker.state.groups[name], group.memberCount == 0 else { return [] }
        return group.starts.all.compactMap { start in
            guard offsets.offset(of: start.key) == nil, let partition = broker.partition(start.key) else { return nil }
            return loggedStart(in: start.key, now: now).map {
                CommittedOffset(key: start.key, offset: max($0, partition.logStartOffset))
            }
        }
    }

    /// Offset at which a consumer must begin to skip nothing. It is nil if the group has a valid offset in the
    /// partition, or is new to the topic.
    package func expectedStart(in key: PartitionKey) -> Int64? { broker.state.expectedStart(of: name, in: key) }

    package func note(of key: PartitionKey) -> PartitionNote? { broker.state.offsets[name]?.note(of: key) }

    /// Notes of the partitions in which the group has skipped records, sorted by partition.
    package var skips: [PartitionNote] { broker.state.offsets[name]?.notes.filter { $0.skipped > 0 } ?? [] }

    /// Decides where a consumer of any kind begins in a partition. The first of these rules that applies counts:
    ///
    /// 1. The group goes on at its position.
    /// 2. It begins at the log start if it must miss no record: in its retry topic, in a topic whose other partitions
    ///    it reads, and in a topic that has replaced one which it has read.
    /// 3. It follows its setting `share.auto.offset.reset`.
    /// 4. It follows `wish`, which the consumer or its protocol brings.
    ///
    /// `now` is in milliseconds since 1970.
    package func start(in key: PartitionKey, wish: SubscriptionStart, now: Int64) -> PartitionStart {
        if let position = position(in: key) { return .offset(position.offset) }
        let mustMissNothing =
            hasCommitted(inTopic: key.topic) || broker.hasReadPredecessor(of: key.topic, group: name)
            || broker.isRetryTopic(key.topic, ofGroup: name)
        return (mustMissNothing ? .earliest : configuredStart ?? wish).place(in: broker.partition(key), now: now)
    }
}

extension Broker {
    /// Record of a group, which need not exist.
    package func record(ofGroup name: ByteString) -> GroupRecord { GroupRecord(name, self) }

    /// Same as `GroupRecord.position`, without the cost of making the record.
    package func position(ofGroup name: ByteString, in key: PartitionKey) -> GroupPosition? {
        position(of: name, in: key, commit: offsets(ofGroup: name).offset(of: key))
    }

    fileprivate func position(of name: ByteString, in key: PartitionKey, commit: CommittedOffset?) -> GroupPosition? {
        state.position(of: name, in: key, commit: commit)
    }

    /// All positions of a group, in the form in which consumers that commit offsets know them.
    package func nextOffsets(ofGroup name: ByteString) -> ChunkedArray<CommittedOffset> {
        guard subscriptions.has(group: name) else { return offsets(ofGroup: name) }
        let positions = record(ofGroup: name).positions
        return ChunkedArray(sorted: positions.map { $0.commit ?? CommittedOffset(key: $0.key, offset: $0.offset) })
    }

    /// Name of the topic with the group's retries; nil if RocketMQ's clients cannot name the group.
    package static func retryTopicName(ofGroup group: ByteString) -> ByteString? {
        group.contains(ascii: ".") ? nil : ".RETRY.\(group.replacing("%", with: "."))"
    }

    /// Number of the topic with the group's retries; nil if there is none.
    package func retryTopic(ofGroup group: ByteString) -> UInt32? {
        Self.retryTopicName(ofGroup: group).flatMap(topicNumber(named:)).flatMap {
            isQueue(topic: $0) == false ? $0 : nil
        }
    }

    /// Name of the group whose retries a topic stores; nil for other topics. The group need not exist.
    package func owner(ofRetryTopic topic: UInt32) -> ByteString? {
        let prefix: ByteString = ".RETRY."
        guard directory.isOfGroup(topic), let name = name(ofTopic: topic), name.hasPrefix(prefix) else { return nil }
        return name.dropFirst(prefix.count).replacing(".", with: "%")
    }

    /// First offset of a retry topic that its group has not finished; nil in other topics.
    func firstPendingRetry(in key: PartitionKey) -> Int64? {
        owner(ofRetryTopic: key.topic).map { position(ofGroup: $0, in: key)?.finishedEnd ?? 0 }
    }

    /// Whether some group has a topic for its retries or its dead letters.
    package var hasTopicsOfGroups: Bool { directory.groupTopicUsage.total > 0 }

    package func isRetryTopic(_ topic: UInt32, ofGroup group: ByteString) -> Bool {
        directory.isOfGroup(topic) && retryTopic(ofGroup: group) == topic
    }
}

extension BrokerState {
    /// Position of a group whose committed offset in the partition is `commit`.
    func position(of name: ByteString, in key: PartitionKey, commit: CommittedOffset?) -> GroupPosition? {
        guard let stored = subscriptions.find(group: name, topic: key.topic), directory.hasPartition(key) else {
            return commit.map { GroupPosition($0) }
        }
        return GroupPosition(key: key, commit: commit, stored: stored)
    }

    /// The group whose retries a topic stores; nil if there is no such group.
    func group(ofRetryTopic topic: UInt32) -> ByteString? {
        let prefix: ByteString = ".RETRY."
        guard let slot = directory.slot(topic), directory.topics[slot].name.hasPrefix(prefix) else { return nil }
        let name = directory.topics[slot].name.dropFirst(prefix.count).replacing(".", with: "%")
        return hasGroup(name) || subscriptions.has(group: name) ? name : nil
    }
}
