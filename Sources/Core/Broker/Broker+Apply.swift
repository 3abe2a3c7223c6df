import HoldfastBytes

extension Broker {
    /// Applies one committed log entry. `timestamp` is the entry's time, in milliseconds since 1970. `payload` need not
    /// contain the batches (`ProduceTable.prefixLength(of:)`). A refusal is a normal result. An error means that the
    /// log itself is wrong, and the node must stop.
    package mutating func apply(
        index: UInt64, term: UInt64, timestamp: Int64, payload: ByteSlice, changes: inout BrokerChanges
    ) throws(ApplyError) -> ApplyResult {
        if index <= appliedIndex { throw .outOfOrder(index: index, applied: appliedIndex) }
        let (command, author): (Command, Principal)
        do {
            (command, author) = try Command.decode(stored: payload, expectsMigrated: level == .migrated)
        } catch {
            throw .undecodable(index: index, error)
        }
        switch command {
        case .access, .accounts, .rateQuotas, .configuration, .virtualHosts, .imports: accessIndex = index
        default: break
        }
        return state.apply(command, by: author, index: index, term: term, timestamp: timestamp, &changes)
    }

    /// Returns the result that the command would have now, without applying it.
    package func preview(_ command: Command) -> ApplyResult {
        // Topic commands are previewed without a copy of the state. One request may check thousands of topics, and each
        // copy of a large directory takes many milliseconds.
        if let refusal = state.keysAsIDsRefusal(of: command) ?? state.harm(of: command) { return .refused(refusal) }
        if let refusal = command.refusal(at: level) ?? state.keepUnreadRefusal(of: command) { return .refused(refusal) }
        if let refusal = state.remoteStorageRefusal(of: command) { return .refused(refusal) }
        if case .topics(let command) = command { return directory.preview(command) }
        var copy = state
        var changes = BrokerChanges()
        return copy.perform(command, by: .anonymous, &changes)
    }

    /// Estimated number of partitions, offsets and other items that `apply` would visit, besides those that the command
    /// lists. A small command can make or remove many.
    package func reach(of command: Command) -> Int {
        switch command {
        case .topics(.create(_, _, let count, _, _)): return Int(count)
        case .topics(.addPartitions(let topic, let total)):
            return max(Int(total) - (storedPartitionCount(ofTopic: topic) ?? .max), 0)
        case .topics(.delete(let topic)):
            let groups =
                state.groupsByTopic.groupCount(ofTopic: topic) + state.locks.byTopic.groupCount(ofTopic: topic)
                + subscriptions.count(ofTopic: topic)
            return (storedPartitionCount(ofTopic: topic) ?? 0) * (1 + groups)
        case .topics(.configure(let topic, _, _)) where directory.isImporting(topic):
            return storedPartitionCount(ofTopic: topic) ?? 0
        case .offsets(.commit(let group, let committed)):
            return state.newTopics(in: committed, of: group).reduce(0) { $0 + (storedPartitionCount(ofTopic: $1) ?? 0) }
        case .groups(.delete(let name)):
            return offsets(ofGroup: name).count + (locks(ofGroup: name)?.locks.count ?? 0)
                + subscriptions.count(ofGroup: name)
        case .records(.delete(let key, _)), .records(.expire(let key, _)):
            return state.groupsByTopic.groupCount(ofTopic: key.topic) + subscriptions.count(ofTopic: key.topic)
        case .configuration(.set(.brokers, _, _)): return topicCount
        default: return 0
        }
    }
}

extension BrokerState {
    fileprivate mutating func apply(
        _ command: Command, by author: Principal, index: UInt64, term: UInt64, timestamp: Int64,
        _ changes: inout BrokerChanges
    ) -> ApplyResult {
        advance(to: index, term: term, timestamp: timestamp)
        return harm(of: command).map { .refused($0) } ?? perform(command, by: author, &changes)
    }

    /// Error if the command would lose or reorder acknowledged messages. The entry just before it may be the cause, so
    /// the leader cannot decide this. The commands with which a repair describes a loss are not checked.
    fileprivate func harm(of command: Command) -> BrokerError? {
        switch command {
        case .topics(.addPartitions(let topic, _)):
            return directory.slot(topic).map { directory.topics[$0].settings.isFIFO } == true ? .topicIsFIFO : nil
        case .topics(.configure(let topic, let changes, _)): return directory.importRefusal(of: changes, in: topic)
        // The marker of the transaction would take the offset of an imported record.
        case .transactions(.add(_, _, let partitions, _)):
            return partitions.contains { directory.isImporting($0.topic) } ? .topicIsImporting : nil
        case .topics(.delete(let topic)): return subscriptions.hasRedriven(inTopic: topic) ? .recordsAreRedriven : nil
        case .records(.delete(let key, let offset)), .records(.expire(let key, let offset)):
            return subscriptions.hasRedriven(in: key, before: offset) ? .recordsAreRedriven : nil
        default: return nil
        }
    }

