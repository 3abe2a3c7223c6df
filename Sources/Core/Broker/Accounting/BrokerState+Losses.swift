import HoldfastBytes

/// Losses of the whole cluster. The sums include deleted queues and groups, so they never decrease.
package struct ClusterLosses: Equatable, Sendable {
    /// Losses of all queues, and the messages that have reached no queue.
    package fileprivate(set) var queues = QueueLosses()
    /// Sum of `MessageCounts.missed` over all groups.
    package fileprivate(set) var missed: Int64 = 0
    /// Offsets that groups have skipped, including those that they have read after a reset.
    package fileprivate(set) var skipped: Int64 = 0
    package internal(set) var recent = RecentLosses()
    /// Time when a limit last made the broker forget a transactional id before its expiry, in milliseconds since 1970.
    package internal(set) var forgotTransactionalIDsAt: Int64?
    /// Time when a limit last evicted the state of a producer that might still retry, in milliseconds since 1970.
    package internal(set) var forgotRecentProducersAt: Int64?
}

extension ClusterLosses: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(queues, missed, skipped, recent)
        writer.write(forgotTransactionalIDsAt, since: .first)
        writer.write(forgotRecentProducersAt, since: .first)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        queues = try reader.read()
        missed = try reader.nonNegative()
        skipped = try reader.nonNegative()
        recent = try reader.read()
        forgotTransactionalIDsAt = try reader.read(since: .first, else: nil)
        forgotRecentProducersAt = try reader.read(since: .first, else: nil)
    }
}

extension Broker {
    package var losses: ClusterLosses { _read { yield state.losses } }
}

/// Losses of queues.
extension BrokerState {
    /// Counts the losses of an applied step. `moves` are those whose copies were stored.
    mutating func countLosses(of step: QueueUpdate.Step, moves: [QueueUpdate.Move]) {
        if step.queue == QueueUpdate.Step.noQueue { return losses.queues.add(step.losses) }
        var new = step.losses
        var finished = step.settled.count
        var failed: Int64 = 0
        for move in moves {
            finished = finished.saturatingAdding(move.offsets.count)
            if move.cause != .other { new.dead = new.dead.saturatingAdding(move.offsets.count) }
            if move.cause == .failure { failed = failed.saturatingAdding(move.offsets.count) }
        }
        if !new.isEmpty {
            add(new, failed: failed, toQueue: step.queue)
            if new.dropped[.purged] != nil { noteRemoval(ofTopic: step.queue, isDeletion: false) }
        }
        losses.recent.add(finished: finished, of: .queue(step.queue), now: clock)
    }

    /// Does nothing if the queue is gone: its deletion has counted all messages.
    private mutating func add(_ new: QueueLosses, failed: Int64, toQueue number: UInt32) {
        guard let slot = directory.slot(number), directory.topics[slot].queue != nil else { return }
        directory.add(new, toQueueAt: slot)
        losses.queues.add(new)
        guard new.refused > 0 || failed > 0 || !new.dropped.isEmpty, let queue = directory.topics[slot].queue,
            !isMuted(queue), !queue.isTemporary
        else { return }
        losses.recent.add(lost: new.refused, .refused, of: .queue(number), now: clock)
        losses.recent.add(lost: failed, .failed, of: .queue(number), now: clock)
        let undeliverable = new.dropped.count(for: [.noRoute, .targetFull, .cycle])
        losses.recent.add(lost: undeliverable, .undeliverable, of: .queue(number), now: clock)
        let dropped = new.dropped.count(for: [.rejected, .expired, .maximumLength]) - new.intended
        losses.recent.add(lost: dropped, .dropped, of: .queue(number), now: clock)
        if undeliverable > 0 || dropped > 0 { directory.setDropTime(clock, ofQueueAt: slot) }
        if queue.marks.contains(.isStream) { return }
        losses.recent.add(lost: new.dropped[.purged] ?? 0, .purged, of: .queue(number), now: clock)
    }

