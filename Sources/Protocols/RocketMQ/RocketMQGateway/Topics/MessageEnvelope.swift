import HoldfastBytes
import HoldfastRecords
import HoldfastRocketMQWire

/// The parts of a message for which a record has no place. They are stored in the header `hf.rocketmq`. Kafka clients
/// can write that header, so it grants nothing.
///
/// Layout: flag (i32), birth time (i64), IPv4 address (u32), retry count (i32); in a half message also the sender
/// (u64). Then follows the byte 1 if the producer has compressed the body. Further bytes are ignored.
package struct MessageEnvelope: Equatable, Sendable {
    package static let headerName: ByteString = "hf.rocketmq"
    /// Prefix of the headers that belong to Holdfast. Clients can neither send nor see such properties.
    static let reservedPrefix: ByteString = "hf."
    private static let size = 20

    /// A number of the application.
    package var flag: Int32 = 0
    /// Time when the producer made the message, in milliseconds since 1970.
    package var bornTimestamp: Int64
    /// IPv4 address of the producer; 0 if it is unknown.
    package var bornAddress: UInt32 = 0
    /// Number of times that the consumers of a group have failed on the message; never negative.
    package var retryCount: Int32 = 0
    /// Number of the session that has sent a half message; nil for other messages.
    var sender: UInt64?
    /// Whether the producer has compressed the body. The record's value is the decompressed body.
    var wasCompressed = false

    package init(flag: Int32, bornTimestamp: Int64, bornAddress: UInt32, retryCount: Int32) {
        self.flag = flag
        self.bornTimestamp = bornTimestamp
        self.bornAddress = bornAddress
        self.retryCount = max(retryCount, 0)
    }

    /// Reads the envelope of a record in `topic`. A record without one was born at its timestamp. Only the topics of a
    /// group have retry counts, so that a producer cannot use up the retries of its message.
    package init(of record: Record, in topic: RocketMQTopic) {
        bornTimestamp = record.timestamp
        guard let bytes = record.headers.last(where: { $0.name == Self.headerName })?.value, bytes.count >= Self.size
        else { return }
        flag = bytes.int32(at: 0)
        bornTimestamp = bytes.int64(at: 4)
        bornAddress = bytes.uint32(at: 12)
        if topic.group != nil { retryCount = max(bytes.int32(at: 16), 0) }
        if bytes.count >= Self.size + 8 { sender = bytes.uint64(at: Self.size) }
        let end = sender == nil ? Self.size : Self.size + 8
        wasCompressed = bytes.count > end && bytes[end] == 1
    }

    package var header: RecordHeader {
        var writer = ByteWriter(capacity: Self.size)
        writer.int32(flag)
        writer.int64(bornTimestamp)
        writer.uint32(bornAddress)
        writer.int32(retryCount)
        if let sender { writer.uint64(sender) }
        if wasCompressed { writer.uint8(1) }
        return RecordHeader(name: Self.headerName, value: writer.finish())
    }
}
