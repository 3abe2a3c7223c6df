public struct ProducerSettings: Sendable {
    public var client = ClientSettings()
    public var acknowledgement = Acknowledgement.quorum
    /// Whether each record is stored once and in order despite retries (KIP-98). Needs `Acknowledgement.quorum`.
    public var isIdempotent = true
    /// Maximum size of a batch before compression, in bytes. A larger record gets a batch of its own.
    public var batchBytes = 256 << 10
    public var compression = RecordCompression.none
    /// Maximum number of records in a batch.
    public var batchRecords = Int.max
    /// Time that a batch waits for more records although it could be sent.
    public var lingerMilliseconds = 0
    /// Maximum number of batches in flight per partition. Idempotent producers use at most 5, as brokers require.
    public var maximumInFlight = 5
    /// Maximum size of all pending records, in bytes. `send` waits while the buffer is full.
    public var bufferBytes = 64 << 20
    /// A record fails if it is not delivered within this time.
    public var deliveryTimeoutMilliseconds = 120_000
    /// Whether the brokers may create a missing topic, if their setting `auto-create-topics` is on.
    public var createsTopics = true

    public init() {}

    var keepsSequences: Bool { isIdempotent && acknowledgement == .quorum }
    var inFlightLimit: Int { max(keepsSequences ? min(maximumInFlight, 5) : maximumInFlight, 1) }
}
