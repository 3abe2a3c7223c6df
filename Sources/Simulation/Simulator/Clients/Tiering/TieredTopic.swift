import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Topic of the `TieringWorkload`, with one partition. Each record's value and timestamp follow from its offset, so a
/// reader needs no history.
enum TieredTopic: String, CaseIterable {
    /// Only `retention.bytes` deletes its records.
    case sized = "old-sized"
    /// The operator deletes its records, its remote segments, and the whole topic.
    case cut = "old-cut"

    static let batchRecords: Int64 = 2
    /// The `retention.bytes` of `sized`, in batches. All batches have the same size.
    static let keptBatches: Int64 = 24

    var name: ByteString { ByteString(rawValue) }

    var configs: [ConfigEntry] {
        let bytes = self == .sized ? Self.keptBatches * Int64(Self.batch(at: 0).count) : -1
        return [
            ConfigEntry(name: "retention.ms", value: "-1"), ConfigEntry(name: "retention.bytes", value: "\(bytes)"),
        ]
    }

    func partition(in broker: Broker) -> (key: PartitionKey, state: PartitionState)? {
        guard let key = broker.topicNumber(named: name).map({ PartitionKey(topic: $0, partition: 0) }) else {
            return nil
        }
        return broker.partition(key).map { (key, $0) }
    }

    static func timestamp(at offset: Int64) -> Int64 { 1_600_000_000_000 + offset }

    static func value(at offset: Int64) -> ByteSlice {
        var writer = ByteWriter(capacity: 8)
        writer.int64(offset)
        return writer.finish()
    }

    static func batch(at first: Int64) -> ByteSlice {
        var builder = RecordBatchBuilder(producerId: -1, producerEpoch: -1, baseSequence: -1)
        for offset in first..<first + batchRecords {
            builder.append(key: nil, value: value(at: offset), timestamp: timestamp(at: offset))
        }
        return builder.finish()
    }

    /// Checks that retention has left `retention.bytes` in `sized`, in the remote segments and the log together.
    static func checkRetention(start: Int64, end: Int64) -> String? {
        let batches = (end - start) / batchRecords
        if start == 0 || batches >= keptBatches { return nil }
        return "O3: retention leaves \(batches) batches of \(sized.rawValue), but its limit has room for \(keptBatches)"
    }
}
