import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastRecords

/// Batches from one fetch of one partition, as the destination gets them. Markers and aborted records become gaps.
struct Append {
    let partition: CopiedPartition
    let generation: Int
    /// Offsets that the append covers, with its gaps.
    private(set) var offsets: Range<Int64>
    private let isStart: Bool
    private var batches: [ByteSlice] = []
    /// Offset after the last of `batches`.
    private var recordsEnd: Int64?
    private(set) var byteCount = 0
    private(set) var recordCount: Int64 = 0
    /// Leader epoch and largest timestamp of the last batch that `offsets` covers.
    private(set) var last: (epoch: Int32, timestamp: Int64)?
    /// Timestamp before the first records that the source's compaction has removed; nil if it has removed none.
    private(set) var compactedAt: Int64?
    /// Reason why the batch after `offsets` cannot be copied.
    private(set) var obstacle: String?

    /// Takes batches from `result` until they have `maximumBytes`, or cover `RecordBatch.importedSpan` offsets.
    init(_ result: FetchResponse.Partition, of partition: CopiedPartition, maximumBytes: Int) {
        self.partition = partition
        generation = partition.generation
        isStart = partition.isEmpty
        offsets = partition.position..<partition.position
        do {
            try result.forEachBatch(from: partition.position) { add($0, $1, isHidden: $2, maximumBytes: maximumBytes) }
        } catch {
            obstacle = "the batch at offset \(offsets.upperBound) cannot be read: \(error)"
        }
        if offsets.isEmpty, offsets.lowerBound < partition.skipsTo {
            offsets = offsets.lowerBound..<min(partition.skipsTo, offsets.lowerBound + RecordBatch.importedSpan)
        }
        // The destination must begin at the same offset even if the source has deleted all records.
        if isStart, offsets.isEmpty, result.highWatermark == offsets.upperBound, offsets.upperBound > 0 {
            offsets = offsets.upperBound - 1..<offsets.upperBound
        }
    }

    /// Returns false if the append takes no further batch.
    private mutating func add(_ batch: ByteSlice, _ header: RecordBatchHeader, isHidden: Bool, maximumBytes: Int)
        -> Bool
    {
        if !isHidden, header.baseOffset < offsets.upperBound {
            // The source may begin inside a batch. The records before its start are deleted after the append.
            guard isStart, offsets.isEmpty, header.baseOffset >= 0 else {
                obstacle = "the batch at offset \(header.baseOffset) overlaps records that are already copied"
                return false
            }
            offsets = header.baseOffset..<header.baseOffset
        }
        let limit = offsets.lowerBound + RecordBatch.importedSpan
        if header.lastOffset >= limit, isHidden || !offsets.isEmpty || header.baseOffset > offsets.lowerBound {
            // A long gap takes several appends.
            offsets = offsets.lowerBound..<max(offsets.upperBound, isHidden ? limit : min(header.baseOffset, limit))
            return false
        }
        if !isHidden, byteCount + batch.count > maximumBytes {
            guard batches.isEmpty else { return false }
            obstacle =
                "the batch at offset \(header.baseOffset) has \(batch.count) bytes, but Holdfast accepts at most "
                + "\(maximumBytes)"
            return false
        }
        let isThinned = header.baseOffset > offsets.upperBound || header.recordCount <= header.lastOffsetDelta
        if isThinned, compactedAt == nil {
            compactedAt = last?.timestamp ?? partition.lastTimestamp ?? 0
        }
        offsets = offsets.lowerBound..<header.lastOffset + 1
        last = (header.partitionLeaderEpoch, header.maxTimestamp)
        if isHidden { return true }
        RecordBatch.clearProducer(in: batch)
        batches.append(batch)
        recordsEnd = offsets.upperBound
        byteCount += batch.count
        recordCount += Int64(header.recordCount)
        return true
    }

    /// Returns the partition for a produce request. An empty batch stands for a gap at the end.
    func request() -> ProduceRequest.Partition {
        var writer = ByteWriter(capacity: byteCount + RecordBatchHeader.size)
        for batch in batches { writer.bytes(batch) }
        if recordsEnd != offsets.upperBound { writer.bytes(RecordBatch.empty(before: offsets.upperBound)) }
        return ProduceRequest.Partition(
            index: partition.key.partition, records: writer.finish(),
            placement: .init(offset: offsets.lowerBound, isStart: isStart))
    }

    /// Releases the receive buffer, once `request` has copied the batches.
    mutating func dropBatches() { batches = [] }
}
