import HoldfastBytes

extension RecordIterator {
    /// Size of key and headers up to which the headers are decoded without a look at their number, in bytes.
    package static var smallHeaderBytes: Int { 128 << 10 }
    /// Approximate maximum number of headers for `nextWithAllHeaders`. RocketMQ's longest list of properties fits.
    package static var maximumHeaders: Int { 1 << 15 }

    /// Reads a record with its headers, whatever their size; nil if they are too many, or at the end of the batch.
    package mutating func nextWithAllHeaders() throws(RecordError) -> Record? {
        let before = self
        maximumHeaderBytes = Self.smallHeaderBytes
        guard let record = try next() else { return nil }
        if headerBytes <= Self.smallHeaderBytes { return record }
        // `headerBytes` exceeds the stored size by four bytes for each header.
        let count = (headerBytes + (record.value?.count ?? 0) - extent.count) / 4
        guard count <= Self.maximumHeaders else { return nil }
        self = before
        maximumHeaderBytes = .max
        return try next()
    }
}
