import HoldfastBytes

/// Batches that an import has read from another cluster. They keep their offsets, and belong to no producer.
extension RecordBatch {
    /// Number of offsets, including gaps, at which an import ends an append. The rows of the log count offsets in 32
    /// bits, and compaction joins rows. Only an append of a single batch can cover up to twice as many.
    package static let importedSpan: Int64 = 1 << 30

    /// Removes the producer and the transaction from a committed batch, in place. Their ids have another meaning in
    /// the destination. The records stay as they are.
    package static func clearProducer(in batch: ByteSlice) {
        let fields = RecordBatchFields(batch)
        guard fields.producerId >= 0 || fields.isTransactional else { return }
        batch.patch(fields.attributes & ~transactionalBit, at: FieldPosition.attributes)
        stamp(producer: -1, epoch: -1, baseSequence: -1, in: batch)
    }

    /// Checks the imported batch at the start of `slice`, and returns its header. Compaction may have removed records.
    package static func validateImported(_ slice: ByteSlice) throws(RecordError) -> RecordBatchHeader {
        let header = try framedHeader(slice)
        try validateStored(slice)
        try validateContents(header)
        if header.hasProducer || header.isTransactional { throw .importedWithProducer }
        return header
    }
}
