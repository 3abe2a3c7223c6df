import HoldfastBytes

/// Row of a `ProduceTable`. It describes adjacent batches of one partition, or one batch of an idempotent producer.
package struct ProduceItem: Hashable, Sendable {
    /// Size of an encoded row, in bytes.
    package static let encodedSize = 55
    /// Flag: the batches have the leader's timestamp (log-append time), not their producer's timestamps.
    package static let logAppendTimeFlag: UInt8 = 1
    /// Flag: the producer is new in this partition, so the batch may have any sequence.
    package static let startsProducerFlag: UInt8 = 2
    /// Flag: the batches are part of an open transaction.
    package static let transactionalFlag: UInt8 = 4
    /// Flag: the row describes the marker that ends a transaction. A marker has no sequence.
    package static let markerFlag: UInt8 = 8
    /// Flag: the batch adds its partition to its producer's transaction, and may begin that transaction (KIP-890).
    package static let joinsTransactionFlag: UInt8 = 16
    /// Flag: the row describes one shared batch. See `ProduceTable+Sharing.swift`.
    package static let sharedFlag: UInt8 = 32
    /// Flag: the partition has never had records, and an import lets it begin at the row's base offset.
    package static let startsPartitionFlag: UInt8 = 64
    /// Flag: the row describes an empty batch, which stands for a gap in imported offsets.
    package static let gapFlag: UInt8 = 128

    package var key: PartitionKey
    package var baseOffset: Int64
    package var recordCount: UInt32
    /// Position of the first batch in the payload of the log entry, in bytes.
    package var position: UInt32
    package var length: UInt32
    package var maxTimestamp: Int64
    /// Id of an idempotent producer. If the producer is not idempotent, its id, epoch and sequence are -1.
    package var producerId: Int64
    package var producerEpoch: Int16
    package var baseSequence: Int32
    package var flags: UInt8
    /// See `RecordBatch.headerChecksum`. It lets a reader verify the batches without the rest of the entry.
    package var headerChecksum: UInt32
    /// Number of the table's rows for the same shared batch; 0 if the batches are not shared. It is not encoded.
    var shareCount: UInt16 = 0

    package var isShared: Bool { flags & Self.sharedFlag != 0 }
    package var isIdempotent: Bool { producerId >= 0 }
    package var isTransactional: Bool { flags & Self.transactionalFlag != 0 }

    func encode(into writer: inout ByteWriter) {
        writer.uint32(key.topic)
        writer.uint32(key.partition)
        writer.int64(baseOffset)
        writer.uint32(recordCount)
        writer.uint32(position)
        writer.uint32(length)
        writer.int64(maxTimestamp)
        writer.int64(producerId)
        writer.int16(producerEpoch)
        writer.int32(baseSequence)
        writer.uint8(flags)
        writer.uint32(headerChecksum)
    }

    /// Decodes the row at position `offset` in `table`, which must contain the whole row.
    init(_ table: ByteSlice, at offset: Int) throws(DecodeError) {
        key = PartitionKey(
            topic: table.uint32(at: offset), partition: table.uint32(at: offset + 4))
        baseOffset = table.int64(at: offset + 8)
        recordCount = table.uint32(at: offset + 16)
        position = table.uint32(at: offset + 20)
        length = table.uint32(at: offset + 24)
        maxTimestamp = table.int64(at: offset + 28)
        producerId = table.int64(at: offset + 36)
        producerEpoch = table.int16(at: offset + 44)
        baseSequence = table.int32(at: offset + 46)
        flags = table.uint8(at: offset + 50)
        headerChecksum = table.uint32(at: offset + 51)
        if recordCount == 0 { throw .badValue("record count", 0) }
        if baseOffset < 0 || baseOffset > Int64.max - Int64(recordCount) { throw .badValue("base offset", baseOffset) }
        if isIdempotent {
            if producerEpoch < 0 { throw .badValue("producer epoch", Int64(producerEpoch)) }
            let isMarker = flags & Self.markerFlag != 0
            if baseSequence < 0 && !isMarker { throw .badValue("base sequence", Int64(baseSequence)) }
            if recordCount > UInt32(Int32.max) { throw .badValue("record count", Int64(recordCount)) }
        }
    }

    package init(
        key: PartitionKey, baseOffset: Int64, recordCount: UInt32, position: UInt32, length: UInt32,
        maxTimestamp: Int64, producerId: Int64 = -1, producerEpoch: Int16 = -1, baseSequence: Int32 = -1,
        flags: UInt8 = 0, headerChecksum: UInt32 = 0
    ) {
        self.key = key
        self.baseOffset = baseOffset
        self.recordCount = recordCount
        self.position = position
        self.length = length
        self.maxTimestamp = maxTimestamp
        self.producerId = producerId
        self.producerEpoch = producerEpoch
        self.baseSequence = baseSequence
        self.flags = flags
        self.headerChecksum = headerChecksum
    }
}
