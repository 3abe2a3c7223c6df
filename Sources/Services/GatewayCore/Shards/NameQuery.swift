import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastPorts
import HoldfastQueues

/// Asks the leader of another shard how it uses some names of topics. Any node of that shard passes it on.
package struct NameQuery: Equatable, Sendable {
    /// Path of the request on the admin port.
    package static let path: ByteString = "/shard/names"
    /// Maximum size of the names with their separators, in bytes. The head of a request may have 8 KiB.
    static let maximumBytes = 6_000

    /// Legal names of topics. They need no escaping in a URL.
    let names: [ByteString]

    init(_ names: [ByteString]) { self.names = names }

    /// Reads the parameters of `target`.
    package init(parameters: (ByteString) -> ByteString?) { names = parameters("names")?.split(separator: ",") ?? [] }

    /// Path and query of the HTTP request.
    var target: String { "\(Self.path)?names=" + names.map(\.description).joined(separator: ",") }
}

extension NameQuery: LeaderCall {
    package typealias Response = NameAnswer
    package static let id: CallID = 111

    package func encode(into writer: inout ByteWriter) { writer.write(names) }
    package init(from reader: inout ByteReader) throws(DecodeError) { names = try reader.read() }
}

/// Use of one name in one shard.
enum NameUse: Equatable, Sendable {
    case free
    case queue
    case topic(isFIFO: Bool, deduplicates: Bool)
    /// The leader may be about to create or change a topic with this name.
    case reserved

    init(_ topic: ShardTopic) { self = .topic(isFIFO: topic.isFIFO, deduplicates: topic.deduplicates) }

    var isTopic: Bool { if case .topic = self { true } else { false } }

    /// The topic's setting that needs a topic in one shard; nil if it has none.
    var singleShardSetting: ByteString? {
        guard case .topic(let isFIFO, let deduplicates) = self else { return nil }
        if isFIFO { return "\(SubscriptionSettings.messageTypeName)=fifo" }
        return deduplicates ? DedupSettings.windowName : nil
    }
}

/// Byte layout: tag u8, and for a topic two flags u8.
extension NameUse: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable { case free, queue, topic, reserved }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .free: writer.write(Tag.free)
        case .queue: writer.write(Tag.queue)
        case .topic(let isFIFO, let deduplicates): writer.write(Tag.topic, isFIFO, deduplicates)
        case .reserved: writer.write(Tag.reserved)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.read() as Tag {
        case .free: self = .free
        case .queue: self = .queue
        case .topic: self = .topic(isFIFO: try reader.read(), deduplicates: try reader.read())
        case .reserved: self = .reserved
        }
    }
}

/// Answer to a `NameQuery`. It covers all that the shard had reserved or proposed when its leader got the query.
package struct NameAnswer: Equatable, Sendable {
    /// Maximum size of an answer, in bytes.
    static let maximumBytes = 64 << 10
    /// The letters "HFN1".
    private static let magic: UInt32 = 0x4846_4E31

    let shard: Int
    let cluster: ClusterID
    /// One for each name of the query, in the same order.
    let uses: [NameUse]

    /// Returns the uses in another shard's bytes. Throws unless they answer `count` names for the shard of `status`.
    static func uses(in bytes: ByteSlice, count: Int, of status: ShardStatus?) throws(ShardCallError) -> [NameUse] {
        var reader = ByteReader(bytes)
        let answer: NameAnswer
        do { answer = try reader.read() } catch { throw .refused("its answer is not a list of names (\(error))") }
        guard answer.shard == status?.shard, answer.cluster == status?.cluster else {
            throw .refused("it is shard \(answer.shard) of cluster \(answer.cluster)")
        }
        guard answer.uses.count == count else { throw .refused("it answers \(answer.uses.count) of \(count) names") }
        return answer.uses
    }
}

/// Byte layout: magic u32, shard u8, cluster id, list of uses.
extension NameAnswer: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(Self.magic, UInt8(shard), cluster.high, cluster.low, uses)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let magic = try reader.uint32()
        guard magic == Self.magic else { throw .badValue("magic number", Int64(magic)) }
        shard = Int(try reader.uint8())
        cluster = ClusterID(high: try reader.read(), low: try reader.read())
        uses = try reader.read()
    }
}
