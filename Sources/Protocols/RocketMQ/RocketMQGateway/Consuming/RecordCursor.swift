import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastNode
import HoldfastOperations
import HoldfastRecords
import HoldfastRocketMQWire

/// Decodes the batches of one read in small steps. It is a value, so a step may run on any thread.
///
/// Stored batches are untrusted: a Kafka client may have written anything. A record whose headers are too many or
/// cannot be read comes without them, and `lacksHeaders`. The rest of a batch that cannot be decoded comes as one
/// `StoredBatch.placeholder`.
struct RecordCursor: Sendable {
    /// The records that one step may take.
    struct Limits: Sendable {
        var filter = MessageFilter.all
        var count = 1
        /// Maximum size of the messages together, in bytes. The first message may be larger.
        var bytes = 0
        /// Maximum size of the first message, in bytes.
        var firstBytes = Int.max
    }

    /// The result of one step.
    struct Step: Sendable {
        var records: [Record] = []
        /// Values of `records` that are stored compressed, in the zlib format, by offset.
        var zlibBodies: [Int64: ByteSlice] = [:]
        /// Cost of the step, in units of about one byte copied.
        var work = 0
        /// Whether the step has stopped at a batch that takes too long for the event loop.
        var needsOtherThread = false
    }

    private struct Batch {
        let stored: StoredBatch
        var records: RecordIterator
        let spliced: SplicedBatch?

        /// Memory of the decompressed records, in bytes; 0 if the batch is not compressed.
        var decompressedBytes: Int { stored.isCompressed ? records.body.storage.capacity : 0 }
    }

    /// Cost after which a step ends.
    private static let maximumWork = 1 << 20
    /// Approximate size of a message without body and properties, in bytes.
    private static let overhead = 128
    /// Size of a batch above which the search for an offset inside it runs on another thread, in bytes.
    private static let maximumSearchedBytes = 128 << 10

    /// Offset of the next record, or of the gap before it.
    private(set) var offset: Int64
    private let end: Int64
    /// The batches after `batch`.
    private var rest: ByteSlice
    private var batch: Batch?
    /// A decoded record that no step has taken yet, and its approximate size as a message.
    private var next: (record: Record, bytes: Int)?

    init(_ fetched: FetchedRecords, from offset: Int64) {
        self.offset = offset
        end = fetched.nextOffset
        // The batches are copied, so that a cached cursor keeps no more memory than it counts for.
        var writer = ByteWriter(capacity: fetched.batches.reduce(0) { $0 + $1.count })
        for batch in fetched.batches { writer.bytes(batch) }
        rest = writer.finish()
    }

    var isAtEnd: Bool { offset >= end }
    var memoryBytes: Int { 512 + rest.storage.capacity + (batch?.decompressedBytes ?? 0) }

    /// Takes the next records that pass the filter.
    mutating func step(_ limits: Limits, isOnEventLoop: Bool) -> Step {
        var step = Step()
        var bytes = 0
        let start = offset
        while !isAtEnd, step.records.count < limits.count, !step.needsOtherThread {
            // A step covers at least one record, so a reader makes progress even if its cursor is never cached.
            if step.work >= Self.maximumWork, offset > start { break }
            guard let (record, size) = next else {
                if batch == nil { openBatch(&step, isOnEventLoop: isOnEventLoop) } else { decodeRecord(&step) }
                continue
            }
            if limits.filter.matchesAll || record.lacksHeaders || limits.filter.matches(record, cost: &step.work) {
                guard bytes + size <= (step.records.isEmpty ? limits.firstBytes : limits.bytes) else { break }
                step.records.append(record)
                if let spliced = batch?.spliced {
                    step.zlibBodies[record.offset] = record.value.flatMap(spliced.zlibStream)
                }
                bytes += size
                step.work += size
            }
            offset = record.offset + 1
            next = nil
        }
        return step
    }

