import HoldfastBytes
import HoldfastRecords

extension ByteSlice {
    /// Record batch with these values and no keys. The record at position n has the timestamp `timestamp` + n.
    package static func batch(
        _ values: [String], timestamp: Int64 = 1_000, producer: Int64 = -1, epoch: Int16 = -1, sequence: Int32 = -1,
        attributes: Int16 = 0
    ) -> ByteSlice {
        batch(
            keyed: values.map { (nil, $0) }, timestamp: timestamp, producer: producer, epoch: epoch,
            sequence: sequence, attributes: attributes)
    }

    /// Record batch with these keys and values. A record without a value deletes its key in a compacted topic.
    package static func batch(
        keyed records: [(key: String?, value: String?)], headers: [RecordHeader] = [], timestamp: Int64 = 1_000,
        producer: Int64 = -1, epoch: Int16 = -1, sequence: Int32 = -1, attributes: Int16 = 0
    ) -> ByteSlice {
        var builder = RecordBatchBuilder(
            producerId: producer, producerEpoch: epoch, baseSequence: sequence, attributes: attributes)
        for (position, record) in records.enumerated() {
            builder.append(
                key: record.key.map { ByteSlice(utf8: $0) }, value: record.value.map { ByteSlice(utf8: $0) },
                headers: headers, timestamp: timestamp + Int64(position))
        }
        return builder.finish()
    }

    /// Copy of this record batch in which the checksum is valid again.
    package func resealed() -> ByteSlice {
        var writer = ByteWriter(capacity: count)
        writer.bytes(self)
        writer.patch(CRC32C.checksum(dropFirst(21)), at: 17)
        return writer.finish()
    }
}

/// Record batch in which records differ in every field: keys and values that are null, empty or neither, headers,
/// and timestamps that go back.
package func sampleBatch(
    count: Int = 3, producer: Int64 = -1, epoch: Int16 = -1, sequence: Int32 = -1
) -> ByteSlice {
    var builder = RecordBatchBuilder(producerId: producer, producerEpoch: epoch, baseSequence: sequence)
    for number in 0..<count {
        builder.append(
            key: number % 3 == 0 ? nil : ByteSlice(utf8: "k\(number)"),
            value: number % 4 == 3 ? ByteSlice.empty : ByteSlice(utf8: "value \(number)"),
            headers: number % 2 == 0
                ? [] : [RecordHeader(name: "h", value: nil), RecordHeader(name: "é", value: .empty)],
            timestamp: 1_000 - Int64(number % 2) * 300)
    }
    return builder.finish()
}
