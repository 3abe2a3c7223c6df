import HoldfastBytes
import HoldfastRecords

/// Encoded records on their way from the tasks to the client's thread. They share one allocation, because memory is
/// slow to free on another thread than the one that has allocated it.
struct RecordList {
    struct Entry {
        let token: SendToken
        let partition: Int32?
        let keyHash: Int?
        let timestamp: Int64?
        /// Size of the key, value and headers in `contents`, in bytes.
        let size: Int
    }

    var contents = ByteWriter(capacity: 0)
    private(set) var entries: [Entry] = []
    /// Topics of the entries, each with its number of consecutive entries.
    private(set) var topics: [(name: String, count: Int)] = []

    mutating func append(_ record: ProducerRecord, _ token: SendToken) {
        let before = contents.count
        let headers = record.headers.map { RecordHeader(name: ByteString($0.name), value: $0.value?.bytes) }
        contents.reserve(record.size)
        contents.recordContent(key: record.key?.bytes, value: record.value?.bytes, headers: headers)
        entries.append(
            Entry(
                token: token, partition: record.partition,
                keyHash: record.key.map { Partitioner.partition(forKey: $0.bytes, count: .max) },
                timestamp: record.timestamp, size: contents.count - before))
        if topics.last?.name != record.topic { topics.append((record.topic, 0)) }
        topics[topics.count - 1].count += 1
    }
}