    /// Begins the next batch, and skips its records before `offset`.
    private mutating func openBatch(_ step: inout Step, isOnEventLoop: Bool) {
        // The read has checked that the batches are complete, so only the end of `rest` has no header.
        guard case .success(let header) = Result(catching: { try RecordBatch.framedHeader(rest) }) else {
            offset = end
            return
        }
        let stored = StoredBatch(rest.slice(0, header.totalLength), header: header)
        let isSlow = stored.isCompressed || header.baseOffset < offset && header.totalLength > Self.maximumSearchedBytes
        if isSlow, isOnEventLoop {
            step.needsOtherThread = true
            return
        }
        rest = rest.dropFirst(header.totalLength)
        step.work += Self.overhead
        do {
            let spliced = SplicedBatch(stored.bytes, header)
            var records = try spliced.map { RecordIterator(header: header, body: $0.body) } ?? stored.records()
            if stored.isCompressed { step.work += records.body.count }
            try records.skip(before: offset, cost: Self.overhead, work: &step.work)
            batch = Batch(stored: stored, records: records, spliced: spliced)
        } catch {
            step.work = Self.maximumWork
            setPlaceholder(for: stored)
        }
    }

    private mutating func decodeRecord(_ step: inout Step) {
        guard var open = batch.take() else { return }
        do {
            guard let record = try Self.read(&open.records) else { return }
            batch = open
            let headerBytes = min(open.records.headerBytes, RecordIterator.smallHeaderBytes)
            step.work += Self.overhead + 7 * headerBytes + open.records.headerBytes
            next = (record, Self.size(of: record) + headerBytes)
        } catch {
            setPlaceholder(for: open.stored)
        }
    }

    /// Reads a record with its headers, or else without them.
    static func read(_ records: inout RecordIterator) throws(RecordError) -> Record? {
        let before = records
        if case .success(let record) = Result(catching: { try records.nextWithAllHeaders() }), let record {
            return record
        }
        records = before
        records.maximumHeaderBytes = 0
        guard var record = try records.next() else { return nil }
        record.headers = [RecordHeader(name: Record.omissionHeader, value: nil)]
        return record
    }

    private static func size(of record: Record) -> Int {
        overhead + min(record.value?.count ?? 0, MessageEncoder.maximumBodyBytes)
    }

    /// The placeholder has the batch's last offset, so that a consumer which has committed it does not get another.
    private mutating func setPlaceholder(for batch: StoredBatch) {
        guard batch.header.lastOffset >= offset else { return }
        let record = batch.placeholder(at: batch.header.lastOffset)
        next = (record, Self.size(of: record))
    }
}

extension Record {
    fileprivate static let omissionHeader: ByteString = "\(MessageEnvelope.reservedPrefix)omitted"

    /// Whether a `RecordCursor` has left out the headers of the stored record.
    var lacksHeaders: Bool { headers.count == 1 && headers[0].name == Self.omissionHeader }
}

/// Cursors between two pulls, so that each batch is read and decompressed once. The cache has two generations. It
/// drops the older one when the younger one has half of the memory, and at intervals.
struct CursorCache {
    struct Key: Hashable {
        let connection: UInt64
        let partition: PartitionKey
    }

    /// Sizes of one read from the log, in bytes.
    static let readSizes = (16 << 10)...(256 << 10)
    private static let generationTime = Duration.seconds(10)

    private let limit: Int
    private var young: [Key: RecordCursor] = [:]
    private var old: [Key: RecordCursor] = [:]
    private var youngBytes = 0
    private var nextRotation = Instant.zero

    init(limit: Int) { self.limit = limit }

    /// Size of the next read from the log, in bytes. It shrinks as cursors are added: otherwise they would evict each
    /// other, and each pull would read much more than it returns.
    var readBytes: Int {
        min(max(limit / 8 / (young.count + old.count + 1), Self.readSizes.lowerBound), Self.readSizes.upperBound)
    }

    /// Removes a cursor, and returns it if it is at `offset`.
    mutating func take(_ key: Key, at offset: Int64) -> RecordCursor? {
        let recent = young.removeValue(forKey: key)
        youngBytes -= recent?.memoryBytes ?? 0
        return (old.removeValue(forKey: key) ?? recent).flatMap { $0.offset == offset ? $0 : nil }
    }

    mutating func put(_ cursor: RecordCursor, _ key: Key) {
        _ = take(key, at: cursor.offset)
        guard !cursor.isAtEnd else { return }
        if youngBytes + cursor.memoryBytes > limit / 2 { rotate() }
        young[key] = cursor
        youngBytes += cursor.memoryBytes
    }

    mutating func tick(now: Instant) {
        guard now >= nextRotation else { return }
        nextRotation = now + Self.generationTime
        rotate()
    }

    private mutating func rotate() {
        old = young
        young = [:]
        youngBytes = 0
    }
}
