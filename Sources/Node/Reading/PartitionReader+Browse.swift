import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Batches that were read for an operator.
package struct BrowsedBatches: Sendable {
    /// Offsets that the batches cover. The first and the last batch may have further ones.
    package let offsets: Range<Int64>
    let stretch: RangeReader.Stretch

    /// Log entry that has the first batch.
    package var firstIndex: UInt64? { stretch.ranges.first?.index }

    /// The batches in the order of their offsets; nil if the bytes are not batches.
    package func split() -> [(bytes: ByteSlice, header: RecordBatchHeader)]? {
        var batches: [(ByteSlice, RecordBatchHeader)] = []
        return stretch.forEachBatch { batches.append(($0, $1)) } ? batches : nil
    }
}

extension PartitionReader {
    /// Size of one read, in bytes, and the largest number of places in the log that it may need.
    private static let browsedBytes = 256 << 10
    private static let browsedRanges = 128

    /// Reads the first or the last batches of `offsets`, which must not be empty: enough for `count` offsets, unless
    /// that is too much for one read. Answers nil if they are deleted or cannot be read now.
    package func browse(
        _ key: PartitionKey, _ offsets: Range<Int64>, fromEnd: Bool, count: Int, held: PartitionRows? = nil,
        _ answer: @escaping (BrowsedBatches?) -> Void
    ) {
        var ranges: [StoredRange] = []
        var lower = fromEnd ? offsets.upperBound : offsets.lowerBound
        var upper = lower
        var bytes = 0
        while upper - lower < min(count, offsets.count), bytes < Self.browsedBytes, ranges.count < Self.browsedRanges {
            let offset = fromEnd ? lower - 1 : upper
            var found: [StoredRange] = []
            let outcome = locate(key, from: offset, maximumBytes: 0, held: held, into: &found)
            if case .missing(let place) = outcome, ranges.isEmpty {
                return loadRows(key, at: place) { [unowned self] rows in
                    guard let rows, rows.holds(offset) else { return answer(nil) }
                    browse(key, offsets, fromEnd: fromEnd, count: count, held: rows, answer)
                }
            }
            guard let range = found.first else { break }
            ranges.insert(range, at: fromEnd ? 0 : ranges.count)
            bytes += range.length
            if fromEnd { lower = min(range.baseOffset, offset) } else { upper = max(range.nextOffset, offset + 1) }
        }
        guard !ranges.isEmpty else { return answer(nil) }
        let covered = (lower..<upper).clamped(to: offsets)
        RangeReader.Reading(ranges, entries.readRecords) { pieces in
            answer(pieces.map {
                let stretch = RangeReader.Stretch(ranges: ranges, bytes: $0, nextOffset: covered.upperBound)
                return BrowsedBatches(offsets: covered, stretch: stretch)
            })
        }.run()
    }
}
