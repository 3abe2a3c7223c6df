import HoldfastBytes

extension PartitionState {
    /// Replaces the batches in a range of offsets. Returns an error if that is refused.
    ///
    /// The range must begin where a run begins (`MovedRun`), and may contain several runs. The new batches are added to
    /// the run before the range, or become the first run. So log indexes ascend within each run.
    mutating func replace(
        _ part: Replacement.Part, _ rows: ArraySlice<ProduceItem>, index entryIndex: UInt64
    ) -> BrokerError? {
        if part.generation != generation { return .staleReplacement }
        // `generation` grows even if the batches are refused below. Otherwise the next replacement could have the same
        // generation, and `SegmentOffsetIndex` would ignore it.
        generation += 1
        let limit = part.purpose == .move ? moveLimit(from: max(part.baseOffset, localStartOffset)) : lastStableOffset
        if part.nextOffset <= localStartOffset || part.nextOffset > limit {
            return .offsetOutOfRange(logStart: localStartOffset, end: limit)
        }
        let first = run(holding: max(part.baseOffset, localStartOffset))
        let last = run(holding: part.nextOffset - 1)
        let isBeginning =
            part.baseOffset <= localStartOffset || first > 0 && part.baseOffset == moved[first - 1].endOffset
        let runs = moved.count - (last - first) + (first == 0 ? 1 : 0)
        if !isBeginning || runs > MovedRun.maximum { return .staleReplacement }
        if last == moved.count { storedBefore.record(before: part.nextOffset, storedBy: part.storedIndex) }
        var target = first == 0 ? MovedRun(endOffset: part.nextOffset) : moved[first - 1]
        for row in rows {
            let item = PartitionIndex.Item(row, index: entryIndex)
            offsetIndexDigest.add(item)
            target.index.append(item)
        }
        target.endOffset = part.nextOffset
        if first == 0 { target.index.trim(before: localStartOffset, end: part.nextOffset) }
        put(target, inPlaceOf: first...last)
        cleaning.record(part)
        return nil
    }

    /// Replaces `runs` and the run before them by `target`. `target` is that earlier run, extended by the new batches.
    /// If `target` ends inside the last of `runs`, the rest of that run stays.
    private mutating func put(_ target: MovedRun, inPlaceOf runs: ClosedRange<Int>) {
        let last = runs.upperBound
        let end = runEnd(last)
        let isWhole = target.endOffset == end
        let isNewest = last == moved.count
        var after = Array(moved.dropFirst(isWhole ? last + 1 : last))
        if !isWhole && isNewest {
            index.trim(before: target.endOffset, end: end)
        } else if !isWhole {
            after[0].index.trim(before: target.endOffset, end: end)
        }
        moved = moved.prefix(max(runs.lowerBound - 1, 0)) + [target] + after
        // If `target` reaches the end of the partition, it becomes the last run, which gets new batches.
        if isWhole && isNewest { index = moved.removeLast().index }
    }
}

/// Access to a partition's runs (`MovedRun`) by index. The last run gets the new batches.
extension PartitionState {
    var runCount: Int { moved.count + 1 }

    func run(_ number: Int) -> PartitionIndex { number < moved.count ? moved[number].index : index }

    func runEnd(_ number: Int) -> Int64 { number < moved.count ? moved[number].endOffset : endOffset }

    /// Index of the run that contains `offset`. The partition's end offset counts as part of the last run.
    func run(holding offset: Int64) -> Int { moved.lowerBound { $0.endOffset <= offset } }

    /// Batches that share one row of the offset index (`PartitionIndex`), or one `IndexCheckpoint`.
    struct BatchGroup {
        var baseOffset: Int64
        var endOffset: Int64
        /// Log index of the entry with the first batch.
        var firstIndex: UInt64
        /// Log index of the entry with the last batch.
        var lastIndex: UInt64
        var maxTimestamp: Int64
        var byteCount: Int64
        /// Part of `byteCount` that counts for other queues, which share batches with this one.
        var savedBytes: Int64
    }

    func forEachBatchGroup(_ body: (BatchGroup) -> Bool) {
        for number in 0..<runCount where !run(number).forEachBatchGroup(end: runEnd(number), body) { return }
    }
}

extension PartitionIndex {
    fileprivate func forEachBatchGroup(end: Int64, _ body: (PartitionState.BatchGroup) -> Bool) -> Bool {
        let firstRow = first?.baseOffset ?? end
        for (number, checkpoint) in checkpoints.enumerated() {
            let next = number + 1 < checkpoints.count ? checkpoints[number + 1].baseOffset : firstRow
            let group = PartitionState.BatchGroup(
                baseOffset: checkpoint.baseOffset, endOffset: next, firstIndex: checkpoint.index,
                lastIndex: checkpoint.lastIndex, maxTimestamp: checkpoint.maxTimestamp, byteCount: checkpoint.byteCount,
                savedBytes: checkpoint.savedBytes)
            if !body(group) { return false }
        }
        var before: Item?
        for chunk in chunks {
            for item in chunk.items {
                if let before, !body(.init(before, endOffset: item.baseOffset)) { return false }
                before = item
            }
        }
        return before.map { body(.init($0, endOffset: end)) } ?? true
    }
}

extension PartitionState.BatchGroup {
    fileprivate init(_ item: PartitionIndex.Item, endOffset: Int64) {
        self.init(
            baseOffset: item.baseOffset, endOffset: endOffset, firstIndex: item.index, lastIndex: item.index,
            maxTimestamp: item.maxTimestamp, byteCount: Int64(item.length), savedBytes: item.savedBytes)
    }
}
