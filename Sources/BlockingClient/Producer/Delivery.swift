/// Condition under which a record counts as delivered.
public enum Acknowledgement: Sendable {
    /// The record was sent. The client never learns whether it was stored.
    case none
    /// The leader has the record. Holdfast waits for a majority unless the topic has `holdfast.acks.leader=allow`.
    case leader
    /// A majority of the nodes has the record on disk, or in memory if the topic has `holdfast.flush=async`.
    case quorum

    /// Kafka's value of `acks`.
    var code: Int16 {
        switch self {
        case .none: 0
        case .leader: 1
        case .quorum: -1
        }
    }
}

/// Result of sending one record.
public struct Delivery: Sendable {
    public enum Outcome: Equatable, Sendable {
        case stored(offset: Int64)
        /// The record was stored by an earlier attempt. The broker does not know its offset any more.
        case storedEarlier
        /// The record was sent with `Acknowledgement.none`.
        case unconfirmed
        /// The record is not acknowledged. `mayBeStored` is true if the outcome of an attempt is unknown.
        case failed(HoldfastError, mayBeStored: Bool)
    }

    /// Id that `HoldfastProducer.send` returned for the record.
    public let ticket: UInt64
    public let topic: String
    public let partition: Int32
    public let outcome: Outcome
}