    /// Records the position and the time of the next entry.
    mutating func advance(to index: UInt64, term: UInt64, timestamp: Int64) {
        // A new leader may be unsure of the time. Its timestamps are unconfirmed until it says otherwise.
        if term != appliedTerm, unconfirmedSince == nil { unconfirmedSince = clock }
        appliedIndex = index
        appliedTerm = term
        clock = max(clock, timestamp)
        storageTimes.record(index, at: clock)
    }

    mutating func perform(_ command: Command, by author: Principal, _ changes: inout BrokerChanges) -> ApplyResult {
        if let refusal = command.refusal(at: level) ?? openVirtualHost(for: command) { return .refused(refusal) }
        if let refusal = keysAsIDsRefusal(of: command) { return .refused(refusal) }
        if let refusal = keepUnreadRefusal(of: command) ?? remoteStorageRefusal(of: command) {
            return .refused(refusal)
        }
        changes.parts.formUnion(command.changedParts)
        return switch command {
        case .records(let command): apply(command, &changes)
        case .topics(let command): apply(command, by: author, &changes)
        case .producers(let command): apply(command, by: author)
        case .transactions(let command): apply(command, by: author, &changes)
        case .offsets(let command): apply(command, by: author)
        case .groups(let command): apply(command, by: author)
        case .access(let command): access.apply(command, index: appliedIndex)
        case .accounts(let command): access.apply(command, index: appliedIndex)
        case .imports(let command): apply(command)
        case .rateQuotas(let command): rateQuotas.apply(command, index: appliedIndex)
        case .configuration(let command): apply(command, by: author)
        case .clock(let command): apply(command)
        case .queues(let command): apply(command, &changes)
        case .subscriptions(let command): apply(command, by: author)
        case .virtualHosts(let command): apply(command)
        case .routing(.declare(let exchange)) where exchange.type == .delayed: declare(delayed: exchange)
        case .routing(let command): routing.apply(command, directory, index: appliedIndex)
        case .backups(let command): apply(command)
        }
    }

    private mutating func apply(_ command: TopicCommand, by author: Principal, _ changes: inout BrokerChanges)
        -> ApplyResult
    {
        if case .delete(let topic) = command, let slot = directory.slot(topic), directory.topics[slot].queue != nil {
            countDeletion(ofQueue: topic)
            routing.remove(queue: QueueID(topic), index: appliedIndex)
            changes.insert(PartitionKey(queue: topic))
            if let list = directory.pendingLists.list(of: topic) { changes.insert(PartitionKey(queue: list)) }
        }
        var partitions = 0
        var name = ByteString?.none
        if case .delete(let topic) = command, let slot = directory.slot(topic) {
            partitions = directory.topics[slot].partitions.count
            name = directory.topics[slot].name
            noteRemoval(ofTopic: topic, isDeletion: true)
            retireRemoteSegments(ofTopic: topic)
        }
        var configured: (slot: Int, old: TopicSettings)?
        if case .configure(let topic, _, _) = command, let slot = directory.slot(topic) {
            configured = (slot, directory.topics[slot].settings)
        }
        let result = directory.apply(
            completed(command), by: author, index: appliedIndex, defaults: configs.topicDefaults)
        if let configured {
            noteRetention(ofTopicAt: configured.slot, replacing: configured.old)
            noteCutover(ofTopicAt: configured.slot, replacing: configured.old)
        }
        if case .delete(let topic) = command, directory.slot(topic) == nil {
            if let name { rememberReaders(ofTopic: topic, named: name) }
            forgetOffsets(ofTopic: topic, partitions: partitions)
            locks.remove(topic: topic)
            for id in subscriptions.forget(topic: topic) { deleteSubscription(id) }
        }
        if case .configure(let topic, _, _) = command { deleteDisabledRemoteSegments(ofTopic: topic, &changes) }
        switch (command, result) {
        case (.delete(let topic), .done), (.configure(let topic, _, _), .done), (_, .topicCreated(let topic)):
            configureWindow(ofTopic: topic)
        default: break
        }
        return result
    }

    /// Gives a new dead-letter topic the settings that its creator has left out.
    private func completed(_ command: TopicCommand) -> TopicCommand {
        guard case .create(let name, let id, let count, let configs, let isAutomatic) = command,
            level.rules.sparesUnread, TopicName.holdsDeadLetters(name)
        else { return command }
        let rest = TopicName.configs(ofGroupTopic: name).filter { entry in !configs.contains { $0.name == entry.name } }
        return .create(name: name, id: id, partitionCount: count, configs: configs + rest, isAutomatic: isAutomatic)
    }

    private mutating func apply(_ command: ConfigCommand, by author: Principal) -> ApplyResult {
        let result = configs.apply(command, by: author)
        guard case .set(.brokers, _, _) = command else { return result }
        let slots = backups.timeline == nil ? [] : directory.numbersByName.compactMap(directory.slot)
        let old = slots.map { directory.topics[$0].settings }
        directory.resolveSettings(defaults: configs.topicDefaults)
        for (slot, settings) in zip(slots, old) { noteRetention(ofTopicAt: slot, replacing: settings) }
        return result
    }
}
