import HoldfastBytes
import HoldfastRecords

/// Name of a queue or an exchange in its virtual host. Both parts have at most 255 bytes.
package struct QueueName: Hashable, Comparable, Sendable {
    /// Length of the longest `topicName`.
    package static let maximumTopicLength = 2 * 3 * NameKind.queue.maximumBytes + 1
    private static let defaultHost: ByteString = "/"

    package let host: ByteString
    package let name: ByteString

    package init(host: ByteString, name: ByteString) {
        self.host = host
        self.name = name
    }

    /// Name of the queue's topic, for Kafka clients and access rules. Bytes that are illegal in topic names become
    /// `%XX`. A virtual host other than "/" comes first, followed by '/'.
    package var topicName: ByteString {
        host == Self.defaultHost ? Self.escaped(name) : "\(Self.escaped(host))/\(Self.escaped(name))"
    }

    /// Whether a forwarder keeps its messages or its progress in this queue.
    package var belongsToForwarder: Bool { name.hasPrefix(TopicName.forwarderPrefix) }

    /// Returns `name` in the same virtual host as this name.
    package func sibling(_ name: ByteString) -> QueueName { QueueName(host: host, name: name) }

    static let digits = Array("0123456789ABCDEF".utf8)

    private static func escaped(_ text: ByteString) -> ByteString {
        if text.withUnsafeBytes({ $0.allSatisfy(TopicName.isLegal) }) { return text }
        let bytes: [UInt8] = text.bytes.flatMap {
            TopicName.isLegal($0) ? [$0] : [UInt8(ascii: "%"), digits[Int($0 >> 4)], digits[Int($0 & 15)]]
        }
        return ByteString(bytes)
    }

    package static func < (left: Self, right: Self) -> Bool {
        let order = left.host.compare(right.host)
        return order == 0 ? left.name < right.name : order < 0
    }
}

extension QueueName: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(ShortName(host), ShortName(name)) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        host = try reader.shortString()
        name = try reader.shortString()
    }
}

/// An AMQP name or routing key in commands and snapshots. Its length has one byte; `ByteReader.shortString` reads it.
package struct ShortName: BinaryCodable {
    package let name: ByteString

    package init(_ name: ByteString) { self.name = name }
    package init(from reader: inout ByteReader) throws(DecodeError) { name = try reader.shortString() }

    package func encode(into writer: inout ByteWriter) {
        writer.uint8(UInt8(name.count))
        writer.text(name)
    }
}

extension ByteReader {
    /// Reads a list of `ShortName`.
    package mutating func shortStrings() throws(DecodeError) -> [ByteString] { try (read() as [ShortName]).map(\.name) }
}

extension FieldTable: BinaryCodable {}

extension QueueName {
    /// Prefix of the names that the broker generates for a client. Nobody types such a name.
    package static let generatedPrefix: ByteString = "amq.gen-"

    /// A hash of an exchange's name and a routing key. It is the same in every process.
    package func digest(withKey key: ByteString) -> UInt64 {
        var writer = ByteWriter(capacity: 128)
        writer.write(self, key)
        var digest = StateDigest()
        digest.add(writer.finish())
        return digest.value
    }
}

extension QueueName {
    /// Whether the name has 32 hexadecimal digits in a row, apart from hyphens.
    var containsUUID: Bool {
        var digits = 0
        for byte in name where byte != UInt8(ascii: "-") {
            digits = Character(Unicode.Scalar(byte)).isHexDigit ? digits + 1 : 0
            if digits == 32 { return true }
        }
        return false
    }

    /// Whether the broker or a client has made the name up.
    package var isGenerated: Bool { name.hasPrefix(Self.generatedPrefix) || containsUUID }
}
