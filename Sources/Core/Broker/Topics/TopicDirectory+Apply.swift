import HoldfastBytes
import HoldfastRecords

extension TopicDirectory {
    /// Applies a command. `defaults` has values for the settings that a topic does not set itself.
    /// `author` owns a new topic.
    mutating func apply(
        _ command: TopicCommand, by author: Principal = .cluster, index: UInt64, defaults: [ConfigEntry]
    ) -> ApplyResult {
        switch command {
        case .create(let name, let id, let partitionCount, let configs, let isAutomatic):
            validateCreate(name, id: id, partitionCount: partitionCount, configs: configs).map { .refused($0) }
                ?? create(
                    name, id: id, partitionCount: partitionCount, configs: configs, for: author,
                    isAutomatic: isAutomatic, index: index,
                    defaults: defaults)
        case .delete(let topic): delete(topic, index: index)
        case .addPartitions(let topic, let total): addPartitions(topic, total: total)
        case .configure(let topic, let changes, let replacesAll):
            validateConfigure(topic, changes: changes, replacesAll: replacesAll).map { .refused($0) }
                ?? configure(topic, changes, replacesAll: replacesAll, defaults: defaults)
        case .addSources(let topic, let names):
            validateAddSources(topic, names).map { .refused($0) }
                ?? addSources(topic, names, by: GroupUser(principal: author, since: index))
        }
    }

    /// Returns the result that `apply` would give, without changing anything.
    func preview(_ command: TopicCommand) -> ApplyResult {
        switch command {
        case .create(let name, let id, let partitionCount, let configs, _):
            validateCreate(name, id: id, partitionCount: partitionCount, configs: configs).map { .refused($0) }
                ?? .topicCreated(number: nextNumber)
        case .addPartitions(let topic, let total):
            validateAddPartitions(topic, total: total).map { .refused($0) } ?? .done
        case .configure(let topic, let changes, let replacesAll):
            validateConfigure(topic, changes: changes, replacesAll: replacesAll).map { .refused($0) } ?? .done
        case .delete(let topic): deletableSlot(topic) == nil ? .refused(.unknownTopic) : .done
        case .addSources(let topic, let names): validateAddSources(topic, names).map { .refused($0) } ?? .done
        }
    }

    private func deletableSlot(_ number: UInt32) -> Int? {
        number >= ExclusiveQueues.firstNumber ? slot(number) : visibleSlot(number)
    }

    private mutating func create(
        _ name: ByteString, id: TopicID, partitionCount: UInt32, configs: [ConfigEntry], for owner: Principal,
        isAutomatic: Bool, index: UInt64, defaults: [ConfigEntry]
    ) -> ApplyResult {
        let overrides = configs.sorted { $0.name < $1.name }
        let topic = Topic(
            number: nextNumber, id: id, name: name, owner: owner, recreatedAt: hasDeletedTopic(name) ? index : 0,
            isAutomatic: isAutomatic, overrides: overrides, settings: TopicSettings(overrides, defaults: defaults),
            partitions: Array(repeating: PartitionState(), count: Int(partitionCount)))
        insert(topic)
        return .topicCreated(number: topic.number)
    }

    private func validateCreate(
        _ name: ByteString, id: TopicID, partitionCount: UInt32, configs: [ConfigEntry]
    ) -> BrokerError? {
        if let fault = TopicName.invalidReason(of: name) { return .invalidTopicName(name, fault) }
        if number(named: name) != nil { return .topicExists(name: name) }
        if !TopicName.isExemptFromCollisions(name), let slot = number(collidingWith: name).flatMap(slot) {
            return .topicNameCollision(name: name, existing: topics[slot].name)
        }
        if id == .zero || id == .metadata || number(id: id) != nil { return .invalidTopicID }
        if nextNumber >= Self.maximumNumbers { return .tooMany("topics ever created", limit: Int(Self.maximumNumbers)) }
        return validatePartitionCount(total: partitionCount) ?? configs.map(\.name).duplicateNameError
    }

    private func validatePartitionCount(total: UInt32) -> BrokerError? {
        if total < 1 || Int(total) > limits.partitionsPerTopic {
            return .invalidPartitionCount(Int(total), limit: limits.partitionsPerTopic)
        }
        return nil
    }

    private mutating func delete(_ topic: UInt32, index: UInt64) -> ApplyResult {
        guard let slot = deletableSlot(topic) else { return .refused(.unknownTopic) }
        remove(slot: slot, at: index)
        if let list = pendingLists.list(of: topic).flatMap(self.slot) { remove(slot: list, at: index) }
        return .done
    }

