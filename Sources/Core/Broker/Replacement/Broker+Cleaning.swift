import HoldfastBytes

/// Finds partitions that are due for compaction.
extension Broker {
    /// Part of a partition's *active* records that a compaction includes. These are its newest records, which Kafka
    /// would not compact yet: see `TopicSettings.activeMilliseconds`.
    package enum CleaningScope: Sendable {
        /// No active records.
        case regular
        /// The older half of the active records, as far as every group has read them.
        case read
        /// The older half of the active records.
        case olderHalf
        /// All active records, however few they are.
        case all
    }

    package struct CleaningPlan: Equatable, Sendable {
        package let key: PartitionKey
        package let scope: CleaningScope
        package let generation: UInt64
        package let from: Int64
        /// First dirty offset: records from here on were never compacted.
        package let dirtyFrom: Int64
        package let end: Int64
        /// Tombstones (records without a value) before this offset may be removed; 0 if none may.
        package let tombstonesBefore: Int64
        /// Time when the plan was made, in milliseconds since 1970.
        package let time: Int64
        package let dirtyBytes: Int64
        /// Part of `dirtyBytes` that belongs to active records.
        package let activeBytes: Int64
    }

    /// Plans the compaction of those `partitions` of a topic that are due. `time` is in milliseconds since 1970. The
    /// clocks of a majority of the nodes show this time or a later one. A partition is due in one of three cases:
    ///
    /// - More than `min.cleanable.dirty.ratio` of its bytes were never compacted.
    /// - Some records that were never compacted are older than `max.compaction.lag.ms`.
    /// - Old tombstones may now be removed.
    ///
    /// Three kinds of records are not compacted yet: those from the first open transaction on, those younger than
    /// `min.compaction.lag.ms`, and the active ones outside `scope`. A topic is not compacted during its import,
    /// because the source may have stopped compacting it.
    package func cleanings(
        ofTopic number: UInt32, _ partitions: Range<Int>, at time: Int64, scope: CleaningScope = .regular
    ) -> [CleaningPlan] {
        guard let topic = topic(number: number), topic.settings.compacts, !topic.settings.isImporting else {
            return []
        }
        let limits = cleaningLimits(topic.settings, at: time)
        return topic.partitions.indices.clamped(to: partitions).compactMap { position -> CleaningPlan? in
            let key = PartitionKey(topic: number, partition: UInt32(position))
            // The leader first makes redriven messages dead letters again.
            if subscriptions.hasRedriven(in: key, before: .max) { return nil }
            return cleaning(of: topic.partitions[position], key, limits, scope)
        }
    }

    package func cleaning(of key: PartitionKey, at time: Int64, scope: CleaningScope = .regular) -> CleaningPlan? {
        let position = Int(key.partition)
        return cleanings(ofTopic: key.topic, position..<position + 1, at: time, scope: scope).first
    }

    private func cleaning(
        of partition: PartitionState, _ key: PartitionKey, _ limits: CleaningLimits, _ scope: CleaningScope
    ) -> CleaningPlan? {
        var limits = limits
        if scope != .regular {
            limits.activeBytes = .max
            // Compact early if more than 10% is dirty: like a relocation when disk space is short, this may write nine
            // bytes to free one. The last resort, `.all`, has no minimum, because a few tombstones can free far more
            // than their own size.
            limits.dirtyMillionths = min(limits.dirtyMillionths, scope == .all ? 0 : 100_000)
        }
        guard let whole = partition.cleaning(key, limits, scope) else { return nil }
        if scope == .regular || scope == .all { return whole }
        limits.activeBytes = (whole.activeBytes + 1) / 2
        limits.dirtyMillionths = 0
        if scope == .read { limits.activeEnd = state.readEnd(of: key) }
        // Each compaction rewrites the already compacted records, so skip one that would cover less than a quarter of
        // the dirty bytes.
        return partition.cleaning(key, limits, scope).flatMap { $0.dirtyBytes >= whole.dirtyBytes / 4 ? $0 : nil }
    }

    private func cleaningLimits(_ settings: TopicSettings, at time: Int64) -> CleaningLimits {
        var limits = CleaningLimits(settings: settings, time: time, dirtyMillionths: settings.minimumDirtyMillionths)
        limits.activeIndex = state.lastIndex(storedBy: time - min(settings.activeMilliseconds, time))
        if settings.minimumCompactionLag > 0 {
            limits.newestTimestamp = time - min(settings.minimumCompactionLag, time)
            limits.newestIndex = state.lastIndex(storedBy: limits.newestTimestamp)
        }
        let lag = settings.maximumCompactionLag
        if lag < time { limits.overdueIndex = state.lastIndex(storedBy: time - lag) }
        return limits
    }
}

