import HoldfastBytes

/// Commands about remote segments, and the topic setting `remote.storage.enable`.
extension BrokerState {
    mutating func add(_ segment: RemoteSegment, to key: PartitionKey, generation: UInt64) -> ApplyResult {
        // Refuse an unexpected segment, such as a former leader's upload: it may have been deleted as garbage.
        guard backups.timeline?.accept(segment.id) == true else { return .refused(.staleReplacement) }
        guard let slot = directory.slot(key.topic) else { return .refused(.unknownPartition) }
        guard directory.topics[slot].settings.makesRemoteSegments else { return .refused(.staleReplacement) }
        let refusal = directory.update(key) { $0.add(segment, generation: generation) } ?? .unknownPartition
        return refusal.map { .refused($0) } ?? .done
    }

    func remoteSegments(of key: PartitionKey) -> [RemoteSegment] {
        guard let slot = directory.slot(key.topic), Int(key.partition) < directory.topics[slot].partitions.count else {
            return []
        }
        return directory.topics[slot].partitions[Int(key.partition)].remoteSegments
    }

    /// Retires those of the partition's `former` remote segments that its log start has passed.
    mutating func retireRemoteSegments(_ former: [RemoteSegment], of key: PartitionKey) {
        guard !former.isEmpty, let start = partition(key)?.logStartOffset else { return }
        let entry = appliedIndex
        backups.timeline?.retire(former.prefix { $0.endOffset <= start }, at: entry)
    }

    /// Retires the remote segments of a topic that is about to be deleted.
    mutating func retireRemoteSegments(ofTopic topic: UInt32) {
        guard let slot = directory.slot(topic), directory.topics[slot].settings.storesRemotely else { return }
        let entry = appliedIndex
        for remoteSegments in directory.topics[slot].partitions.map(\.remoteSegments) {
            backups.timeline?.retire(remoteSegments[...], at: entry)
        }
    }

    /// Deletes the records in the remote segments of a topic, if the topic no longer has `remote.storage.enable`.
    mutating func deleteDisabledRemoteSegments(ofTopic topic: UInt32, _ changes: inout BrokerChanges) {
        guard let slot = directory.slot(topic), !directory.topics[slot].settings.storesRemotely else { return }
        for number in directory.topics[slot].partitions.indices {
            guard let end = directory.topics[slot].partitions[number].remoteSegments.last?.endOffset else { continue }
            let key = PartitionKey(topic: topic, partition: UInt32(number))
            _ = deleteRecords(key, before: end)
            changes.insert(key)
            noteRemoval(ofTopic: topic, isDeletion: false)
        }
    }

    /// Error if the command would give remote segments to a topic that cannot have them, or delete segments unasked;
    /// otherwise nil. `apply` checks this, because two concurrent commands can each be valid alone: one turns on
    /// compaction, and the other tiered storage.
    func remoteStorageRefusal(of command: Command) -> BrokerError? {
        switch command {
        case .topics(.create(let name, _, _, let overrides, _)):
            return remoteStorageRefusal(name, overrides, wasEnabled: false, defaults: configs.topicDefaults)
        case .topics(.configure(let number, let changes, let replacesAll)):
            guard let slot = directory.slot(number),
                directory.topics[slot].queue?.takesSetting(ConfigCatalog.remoteStorageName) != false
            else { return nil }
            let topic = directory.topics[slot]
            return remoteStorageRefusal(
                topic.name, topic.overrides.applying(changes, replacesAll: replacesAll),
                wasEnabled: topic.settings.storesRemotely, defaults: configs.topicDefaults)
        case .configuration(.set(.brokers, let changes, let replacesAll)):
            let defaults = ConfigCatalog.topicDefaults(configs.brokers.applying(changes, replacesAll: replacesAll))
            guard TopicSettings([], defaults: defaults).compacts else { return nil }
            for topic in topicsStoringRemotely {
                let error = remoteStorageRefusal(topic.name, topic.overrides, wasEnabled: true, defaults: defaults)
                if let error { return error }
            }
            return nil
        default: return nil
        }
    }

    /// Sorted by name, so that all nodes name the same topic in an error.
    private var topicsStoringRemotely: [Topic] {
        directory.numbersByName.compactMap(directory.slot).filter { directory.topics[$0].settings.storesRemotely }
            .map { directory.topics[$0] }
    }

    private func remoteStorageRefusal(
        _ topic: ByteString, _ overrides: [ConfigEntry], wasEnabled: Bool, defaults: @autoclosure () -> [ConfigEntry]
    ) -> BrokerError? {
        func isSet(_ name: ByteString) -> Bool { overrides.contains(ConfigEntry(name: name, value: "true")) }
        func refusal(_ value: ByteString, _ expected: String) -> BrokerError {
            .invalidConfig(name: ConfigCatalog.remoteStorageName, value: value, expected: expected)
        }
        guard isSet(ConfigCatalog.remoteStorageName) else {
            if !wasEnabled || isSet(ConfigCatalog.deleteOnDisableName) { return nil }
            return refusal(
                "false",
                "true, unless remote.log.delete.on.disable=true allows deleting the records in the bucket. "
                    + "remote.log.copy.disable=true keeps them, and stops new uploads")
        }
        if TopicSettings(overrides, defaults: defaults()).compacts {
            return refusal(
                "true", "false while topic '\(topic)' is compacted, because remote segments are never compacted")
        }
        if wasEnabled { return nil }
        if TopicName.isInternal(topic) {
            return refusal("true", "false, because the cluster must read topic '\(topic)' while the bucket is down")
        }
        if backups.timeline != nil { return nil }
        return refusal("true", "false, because the cluster has no bucket; set object-store on all nodes first")
    }
}
