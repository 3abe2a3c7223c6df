/// Condition under which a record counts as delivered.
public struct Acknowledgement: Hashable, Sendable {
    /// Kafka's value of `acks`.
    let code: Int16

    /// The record was sent. The client never learns whether it was stored.
    public static let none = Self(code: 0)
    /// The leader has the record. Holdfast waits for a majority unless the topic has `holdfast.acks.leader=allow`.
    public static let leader = Self(code: 1)
    /// A majority of the nodes has the record on disk, or in memory if the topic has `holdfast.flush=async`.
    public static let quorum = Self(code: -1)
}

/// Durability, batching and memory limits of a producer.
public struct ProducerSettings: Sendable {
    /// Condition under which a record counts as delivered.
    public var acks: Acknowledgement
    /// Whether each record is stored once despite retries (KIP-98). Needs `Acknowledgement.quorum`.
    public var isIdempotent = true
    /// Codec for each batch.
    public var compression: RecordCompression
    /// Maximum size of a batch before compression, in bytes. A larger record gets a batch of its own.
    public var batchBytes = 512 << 10
    /// Maximum number of records in a batch.
    public var batchRecords = Int.max
    /// Time that a batch waits for more records although it could be sent.
    public var linger = Duration.zero
    /// Maximum number of batches in flight per partition. Nil takes the most that keeps the order after a retry: 5 for
    /// an idempotent producer, and otherwise 1. An idempotent producer never uses more than 5.
    public var maximumInFlight: Int?
    /// Maximum size of all pending records, in bytes. Callers wait in order while the buffer is full.
    public var bufferBytes = 16 << 20
    /// Time after which a buffered record fails. If its request is in flight at that time, the producer first waits for
    /// that request to end. The wait for buffer space has the same limit.
    public var deliveryTimeout = Duration.seconds(120)
    /// Whether the brokers may create a missing topic, if their setting `auto-create-topics` is on.
    public var createsTopics = true
    /// Whether records pass through `ClientSettings.interceptor`. False for the producers of `Queue.send`, which calls
    /// the interceptor itself.
    var isIntercepted = true

    /// Makes settings with the default limits.
    public init(acks: Acknowledgement = .quorum, compression: RecordCompression = .none) {
        self.acks = acks
        self.compression = compression
    }

    var keepsSequences: Bool { isIdempotent && acks == .quorum }
    var inFlightLimit: Int { max(keepsSequences ? min(maximumInFlight ?? 5, 5) : maximumInFlight ?? 1, 1) }
}
