import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastNode
import HoldfastRecords

struct StoredMessage: Sendable {
    let offset: Int64
    /// Time when the leader accepted the message, in milliseconds since 1970.
    let timestamp: Int64
    /// The message's own time to live, in milliseconds.
    let lifetime: Int64?
    let priority: UInt8?
    /// Whether this is a placeholder for a Kafka record that cannot be converted. Its body is a batch with that record.
    var isUnreadable = false
    let message: QueueMessage
    /// A valid `MessageHistory`; nil if the broker has recorded none.
    var history: ByteSlice?
}

/// Result of looking for the message at an offset.
enum MessageLookUp {
    case message(StoredMessage)
    /// These offsets have no messages: they are transaction markers or aborted records, or were deleted.
    case gap(Range<Int64>)
    /// The message must be read from the log first. The queue is served again after the read.
    case pending
}

/// Decoded messages of a range of offsets in one queue.
struct MessageWindow: Sendable {
    /// Maximum number of messages in a window. A small compressed batch can have millions of records.
    private static let maximumMessages = 16_384
    /// Size of a window in bytes from which no further batch is decoded.
    private static let maximumBytes = 1 << 20
    /// Approximate memory for a message besides its record, in bytes.
    private static let overhead = 192

    private(set) var offsets: Range<Int64>
    private var messages: [StoredMessage] = []
    /// Approximate size in memory, in bytes.
    private(set) var byteCount = 0
    /// Cost of the decoding, in `Steps`.
    private(set) var steps = 0
    /// Size of the messages in the log, in bytes.
    private var storedBytes = 0
    /// Whether the window was considered for a `RankedWindow`.
    var isRanked = false
    private let maximumSteps: Int
    /// Offset for which the batches were read.
    private let wanted: Int64
    /// Message of the last decoded record. The next one usually shares its exchange and routing key.
    private var message = QueueMessage.empty

    /// Whether decoding may take too long for the event loop. This is never true for batches that the broker built.
    static func needsOtherThread(for batches: CommittedBatches) -> Bool {
        batches.all.contains {
            $0.isCompressed || $0.header.recordCount > 1 && $0.header.totalLength > 2 * PartitionIndex.mergedBytes
        }
    }

    /// Decodes the batches of a queue. Decoding stops after about `maximumSteps`, but yields at least one message.
    /// If the read begins within a batch that the broker built, up to `lookBack` earlier messages are decoded, too.
    init(_ batches: CommittedBatches, of queue: ByteString, maximumSteps: Int = .max, lookBack: Int64 = 0) {
        let first = batches.offsets.lowerBound
        offsets = batches.offsets
        wanted = first
        self.maximumSteps = maximumSteps
        if let header = batches.all.first(where: { $0.header.lastOffset >= first })?.header, !header.isFromClient {
            offsets = min(max(header.baseOffset, first - lookBack), first)..<offsets.upperBound
        }
        for batch in batches.all {
            let header = batch.header
            steps += Steps.copying(batch.bytes.count)
            if header.lastOffset < offsets.lowerBound || !batches.isVisible(batch) { continue }
            if byteCount >= Self.maximumBytes { offsets = offsets.clamped(to: 0..<header.baseOffset) }
            if header.baseOffset >= offsets.upperBound { break }
            let before = messages.count
            do {
                try decode(batch, of: queue)
            } catch {
                // The whole batch becomes one message, at the offset of the first unreadable record.
                let decoded = messages.count > before ? messages[messages.count - 1].offset + 1 : header.baseOffset
                addUnreadable(batch, at: min(max(decoded, offsets.lowerBound), header.lastOffset), of: queue)
            }
            storedBytes += batch.bytes.count * (messages.count - before) / Int(max(header.recordCount, 1))
        }
    }

    private var hasWanted: Bool { messages.last?.offset ?? -1 >= wanted }