private struct CleaningLimits {
    let settings: TopicSettings
    let time: Int64
    /// Share of dirty bytes above which the partition is due, in millionths.
    var dirtyMillionths: Int
    /// Last log index that is older than `TopicSettings.activeMilliseconds`. The records of later entries are active,
    /// unless `segment.bytes` of newer data follow in the partition.
    var activeIndex: UInt64 = 0
    /// Size of the active records after which the compaction ends, in bytes.
    var activeBytes: Int64 = 0
    /// Offset from which no active record is compacted.
    var activeEnd = Int64.max
    /// Last log index that is old enough for `min.compaction.lag.ms`.
    var newestIndex = UInt64.max
    /// Latest record timestamp that is old enough for `min.compaction.lag.ms`.
    var newestTimestamp = Int64.max
    /// Last log index that is older than `max.compaction.lag.ms`.
    var overdueIndex: UInt64 = 0
}

extension PartitionState {
    /// Plans the compaction of the partition; nil if it is not due, or if `MovedRun.maximum` is reached.
    fileprivate func cleaning(
        _ key: PartitionKey, _ limits: CleaningLimits, _ scope: Broker.CleaningScope
    ) -> Broker.CleaningPlan? {
        guard canAddMovedRun else { return nil }
        var end = logStartOffset
        var bytes: Int64 = 0
        var dirtyBytes: Int64 = 0
        var activeBytes: Int64 = 0
        var isLate = false
        let stable = lastStableOffset
        let total = byteCount
        forEachBatchGroup { group in
            let stored = storedBefore.index(before: group.endOffset) ?? group.lastIndex
            if stored > limits.newestIndex || group.maxTimestamp > limits.newestTimestamp { return false }
            let bytesAfter = total - bytes - group.byteCount
            let isActive = stored > limits.activeIndex && bytesAfter < limits.settings.segmentBytes
            if isActive, activeBytes >= limits.activeBytes || group.endOffset > limits.activeEnd { return false }
            if group.baseOffset >= stable { return false }
            let dirty = group.bytes(from: cleaning.through, before: stable)
            isLate = isLate || dirty > 0 && min(stored, group.firstIndex) <= limits.overdueIndex
            bytes += group.byteCount
            dirtyBytes += dirty
            if isActive { activeBytes += dirty }
            end = min(group.endOffset, stable)
            return true
        }
        let retention = limits.settings.deleteRetention
        let mayRemoveTombstones =
            cleaning.tombstoneOffset >= 0 && limits.time >= cleaning.tombstoneTime.saturatingAdding(retention)
        let isDirty =
            dirtyBytes > 0
            && UInt64(dirtyBytes).multipliedFullWidth(by: 1_000_000)
                > UInt64(bytes).multipliedFullWidth(by: UInt64(limits.dirtyMillionths))
        // Before `cleaning.through`, each key already has only one record, so a compaction is useful only beyond this
        // offset. A compaction that removes old tombstones only has to reach the offset.
        let isDue = (isDirty || isLate) && end > cleaning.through || mayRemoveTombstones && end >= cleaning.through
        guard end > logStartOffset, isDue else { return nil }
        return Broker.CleaningPlan(
            key: key, scope: scope, generation: generation, from: logStartOffset, dirtyFrom: cleaning.through, end: end,
            tombstonesBefore: mayRemoveTombstones ? cleaning.tombstoneOffset : 0, time: limits.time,
            dirtyBytes: dirtyBytes, activeBytes: activeBytes)
    }
}

extension PartitionState.BatchGroup {
    /// Estimates how many of the `byteCount` bytes belong to records with offsets from `offset` up to `limit`.
    func bytes(from offset: Int64, before limit: Int64) -> Int64 {
        let start = max(offset, baseOffset)
        let end = min(limit, endOffset)
        if start >= end { return 0 }
        if start == baseOffset, end == endOffset { return byteCount }
        let product = UInt64(byteCount).multipliedFullWidth(by: UInt64(end - start))
        return max(Int64(UInt64(endOffset - baseOffset).dividingFullWidth(product).quotient), 1)
    }
}
