import HoldfastBytes
import HoldfastRecords

/// Ids in the batches that a produce request has for one partition.
package struct ProducedIDs: Sendable {
    package struct Batch: Sendable {
        package let header: RecordBatchHeader
        let bytes: ByteSlice
        /// The decompressed records.
        fileprivate let body: ByteSlice
        var ids: [RecordID] = []
        /// Positions of the records that `bytesWithoutDuplicates` lacks, ascending.
        var duplicates: [UInt32] = []
        fileprivate(set) var bytesWithoutDuplicates: ByteSlice

        /// Whether `remove` would have to compress records, which takes too long for the event loop.
        package func needsCompression(toRemove positions: [UInt32]) -> Bool {
            header.codec != CompressionCodec.none && positions != duplicates && !positions.isEmpty
                && positions.count < header.recordCount
        }

        /// Leaves out the records at the ascending `positions`, instead of those of an earlier call.
        package mutating func remove(
            _ positions: [UInt32], compress: (ByteSlice, CompressionCodec) throws -> ByteSlice = { body, _ in body }
        ) throws {
            if positions == duplicates { return }
            if positions.isEmpty || positions.count == header.recordCount {
                bytesWithoutDuplicates = positions.isEmpty ? bytes : RecordBatch.emptied(bytes)
                duplicates = positions
                return
            }
            var records = RecordIterator(header: header, body: body)
            records.maximumHeaderBytes = 0
            var kept = ByteWriter(capacity: body.count)
            var rest = positions[...]
            var latest = Int64.min
            while let record = try records.next() {
                if rest.first == UInt32(record.offset - header.baseOffset) {
                    rest.removeFirst()
                } else {
                    kept.bytes(body.slice(records.extent.lowerBound, records.extent.count))
                    latest = max(latest, record.timestamp)
                }
            }
            let codec = header.codec ?? .none
            let count = header.recordCount - Int32(positions.count)
            bytesWithoutDuplicates = RecordBatch.changing(
                bytes, body: try compress(kept.finish(), codec), codec, recordCount: count,
                maxTimestamp: min(latest, header.maxTimestamp))
            duplicates = positions
        }
    }

    package let hasher: IDHasher
    package var batches: [Batch] = []
    /// Number of records that have an id.
    package private(set) var count = 0

    package init(_ hasher: IDHasher) { self.hasher = hasher }

    /// Upper bound for the stored size of the batches, in bytes.
    package var maximumBytes: Int { batches.reduce(0) { $0 + max($1.bytes.count, $1.bytesWithoutDuplicates.count) } }

    /// Reads the ids of the next batch, which is valid. `body` has its decompressed records.
    package mutating func add(_ bytes: ByteSlice, _ header: RecordBatchHeader, body: ByteSlice) throws(RecordError) {
        var ids: [RecordID] = []
        ids.reserveCapacity(min(Int(header.recordCount), body.count / 16))
        let isForwarded = header.partitionLeaderEpoch == RecordBatch.forwardedEpoch
        let time = isForwarded ? IDTime(acknowledgedAt: header.baseOffset) : .direct
        try hasher.source.forEachID(in: body, count: header.recordCount) { [hasher] position, id in
            ids.append(RecordID(hasher.digest(id), time: time, position: position))
        }
        count += ids.count
        batches.append(Batch(header: header, bytes: bytes, body: body, ids: ids, bytesWithoutDuplicates: bytes))
    }
}
