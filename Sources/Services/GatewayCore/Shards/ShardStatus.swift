import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastNode
import HoldfastPorts

/// State of a shard, as one of its nodes sees it. Other shards keep it in memory only.
package struct ShardStatus: Equatable, Sendable {
    package struct Voter: Equatable, Sendable {
        package let id: NodeID
        package let works: Bool
        package let listeners: [ListenerAddress]

        package func endpoint(of listener: String) -> Endpoint? {
            listeners.first { $0.listener == listener }?.endpoint
        }
    }

    /// Maximum number of voters, and of the listeners of one voter.
    fileprivate static let maximumCount = 255

    package var shard: Int
    package var cluster: ClusterID
    package var term: UInt64
    /// Nil if the node knows no leader, or has not caught up with it.
    package var leader: NodeID?
    /// The working voters come first, in the order of `Node.workingVoters`.
    package var voters: [Voter]
    /// Numbers of all shards in the node's settings, ascending.
    package var listed: [Int]
    /// Numbers of the other shards that are reachable from the node, ascending.
    package var reachable: [Int]
    package var topicsDigest: UInt64

    package var digest: UInt64 {
        var writer = ByteWriter()
        encode(into: &writer)
        return Digest.sha256.hash(writer.finish()).uint64(at: 0)
    }
}

/// Byte layout: shard u8, cluster id, term u64, leader u32 (0 for none), `listed` and `reachable` as bit sets u16,
/// digest of the topics u64, list of voters. A voter: id u32, works u8, list of (name, host, port u16).
extension ShardStatus: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(UInt8(shard), cluster.high, cluster.low, term, leader?.rawValue ?? 0)
        for shards in [listed, reachable] { writer.uint16(shards.reduce(0) { $0 | 1 << UInt16($1) }) }
        writer.write(topicsDigest, UInt32(voters.count))
        for voter in voters {
            writer.write(voter.id.rawValue, voter.works, UInt32(voter.listeners.count))
            for one in voter.listeners { writer.write(one.listener, one.endpoint.host, one.endpoint.port) }
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        shard = Int(try reader.uint8())
        cluster = ClusterID(high: try reader.read(), low: try reader.read())
        term = try reader.read()
        let leading = try reader.uint32()
        leader = leading == 0 ? nil : NodeID(leading)
        listed = try reader.shardSet()
        reachable = try reader.shardSet()
        topicsDigest = try reader.read()
        voters = []
        for _ in 0..<(try reader.count(upTo: Self.maximumCount)) {
            let id = NodeID(try reader.uint32())
            let works: Bool = try reader.read()
            var listeners: [ListenerAddress] = []
            for _ in 0..<(try reader.count(upTo: Self.maximumCount)) {
                let name = try reader.boundedName().description
                let host = try reader.boundedName().description
                listeners.append(ListenerAddress(name, Endpoint(host: host, port: try reader.uint16())))
            }
            voters.append(Voter(id: id, works: works, listeners: listeners))
        }
    }
}

/// The facts about a topic that other shards need.
package struct ShardTopic: Equatable, Sendable {
    package let name: ByteString
    package let partitionCount: Int
    package var isFIFO = false
    var deduplicates = false
    /// Whether the topic has `holdfast.second.broker.name`.
    package var wantsSecondName = false
}

/// All topics of a shard, and the names of some queues. The internal topics of protocols are left out.
package struct ShardTopics: Sendable {
    private static let maximumCount = 400_000
    private static let maximumPartitions = 1 << 20

    /// The topics, without queues.
    package let all: [ShardTopic]
    /// Names of the lasting queues to which RocketMQ's producers can send.
    let queues: Set<ByteString>
    let digest: UInt64
    /// Byte layout: list of (name, partition count u32, three flags u8), list of the names of queues.
    fileprivate let encoded: ByteSlice
    private let positions: [ByteString: Int]

    init(_ all: [ShardTopic], queues: [ByteString] = []) {
        var writer = ByteWriter()
        writer.uint32(UInt32(all.count))
        for one in all {
            writer.write(one.name, UInt32(one.partitionCount), one.isFIFO, one.deduplicates, one.wantsSecondName)
        }
        writer.uint32(UInt32(queues.count))
        for name in queues { writer.write(name) }
        self.all = all
        self.queues = Set(queues)
        encoded = writer.finish()
        digest = Digest.sha256.hash(encoded).uint64(at: 0)
        positions = Dictionary(zip(all.map(\.name), all.indices)) { first, _ in first }
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        var all: [ShardTopic] = []
        for _ in 0..<(try reader.count(upTo: Self.maximumCount)) {
            let name = try reader.boundedName()
            let count = try reader.count(upTo: Self.maximumPartitions)
            guard count > 0 else { throw .badValue("partition count", 0) }
            all.append(
                ShardTopic(
                    name: name, partitionCount: count, isFIFO: try reader.read(), deduplicates: try reader.read(),
                    wantsSecondName: try reader.read()))
        }
        var queues: [ByteString] = []
        for _ in 0..<(try reader.count(upTo: Self.maximumCount)) { queues.append(try reader.boundedName()) }
        self.init(all, queues: queues)
    }

    package subscript(name: ByteString) -> ShardTopic? { positions[name].map { all[$0] } }
}

/// Answer to a `ShardQuery`.
package struct ShardAnswer: Sendable {
    /// Maximum size of an answer, in bytes. It has room for 200,000 topics and 250,000 queues with the longest names.
    static let maximumBytes = 96 << 20
    /// The letters "HFS1".
    private static let magic: UInt32 = 0x4846_5331

    var status: ShardStatus
    /// Log index at which the shard had these topics. It orders the answers of different nodes.
    var index: UInt64
    /// Nil if the caller has the same topics.
    var topics: ShardTopics?

    /// Byte layout: magic u32, status, index u64, flag u8, topics if the flag is set.
    var encoded: ByteSlice {
        var writer = ByteWriter()
        writer.write(Self.magic, status, index, topics != nil)
        if let topics { writer.bytes(topics.encoded) }
        return writer.finish()
    }
}

extension ShardAnswer {
    /// Decodes the bytes of another shard. Further bytes are ignored, so that a later build can add fields.
    init(decoding bytes: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let magic = try reader.uint32()
        guard magic == Self.magic else { throw .badValue("magic number", Int64(magic)) }
        status = try reader.read()
        index = try reader.read()
        topics = try reader.read() as Bool ? try ShardTopics(from: &reader) : nil
    }
}

extension ByteReader {
    fileprivate mutating func count(upTo limit: Int) throws(DecodeError) -> Int {
        let value = Int(try uint32())
        guard value <= limit else { throw .badValue("count", Int64(value)) }
        return value
    }

    fileprivate mutating func boundedName() throws(DecodeError) -> ByteString {
        ByteString(try bytes(try count(upTo: Int(UInt8.max))))
    }

    fileprivate mutating func shardSet() throws(DecodeError) -> [Int] {
        let bits = Int(try uint16())
        return ShardSettings.numbers.filter { bits >> $0 & 1 == 1 }
    }
}
