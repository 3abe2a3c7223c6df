import HoldfastBytes
import HoldfastCompression
import HoldfastRecords

/// Rules for the records that a compaction removes from the batches of a partition.
package struct CleaningRules: Sendable {
    /// Aborted transaction of one producer. `offsets` go from its first record to its abort marker.
    package struct Aborted: Sendable {
        let producer: Int64
        let offsets: ClosedRange<Int64>

        /// Creates the transaction. `last` is the offset of its abort marker.
        package init(producer: Int64, first: Int64, last: Int64) {
            self.producer = producer
            offsets = min(first, last)...last
        }
    }

    /// Tombstones (records without a value) before this offset are removed.
    let tombstonesBefore: Int64
    let aborted: [Aborted]
    /// Offset of the last record or transaction marker before the last stable offset. That record or marker is never
    /// removed: many clients must receive it to know that they have reached the end of the partition.
    let lastOffset: Int64

    package init(tombstonesBefore: Int64, aborted: [Aborted], lastOffset: Int64) {
        self.tombstonesBefore = tombstonesBefore
        self.aborted = aborted
        self.lastOffset = lastOffset
    }

    func isAborted(_ header: RecordBatchHeader) -> Bool {
        header.isTransactional
            && aborted.contains { $0.producer == header.producerId && $0.offsets.contains(header.baseOffset) }
    }
}

/// Keeps the last record of each key, like Kafka's log cleaner. Removes batches in which no record is left. Other
/// batches keep their offsets, producer and codec. Their maximum timestamp becomes that of the remaining records.
package struct BatchCleaner: Sendable {
    package enum Outcome {
        /// The batch stays as it is. This includes batches that cannot be read, because their removal could lose data.
        case kept
        case replaced(ByteSlice)
        case removed
    }

    private let keys: KeyMap
    private let rules: CleaningRules
    /// Estimated size of the tombstones (records without a value) that are left, and that a later compaction may
    /// remove, in bytes. It is 0 only if there are none.
    package private(set) var tombstoneBytes = 0
    /// True if a batch could not be read. All later tombstones are then kept, because they may delete records of that
    /// batch.
    package private(set) var hasUnreadable: Bool
    /// Offset of the last committed record that was removed; -1 if none was.
    package private(set) var lastRemoved: Int64 = -1

    /// Creates a cleaner. Pass `hasUnreadable` if an earlier part of this compaction has met an unreadable batch.
    package init(_ keys: KeyMap, _ rules: CleaningRules, hasUnreadable: Bool = false) {
        self.keys = keys
        self.rules = rules
        self.hasUnreadable = hasUnreadable
    }

    /// Adds the keys of a batch to `keys`, except for transaction markers and aborted batches. Returns false if `keys`
    /// is full.
    package static func addKeys(of batch: ByteSlice, in keys: KeyMap, _ rules: CleaningRules) -> Bool {
        do {
            let header = try RecordBatch.framedHeader(batch)
            if header.isControl || rules.isAborted(header) { return true }
            var records = RecordIterator(
                header: header, body: try Compression.records(of: batch, header), skipsHeaders: true)
            // All records are read first: if one of them is damaged, none of the batch's keys may count.
            var found: [Record] = []
            while let record = try records.next() { found.append(record) }
            for record in found {
                guard let key = record.key else { continue }
                if !keys.put(key, at: record.offset) { return false }
            }
        } catch {
            // The batch cannot be read. `clean` keeps it.
        }
        return true
    }

    package mutating func clean(_ batch: ByteSlice) -> Outcome {
        do {
            return try clean(batch, try RecordBatch.framedHeader(batch))
        } catch {
            hasUnreadable = true
            return .kept
        }
    }

    private mutating func clean(_ batch: ByteSlice, _ header: RecordBatchHeader) throws -> Outcome {
        if header.isControl {
            // Readers need no commit markers: every record counts as committed unless its transaction was aborted.
            let isLast = header.lastOffset >= rules.lastOffset
            return try !isLast && RecordBatch.markerCommits(batch) == true ? .removed : .kept
        }
        if rules.isAborted(header) || header.recordCount == 0 { return .removed }
        let body = try Compression.records(of: batch, header)
        var records = RecordIterator(header: header, body: body, skipsHeaders: true)
        var left: [Range<Int>] = []
        var count: Int32 = 0
        var maxTimestamp = Int64.min
        var tombstones = 0
        while let record = try records.next() {
            guard isKept(record) else {
                lastRemoved = record.offset
                continue
            }
            count += 1
            let isRemovableLater = record.value == nil && record.offset < rules.lastOffset && !hasUnreadable
            if isRemovableLater { tombstones += records.extent.count }
            maxTimestamp = max(maxTimestamp, record.timestamp)
            if let last = left.last, last.upperBound == records.extent.lowerBound {
                left[left.count - 1] = last.lowerBound..<records.extent.upperBound
            } else {
                left.append(records.extent)
            }
        }
        if tombstones > 0 { tombstoneBytes += max(batch.count * tombstones / body.count, 1) }
        if count == 0 { return .removed }
        if count == header.recordCount { return .kept }
        var smaller = ByteWriter(capacity: left.reduce(0) { $0 + $1.count })
        for extent in left { smaller.bytes(body.slice(extent.lowerBound, extent.count)) }
        let codec = header.codec ?? .none
        return .replaced(
            RecordBatch.changing(
                batch, body: try Compression.compress(smaller.finish(), codec), codec, recordCount: count,
                maxTimestamp: maxTimestamp))
    }

    /// Whether a record survives the compaction. Records without a key date from before the topic became compacted, and
    /// are removed, as in Kafka.
    private func isKept(_ record: Record) -> Bool {
        if record.offset >= rules.lastOffset { return true }
        guard let key = record.key else { return false }
        if let last = keys.lastOffset(of: key), last > record.offset { return false }
        return record.value != nil || hasUnreadable || record.offset >= rules.tombstonesBefore
    }
}
