import Broker
import Bytes
import Compression
import Records

struct StoredMessage: Sendable {
    let offset: Int64
    /// Time when the leader took the message, in milliseconds since 1970.
    let timestamp: Int64
    /// Value of the property `expiration`, in milliseconds.
    let lifetime: Int64?
    let priority: UInt8
    let message: QueueMessage
}

/// Result of looking for the message at an offset.
enum MessageLookUp {
    case message(StoredMessage)
    /// These offsets have no messages: they belong to transaction markers or aborted records, or were deleted.
    case gap(Range<Int64>)
    /// The message must be read first. The queue is looked at again after that.
    case pending
}

/// Decoded messages of a range of offsets in one queue.
struct MessageWindow: Sendable {
    /// Decoding ends after this many messages or bytes, because a small compressed batch can have millions of records.
    private static let maximumMessages = 16_384
    private static let maximumBytes = 1 << 20
    /// Approximate memory for a message besides its record, in bytes.
    private static let overhead = 160

    private(set) var offsets: Range<Int64>
    private var messages: [StoredMessage] = []
    /// Approximate size in memory, in bytes.
    private(set) var byteCount = 0

    /// Stored batches of a queue, and what is needed to decode them on any thread.
    struct Source: Sendable {
        let queue: ByteString
        /// Offsets to decode. The first batch may begin earlier.
        let offsets: Range<Int64>
        let batches: [(bytes: ByteSlice, header: RecordBatchHeader)]
        let aborted: [PartitionTransactions.Aborted]

        var isCompressed: Bool { batches.contains { $0.header.codec != CompressionCodec.none } }

        fileprivate func isAborted(_ header: RecordBatchHeader) -> Bool {
            header.isTransactional && aborted.contains {
                $0.producer == header.producerId && ($0.firstOffset...$0.lastOffset).contains(header.baseOffset)
            }
        }
    }

    init(_ source: Source) {
        offsets = source.offsets
        for (bytes, header) in source.batches {
            if header.lastOffset < offsets.lowerBound || header.isControl || source.isAborted(header) { continue }
            if byteCount >= Self.maximumBytes { offsets = offsets.clamped(to: 0..<header.baseOffset) }
            if header.baseOffset >= offsets.upperBound { break }
            let before = messages.count
            do {
                try decode(bytes, header, of: source.queue)
            } catch {
                let decoded = messages.count > before ? messages[messages.count - 1].offset + 1 : header.baseOffset
                addUnreadable(bytes, header, at: min(decoded, header.lastOffset), of: source.queue)
            }
        }
    }

    private mutating func decode(_ batch: ByteSlice, _ header: RecordBatchHeader, of queue: ByteString) throws {
        let body = try Compression.records(of: batch, header)
        byteCount += body.count
        var records = RecordIterator(header: header, body: body)
        while let record = try records.next() {
            if record.offset < offsets.lowerBound { continue }
            if messages.count == Self.maximumMessages { return offsets = offsets.clamped(to: 0..<record.offset) }
            add(record, of: queue)
        }
    }

    /// A Kafka producer can store a batch whose records do not decode. To skip it would lose data, and to wait for it
    /// would block the queue. So the whole batch becomes one message, at the offset of the first unreadable record.
    private mutating func addUnreadable(
        _ batch: ByteSlice, _ header: RecordBatchHeader, at offset: Int64, of queue: ByteString
    ) {
        guard offset >= offsets.lowerBound, messages.last?.offset != offset else { return }
        let mark = RecordHeader(name: "x-unreadable-batch", value: ByteSlice(utf8: "true"))
        add(Record(offset: offset, timestamp: header.maxTimestamp, key: nil, value: batch, headers: [mark]), of: queue)
        byteCount += batch.count
    }

    private mutating func add(_ record: Record, of queue: ByteString) {
        let (message, properties) = QueueMessage.read(record, of: queue)
        messages.append(
            StoredMessage(
                offset: record.offset, timestamp: record.timestamp, lifetime: properties.lifetime,
                priority: properties.priority ?? 0, message: message))
        byteCount += Self.overhead
    }

    /// `offset` must be one of `offsets`.
    func lookUp(_ offset: Int64) -> MessageLookUp {
        var place = Int(offset - offsets.lowerBound)
        if place >= messages.count || messages[place].offset != offset {
            place = messages.lowerBound { $0.offset < offset }
        }
        guard place < messages.count else { return .gap(offset..<offsets.upperBound) }
        return messages[place].offset == offset ? .message(messages[place]) : .gap(offset..<messages[place].offset)
    }
}
