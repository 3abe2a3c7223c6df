import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Filter of a `MessageSearch`, and the form of its results. Both functions run on a worker thread.
package protocol SearchQuery: Sendable {
    associatedtype Message: Sendable

    var scope: SearchScope { get }
    func matches(_ candidate: SearchCandidate) -> Bool
    func message(_ match: SearchCandidate, in key: PartitionKey, _ transactions: PartitionTransactions) -> Message
}

package struct SearchScope: Sendable {
    /// Maximum number of messages; at least 1.
    package var limit: Int
    package var isNewestFirst = true
    /// Earliest timestamp, in milliseconds since 1970.
    package var begin: Int64?
    /// Latest timestamp, in milliseconds since 1970.
    package var end = Int64.max
    /// Whether few records may match, so that the search should read many at once.
    package var isSelective = true
    package var hidesAborted = false
    /// Number of bytes that the search may decode. Each partition gets an equal part, but at least one batch.
    package var budget = 16 << 20

    /// Maximum number of partitions in one search. Each needs at least one read.
    package static let maximumPartitions = 64

    package init(limit: Int) { self.limit = limit }
}

/// A record that a search looks at. Its headers are decoded only on demand, because it can have millions.
package struct SearchCandidate {
    /// The record without its headers.
    package let record: Record
    /// The record as it is stored.
    package let bytes: ByteSlice
    package let batch: RecordBatchHeader

    /// Decodes the record again; nil if its headers are malformed. See `RecordIterator.maximumHeaderBytes`.
    package func decoded(maximumHeaderBytes: Int = .max) -> Record? {
        var records = RecordIterator(header: batch, body: bytes)
        records.maximumHeaderBytes = maximumHeaderBytes
        do { return try records.next() } catch { return nil }
    }
}

package typealias SearchRange = (key: PartitionKey, offsets: Range<Int64>)

package struct SearchResult<Message> {
    package internal(set) var messages: [Message] = []
    /// For each partition, the offsets that the result does not cover, and whether a read of them has failed.
    package internal(set) var remainders: [(offsets: Range<Int64>, hasFailed: Bool)] = []
    /// Number of batches that were passed, because they cannot be decoded.
    package internal(set) var skipped = 0
    package internal(set) var decodedBytes = 0
}
