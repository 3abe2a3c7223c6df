/// A record to send.
public struct ProducerRecord: Sendable {
    /// Name of the topic.
    public var topic: String
    /// Nil chooses by the hash of the key, like Kafka's Java client. Without a key, batches go to all partitions.
    public var partition: Int32?
    /// Key of the record; nil for none. Records with the same key go to the same partition, unless `partition` is set.
    public var key: Payload?
    /// Nil makes a tombstone, which deletes the key in a compacted topic.
    public var value: Payload?
    /// Headers, which consumers get in this order.
    public var headers: [Header]
    /// Milliseconds since 1970; nil takes the current time.
    public var timestamp: Int64?

    /// Makes a record. `timestamp` is in milliseconds since 1970.
    public init(
        topic: String, partition: Int32? = nil, key: Payload? = nil, value: Payload?, headers: [Header] = [],
        timestamp: Int64? = nil
    ) {
        self.topic = topic
        self.partition = partition
        self.key = key
        self.value = value
        self.headers = headers
        self.timestamp = timestamp
    }

    /// Upper bound of the size in a batch: a record has at most 31 bytes of overhead, plus 10 for each header.
    var size: Int {
        var size = 31 + (key?.count ?? 0) + (value?.count ?? 0)
        for header in headers { size += 10 + header.name.utf8.count + (header.value?.count ?? 0) }
        return size
    }
}

/// Place of a delivered record.
public struct RecordPosition: Hashable, Sendable {
    /// Number of the partition, from 0.
    public let partition: Int32
    /// Offset of the record. It is -1 with `Acknowledgement.none`, and for a duplicate whose offset the broker lacks.
    public let offset: Int64
}

/// Identity of one record from its acceptance to its outcome.
package struct SendToken: Sendable {
    /// Position in the order of sending.
    package let number: Int
    /// Bytes that the record takes of the buffer.
    let cost: Int

    package init(number: Int, cost: Int = 0) {
        self.number = number
        self.cost = cost
    }
}

/// Outcome of the records of one batch.
package struct BatchOutcome: Sendable {
    let first: Result<RecordPosition, HoldfastError>

    init(_ first: Result<RecordPosition, HoldfastError>) { self.first = first }

    package subscript(index: Int) -> Result<RecordPosition, HoldfastError> {
        first.map { RecordPosition(partition: $0.partition, offset: $0.offset < 0 ? -1 : $0.offset &+ Int64(index)) }
    }
}
