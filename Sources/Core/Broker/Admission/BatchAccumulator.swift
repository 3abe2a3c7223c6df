import HoldfastBytes
import HoldfastRecords

/// Batches of one partition in the log entry that `Admission` is filling, and their rows for the entry's
/// `ProduceTable`. A row's position counts bytes from the partition's first batch.
struct BatchAccumulator: Sendable {
    /// Size in bytes below which a batch is copied into a shared buffer: one large write is cheaper than many small
    /// ones.
    static let copyThresholdBytes = 16 << 10

    /// Largest size in bytes of a buffer for copied batches. A single growing buffer would be copied repeatedly.
    static let chunkBytes = 64 << 10

    private(set) var items: [ProduceItem] = []
    private(set) var byteCount = 0
    private var pieces: [ByteSlice] = []
    private var copyBuffer = ByteWriter(capacity: 0)
    /// Bytes that this entry has copied.
    private var copiedBytes = 0
    /// Bytes that the previous entry has copied, less those reserved since. The next entry probably has a similar size.
    private var expectedBytes = 0

    var isEmpty: Bool { items.isEmpty }

    /// Adds `batch`, which `item` describes. Returns false if the batch shares the table row of the previous batch.
    mutating func append(_ item: ProduceItem, _ batch: ByteSlice) -> Bool {
        var item = item
        item.position = UInt32(byteCount)
        byteCount += batch.count
        if batch.count >= Self.copyThresholdBytes {
            flushCopyBuffer()
            pieces.append(batch)
        } else {
            copy(batch)
        }
        return !merge(item) && add(item)
    }

    private mutating func copy(_ batch: ByteSlice) {
        if copyBuffer.storage.capacity - copyBuffer.count < batch.count {
            // Double the bytes used, not the capacity: a large batch flushes the buffer early, and the unused
            // capacity stays allocated without counting toward any memory limit.
            let capacity = max(batch.count, min(max(expectedBytes, 2 * copyBuffer.count), Self.chunkBytes))
            expectedBytes = max(expectedBytes - capacity, 0)
            flushCopyBuffer()
            copyBuffer = ByteWriter(capacity: capacity)
        }
        copyBuffer.bytes(batch)
        copiedBytes += batch.count
    }

    private mutating func add(_ item: ProduceItem) -> Bool {
        items.append(item)
        return true
    }

    private mutating func merge(_ item: ProduceItem) -> Bool {
        guard let row = items.indices.last, !items[row].isIdempotent, !item.isIdempotent,
            items[row].flags == item.flags, Int(items[row].length) + Int(item.length) <= PartitionIndex.mergedBytes
        else { return false }
        let (records, overflow) = items[row].recordCount.addingReportingOverflow(item.recordCount)
        if overflow { return false }
        items[row].recordCount = records
        items[row].length += item.length
        items[row].headerChecksum &+= item.headerChecksum
        items[row].maxTimestamp = max(items[row].maxTimestamp, item.maxTimestamp)
        return true
    }

    private mutating func flushCopyBuffer() {
        if copyBuffer.count > 0 { pieces.append(copyBuffer.finish()) }
    }

    /// Moves all rows to `rows`, and all batches to the end of `payload`, which has `position` bytes so far.
    mutating func drain(into rows: inout [ProduceItem], position: inout Int, _ payload: inout [ByteSlice]) {
        for item in items {
            rows.append(item)
            rows[rows.count - 1].position = UInt32(position) + item.position
        }
        flushCopyBuffer()
        payload.append(contentsOf: pieces)
        position += byteCount
        items.removeAll(keepingCapacity: true)
        pieces.removeAll(keepingCapacity: true)
        byteCount = 0
        expectedBytes = exchange(&copiedBytes, with: 0)
    }
}
