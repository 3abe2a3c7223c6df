import HoldfastBytes
import HoldfastRecords

/// A record that a loop has received.
public struct ConsumedRecord: Sendable {
    package let claim: PartitionClaim
    package let record: Record

    public var topic: String { claim.key.topic }
    public var partition: Int32 { claim.key.partition }
    public var offset: Int64 { record.offset }
    /// Milliseconds since 1970; -1 if the producer has set none.
    public var timestamp: Int64 { record.timestamp }
    public var key: Payload? { record.key.map(Payload.init(sharing:)) }
    /// Nil for a tombstone.
    public var value: Payload? { record.value.map(Payload.init(sharing:)) }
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

    public var topic: String { claim.key.topic }
    public var partition: Int32 { claim.key.partition }
    public var startIndex: Int { 0 }
    public var endIndex: Int { records.count }
    public subscript(position: Int) -> ConsumedRecord { ConsumedRecord(claim: claim, record: records[position]) }
}
