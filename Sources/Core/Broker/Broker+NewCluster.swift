import HoldfastBytes

/// Changes to a restored state from which a new cluster starts. These changes are not in the log. So they must be made
/// before any node runs, and all nodes must get the result as a snapshot.
extension Broker {
    /// Lets the times to live of all messages begin again when the new cluster runs. Records and offsets do not age
    /// until then.
    package mutating func restartLifetimes() {
        let clock = state.clock
        state.backups.restart(after: clock)
    }

    /// Applies a command that is not in the log. It must not add batches.
    package mutating func applyUnlogged(_ command: Command) -> ApplyResult {
        var changes = BrokerChanges()
        return state.perform(command, by: .cluster, &changes)
    }

    /// Forgets the producers of a partition that has lost batches, so that their next batches may have any sequence.
    package mutating func forgetProducers(of key: PartitionKey) {
        if let table = partition(key)?.producers { state.directory.count(table, sign: -1) }
        _ = state.directory.update(key) { $0.producers = ProducerTable() }
    }

    /// Adds each partition with unended records to its producer's transaction, so that the new cluster aborts them.
    /// After a lost commit, the end of the next transaction leaves out the partitions that only the first one had.
    package mutating func reopenUnendedTransactions() {
        let index = appliedIndex
        let now = clock
        for topic in topics {
            for (number, partition) in topic.partitions.enumerated() {
                let key = PartitionKey(topic: topic.number, partition: UInt32(number))
                for open in partition.transactions.open {
                    guard let found = transaction(ofProducer: open.producer), !found.contains(key) else { continue }
                    state.transactions.join(key, of: found.producer, index: index, now: now)
                }
            }
        }
    }

    /// Settles the offsets of a queue's lost messages, so that no length limit counts them. Does nothing for topics and
    /// streams.
    package mutating func settleLost(_ offsets: OffsetRanges, in key: PartitionKey) {
        guard queue(ofTopic: key.topic)?.marks.contains(.isStream) == false else { return }
        var step = QueueUpdate.Step(queue: key.topic)
        step.settled = offsets
        state.directory.apply(step, moved: [])
    }

    /// Adds a remote segment that the log lacks or has refused, because an entry is lost. Returns false, and changes
    /// nothing, unless the segment continues the partition. Turns `remote.storage.enable` on, unless the topic may have
    /// been told to delete its segments.
    package mutating func adopt(_ segment: RemoteSegment, into key: PartitionKey) -> Bool {
        guard let topic = storedTopic(number: key.topic), !topic.settings.compacts else { return false }
        let mayDelete = topic.overrides.contains(ConfigEntry(name: ConfigCatalog.deleteOnDisableName, value: "true"))
        guard topic.settings.storesRemotely || !mayDelete,
            state.directory.update(key, { $0.add(segment, generation: $0.generation) == nil }) == true
        else { return false }
        if topic.settings.storesRemotely { return true }
        let index = appliedIndex
        let defaults = configs.topicDefaults
        let change = ConfigChange(name: ConfigCatalog.remoteStorageName, value: "true")
        _ = state.directory.apply(
            .configure(topic: key.topic, changes: [change], replacesAll: false), index: index, defaults: defaults)
        return true
    }

    /// Whether a run of the partition's moved records ends directly before `offset`.
    package func hasMovedRun(of key: PartitionKey, before offset: Int64) -> Bool {
        partition(key)?.moved.contains { $0.endOffset == offset } == true
    }

    /// Sets `retention.ms` of all topics to -1, so that no record is deleted because of its age.
    package mutating func disableTimeRetention() {
        let index = appliedIndex
        let defaults = configs.topicDefaults
        let change = ConfigChange(name: "retention.ms", value: "-1")
        for topic in topicNumbers {
            _ = state.directory.apply(
                .configure(topic: topic, changes: [change], replacesAll: false), index: index, defaults: defaults)
        }
    }
}
