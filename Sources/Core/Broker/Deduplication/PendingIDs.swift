import HoldfastBytes
import HoldfastRecords

/// Ids that the leader has accepted (`Admission`), but not applied yet.
package struct PendingIDs: Sendable {
    /// Values for the next entry. The leader sets them before each entry if `needsStamp` is true.
    package var stamp: DedupStamp?
    /// Number of duplicates in the batches that this leader has admitted.
    package private(set) var duplicateCount = 0
    /// Ids of messages that the queues have accepted, but not proposed yet.
    private(set) var reservedIDs: [IDDigest: IDTime] = [:]
    /// Ids in the open entry and in the sealed ones, except those of transactions.
    private(set) var acceptedIDs: [IDDigest: IDTime] = [:]
    /// Ids of transactions in these entries, with their producers.
    private(set) var producerOfID: [IDDigest: (producer: Int64, time: IDTime)] = [:]
    private var openGroups: [LoggedIDs.Group] = []
    private var sealed = Deque<(index: UInt64, groups: [LoggedIDs.Group])>()
    /// Number of duplicates that the queues have dropped since their last entry, by topic.
    private var duplicatesOfTopic: [UInt32: UInt32] = [:]

    package var needsStamp: Bool { !openGroups.isEmpty || !reservedIDs.isEmpty || !duplicatesOfTopic.isEmpty }

    /// Whether one of `ids` is reserved. Its entry must be proposed before these batches are admitted.
    package func hasReserved(anyOf ids: ProducedIDs) -> Bool {
        !reservedIDs.isEmpty && ids.batches.contains { $0.ids.contains { reservedIDs[$0.digest] != nil } }
    }

    /// Makes a message that the queues have accepted the original for its id.
    package mutating func reserve(_ id: NewID) { reservedIDs[id.digest] = id.time }

    /// Counts a duplicate that the queues have dropped.
    package mutating func countDuplicate(in topic: UInt32) { duplicatesOfTopic[topic, default: 0] &+= 1 }

    /// Adds the ids of admitted batches that begin at `offset`. Returns the growth of the entry, in bytes.
    mutating func add(_ ids: ProducedIDs, to key: PartitionKey, at offset: Int64, isQueue: Bool) -> Int {
        var offset = offset
        var growth = 0
        for batch in ids.batches {
            defer { offset += Int64(batch.header.recordCount) }
            if batch.ids.isEmpty { continue }
            var group = takeGroup(key, producer: batch.transaction, at: offset)
            if group.baseOffset < offset { growth -= group.encodedSize }
            let shift = UInt32(offset - group.baseOffset)
            let producer = group.producer
            if shift == 0 { group.originals.reserveCapacity(batch.ids.count) }
            var next = 0
            for id in batch.ids {
                if next < batch.duplicates.count, batch.duplicates[next] == id.position {
                    next += 1
                    if isQueue { group.gaps.append(shift + id.position) }
                } else {
                    group.originals.append(RecordID(id.digest, time: id.time, position: shift + id.position))
                    if id.time.hasWaited { group.hasTimes = true }
                    if producer < 0 { acceptedIDs[id.digest] = id.time }
                    if producer >= 0 { producerOfID[id.digest] = (producer, id.time) }
                }
            }
            group.duplicateCount += UInt32(next)
            duplicateCount += next
            growth += group.encodedSize
            openGroups.append(group)
        }
        return growth
    }

    /// Removes the last group if it can take a batch at `offset`. Otherwise makes a new group.
    private mutating func takeGroup(_ key: PartitionKey, producer: Int64, at offset: Int64) -> LoggedIDs.Group {
        let last = openGroups.count - 1
        guard last >= 0, openGroups[last].key == key, openGroups[last].producer == producer,
            offset - openGroups[last].baseOffset < Int32.max
        else { return LoggedIDs.Group(key: key, producer: producer, baseOffset: offset) }
        return openGroups.removeLast()
    }

    /// Ends the reservations of a batch that the queues propose. `offset` is nil if its topic was deleted.
    mutating func add(_ batch: QueueBatch, at offset: Int64?) {
        for id in batch.ids { reservedIDs.remove(id) }
        guard let offset, !batch.ids.isEmpty else { return }
        for id in batch.ids { acceptedIDs[id.digest] = id.time }
        let hasTimes = batch.ids.contains(where: \.time.hasWaited)
        openGroups.append(LoggedIDs.Group(key: batch.key, baseOffset: offset, originals: batch.ids, hasTimes: hasTimes))
    }

    /// Returns the ids for the entry at `index`; nil if it has none.
    mutating func seal(index: UInt64) -> LoggedIDs? {
        guard let stamp, !openGroups.isEmpty || !duplicatesOfTopic.isEmpty else { return nil }
        for (topic, count) in duplicatesOfTopic.sorted(by: { $0.key < $1.key }) {
            openGroups.append(LoggedIDs.Group(key: PartitionKey(queue: topic), duplicateCount: count))
        }
        defer {
            openGroups = []
            duplicatesOfTopic = [:]
        }
        sealed.append((index, openGroups))
        return LoggedIDs(stamp: stamp, groups: openGroups)
    }

    mutating func onApplied(through index: UInt64) {
        while let entry = sealed.first, entry.index <= index {
            sealed.removeFirst()
            for group in entry.groups {
                for id in group.originals where group.producer < 0 { acceptedIDs.remove(id) }
                // A later message may have taken over the id of an aborted one.
                for id in group.originals where group.producer >= 0 {
                    guard let known = producerOfID[id.digest], known == (group.producer, id.time) else { continue }
                    producerOfID.removeValue(forKey: id.digest)
                }
            }
        }
    }
}

extension [IDDigest: IDTime] {
    /// Removes an id, unless a message with another time has taken it over.
    @inline(__always) fileprivate mutating func remove(_ id: RecordID) {
        if let time = removeValue(forKey: id.digest), time != id.time { self[id.digest] = time }
    }
}

extension ProducedIDs.Batch {
    /// Producer whose transaction has the batch; -1 if it is in no transaction.
    var transaction: Int64 { header.isTransactional ? header.producerId : -1 }
}
