import HoldfastBytes

/// Changes the bytes of a batch in place. Only the code that has received these bytes may do that. Once the disk,
/// another node or another thread has got them, they must not change any more.
extension RecordBatch {
    /// Sets the offset and the leader epoch of the batch. The checksum does not cover them, so it stays valid.
    package static func assign(baseOffset: Int64, leaderEpoch: Int32, in batch: ByteSlice) {
        store(baseOffset, at: 0, in: batch)
        store(leaderEpoch, at: 12, in: batch)
    }

    /// Sets log-append time (KIP-32): attribute bit 3 and the maximum timestamp, which then applies to every record.
    /// `isFromClient` also sets `clientBit`.
    package static func stampAppendTime(_ milliseconds: Int64, in batch: ByteSlice, isFromClient: Bool = false) {
        store(batch.int16(at: 21) | logAppendTimeBit | (isFromClient ? clientBit : 0), at: 21, in: batch)
        store(milliseconds, at: 35, in: batch)
        updateChecksum(in: batch)
    }

    /// Clears attribute bit 3 (log-append time), which producers must not set on a topic with create time.
    package static func clearAppendTime(in batch: ByteSlice) {
        store(batch.int16(at: 21) & ~logAppendTimeBit, at: 21, in: batch)
        updateChecksum(in: batch)
    }

    /// Sets the producer of the batch, and the sequence number of its first record (KIP-98).
    package static func stamp(
        producer id: Int64, epoch: Int16, baseSequence: Int32, isTransactional: Bool = false, in batch: ByteSlice
    ) {
        store(id, at: 43, in: batch)
        store(epoch, at: 51, in: batch)
        store(baseSequence, at: 53, in: batch)
        if isTransactional { store(batch.int16(at: 21) | transactionalBit, at: 21, in: batch) }
        updateChecksum(in: batch)
    }

    private static func updateChecksum(in batch: ByteSlice) {
        store(CRC32C.checksum(batch.dropFirst(RecordBatchHeader.checksummedFrom)), at: 17, in: batch)
    }

    private static func store<Integer: FixedWidthInteger>(_ value: Integer, at position: Int, in batch: ByteSlice) {
        guard batch.count >= RecordBatchHeader.size else {
            fatalError("RecordBatch: rewriting a batch of \(batch.count) bytes")
        }
        (batch.storage.base + batch.lower + position).storeBytes(of: value.bigEndian, as: Integer.self)
    }
}
