import HoldfastBytes
import HoldfastCompression
import HoldfastRecords

/// Record that is about to be appended, and has no offset yet.
package struct NewRecord: Equatable, Sendable {
    /// Maximum size of a record in a batch, without key, value and headers, in bytes.
    private static let recordFramingBytes = 36
    /// Maximum size of the two lengths of a header, in bytes.
    private static let headerFramingBytes = 10
    private static let gatewayHeaderPrefix: ByteString = "hf."
    /// Maximum size of a gateway's header that a rate quota does not count, in bytes.
    private static let maximumFreeHeaderBytes = 64

    package var key: ByteSlice?
    package var value: ByteSlice?
    /// The value as its producer has compressed it, which the record's batch may store instead.
    package var compressedValue: DeflateBlocks?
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
        headers.reduce(Self.recordFramingBytes + (key?.count ?? 0) + (value?.count ?? 0)) {
            $0 + Self.headerFramingBytes + $1.name.count + ($1.value?.count ?? 0)
        }
    }

    /// Size that a rate quota counts, in bytes: key, value and headers. The client has not sent the short header that a
    /// gateway adds at the end, so that one is free.
    var chargedSize: Int {
        let size = maximumSize - Self.recordFramingBytes - Self.headerFramingBytes * headers.count
        guard let last = headers.last, last.name.hasPrefix(Self.gatewayHeaderPrefix),
            case let own = last.name.count + (last.value?.count ?? 0),
            own <= Self.maximumFreeHeaderBytes
        else { return size }
        return size - own
    }

    /// Memory that the record needs besides `maximumSize`, in bytes. A header of 4 bytes on the wire takes far more.
    var overheadBytes: Int { 128 * (1 + headers.count) }

    /// Returns a copy that keeps no receive buffer in memory.
    func detached() -> NewRecord {
        let detach = { (bytes: ByteSlice) in bytes.count < bytes.storage.capacity / 8 * 7 ? bytes.detached() : bytes }
        return NewRecord(
            key: key.map(detach), value: value.map(detach),
            headers: headers.map { RecordHeader(name: $0.name, value: $0.value.map(detach)) }, timestamp: timestamp)
    }
}