    private func isMuted(_ queue: QueueState) -> Bool {
        let name = queue.declaration.name
        return virtualHosts[name.host]?.isMuted(MutedName(name.name, isExchange: false)) == true
    }

    /// Number of unsettled messages whose deletion counts as a drop; 0 for an ordinary topic. A forwarder deletes the
    /// messages of its own queues when it has forwarded them.
    func messageCount(ofQueue number: UInt32) -> Int64 {
        guard let slot = directory.slot(number), let queue = directory.topics[slot].queue,
            !queue.declaration.name.belongsToForwarder
        else { return 0 }
        let stored = directory.topics[slot].partitions[0].endOffset - logStart(of: PartitionKey(queue: number))
        return max(stored - queue.settled.count - queue.transactions.openCount, 0)
    }

    /// Counts the messages of a queue that is about to be deleted as dropped, including those in its pending list,
    /// which wait for room in the queue.
    mutating func countDeletion(ofQueue number: UInt32) {
        guard let queue = directory.slot(number).flatMap({ directory.topics[$0].queue }),
            !queue.marks.contains(.isInternal)
        else { return }
        let count = messageCount(ofQueue: number) + (directory.pendingLists.list(of: number).map(messageCount) ?? 0)
        losses.queues.drop(count, .deleted)
        // The queue's own counters are deleted with it, so add its recent drops to the loss reported for the deletion.
        let wasPurged = losses.recent.entries(of: .queue(number)).first { $0.kind == .purged }?.lastAt
        let isRecent =
            max(queue.droppedAt ?? .min, wasPurged ?? .min) > clock &- RecentLosses.lifetime.wholeMilliseconds
        let lost = count.saturatingAdding(isRecent ? queue.losses.droppedCount - queue.losses.intended : 0)
        losses.recent.remove(.queue(number))
        if lost <= 0 || queue.mayEndWithMessages || queue.marks.contains(.isStream) || isMuted(queue) { return }
        let kind: RecentLosses.Kind = queue.marks.contains(.hasExpired) ? .queueExpired : .deleted
        losses.recent.add(lost: lost, kind, of: .deletedQueue(queue.declaration.name), now: clock)
    }

    /// Deletes the first records of a partition, and counts what its queue or its groups lose.
    mutating func deleteRecords(_ key: PartitionKey, before offset: Int64) -> ApplyResult {
        let start = logStart(of: key)
        let messages = messageCount(ofQueue: key.topic)
        let formerSegments = remoteSegments(of: key)
        let result = directory.deleteRecords(key, before: offset)
        directory.dropSettled(of: key.topic)
        retireRemoteSegments(formerSegments, of: key)
        var purged = QueueLosses()
        purged.drop(messages - messageCount(ofQueue: key.topic), .purged)
        if !purged.isEmpty { add(purged, failed: 0, toQueue: key.topic) }
        countMissed(in: key, from: start)
        return result
    }
}

/// Losses of groups.
extension BrokerState {
    func partition(_ key: PartitionKey) -> PartitionState? {
        guard directory.hasPartition(key), let slot = directory.slot(key.topic) else { return nil }
        return directory.topics[slot].partitions[Int(key.partition)]
    }

    private func logStart(of key: PartitionKey) -> Int64 { partition(key)?.logStartOffset ?? 0 }

    /// Log start of a stream in which groups have offsets; nil for all other topics. Other queues delete a message when
    /// it is settled, so a Kafka group that also reads such a queue is not counted as missing it.
    func logStart(ofStreamWithGroups number: UInt32) -> Int64? {
        guard groupsByTopic.groupCount(ofTopic: number) > 0, let slot = directory.slot(number),
            directory.topics[slot].queue?.marks.contains(.isStream) == true
        else { return nil }
        return logStart(of: PartitionKey(queue: number))
    }

