import HoldfastBytes
import HoldfastRecords

/// Verification of one partition: it compares the copy with a second reading of the source, and has no I/O.
///
/// It follows the copier in *rounds*. A round compares all that was copied before it began. It begins a few offsets
/// early, so it notices a source that has replaced them, even without leader epochs.
///
/// Three findings make it scan again from the start of the partition:
///
/// - Neither side has some offsets. Compaction has removed them before they were copied, and one may have been a
///   tombstone. Its key then shows as a value that only the copy has.
/// - Only one side has a tombstone, so the other side must have no earlier value for its key.
/// - The source's leader epochs say that it has lost records that were compared.
package struct PartitionCheck {
    /// Properties of the source's topic.
    package struct Rules {
        package var isCompacted = false
        /// Whether an offset that neither side has can have been a tombstone.
        package var mayHideTombstones = true
        /// Whether a transaction begins with an offset that no fetch returns, as in Redpanda.
        package var hasFences = false

        package init() {}
    }

    /// Number of offsets that a round compares again. The last ones may be markers.
    private static let overlap: Int64 = 4

    /// Offset below which both sides are known to be equal.
    package private(set) var verifiedEnd: Int64
    /// Next offset to compare.
    package private(set) var position: Int64
    /// Highest offset that was compared, and the source's leader epoch there.
    private(set) var anchor: (offset: Int64, epoch: Int32)
    /// Whether the next round must run even if nothing was copied since the last one.
    package var isStale = true
    private var keys: UnmatchedKeys
    private var roundEnd: Int64 = 0
    /// Offset that the copy must reach before a scan from the start begins; nil if none is due.
    private var rescanAt: Int64?
    /// Offset below which a gap is harmless: it was verified, or it was copied before a scan from the start began.
    private var coveredEnd: Int64
    /// Offset by which each unmatched key must have found a later record.
    private var horizon: Int64 = 0
    /// Offset below which an earlier scan for the same keys has dealt with all tombstones.
    private var trustedEnd: Int64 = 0
    /// Lowest end of the scans for earlier ranges of keys.
    private var provenEnd = Int64.max

    /// `maximumKeys` limits the unmatched keys in memory, and `secret` is for their hashes.
    package init(verifiedEnd: Int64, epoch: Int32, secret: SipHash, maximumKeys: Int) {
        self.verifiedEnd = verifiedEnd
        position = verifiedEnd
        coveredEnd = verifiedEnd
        anchor = (verifiedEnd, epoch)
        rescanAt = verifiedEnd == 0 ? 0 : nil
        keys = UnmatchedKeys(secret: secret, limit: maximumKeys)
    }

    var keyCount: Int { keys.count }
    package var isInRound: Bool { position < roundEnd && rescanAt == nil }
    /// Offset from which work is left.
    package var doneEnd: Int64 { min(verifiedEnd, position) }

    /// Passes the records before `start`, which the copy has deleted.
    package mutating func skip(to start: Int64) {
        position = max(position, start)
        verifiedEnd = max(verifiedEnd, start)
    }

    /// Begins a round, unless one is in progress or there is nothing to compare.
    package mutating func beginRound(copied: Range<Int64>, sourceEnd: Int64) {
        if isInRound { return }
        if let awaited = rescanAt {
            // Each further gap would need another scan, so wait until the copier has passed the compacted records.
            rescanAt = min(awaited, sourceEnd)
            guard copied.upperBound >= min(awaited, sourceEnd) else { return }
            rescanAt = nil
            position = copied.lowerBound
            coveredEnd = copied.upperBound
            keys.rewind()
        } else if position < copied.upperBound || isStale {
            position = max(position - Self.overlap, copied.lowerBound)
        }
        roundEnd = copied.upperBound
        isStale = false
    }

    /// Compares two fetches from `position`, as far as both reach. Throws a `Difference`, or an error of decoding.
    package mutating func compare(source: FetchedRecords, copy: FetchedRecords, _ rules: Rules) throws {
        let end = min(source.end, copy.end)
        guard end > position else { return }
        var comparison = RecordComparison(
            source: source, copy: copy, offsets: position..<end, hasFences: rules.hasFences)
        keys.isCompacted = rules.isCompacted
        try comparison.run(noting: &keys)
        // Compaction removes a record only for the sake of a later one that is stable.
        horizon = exchange(&keys.hasGrown, with: false) ? source.stableEnd : min(horizon, source.stableEnd)
        if rules.mayHideTombstones, comparison.gapEnd ?? 0 > max(coveredEnd, verifiedEnd) { return rescan() }
        position = end
        if end > anchor.offset, let batch = source.batches.first(where: { $0.header.lastOffset + 1 >= end }) {
            anchor = (end, batch.header.partitionLeaderEpoch)
        }
    }

    /// Advances `verifiedEnd` as far as all keys are matched. The check can go on after `deletedKeys`.
    package mutating func settle(start: Int64) -> Difference? {
        guard rescanAt == nil, keys.isEmpty && keys.coversAllKeys || position >= horizon else { return nil }
        let difference = keys.isEmpty ? nil : keys.judge(start: start, trustedEnd: max(trustedEnd, verifiedEnd))
        if keys.isWatching {
            trustedEnd = position
        } else {
            trustedEnd = 0
            provenEnd = min(provenEnd, position)
            guard keys.takeNextKeys() else {
                position = exchange(&provenEnd, with: .max)
                verifiedEnd = max(verifiedEnd, position)
                return difference
            }
        }
        horizon = position
        rescan()
        return difference
    }

    /// Replicas are compacted at different times, so a scan proves nothing about gaps that another replica shows.
    package mutating func onNewLeader() {
        isStale = true
        coveredEnd = verifiedEnd
        if keys.isWatching { rescan() }
    }

    /// Forgets all results, because the source's log no longer contains `anchor`.
    package mutating func onDiverged() {
        verifiedEnd = 0
        trustedEnd = 0
        provenEnd = .max
        anchor = (0, -1)
        keys.reset()
        rescanAt = 0
    }

    private mutating func rescan() { rescanAt = .max }
}
