import HoldfastBytes
import HoldfastRecords

/// Lookups of topics. A `Topic` shares memory with the broker: release it before `apply`, to avoid a copy-on-write.
///
/// Internal and exclusive queues are hidden. Lookups by name or id, lists and counts leave them out, and lookups by
/// number that return an optional return nil for them. Members whose names start with "stored" include them.
extension Broker {
    /// Number that the next new topic or queue gets.
    package var nextTopicNumber: UInt32 { directory.nextNumber }
    package func topic(named name: ByteString) -> Topic? { topicNumber(named: name).flatMap(topic(number:)) }
    package func topic(id: TopicID) -> Topic? { topicNumber(id: id).flatMap(topic(number:)) }
    package func topic(number: UInt32) -> Topic? { directory.visibleSlot(number).map { directory.topics[$0] } }
    package func storedTopic(number: UInt32) -> Topic? { directory.slot(number).map { directory.topics[$0] } }

    // Cheaper lookups, which do not copy the topic.

    package func hasTopic(_ number: UInt32) -> Bool { directory.slot(number) != nil }
    package func topicNumber(named name: ByteString) -> UInt32? { directory.number(named: name) }
    package func topicNumber(id: TopicID) -> UInt32? { directory.number(id: id) }
    package func topicID(ofTopic number: UInt32) -> TopicID? {
        directory.visibleSlot(number).map { directory.topics[$0].id }
    }
    /// See `Topic.sources`. Empty if there is no such topic.
    package func sources(ofTopic name: ByteString) -> [ByteString] {
        topicNumber(named: name).flatMap(directory.slot).map { directory.topics[$0].sources.map(\.name) } ?? []
    }

    /// Names to add to the `Topic.sources` of `target` before a record of the topic `origin` is copied to it. If
    /// `origin` is itself a retry or dead-letter topic, its own sources are used instead of its name.
    package func missingSources(of target: UInt32, forCopyFrom origin: ByteString) -> [ByteString] {
        let known = directory.slot(target).map { directory.topics[$0].sources } ?? []
        return (TopicName.isOfGroup(origin) ? sources(ofTopic: origin) : [origin]).filter { name in
            known.dropFirst(known.lowerBound { $0.name < name }).first?.name != name
        }
    }

    /// See `Topic.isAutomatic`. False if there is no such topic.
    package func isAutomatic(topic number: UInt32) -> Bool {
        directory.visibleSlot(number).map { directory.topics[$0].isAutomatic } ?? false
    }
    package func name(ofTopic number: UInt32) -> ByteString? {
        directory.visibleSlot(number).map { directory.topics[$0].name }
    }

    /// Whether the topic stores the messages of a queue; nil if there is no such topic.
    package func isQueue(topic number: UInt32) -> Bool? {
        directory.visibleSlot(number).map { directory.topics[$0].queue != nil }
    }

    /// Size of the topic in records and in bytes. The settled messages of a queue are not counted in `records`.
    package func size(ofTopic number: UInt32) -> (records: Int64, bytes: Int64) {
        guard let slot = directory.slot(number) else { return (0, 0) }
        var size = (records: -(directory.topics[slot].queue?.settled.count ?? 0), bytes: Int64(0))
        let partitions = directory.topics[slot].partitions
        for position in partitions.indices {
            size.records += partitions[position].endOffset - partitions[position].logStartOffset
            size.bytes += partitions[position].byteCount
        }
        return size
    }

    /// Whether `changes` to the settings of a topic let retention or compaction remove more of its records.
    package func removesMore(fromTopic number: UInt32, after changes: [ConfigChange], replacesAll: Bool) -> Bool {
        guard let topic = topic(number: number), topic.queue == nil || topic.settings.storesRemotely else {
            return false
        }
        let overrides = topic.overrides.applying(changes, replacesAll: replacesAll)
        let defaults = topic.queue == nil ? state.configs.topicDefaults : []
        return TopicSettings(overrides, defaults: defaults).removesMore(than: topic.settings)
    }

    package func partitionCount(ofTopic number: UInt32) -> Int? {
        directory.visibleSlot(number).map { directory.topics[$0].partitions.count }
    }
    package func storedPartitionCount(ofTopic number: UInt32) -> Int? {
        directory.slot(number).map { directory.topics[$0].partitions.count }
    }
    /// Settings of the topic; the defaults if there is no such topic.
    package func settings(ofTopic number: UInt32) -> TopicSettings {
        directory.slot(number).map { directory.topics[$0].settings } ?? TopicSettings([])
    }
    /// True if `cleanup.policy` contains "compact".
    package func isCompacted(topic number: UInt32) -> Bool {
        directory.slot(number).map { directory.topics[$0].settings.compacts } ?? false
    }

    /// All topics, sorted by name.
    package var topics: [Topic] { topicNumbers.compactMap(topic(number:)) }
    /// Number of topics whose `min.insync.replicas` passes the test.
    package func topicCount(whereMinimumCopies isCounted: (Int) -> Bool) -> Int {
        let all = directory.topics
        return all.indices.count { !all[$0].settings.isHidden && isCounted(all[$0].settings.minimumInsyncReplicas) }
    }
    /// Number of topics that accept only imported records, and of those among them that differ from their source.
    package var importingTopicCount: (all: Int, failed: Int) {
        let all = directory.topics
        let slots = all.indices.filter { all[$0].settings.isImporting }
        return (slots.count, slots.count { all[$0].overrides.contains { $0.name == ImportMark.failureName } })
    }
    /// Numbers of all topics, sorted by the topics' names.
    package var topicNumbers: [UInt32] { directory.numbersByName }
    package var storedTopicNumbers: [UInt32] {
        topicNumbers + internalQueues + directory.pendingLists.numbers + exclusiveQueues.numbers
    }
    /// Numbers of the topics whose names are `name` or sort after it, sorted by name.
    package func topicNumbers(from name: ByteString) -> ArraySlice<UInt32> {
        directory.numbersByName[directory.namePosition(of: name)...]
    }

    package var topicCount: Int { directory.numbersByName.count }
    package var partitionCount: Int { directory.partitionTotal - directory.hiddenQueueCount }

    package var directoryVersion: DirectoryVersion {
        DirectoryVersion(numbers: directory.nextNumber, topics: topicCount, partitions: partitionCount)
    }
}
