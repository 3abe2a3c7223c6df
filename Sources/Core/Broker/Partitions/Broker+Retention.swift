import HoldfastBytes

extension Broker {
    /// Commands that delete a topic's old records, as its settings `retention.ms` and `retention.bytes` demand. `time`
    /// is the current time in milliseconds since 1970; if it is nil, only `retention.bytes` counts.
    ///
    /// As in Kafka, the oldest records are deleted first, in groups. A group is all batches of the partition in one old
    /// log segment, a few adjacent batches in a recent segment, or a remote segment. A group is deleted in two cases:
    ///
    /// - Without the group, the partition still has at least `retention.bytes` bytes.
    /// - All its records are older than `retention.ms`. Unlike in Kafka, they must also have been *stored* for that
    ///   time. Otherwise records copied with their old timestamps would be deleted before anybody reads them.
    ///
    /// Records from the first open transaction on are always kept, and so are those that the topic keeps for a group.
    /// So are the retries that a group has not finished: a redrive may have deleted their dead letters. Only a limit
    /// that is set on the retry topic itself deletes those.
    ///
    /// During an import, the source decides what is deleted. After the cutover, imported records expire by their
    /// timestamps alone. Kafka deletes only whole segments, so it keeps up to one more than its limits allow. Imported
    /// records therefore get `segment.bytes` on top of `retention.bytes`, and see `dueEnd` for those that are unread.
    ///
    /// A `retention.ms` that nobody has set follows `builtInRetentionStart`, which needs `pressure`.
    package func retention(
        ofTopic number: UInt32, partitions: Range<Int> = 0..<Int.max, at time: Int64?,
        pressure: SpacePressure = .none
    ) -> [Command] {
        guard let topic = topic(number: number), topic.settings.deletesOldRecords, !topic.settings.isImporting
        else { return [] }
        let limit = RetentionLimit(topic.settings, at: time, state)
        let builtIn = time.flatMap { builtInCutoff(of: topic, at: $0) }
        return partitions.clamped(to: topic.partitions.indices).compactMap { position in
            let partition = topic.partitions[position]
            let key = PartitionKey(topic: number, partition: UInt32(position))
            let due = max(
                dueEnd(of: key, partition, limit), builtIn.map { builtInRetentionStart(of: key, $0, pressure) } ?? 0)
            guard due > partition.logStartOffset else { return nil }
            let spared = firstPendingRetry(in: key).map {
                max($0, partition.retentionStart(RetentionLimit(ownRetention(ofTopic: number), at: time, state)))
            }
            let start = state.deletableEnd(of: key, before: min(due, spared ?? .max))
            return start > partition.logStartOffset ? .records(.expire(key, before: start)) : nil
        }
    }

    /// First offset that `limit` keeps. Imported records that a group has not read stay for as long as Kafka could have
    /// kept the last of them: until a whole segment of later records is due, by `segment.bytes` or by `segment.ms`.
    private func dueEnd(of key: PartitionKey, _ partition: PartitionState, _ limit: RetentionLimit) -> Int64 {
        guard case .opened(let end, let time) = partition.importState, partition.logStartOffset < end else {
            return partition.retentionStart(limit)
        }
        var laterBytes: Int64 = 0
        let due = partition.retentionStart(limit) { group, _, _ in laterBytes += group.bytes(from: end, before: .max) }
        let read = state.readEnd(of: key)
        let isOverdue =
            laterBytes >= limit.segmentBytes || time.saturatingAdding(limit.segmentMilliseconds) < limit.oldest
        return read >= end || isOverdue ? due : min(due, read)
    }

    /// Settings of a topic without the retention that it takes from the defaults.
    private func ownRetention(ofTopic number: UInt32) -> TopicSettings {
        TopicSettings(
            topic(number: number)?.overrides ?? [], defaults: [ConfigEntry(name: "retention.ms", value: "-1")])
    }

