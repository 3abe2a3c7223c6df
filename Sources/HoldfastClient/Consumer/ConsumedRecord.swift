import HoldfastBytes
import HoldfastRecords

/// A record that a loop has received.
public struct ConsumedRecord: Sendable {
    package let claim: PartitionClaim
    package let record: Record

    /// Name of the record's topic.
    public var topic: String { claim.key.topic }
    /// Number of the record's partition, from 0.
    public var partition: Int32 { claim.key.partition }
    /// Position of the record in its partition.
    public var offset: Int64 { record.offset }
    /// Milliseconds since 1970; -1 if the producer has set none.
    public var timestamp: Int64 { record.timestamp }
    /// Key of the record; nil if it has none.
    public var key: Payload? { record.key.map(Payload.init(sharing:)) }
    /// Nil for a tombstone.
    public var value: Payload? { record.value.map(Payload.init(sharing:)) }
    /// Headers in the order in which they were sent. Each access makes a new array.
    public var headers: [Header] {
        record.headers.map { Header($0.name.description, $0.value.map(Payload.init(sharing:))) }
    }
}

/// Consecutive records of one partition; never empty.
public struct ConsumedBatch: RandomAccessCollection, Sendable {
    package let claim: PartitionClaim
    let records: [Record]
    /// Offset after the record that the loop got before this batch; -1 if there is none.
    let previous: Int64
    /// Offset that a commit of this batch stores.
    public let nextOffset: Int64

    /// Name of the records' topic.
    public var topic: String { claim.key.topic }
    /// Number of the records' partition, from 0.
    public var partition: Int32 { claim.key.partition }
    /// Always 0: positions in a batch are not offsets.
    public var startIndex: Int { 0 }
    /// Number of records.
    public var endIndex: Int { records.count }
    /// The record at a position from 0. Stops the program if the position is out of range.
    public subscript(position: Int) -> ConsumedRecord { ConsumedRecord(claim: claim, record: records[position]) }
}
