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
    /// Largest timestamp of the markers and aborted records; -1 if there is none.
    private var gapTimestamp: Int64 = -1
    private(set) var byteCount = 0
    private(set) var recordCount: Int64 = 0
    /// Reason why the batch after `offsets` cannot be copied.
    private(set) var obstacle: String?

    /// Takes batches from `fetched` until they have `maximumBytes`, or cover `RecordBatch.importedSpan` offsets.
    init(_ fetched: FetchedRecords, of partition: CopiedPartition, maximumBytes: Int) {
        self.partition = partition
        generation = partition.generation
        isStart = partition.isEmpty
        offsets = partition.position..<partition.position
        for batch in fetched.batches {
            guard add(batch.bytes, batch.header, isHidden: batch.isHidden, maximumBytes: maximumBytes) else { break }
        }
        if offsets.isEmpty, offsets.lowerBound < partition.skipsTo {
            offsets = offsets.lowerBound..<min(partition.skipsTo, offsets.lowerBound + RecordBatch.importedSpan)
        }
        // The destination must begin at the same offset even if the source has deleted all records.
        if isStart, offsets.isEmpty, partition.source?.end == offsets.upperBound, offsets.upperBound > 0 {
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
        offsets = offsets.lowerBound..<header.lastOffset + 1
        if isHidden {
            gapTimestamp = max(gapTimestamp, header.maxTimestamp)
            return true
        }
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
        if recordsEnd != offsets.upperBound {
            let gap = RecordBatch.empty(before: offsets.upperBound)
            // Without a timestamp, its age would count from the import, and it would hold up the retention.
            RecordBatch.stamp(maxTimestamp: gapTimestamp, in: gap)
            writer.bytes(gap)
        }
        return ProduceRequest.Partition(
            index: partition.key.partition, records: writer.finish(),
            placement: .init(offset: offsets.lowerBound, isStart: isStart))
    }

    /// Releases the receive buffer, once `request` has copied the batches.
    mutating func dropBatches() { batches = [] }
}
