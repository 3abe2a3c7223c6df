import HoldfastBytes

/// Operations on the bytes of record batches, message format 2. The broker checks a batch, and sets some fields of its
/// header (`RecordBatch+Rewrite.swift`). The records stay as the producer sent them.
package enum RecordBatch {
    package static let logAppendTimeBit: Int16 = 1 << 3
    package static let transactionalBit: Int16 = 1 << 4
    package static let controlBit: Int16 = 1 << 5
    /// Attribute bit that the broker sets on batches that a Kafka client writes to a queue. So a client cannot pass its
    /// batch off as the broker's own. Kafka does not use this bit, and its clients ignore it.
    package static let clientBit: Int16 = 1 << 14
    /// Size in bytes of a record without key, value and headers: seven fields with at least one byte each.
    static let minimumRecordSize = 7

    /// Checks that `slice` is exactly one batch that a client may produce. Returns its header.
    package static func validate(_ slice: ByteSlice) throws(RecordError) -> RecordBatchHeader {
        let header = try validateFirst(slice)
        if header.totalLength != slice.count { throw .trailing(slice.count - header.totalLength) }
        return header
    }

    /// Checks lengths, checksum, counts and flags of the batch at the start of `slice`, but not the records themselves.
    package static func validateFirst(_ slice: ByteSlice) throws(RecordError) -> RecordBatchHeader {
        let header = try framedHeader(slice)
        if header.recordCount < 1 || header.lastOffsetDelta != header.recordCount - 1 {
            throw .badRecordCount(header.recordCount, lastOffsetDelta: header.lastOffsetDelta)
        }
        try validateContents(header)
        let computed = checksum(of: slice, header)
        if computed != header.crc { throw .badChecksum(stored: header.crc, computed: computed) }
        return header
    }

    /// Checks the codec, the flags, the producer and the size of the records.
    static func validateContents(_ header: RecordBatchHeader) throws(RecordError) {
        guard let codec = header.codec else { throw .unknownCodec(UInt8(truncatingIfNeeded: header.attributes & 7)) }
        if header.isControl { throw .controlBatch }
        if header.hasProducer && (header.producerEpoch < 0 || header.baseSequence < 0) {
            throw .badProducer(epoch: header.producerEpoch, sequence: header.baseSequence)
        }
        let bodyBytes = header.totalLength - RecordBatchHeader.size
        if codec == .none && Int(header.recordCount) > bodyBytes / minimumRecordSize {
            throw .tooManyRecords(recordCount: header.recordCount, bodyBytes: bodyBytes)
        }
    }

    /// Checks a stored batch. Compaction may have removed some or all of its records.
    package static func validateStored(_ slice: ByteSlice) throws(RecordError) {
        let header = try framedHeader(slice)
        if header.recordCount < 0 || header.recordCount - 1 > header.lastOffsetDelta || header.lastOffsetDelta < 0 {
            throw .badRecordCount(header.recordCount, lastOffsetDelta: header.lastOffsetDelta)
        }
        let computed = checksum(of: slice, header)
        if computed != header.crc { throw .badChecksum(stored: header.crc, computed: computed) }
    }

    /// Splits a produce request's records for one partition into batches, and validates each. Throws if `field` is
    /// empty.
    package static func split(_ field: ByteSlice) throws(RecordError) -> [ByteSlice] {
        var batches: [ByteSlice] = []
        var rest = field
        repeat {
            let length = try validateFirst(rest).totalLength
            batches.append(rest.slice(0, length))
            rest = rest.dropFirst(length)
        } while !rest.isEmpty
        return batches
    }

    /// Header of the batch at the start of `slice`. Throws if the batch is incomplete or not of message format 2.
    package static func framedHeader(_ slice: ByteSlice) throws(RecordError) -> RecordBatchHeader {
        let header = try RecordBatchHeader(slice)
        if header.magic != 2 { throw .unsupportedMagic(header.magic) }
        if header.totalLength < RecordBatchHeader.size { throw .badLength(header.batchLength) }
        if header.totalLength > slice.count { throw .truncated(needed: header.totalLength, available: slice.count) }
        return header
    }

    package static func checksum(of slice: ByteSlice, _ header: RecordBatchHeader) -> UInt32 {
        let from = RecordBatchHeader.checksummedFrom
        return CRC32C.checksum(slice.slice(from, header.totalLength - from))
    }

    /// Returns the batches of `stored` for a fetch from `offset`. The first batch contains `offset`, or is the next
    /// batch after it. Together they have at most `maximumBytes`, but a larger first batch is returned alone.
    package static func window(
        of stored: ByteSlice, from offset: Int64, maximumBytes: Int
    ) throws(RecordError) -> ByteSlice {
        var start = 0
        while start < stored.count {
            let header = try framedHeader(stored.dropFirst(start))
            if header.lastOffset >= offset { break }
            start += header.totalLength
        }
        var end = start
        while end < stored.count {
            let length = try framedHeader(stored.dropFirst(end)).totalLength
            if end > start && end - start > maximumBytes - length { break }
            end += length
        }
        return stored.slice(start, end - start)
    }
}