    /// Describes the records of a partition that retention will delete soon: they have used up three quarters of
    /// `retention.ms` or `retention.bytes`. For a topic that waits for its groups, only `dueEnd` is set. `time` is in
    /// milliseconds since 1970.
    package func retentionOutlook(of key: PartitionKey, at time: Int64) -> RetentionOutlook {
        let isOfRetries = firstPendingRetry(in: key) != nil
        let settings = isOfRetries ? ownRetention(ofTopic: key.topic) : settings(ofTopic: key.topic)
        guard let partition = partition(key), settings.deletesOldRecords, !settings.isImporting else {
            return RetentionOutlook()
        }
        let limit = RetentionLimit(settings, at: time, state)
        var outlook = RetentionOutlook(dueEnd: dueEnd(of: key, partition, limit))
        if !isOfRetries, let cutoff = topic(number: key.topic).flatMap({ builtInCutoff(of: $0, at: time) }) {
            outlook.dueEnd = max(outlook.dueEnd, end(ofRecordsBefore: cutoff, in: partition))
        }
        if waitsForGroups(topic: key.topic), !isOfRetries || state.keepsUnread(key.topic) { return outlook }
        let lead = max(settings.retentionMilliseconds, 0) / 4
        var near = RetentionLimit(settings, at: time.saturatingAdding(lead), state)
        if settings.retentionBytes >= 0 { near.bytes -= near.bytes / 4 }
        var newest = Int64.min
        outlook.nearEnd = partition.retentionStart(near) { group, stored, bytesAfter in
            newest = max(
                newest, group.maxTimestamp,
                stored == 0 ? .min : state.storageTimes.time(reaching: stored) ?? state.clock)
            let isOld = near.isTooOld(group.maxTimestamp, through: stored)
            outlook.steps.append(
                RetentionOutlook.Step(
                    endOffset: group.endOffset,
                    timeLeft: isOld
                        ? .milliseconds(min(max(newest.saturatingAdding(-max(limit.oldest, 0)), 0), lead)) : nil,
                    bytesLeft: bytesAfter >= near.bytes ? max(limit.bytes - bytesAfter, 0) : nil))
        }
        if partition.logStartOffset < partition.importedEnd { outlook.nearEnd = dueEnd(of: key, partition, near) }
        return outlook
    }

    /// Offset before which all records have timestamps before `cutoff`, and were stored by then.
    func end(ofRecordsBefore cutoff: Int64, in partition: PartitionState) -> Int64 {
        var limit = RetentionLimit(bytes: .max)
        limit.oldest = cutoff
        limit.lastIndex = state.lastIndex(storedBy: cutoff)
        return partition.retentionStart(limit)
    }

    /// First offset that a stream keeps. The rules are those of `retention`, with three differences: a message's
    /// timestamp is the time when it was stored, the byte limit counts only committed messages, and after a restore,
    /// ages count from the restore.
    package func retentionStart(ofStream key: PartitionKey, _ settings: QueueSettings, at time: Int64?) -> Int64 {
        var limit = RetentionLimit(bytes: settings.retentionBytes ?? .max)
        limit.transactions = queue(ofTopic: key.topic)?.transactions
        if let time, let age = settings.retentionMilliseconds, !holdsExpiry(of: key), time - age > backups.restoredAt {
            limit.oldest = time - age
            limit.lastIndex = .max
        }
        return partition(key)?.retentionStart(limit) ?? 0
    }
}

private struct RetentionLimit {
    /// Retention cutoff in milliseconds since 1970. Records with earlier timestamps are too old.
    var oldest = Int64.min
    /// Log index of the last entry that was stored at least `retention.ms` ago; 0 if there is none.
    var lastIndex: UInt64 = 0
    var bytes = Int64.max
    /// The topic's `segment.bytes` and `segment.ms`.
    var segmentBytes: Int64 = 0, segmentMilliseconds: Int64 = 0
    /// Transactions of a stream; nil for a topic.
    var transactions: QueueTransactions?

    init(bytes: Int64) { self.bytes = bytes }

