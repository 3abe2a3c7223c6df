import HoldfastBytes
import HoldfastRecords

/// Name of a queue or an exchange in its virtual host. Both parts have at most 255 bytes.
package struct QueueName: Hashable, Comparable, Sendable {
    /// Length of the longest `topicName`.
    package static let maximumTopicLength = 2 * 3 * 255 + 1
    private static let defaultHost: ByteString = "/"

    package let host: ByteString
    package let name: ByteString

    package init(host: ByteString, name: ByteString) {
        self.host = host
        self.name = name
    }

    /// Name of the queue's topic, for Kafka clients and access rules. Bytes that are illegal in topic names become
    /// `%XX`. A virtual host other than "/" comes first, followed by '/'.
    package var topicName: String {
        let own = Self.escaped(name)
        let whole = host == Self.defaultHost ? own : Self.escaped(host) + [UInt8(ascii: "/")] + own
        return String(decoding: whole, as: UTF8.self)
    }

    /// Whether a spool keeps its messages or its progress in this queue.
    package var belongsToSpool: Bool { name.bytes.starts(with: "holdfast.spool.".utf8) }

    /// Returns `name` in the same virtual host as this name.
    package func sibling(_ name: ByteString) -> QueueName { QueueName(host: host, name: name) }

    private static let digits = Array("0123456789ABCDEF".utf8)

    private static func escaped(_ text: ByteString) -> [UInt8] {
        if text.bytes.allSatisfy(TopicName.isLegal) { return text.bytes }
        return text.bytes.flatMap {
            TopicName.isLegal($0) ? [$0] : [UInt8(ascii: "%"), digits[Int($0 >> 4)], digits[Int($0 & 15)]]
        }
    }

    package static func < (left: Self, right: Self) -> Bool {
        let order = left.host.compare(right.host)
        return order == 0 ? left.name < right.name : order < 0
    }
}

extension QueueName: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(host, name) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        host = try reader.read()
        name = try reader.read()
    }
}

/// Names and routing keys are stored with a length of one byte.
extension ByteString: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.uint8(UInt8(count))
        writer.bytes(bytes)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(try reader.bytes(Int(try reader.uint8())))
    }
}

extension FieldTable: BinaryCodable {}
