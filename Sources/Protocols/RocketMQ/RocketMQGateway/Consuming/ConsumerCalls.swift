import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastRocketMQWire

/// A client's connection, as its node reports it to the leader.
package struct ClientDescription: Equatable, Sendable {
    package let host: ByteString
    package let language: Language
    /// The client's version, in RocketMQ's numbering.
    package let version: Int32
    /// The client's id and groups. The versions of the subscriptions are 0, because each rebalance changes them.
    package let heartbeat: Heartbeat
}

extension ClientDescription: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(host, language.rawValue, version, heartbeat.body)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        host = try reader.read()
        language = Language(rawValue: try reader.read()) ?? .other
        version = try reader.read()
        let body: ByteSlice = try reader.read()
        do { heartbeat = try Heartbeat(body: body) } catch { throw .badValue("heartbeat", Int64(body.count)) }
    }
}

/// Call with the connections of a node that have changed.
struct ReportClientsCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 120
    static let level = ClusterLevel.first

    /// Whether this call begins a full report, which has all connections of the node.
    var isFirst: Bool
    /// Whether the node has nothing more to report.
    var isLast = false
    /// Connections by their numbers on the node. `client` is nil if the connection has left all groups.
    var changes: [(number: UInt64, client: ClientDescription?)] = []
    /// Connections that have sent a heartbeat, and have pulled since the one before.
    var active: [UInt64] = []
}

extension ReportClientsCall {
    func encode(into writer: inout ByteWriter) {
        writer.write(isFirst, isLast, UInt32(changes.count))
        for change in changes { writer.write(change.number, change.client) }
        writer.write(active)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(isFirst: try reader.read(), isLast: try reader.read())
        for _ in 0..<(try reader.uint32()) { changes.append((try reader.read(), try reader.read())) }
        active = try reader.read()
    }
}

/// Call for the ids of a group's members, in ascending order.
struct ListMembersCall: ClientCall {
    typealias Response = [ByteString]
    static let id: CallID = 121
    static let level = ClusterLevel.first

    let group: ByteString
}

extension ListMembersCall {
    func encode(into writer: inout ByteWriter) { writer.write(group) }
    init(from reader: inout ByteReader) throws(DecodeError) { self.init(group: try reader.read()) }
}

/// Notification that a group has gained or lost a member.
struct MembersChangedNotification: LeaderNotification {
    static let id: CallID = 122
    static let level = ClusterLevel.first

    let group: ByteString
}

extension MembersChangedNotification {
    func encode(into writer: inout ByteWriter) { writer.write(group) }
    init(from reader: inout ByteReader) throws(DecodeError) { self.init(group: try reader.read()) }
}

/// Call that commits offsets of one group. Partitions that no longer exist are ignored.
struct CommitOffsetsCall: ClientCall {
    /// The topics that the client may no longer read. The offsets of all other topics are committed.
    typealias Response = [UInt32]
    static let id: CallID = 123
    static let level = ClusterLevel.first

    struct Offset {
        let key: PartitionKey
        let offset: Int64
        /// Whether the offset may replace a larger one. An offset that came with a pull may not: it has waited in
        /// `OffsetCommitter`, so a newer one may have been committed meanwhile.
        let mayDecrease: Bool
    }

    let group: ByteString
    var offsets: [Offset] = []
    /// Whether the offsets come from a tool, and not from a consumer of the group.
    var isReset = false
}

extension CommitOffsetsCall {
    func encode(into writer: inout ByteWriter) {
        writer.write(group, isReset, UInt32(offsets.count))
        for offset in offsets { writer.write(offset.key, offset.offset, offset.mayDecrease) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(group: try reader.read(), isReset: try reader.read())
        for _ in 0..<(try reader.uint32()) {
            offsets.append(Offset(key: try reader.read(), offset: try reader.read(), mayDecrease: try reader.read()))
        }
    }
}

/// Call for one offset of a partition. It names the topic, because the calling node may not know the topic yet.
struct FindOffsetCall: ClientCall {
    /// The offset; nil if the group has none.
    typealias Response = Int64?
    static let id: CallID = 124
    static let level = ClusterLevel.first

    enum Kind: UInt8, BinaryCodable {
        case logStart
        /// The offset up to which consumers can read.
        case stableEnd
        /// The end including open transactions.
        case end
        /// The position of `group`.
        case committed
        /// The offset at which `group` begins; nil if that is the end. See `GroupRecord.start`.
        case start
        /// Like `start`, for a consumer that would otherwise begin at the end. If the group is new to the topic and
        /// would begin at the end, the leader commits its start offsets in all partitions, provided that the client may
        /// commit offsets.
        case startOrEnd
        /// Like `committed`, for a consumer that pulls at the log start. The leader commits that offset if the group
        /// has none, and has read a deleted topic with this name.
        case firstPull
    }

    let kind: Kind
    /// Stored name of the topic.
    let topic: ByteString
    let partition: UInt32
    var group: ByteString = ""
}

extension FindOffsetCall {
    func encode(into writer: inout ByteWriter) { writer.write(kind, topic, partition, group) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            kind: try reader.read(), topic: try reader.read(), partition: try reader.read(), group: try reader.read())
    }
}