    private mutating func decode(_ batch: StoredBatch, of queue: ByteString) throws {
        let header = batch.header
        var records = try batch.records()
        byteCount += records.body.count
        records.maximumHeaderBytes = StoredBatch.maximumHeaderBytes
        try records.skip(before: offsets.lowerBound, cost: 1, work: &steps)
        while let record = try records.next() {
            if messages.count == Self.maximumMessages || steps >= maximumSteps && hasWanted {
                offsets = offsets.clamped(to: 0..<record.offset)
                return
            }
            if records.headerBytes <= records.maximumHeaderBytes, add(record, of: queue, header.isFromClient) {
                continue
            }
            let codec = header.codec ?? .none
            let body = try Compression.compress(records.lastBytes, codec)
            let alone = RecordBatch.changing(
                batch.bytes, body: body, codec, recordCount: 1, maxTimestamp: record.timestamp)
            addUnreadable(StoredBatch(alone, header: header), at: record.offset, of: queue)
        }
    }

    private mutating func addUnreadable(_ batch: StoredBatch, at offset: Int64, of queue: ByteString) {
        guard offset >= offsets.lowerBound, messages.last?.offset != offset else { return }
        if add(batch.placeholder(at: offset), of: queue, true) { messages[messages.count - 1].isUnreadable = true }
        byteCount += batch.bytes.count
    }

    /// Sets `message` to the record's message, and returns its attributes.
    private mutating func read(_ record: Record, of queue: ByteString, _ isFromClient: Bool) -> MessageAttributes {
        if !isFromClient, let header = record.headers.first, header.name == QueueMessage.envelopeHeader,
            let envelope = header.value,
            case .success(let attributes) = Result(catching: {
                try message.replace(envelope: envelope, body: record.value ?? .empty)
            })
        {
            return attributes
        }
        let decoded = QueueMessage.read(record, of: queue, isFromClient: isFromClient)
        message = decoded.0
        return decoded.1.attributes
    }

    /// Adds a record as a message. Returns false instead if its properties are too large or its history is invalid.
    private mutating func add(_ record: Record, of queue: ByteString, _ isFromClient: Bool) -> Bool {
        let attributes = read(record, of: queue, isFromClient)
        steps += Steps.message + 4 * record.headers.count + Steps.coding(attributes, bytes: message.properties.count)
        guard message.properties.count <= QueueMessage.maximumPropertyBytes else { return false }
        var stored = StoredMessage(
            offset: record.offset, timestamp: record.timestamp, lifetime: attributes.lifetime,
            priority: attributes.priority, message: message)
        if !isFromClient, record.headers.count > 1, record.headers[1].name == QueueMessage.historyHeader {
            guard let history = record.headers[1].value,
                case .success = Result(catching: { try MessageHistory(history) })
            else { return false }
            stored.history = history
            steps += Steps.decoding(bytes: history.count) / 4
        }
        messages.append(stored)
        byteCount += Self.overhead + (isFromClient ? message.properties.count : 0)
        return true
    }

    /// The messages of `range`, and their approximate size in the log, in bytes.
    func part(_ range: Range<Int64>) -> (messages: ArraySlice<StoredMessage>, storedBytes: Int) {
        let start = messages.lowerBound { $0.offset < range.lowerBound }
        let end = messages.lowerBound { $0.offset < range.upperBound }
        return (messages[start..<end], storedBytes * (end - start) / max(messages.count, 1))
    }

    /// Finds the message at `offset`, which must be in `offsets`.
    func lookUp(_ offset: Int64) -> MessageLookUp {
        var index = Int(offset - offsets.lowerBound)
        if index >= messages.count || messages[index].offset != offset {
            index = messages.lowerBound { $0.offset < offset }
        }
        guard index < messages.count else { return .gap(offset..<offsets.upperBound) }
        return messages[index].offset == offset ? .message(messages[index]) : .gap(offset..<messages[index].offset)
    }
}