    /// Counts the unfinished offsets of each group from `oldStart` up to the partition's new log start.
    mutating func countMissed(in key: PartitionKey, from oldStart: Int64) {
        guard case let start = logStart(of: key), start > oldStart,
            let markers = partition(key)?.transactions.lastMarkers
        else { return }
        // Transaction markers do not count. If the last record is at offset 7 and its marker at 8, a group that has
        // read everything commits 8, and has missed nothing when the marker is deleted.
        func records(from offset: Int64) -> Int64 {
            let unread = min(max(offset, oldStart), start)..<start
            return Int64(unread.count - markers.clamped(to: unread).count)
        }
        // A group that has committed only in other partitions of the topic has finished nothing here.
        let behind = groupsByTopic.groups(ofTopic: key.topic) { [offsets] in
            offsets[$0]?.offsets.offset(of: key)?.finishedEnd ?? 0 < start
        }
        // Skip groups that have a subscription in the topic, unless it is ending. A subscription also tracks the
        // group's commits, and the next loop counts its losses.
        for name in behind where subscriptions.find(group: name, topic: key.topic)?.status ?? .ending == .ending {
            guard let slot = offsets.slot(name) else { continue }
            let offset = offsets[slot].offsets.offset(of: key)?.finishedEnd ?? 0
            offsets[slot].addMissed(records(from: offset), in: key)
            onMissed(records(from: offset), by: name)
        }
        for id in subscriptions.ids(ofTopic: key.topic) where subscriptions[id]?.status != .ending {
            guard let name = subscriptions[id]?.group, let own = subscriptions[id]?[key.partition] else { continue }
            let unsettled = own.attempts.parts(in: oldStart..<start).reduce(0) { $0 + $1.offsets.count }
            let count = Int64(unsettled) + records(from: own.next)
            subscriptions.addMissed(count, in: key.partition, of: id)
            onMissed(count, by: name)
        }
        // A group has no position in its retry topic until a consumer reads it. Until then, the missed retries are
        // recorded on the group's first committed offset in any topic.
        guard let owner = group(ofRetryTopic: key.topic), subscriptions.id(group: owner, topic: key.topic) == nil,
            !groupsByTopic.unsortedGroups(ofTopic: key.topic).contains(owner)
        else { return }
        if let slot = offsets.slot(owner), let first = offsets[slot].offsets.first {
            offsets[slot].addMissed(records(from: 0), in: first.key)
        }
        onMissed(records(from: 0), by: owner)
    }

    /// Notes the groups that have not read the record at `offset`, which an early compaction has removed.
    mutating func countEarlyCompaction(in key: PartitionKey, through offset: Int64) {
        let behind = readers(ofTopic: key.topic).filter { readEnd(of: $0, in: key) <= offset }
        for name in behind.sorted().prefix(RecentLosses.maximumCount) {
            losses.recent.add(lost: 1, .compacted, of: .group(name), now: clock)
        }
    }

    /// Notes a group whose offsets have expired. Its next consumer may start at the end.
    mutating func countExpiry(of expired: [CommittedOffset], in group: ByteString) {
        let unread = expired.reduce(Int64.zero) { sum, offset in
            guard let partition = partition(offset.key) else { return sum }
            let rest = min(max(offset.finishedEnd, partition.logStartOffset), partition.endOffset)..<partition.endOffset
            return sum.saturatingAdding(Int64(rest.count - partition.transactions.lastMarkers.clamped(to: rest).count))
        }
        if expired.isEmpty { return }
        losses.recent.add(
            lost: max(unread, 1), unread > 0 ? .offsetsExpired : .caughtUpAtExpiry, of: .group(group), now: clock)
    }

    /// Call this when a group without offsets commits. If its earlier offsets had expired, its consumer may have
    /// restarted at the end of the partition and skipped records, so this is noted as a possible loss.
    mutating func countReturn(of group: ByteString) {
        guard losses.recent.remove(.offsetsExpired, .caughtUpAtExpiry, of: .group(group)) else { return }
        losses.recent.add(lost: 1, .returnedAfterExpiry, of: .group(group), now: clock)
    }