    private mutating func addPartitions(_ topic: UInt32, total: UInt32) -> ApplyResult {
        if let refusal = validateAddPartitions(topic, total: total) { return .refused(refusal) }
        if let slot = slot(topic) { addPartitions(Int(total) - topics[slot].partitions.count, slot: slot) }
        return .done
    }

    private func validateAddPartitions(_ topic: UInt32, total: UInt32) -> BrokerError? {
        guard let slot = slot(topic) else { return .unknownTopic }
        if topics[slot].queue != nil { return .topicIsQueue }
        let current = topics[slot].partitions.count
        if Int(total) <= current { return .partitionCountNotLarger(current: current, requested: Int(total)) }
        return validatePartitionCount(total: total)
    }

    private mutating func addSources(_ topic: UInt32, _ names: [ByteString], by user: GroupUser) -> ApplyResult {
        guard let slot = slot(topic) else { return .refused(.unknownTopic) }
        for name in names {
            let position = topics[slot].sources.lowerBound { $0.name < name }
            if topics[slot].sources.dropFirst(position).first?.name == name { continue }
            topics[slot].sources.insert(Topic.Source(name: name, user: user), at: position)
            sourceUsage.add(Topic.memoryBytes(ofSource: name), to: user.principal)
        }
        return .done
    }

    private func validateAddSources(_ topic: UInt32, _ names: [ByteString]) -> BrokerError? {
        guard let slot = slot(topic) else { return .unknownTopic }
        if topics[slot].queue != nil { return .topicIsQueue }
        guard Set(topics[slot].sources.map(\.name) + names).count > limits.sourcesPerTopic else { return nil }
        return .tooMany("source topics for the retries or dead letters of one group", limit: limits.sourcesPerTopic)
    }

    private mutating func configure(
        _ topic: UInt32, _ changes: [ConfigChange], replacesAll: Bool, defaults: [ConfigEntry]
    ) -> ApplyResult {
        guard let slot = slot(topic) else { return .refused(.unknownTopic) }
        // A tool that replaces all settings knows nothing of an import, and must not end it.
        let mark = topics[slot].overrides.filter { [ImportMark.settingName, ImportMark.failureName].contains($0.name) }
        topics[slot].overrides = (replacesAll ? mark : topics[slot].overrides).applying(changes, replacesAll: false)
        let new = TopicSettings(topics[slot].overrides, defaults: defaults)
        if topics[slot].queue == nil {
            topics[slot].settings = new
        } else {
            topics[slot].settings.copyTiering(from: new)
        }
        return .done
    }

    private func validateConfigure(_ topic: UInt32, changes: [ConfigChange], replacesAll: Bool) -> BrokerError? {
        guard let slot = slot(topic) else { return .unknownTopic }
        if let queue = topics[slot].queue,
            replacesAll || changes.isEmpty || !changes.allSatisfy({ queue.takesSetting($0.name) })
        {
            return .topicIsQueue
        }
        return changes.map(\.name).duplicateNameError
    }

    func isImporting(_ topic: UInt32) -> Bool { slot(topic).map { topics[$0].settings.isImporting } ?? false }

    /// Error if `changes` would begin an import into an existing topic, whose producers may have messages on their way,
    /// or would let a running import forget its failure.
    func importRefusal(of changes: [ConfigChange], in topic: UInt32) -> BrokerError? {
        let mark = changes.first { $0.name == ImportMark.settingName }
        guard mark.map({ $0.value.flatMap(ImportMark.init)?.isFinished == false }) ?? isImporting(topic) else {
            return nil
        }
        if !isImporting(topic) {
            return .invalidConfig(
                name: ImportMark.settingName, value: mark?.value ?? "", expected: "'copying' only for a new topic")
        }
        guard changes.contains(where: { $0.name == ImportMark.failureName && $0.value ?? "" == "" }) else { return nil }
        return .invalidConfig(name: ImportMark.failureName, value: "", expected: "a reason, until the import ends")
    }

    /// Calculates the settings of all topics again, because their defaults have changed.
    mutating func resolveSettings(defaults: [ConfigEntry]) {
        // Most topics have the same overrides, which are parsed only once.
        var parsed: [[ConfigEntry]: TopicSettings] = [:]
        for slot in topics.indices where topics[slot].queue == nil {
            let overrides = topics[slot].overrides
            let known = parsed[overrides]
            topics[slot].settings = known ?? TopicSettings(overrides, defaults: defaults)
            if known == nil { parsed[overrides] = topics[slot].settings }
        }
    }
}
