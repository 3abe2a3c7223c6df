import HoldfastBytes

/// Functions that change the bytes of a batch in place. Only the code that has received the batch may call them, and
/// only while no disk, other node or other thread reads the bytes.
extension RecordBatch {
    /// Sets the offset and the leader epoch of the batch. The checksum does not cover them, so it stays valid.
    package static func assign(baseOffset: Int64, leaderEpoch: Int32, in batch: ByteSlice) {
        batch.patch(baseOffset, at: FieldPosition.baseOffset)
        batch.patch(leaderEpoch, at: FieldPosition.partitionLeaderEpoch)
    }

    /// Leader epoch with which a spool marks the batches that it delivers. Producers send -1, and brokers replace it.
    /// The base offset of such a batch is the time at which the spool has stored it, in milliseconds since 1970.
    package static var forwardedEpoch: Int32 { -2 }

    /// Encodes a time for the leader epoch of a batch in a spool's own log: a negative number, in steps of 32 ms. It
    /// wraps after two years. The record's timestamp cannot serve, because applications may set it.
    package static func epoch(storedAt milliseconds: Int64) -> Int32 {
        Int32(truncatingIfNeeded: milliseconds >> 5) | .min
    }

    /// Decodes `epoch(storedAt:)` as the time that is nearest to `now`; nil for a real epoch.
    package static func storedTime(inEpoch epoch: Int32, near now: Int64) -> Int64? {
        guard epoch < 0 else { return nil }
        let steps = ((epoch &- Self.epoch(storedAt: now)) << 1) >> 1
        return ((now >> 5) + Int64(steps)) << 5
    }

    package static func assign(baseOffset: Int64, in batch: ByteSlice) {
        batch.patch(baseOffset, at: FieldPosition.baseOffset)
    }

    /// Sets log-append time (KIP-32): attribute bit 3 and the maximum timestamp, which then applies to every record.
    /// `isFromClient` also sets `clientBit`.
    package static func stampAppendTime(_ milliseconds: Int64, in batch: ByteSlice, isFromClient: Bool = false) {
        let bits = logAppendTimeBit | (isFromClient ? clientBit : 0)
        batch.patch(RecordBatchFields(batch).attributes | bits, at: FieldPosition.attributes)
        batch.patch(milliseconds, at: FieldPosition.maxTimestamp)
        updateChecksum(in: batch)
    }

    /// Sets the largest timestamp of the batch's records, which some producers leave at -1.
    package static func stamp(maxTimestamp: Int64, in batch: ByteSlice) {
        batch.patch(maxTimestamp, at: FieldPosition.maxTimestamp)
        updateChecksum(in: batch)
    }

    /// Clears attribute bit 3 (log-append time), which producers must not set on a topic with create time.
    package static func clearAppendTime(in batch: ByteSlice) {
        batch.patch(RecordBatchFields(batch).attributes & ~logAppendTimeBit, at: FieldPosition.attributes)
        updateChecksum(in: batch)
    }

    /// Sets the producer of the batch, and the sequence number of its first record (KIP-98).
    package static func stamp(
        producer id: Int64, epoch: Int16, baseSequence: Int32, isTransactional: Bool = false, in batch: ByteSlice
    ) {
        batch.patch(id, at: FieldPosition.producerId)
        batch.patch(epoch, at: FieldPosition.producerEpoch)
        batch.patch(baseSequence, at: FieldPosition.baseSequence)
        if isTransactional {
            batch.patch(RecordBatchFields(batch).attributes | transactionalBit, at: FieldPosition.attributes)
        }
        updateChecksum(in: batch)
    }

    private static func updateChecksum(in batch: ByteSlice) {
        batch.patch(CRC32C.checksum(batch.dropFirst(RecordBatchHeader.checksummedFrom)), at: FieldPosition.crc)
    }

}
