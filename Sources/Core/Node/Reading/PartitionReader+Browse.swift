import HoldfastBroker

/// Batches that were read for an operator.
package struct BrowsedBatches: Sendable {
    /// Requested offsets that these batches cover. The first and the last batch may also hold offsets outside this
    /// range.
    package let offsets: Range<Int64>
    let stretch: RangeReader.Stretch

    /// Log entry that has the first batch; nil if it is in a remote segment.
    package var firstIndex: UInt64? { stretch.ranges.first.flatMap { $0.remotePartition == nil ? $0.index : nil } }

    /// Splits the batches; see `CommittedBatches`.
    package func split(hidingAbortedOf transactions: PartitionTransactions? = nil) -> CommittedBatches? {
        CommittedBatches(stretch, from: offsets.lowerBound, hidingAbortedOf: transactions)
    }
}

extension PartitionReader {
    /// Maximum size of one read, in bytes.
    private static let browsedBytes = 256 << 10
    /// Maximum number of stored ranges in one read.
    private static let browsedRanges = 128

    /// Reads the batches for the first `count` offsets of the non-empty range `offsets`; with `fromEnd`, for the last
    /// `count`. The size limit of one read may shorten the result. `respond` gets nil if the batches are deleted or
    /// cannot be read now.
    package func browse(
        _ key: PartitionKey, _ offsets: Range<Int64>, fromEnd: Bool, count: Int,
        _ respond: @escaping (BrowsedBatches?) -> Void
    ) {
        let cursor = PartitionCursor(self, key, at: fromEnd ? offsets.upperBound - 1 : offsets.lowerBound)
        cursor.locate { location in
            guard case .found = location else { return respond(nil) }
            let (ranges, covered) = Self.collect(offsets, fromEnd: fromEnd, count: count, cursor)
            guard !ranges.isEmpty else { return respond(nil) }
            cursor.read(ranges) { pieces in
                respond(
                    pieces.map {
                        let stretch = RangeReader.Stretch(ranges: ranges, bytes: $0, nextOffset: covered.upperBound)
                        return BrowsedBatches(offsets: covered, stretch: stretch)
                    })
            }
        }
    }

    /// Collects the stored ranges for one `browse` call. Stops where the loaded part of the offset index ends, so that
    /// one call reads the index from disk at most once.
    private static func collect(
        _ offsets: Range<Int64>, fromEnd: Bool, count: Int, _ cursor: PartitionCursor
    ) -> (ranges: [StoredRange], covered: Range<Int64>) {
        var ranges: [StoredRange] = []
        var lower = fromEnd ? offsets.upperBound : offsets.lowerBound
        var upper = lower
        var bytes = 0
        while upper - lower < min(count, offsets.count), bytes < browsedBytes, ranges.count < browsedRanges {
            let offset = fromEnd ? lower - 1 : upper
            cursor.offset = offset
            guard let range = cursor.locateInMemory() else { break }
            ranges.insert(range, at: fromEnd ? 0 : ranges.count)
            bytes += range.length
            if fromEnd { lower = min(range.baseOffset, offset) } else { upper = max(range.nextOffset, offset + 1) }
        }
        return (ranges, (lower..<upper).clamped(to: offsets))
    }
}
