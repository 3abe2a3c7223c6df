import HoldfastBroker
import HoldfastLogStore

/// Chooses the segments in whose index files to look for the row of an offset. A checkpoint may cover many segments.
///
/// If batches of the partition were ever replaced, the newest segment with the offset counts, so the search goes back
/// segment by segment. Otherwise offsets ascend with the log, and the search is binary.
struct SegmentSearch {
    let offset: Int64
    private let isAscending: Bool
    /// Log entries that may still have the row.
    private var low: UInt64
    private var high: UInt64
    /// Entry to look at next.
    private var probe: UInt64 = 0
    /// First entry after the segments that were looked at since the last halving; nil before the first of them.
    private var above: UInt64?

    init(_ place: SealedIndexLocation, isAscending: Bool, in log: LogStore) {
        (offset, self.isAscending) = (place.offset, isAscending)
        (low, high) = (max(place.index, log.firstIndex), min(place.lastIndex, log.flushedIndex))
        halve()
    }

    /// An entry of the next segment to look at; nil if none is left.
    var next: UInt64? { low <= high ? probe : nil }

    /// Called when `slices`, the partition's rows in `segment`, lack the offset.
    mutating func missed(_ slices: OffsetIndexSlices, in segment: StoredSegment) {
        let above = above ?? segment.last + 1
        if !isAscending || slices.firstEnd.map({ $0 > offset }) == true {
            high = segment.first - 1
        } else if slices.firstEnd != nil || segment.first <= low {
            low = above
        } else {
            // A segment without batches of the partition tells no direction, so the one before it must.
            (probe, self.above) = (segment.first - 1, above)
            return
        }
        halve()
    }

    private mutating func halve() { (probe, above) = (isAscending && low < high ? low + (high - low) / 2 : high, nil) }
}
