import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Chunks (record batches) of one partition for one transaction, with the result of their delivery.
struct DeliveryBatch {
    enum RefusalReason {
        /// The cluster refuses at least one record in the next `among` chunks after the accepted ones.
        case one(among: Int, reason: String)
        /// The cluster refuses every record of this topic.
        case all(reason: String)
        /// The cluster takes no records of this topic now, but will do so later.
        case temporary(reason: String)

        var text: String {
            switch self {
            case .one(_, let reason), .all(let reason), .temporary(let reason): reason
            }
        }
    }

    let source: SpoolPartition
    var chunks: [Chunk]
    /// Offset after everything that was read. It can exceed the end of the last chunk, because transaction markers and
    /// aborted records are skipped.
    let end: Int64
    /// True if the only chunk is a batch whose records do not decode. It is delivered or refused as a whole.
    var isIndivisible = false
    /// Number of leading chunks that the transaction contains.
    var acceptedCount = 0
    var refusal: RefusalReason?
    /// Mandatory messages in the accepted chunks that the cluster has routed to no queue.
    var returned: [Record] = []
}

/// Position up to which one partition of the spool is delivered.
struct Checkpoint {
    let topicID: TopicID
    let partition: UInt32
    /// First offset of the transaction that has delivered the records.
    var start: Int64
    /// Offset after the last delivered record.
    let end: Int64
    /// Checksum of the stored batch with the last delivered record. It detects a copy of the spool that has diverged.
    let checksum: UInt32

    /// Returns a checkpoint for each batch that has accepted chunks.
    static func list(_ batches: [DeliveryBatch]) -> [Checkpoint] {
        batches.filter { $0.acceptedCount > 0 }.map { batch in
            let source = batch.source
            let last = batch.chunks[batch.acceptedCount - 1]
            return Checkpoint(
                topicID: source.topicID, partition: source.key.partition, start: source.start,
                end: last.offsets.upperBound, checksum: last.checksum)
        }
    }

    /// Encodes a progress record as text, with one line for each checkpoint.
    static func encode(_ checkpoints: [Checkpoint]) -> ByteSlice {
        let lines = checkpoints.map {
            "\($0.topicID.high) \($0.topicID.low) \($0.partition) \($0.start) \($0.end) \($0.checksum)\n"
        }
        return ByteSlice(utf8: lines.joined())
    }

    /// Parses a progress record. Returns nil if the text is malformed.
    static func decode(_ progress: ByteSlice) -> [Checkpoint]? {
        var checkpoints: [Checkpoint] = []
        for line in progress.text.split(separator: "\n") {
            let words = line.split(separator: " ")
            guard words.count == 6, let high = UInt64(words[0]), let low = UInt64(words[1]),
                let partition = UInt32(words[2]), let start = Int64(words[3]), let end = Int64(words[4]),
                let checksum = UInt32(words[5])
            else { return nil }
            let id = TopicID(high: high, low: low)
            checkpoints.append(
                Checkpoint(topicID: id, partition: partition, start: start, end: end, checksum: checksum))
        }
        return checkpoints
    }
}

/// A checkpoint whose records the spool still has, and their partition.
typealias KeptCheckpoint = (source: SpoolPartition, checkpoint: Checkpoint)

/// The last transaction that a route has committed, as the cluster has stored it.
struct Progress {
    /// Text of the progress record (`Checkpoint.encode`); empty if there was no transaction.
    var checkpoints = ByteSlice.empty
    /// For each AMQP message of the transaction, whether it was unroutable. Empty if the cluster has not stored these
    /// flags; nil for Kafka records.
    var isUnrouted: [Bool]?
}

/// Session with the cluster, in one protocol. Every call blocks. After an error, only `open` may be called.
protocol Sender: AnyObject {
    /// Size in bytes at which a transaction is full. The forwarder reads no more for one cycle.
    var transactionBytes: Int { get }
    /// Whether the last commit for a partition may be on fewer nodes than `min.insync.replicas` requires. The spool
    /// keeps the delivered records meanwhile.
    func lacksCopies(of key: PartitionKey) -> Bool
    /// Name of a topic with kept records whose copies the spool has no permission to check; nil if there is none.
    var uncheckableTopic: ByteString? { get }
    /// Reason why the records of a topic must wait, as of the last `prepare`; nil if they may be sent.
    func reasonToWait(for topic: ByteString) -> String?
    /// Connects, and fences all earlier sessions with this name, so that their transactions can no longer commit.
    /// Returns the progress record of the last committed transaction.
    func open(as name: String) throws -> Progress
    /// Takes the checkpoints of that progress record whose records the spool still has. Called after `open`.
    func resume(keeping undeleted: [KeptCheckpoint])
    /// Does periodic work, such as checking the connection. Called before each cycle, and every 250 ms when idle.
    func prepare(for work: Work) throws
    /// Commits one transaction with some chunks of the batches and with their progress record. Stores the result in
    /// each batch. If this throws, the transaction may or may not be committed.
    func send(_ batches: inout [DeliveryBatch]) throws
}