    init(_ settings: TopicSettings, at time: Int64?, _ state: BrokerState) {
        if let time, !state.isBuiltIn(settings), (0..<max(time, 0)).contains(settings.retentionMilliseconds) {
            oldest = state.backups.cutoffWithoutDowntime(time - settings.retentionMilliseconds)
            lastIndex = state.lastIndex(storedBy: oldest)
        }
        if settings.retentionBytes >= 0 { bytes = settings.retentionBytes }
        segmentBytes = settings.segmentBytes
        segmentMilliseconds = settings.segmentMilliseconds
    }

    func isTooOld(_ maxTimestamp: Int64, through index: UInt64) -> Bool {
        maxTimestamp < oldest && index <= lastIndex
    }
}

extension PartitionState {
    /// Size in bytes of the batches that `retention.bytes` ignores, because some of them may have been replaced. For an
    /// old log segment, only the total size of the partition's batches is known, including replaced batches.
    private var sharedByteCount: Int64 {
        (1..<runCount).reduce(0) { sum, number in
            guard let checkpoint = run(number).checkpoints.first, checkpoint.baseOffset < runEnd(number - 1) else {
                return sum
            }
            return sum + checkpoint.byteCount
        }
    }

    /// Size in bytes of the first group in the log, if a remote segment also has some of its batches. They must not
    /// count twice.
    private var overlapByteCount: Int64 {
        guard let end = remoteSegments.last?.endOffset else { return 0 }
        var bytes: Int64 = 0
        forEachBatchGroup { group in
            if group.baseOffset < end { bytes = group.byteCount }
            return false
        }
        return bytes
    }

    /// First offset that `limit` keeps. `visit` gets each group of batches before it, the log index at which the group
    /// was first stored, and the number of bytes after it.
    fileprivate func retentionStart(
        _ limit: RetentionLimit, visit: (BatchGroup, UInt64, Int64) -> Void = { _, _, _ in }
    ) -> Int64 {
        var kept = byteCount - sharedByteCount - overlapByteCount + remoteByteCount
        let importedEnd = importedEnd
        func isDue(_ group: BatchGroup, stored: UInt64, bytesAfter: Int64) -> Bool {
            let surplus = group.baseOffset < importedEnd ? limit.segmentBytes : 0
            let allowed = limit.bytes.saturatingAdding(
                limit.transactions?.overheadBytes(from: group.endOffset) ?? surplus)
            // Messages in Kafka's format 0 have no timestamps.
            let stored = group.endOffset <= importedEnd && group.maxTimestamp >= 0 ? 0 : stored
            guard limit.isTooOld(group.maxTimestamp, through: stored) || bytesAfter >= allowed else { return false }
            visit(group, stored, bytesAfter)
            return true
        }
        for segment in remoteSegments {
            kept -= Int64(segment.byteCount)
            guard isDue(BatchGroup(segment), stored: segment.storedIndex, bytesAfter: kept) else {
                return max(logStartOffset, segment.baseOffset)
            }
        }
        var start = endOffset
        var before = remoteSegments.last?.endOffset ?? .min
        forEachBatchGroup { group in
            let byteCount = group.baseOffset < before ? 0 : group.byteCount
            before = group.endOffset
            // Records that were copied to the end of the log keep their age: the time when they were first stored
            // counts.
            let stored = storedBefore.index(before: group.endOffset) ?? group.lastIndex
            guard isDue(group, stored: stored, bytesAfter: kept - byteCount) else {
                start = group.baseOffset
                return false
            }
            kept -= byteCount
            return true
        }
        return max(localStartOffset, min(start, lastStableOffset))
    }
}

extension PartitionState.BatchGroup {
    fileprivate init(_ segment: RemoteSegment) {
        self.init(
            baseOffset: segment.baseOffset, endOffset: segment.endOffset, firstIndex: segment.storedIndex,
            lastIndex: segment.storedIndex, maxTimestamp: segment.maxTimestamp, byteCount: Int64(segment.byteCount),
            savedBytes: 0)
    }
}
