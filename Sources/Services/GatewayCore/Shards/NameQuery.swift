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

    /// Shard and ticket of the round that asks.
    let shard: Int
    let ticket: UInt64
    /// Legal names of topics. They need no escaping in a URL.
    let names: [ByteString]

    /// Path and query of the HTTP request.
    var target: String {
        "\(Self.path)?shard=\(shard)&ticket=\(ticket)&names=" + names.map(\.description).joined(separator: ",")
    }
}

extension NameQuery: LeaderCall {
    package typealias Response = NameAnswer
    package static let id: CallID = 111
    package static let level = ClusterLevel.first

    /// Reads the parameters of `target`. Nil if a number is missing or malformed.
    package init?(parameters: (ByteString) -> ByteString?) {
        guard let shard = parameters("shard").flatMap({ UInt8($0) }),
            let ticket = parameters("ticket").flatMap({ UInt64($0) })
        else { return nil }
        self.init(shard: Int(shard), ticket: ticket, names: parameters("names")?.split(separator: ",") ?? [])
    }

    package func encode(into writer: inout ByteWriter) { writer.write(UInt8(shard), ticket, names) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        shard = Int(try reader.uint8())
        ticket = try reader.read()
        names = try reader.read()
    }
}

/// Use of one name in one shard.
enum NameUse: Equatable, Sendable {
    case free
    case queue
    /// `hasUntrustedSettings`: the topic has settings of its own, and its creator has no permission to alter it. Only a
    /// `NameAnswer` reports that.
    case topic(isFIFO: Bool, deduplicates: Bool, hasUntrustedSettings: Bool = false)

    init(_ topic: ShardTopic) { self = .topic(isFIFO: topic.isFIFO, deduplicates: topic.deduplicates) }

    var isTopic: Bool { if case .topic = self { true } else { false } }
    var hasUntrustedSettings: Bool { if case .topic(_, _, true) = self { true } else { false } }

    /// The topic's setting that needs a topic in one shard; nil if it has none.
    var singleShardSetting: ByteString? {
        guard case .topic(let isFIFO, let deduplicates, _) = self else { return nil }
        if isFIFO { return "\(SubscriptionSettings.messageTypeName)=fifo" }
        return deduplicates ? DedupSettings.windowName : nil
    }
}

/// Byte layout: tag u8, and for a topic three flags u8.
extension NameUse: BinaryCodable {
    private enum Tag: UInt8, BinaryCodable { case free, queue, topic }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .free: writer.write(Tag.free)
        case .queue: writer.write(Tag.queue)
        case .topic(let isFIFO, let deduplicates, let hasUntrustedSettings):
            writer.write(Tag.topic, isFIFO, deduplicates, hasUntrustedSettings)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.read() as Tag {
        case .free: self = .free
        case .queue: self = .queue
        case .topic:
            self = .topic(
                isFIFO: try reader.read(), deduplicates: try reader.read(), hasUntrustedSettings: try reader.read())
        }
    }
}

/// State of one topic name in a shard: its use, and any reservation.
struct NameState: Equatable, Sendable {
    let use: NameUse
    /// The ticket with which the leader has reserved the name; nil if it has not reserved it.
    let ticket: UInt64?
}

/// Byte layout: use, optional ticket u64.
extension NameState: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(use, ticket) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        use = try reader.read()
        ticket = try reader.read()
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
    let states: [NameState]

    /// Returns the states in another shard's bytes. Throws unless they answer `count` names for the shard of `status`.
    static func states(in bytes: ByteSlice, count: Int, of status: ShardStatus?) throws(ShardCallError) -> [NameState] {
        var reader = ByteReader(bytes)
        let answer: NameAnswer
        do { answer = try reader.read() } catch { throw .refused("its response is not a list of names (\(error))") }
        guard answer.shard == status?.shard, answer.cluster == status?.cluster else {
            throw .refused("it is shard \(answer.shard) of cluster \(answer.cluster)")
        }
        let states = answer.states
        guard states.count == count else { throw .refused("it returned \(states.count) of \(count) names") }
        return states
    }
}

/// Byte layout: magic u32, shard u8, cluster id, list of states.
extension NameAnswer: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(Self.magic, UInt8(shard), cluster.high, cluster.low, states)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let magic = try reader.uint32()
        guard magic == Self.magic else { throw .badValue("magic number", Int64(magic)) }
        shard = Int(try reader.uint8())
        cluster = ClusterID(high: try reader.read(), low: try reader.read())
        states = try reader.read()
    }
}
