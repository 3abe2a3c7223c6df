import HoldfastBytes

/// Builds one uncompressed batch.
package struct RecordBatchBuilder {
    package private(set) var recordCount = 0
    private var writer: ByteWriter
    private var baseTimestamp: Int64 = -1
    private var maxTimestamp: Int64 = -1
    private let producerId: Int64
    private let producerEpoch: Int16
    private let baseSequence: Int32
    private let attributes: Int16

    package init(
        producerId: Int64 = -1, producerEpoch: Int16 = -1, baseSequence: Int32 = -1, capacity: Int = 1024,
        attributes: Int16 = 0
    ) {
        self.producerId = producerId
        self.producerEpoch = producerEpoch
        self.baseSequence = baseSequence
        self.attributes = attributes
        writer = ByteWriter(capacity: capacity)
        writer.zeros(RecordBatchHeader.size)
    }

    /// Size of the batch so far in bytes, header included.
    package var byteCount: Int { writer.count }

    /// Adds a record. `timestamp` is in milliseconds since 1970.
    package mutating func append(
        key: ByteSlice?, value: ByteSlice?, headers: [RecordHeader] = [], timestamp: Int64
    ) {
        if recordCount == 0 { baseTimestamp = timestamp }
        maxTimestamp = recordCount == 0 ? timestamp : max(maxTimestamp, timestamp)
        let timestampDelta = timestamp &- baseTimestamp
        let offsetDelta = Int64(recordCount)
        var size = 1 + varintSize(timestampDelta) + varintSize(offsetDelta) + fieldSize(key) + fieldSize(value)
        size += varintSize(Int64(headers.count))
        for header in headers {
            let nameSize = header.name.utf8.count
            size += varintSize(Int64(nameSize)) + nameSize + fieldSize(header.value)
        }
        writer.varint(Int64(size))
        writer.int8(0)
        writer.varint(timestampDelta)
        writer.varint(offsetDelta)
        write(key)
        write(value)
        writer.varint(Int64(headers.count))
        for header in headers {
            writer.varint(Int64(header.name.utf8.count))
            writer.text(header.name)
            write(header.value)
        }
        recordCount += 1
    }

    /// Returns the batch with base offset 0 and leader epoch -1, as producers send it. It needs at least one record.
    package mutating func finish() -> ByteSlice {
        guard recordCount > 0 && recordCount <= Int(Int32.max) else {
            fatalError("RecordBatchBuilder: \(recordCount) records")
        }
        guard writer.count <= Int(Int32.max) else { fatalError("RecordBatchBuilder: \(writer.count) bytes") }
        writer.patch(Int32(writer.count - RecordBatchHeader.lengthOverhead), at: FieldPosition.batchLength)
        writer.patch(Int32(-1), at: FieldPosition.partitionLeaderEpoch)
        writer.patch(Int8(2), at: FieldPosition.magic)
        writer.patch(attributes, at: FieldPosition.attributes)
        writer.patch(Int32(recordCount - 1), at: FieldPosition.lastOffsetDelta)
        writer.patch(baseTimestamp, at: FieldPosition.baseTimestamp)
        writer.patch(maxTimestamp, at: FieldPosition.maxTimestamp)
        writer.patch(producerId, at: FieldPosition.producerId)
        writer.patch(producerEpoch, at: FieldPosition.producerEpoch)
        writer.patch(baseSequence, at: FieldPosition.baseSequence)
        writer.patch(Int32(recordCount), at: FieldPosition.recordCount)
        let from = RecordBatchHeader.checksummedFrom
        let sum = writer.withWrittenBytes { CRC32C.checksum(UnsafeRawBufferPointer(rebasing: $0[from...])) }
        writer.patch(sum, at: FieldPosition.crc)
        return writer.finish()
    }

    private mutating func write(_ field: ByteSlice?) {
        guard let field else { return writer.varint(-1) }
        writer.varint(Int64(field.count))
        writer.bytes(field)
    }

    private func fieldSize(_ field: ByteSlice?) -> Int {
        guard let field else { return 1 }
        return varintSize(Int64(field.count)) + field.count
    }

    /// Size in bytes of `value` as a zigzag base-128 integer, with seven bits per byte.
    private func varintSize(_ value: Int64) -> Int {
        let zigzag = UInt64(bitPattern: (value << 1) ^ (value >> 63))
        return max((70 - zigzag.leadingZeroBitCount) / 7, 1)
    }
}
