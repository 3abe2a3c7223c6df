import HoldfastBytes
import HoldfastRecords

extension Broker {
    package var dedup: DedupWindows { _read { yield state.dedup } }
    package var hasDedupWindows: Bool { !state.dedup.isEmpty }

    /// Source of a topic's message ids; nil if deduplication is off. Unlike `dedup`, this copies nothing.
    package func idSource(ofTopic topic: UInt32) -> MessageIDSource? {
        state.dedup.shared(topic)?.value.settings.source
    }

    /// Forgets the ids of records that a damaged log has lost, so that their producers can send them again. This change
    /// is not in the log: make it before any node runs.
    package mutating func forgetIDs(of offsets: OffsetRanges, in key: PartitionKey) {
        state.dedup.update(key.topic) { $0.forget(offsets, partition: key.partition) }
    }

    /// Reason why the topic `name` cannot get these settings of deduplication; nil if it can.
    package func dedupRefusal(of changes: [ConfigChange], forTopic name: ByteString) -> BrokerError? {
        guard let value = changes.first(where: { $0.name == DedupSettings.windowName })?.value, Int64(value) != 0 else {
            return nil
        }
        guard TopicName.groupPrefixes.contains(where: name.hasPrefix) else { return nil }
        return .invalidConfig(
            name: DedupSettings.windowName, value: value, expected: "0, because retries and dead letters keep their id")
    }
}

extension BrokerState {
    /// Whether the topic is a queue that must settle each gap at once, but has no memory for that. A gap that counted
    /// as a ready message could push a real one out of a queue with a length limit.
    func refusesGaps(in topic: UInt32) -> Bool {
        guard let queue = directory.slot(topic).flatMap({ directory.topics[$0].queue }) else { return false }
        guard queue.settled.spanCount >= QueueState.maximumSpans else { return false }
        // Only the leader knows which policy applies, so any policy may set a limit.
        return QueueSettings(queue.declaration.arguments).hasLengthLimit
            || virtualHosts[queue.declaration.name.host]?.policies.isEmpty == false
    }

    /// Error if the command would give a compacted topic its record keys as ids; otherwise nil. Each update and each
    /// tombstone of a key would be taken for a duplicate. `apply` checks this, because two commands may each be
    /// harmless.
    func keysAsIDsRefusal(of command: Command) -> BrokerError? {
        switch command {
        case .topics(.create(let name, _, _, let overrides, _)):
            return Self.keysAsIDsRefusal(name, overrides, defaults: configs.topicDefaults)
        case .topics(.configure(let topic, let changes, let replacesAll)):
            guard let slot = directory.slot(topic), directory.topics[slot].queue == nil else { return nil }
            let overrides = directory.topics[slot].overrides.applying(changes, replacesAll: replacesAll)
            return Self.keysAsIDsRefusal(directory.topics[slot].name, overrides, defaults: configs.topicDefaults)
        case .configuration(.set(.brokers, let changes, let replacesAll)):
            let defaults = ConfigCatalog.topicDefaults(configs.brokers.applying(changes, replacesAll: replacesAll))
            guard TopicSettings([], defaults: defaults).compacts else { return nil }
            for slot in dedup.topicsWithKeysAsIDs.compactMap(directory.slot) where directory.topics[slot].queue == nil {
                let topic = directory.topics[slot]
                if let error = Self.keysAsIDsRefusal(topic.name, topic.overrides, defaults: defaults) { return error }
            }
            return nil
        default: return nil
        }
    }

    private static func keysAsIDsRefusal(
        _ topic: ByteString, _ overrides: [ConfigEntry], defaults: @autoclosure () -> [ConfigEntry]
    ) -> BrokerError? {
        guard let source = DedupSettings(overrides)?.source, source.isRecordKey,
            TopicSettings(overrides, defaults: defaults()).compacts
        else { return nil }
        return .invalidConfig(
            name: DedupSettings.idName, value: source.name,
            expected: "the name of a header while topic '\(topic)' is compacted, because the updates and tombstones of "
                + "a key would be dropped as duplicates")
    }

    /// Makes a topic's window agree with its settings, after the topic was created, changed or deleted.
    mutating func configureWindow(ofTopic number: UInt32) {
        dedup.configure(number, as: directory.slot(number).map { directory.topics[$0] })
    }

    /// Remembers the ids of an entry whose batches were just appended.
    mutating func apply(_ ids: LoggedIDs, rejected: [RejectedItem]) {
        let refusing = Set(rejected.map(\.key))
        let stored = refusing.isEmpty ? ids.groups : ids.groups.filter { !refusing.contains($0.key) }
        dedup.add(stored, ids.stamp)
        for group in stored where group.duplicateCount > 0 {
            guard let slot = directory.slot(group.key.topic), case let partition = Int(group.key.partition),
                partition < directory.topics[slot].partitions.count
            else { continue }
            directory.topics[slot].partitions[partition].hasEmptyBatches = true
        }
        for group in stored where !group.gaps.isEmpty {
            guard let slot = directory.slot(group.key.topic),
                directory.topics[slot].queue?.settled.spanCount ?? .max < QueueState.maximumSpans
                    || refusesGaps(in: group.key.topic)
            else { continue }
            var step = QueueUpdate.Step(queue: group.key.topic)
            let end = directory.topics[slot].partitions[0].endOffset
            for offset in group.gaps.lazy.map({ group.baseOffset &+ Int64($0) }) where (0..<end).contains(offset) {
                step.settled.insert(offset..<offset + 1)
            }
            directory.apply(step, moved: [])
        }
    }

    /// Turns the arguments of a new queue into settings of its topic. Returns `result`.
    mutating func onDeclared(_ declaration: QueueDeclaration, _ result: ApplyResult) -> ApplyResult {
        guard case .topicCreated(let number) = result, declaration.argumentBytes > 0 else { return result }
        let changes = QueueSettings(declaration.arguments).topicSettings
        let command = TopicCommand.configure(topic: number, changes: changes, replacesAll: false)
        if directory.apply(command, index: appliedIndex, defaults: []) == .done { configureWindow(ofTopic: number) }
        return result
    }
}
