import HoldfastBytes
import HoldfastRecords

/// Record that is about to be appended, and has no offset yet.
package struct NewRecord: Equatable, Sendable {
    package var key: ByteSlice?
    package var value: ByteSlice?
    package var headers: [RecordHeader]
    /// Time of the record, in milliseconds since 1970.
    package var timestamp: Int64

    package init(key: ByteSlice? = nil, value: ByteSlice?, headers: [RecordHeader] = [], timestamp: Int64) {
        self.key = key
        self.value = value
        self.headers = headers
        self.timestamp = timestamp
    }

    /// Upper bound of the record's size in a batch, in bytes.
    var maximumSize: Int {
        headers.reduce(36 + (key?.count ?? 0) + (value?.count ?? 0)) {
            $0 + 10 + $1.name.utf8.count + ($1.value?.count ?? 0)
        }
    }
}