    private mutating func onMissed(_ count: Int64, by group: ByteString) {
        losses.missed = losses.missed.saturatingAdding(count)
        losses.recent.add(lost: count, .missed, of: .group(group), now: clock)
    }

    mutating func onSkipped(_ count: Int64, by group: ByteString) {
        losses.skipped = losses.skipped.saturatingAdding(count)
        losses.recent.add(lost: count, .skipped, of: .group(group), now: clock)
    }

    /// Notes the acknowledgements and dead letters of a subscription's step.
    mutating func countLosses(of step: SubscriptionStep, moved: [OffsetRanges]) {
        guard !moved.isEmpty || !losses.recent.entries.isEmpty, let name = subscriptions[step.subscription]?.group
        else { return }
        let dead = moved.reduce(Int64(0)) { $0.saturatingAdding($1.count) }
        losses.recent.add(lost: dead, .failed, of: .group(name), now: clock)
        losses.recent.add(finished: dead.saturatingAdding(step.settled.count), of: .group(name), now: clock)
    }

    /// Notes the dead letters of RocketMQ's consumers that pull. They arrive as ordinary batches.
    mutating func countDeadLetters(in table: ProduceTable) {
        for item in table.items where directory.isOfGroup(item.key.topic) {
            guard let slot = directory.slot(item.key.topic),
                let name = Subscription.group(ofDeadLetterTopic: directory.topics[slot].name)
            else { continue }
            losses.recent.add(lost: Int64(item.recordCount), .failed, of: .group(name), now: clock)
        }
    }

    /// Counts the records that a commit finishes, against which `RecentLosses` weighs the group's dead letters. Records
    /// in the group's retry topic are not added, because their originals were committed earlier. Progress there only
    /// raises the finished count to at least the lost count.
    mutating func countProgress(of group: ByteString, to committed: [CommittedOffset]) {
        if losses.recent.entries(of: .group(group)).isEmpty { return }
        var passed: Int64 = 0
        var hasPassedRetries = false
        for new in committed {
            guard let partition = partition(new.key) else { continue }
            let old = max(offsets[group]?.offsets.offset(of: new.key)?.finishedEnd ?? 0, partition.logStartOffset)
            let count = max(new.finishedEnd, old) - old
            if directory.isOfGroup(new.key.topic) {
                hasPassedRetries = hasPassedRetries || count > 0
            } else {
                passed = passed.saturatingAdding(count)
            }
        }
        losses.recent.add(finished: passed, of: .group(group), now: clock)
        if hasPassedRetries { losses.recent.countLostAsFinished(of: .group(group)) }
    }
}

/// Losses of transactions.
extension BrokerState {
    /// Notes an abort that the producer has not asked for. Call it before the markers are appended.
    ///
    /// Two kinds of producers lose nothing by it. One that commits offsets in its transactions reads its input again,
    /// and a forwarder keeps its records until their commit.
    mutating func countAbort(of transaction: Transaction, by initiator: TransactionEnd.Initiator) {
        guard initiator != .producer, !transaction.hasUsedOffsets,
            !transaction.name.hasPrefix(TopicName.forwarderPrefix),
            let written = transaction.partitions.first(where: {
                directory.hasOpenRecords(of: transaction.producer.id, in: $0)
            })
        else { return }
        let subject = RecentLosses.Subject.transaction(transaction.name, topic: written.topic)
        losses.recent.add(lost: 1, initiator == .timeout ? .timedOut : .aborted, of: subject, now: clock)
    }
}

extension Broker {
    /// Whether any group has offsets or a subscription in the topic.
    package func hasReaders(ofTopic number: UInt32) -> Bool {
        state.groupsByTopic.groupCount(ofTopic: number) > 0 || !state.subscriptions.ids(ofTopic: number).isEmpty
    }
}
