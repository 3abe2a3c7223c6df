import HoldfastBroker
import HoldfastBytes

/// A gateway's part of `/metrics` and of the admin API. Every requirement has a default that reports nothing.
package protocol GatewayReporting: AnyObject {
    func report(to page: inout MetricsPage, listeners: ListenerMetrics)

    /// Traffic of the gateway's clients since the node started.
    var totalTraffic: Traffic { get }
    func traffic(ofTopic number: UInt32) -> Traffic

    /// Describes a topic; nil if the protocol has no topics.
    func details(of topic: Topic) -> TopicDetails?
    /// All settings of a topic, including those that have their default value.
    func settings(of topic: Topic) -> [TopicSettingReport]
    /// Replicas of every partition; nil if the protocol does not show replicas to its clients.
    var replicaPlacement: ReplicaPlacement? { get }

    /// The protocol's name for the state of a group; nil if the group does not belong to this protocol.
    func state(of group: ConsumerGroup) -> ByteString?
    /// Decodes the assignment that a group member has stored. The result is empty if it has another format.
    func partitions(inAssignment bytes: ByteSlice) -> [PartitionKey]

    /// Names of the groups that have members which the log does not store, in any order. Only the leader has any.
    var groupsWithUnloggedMembers: [ByteString] { get }
    /// Describes a group of a protocol whose members the log does not store; nil for any other group.
    func report(ofGroup name: ByteString) -> GroupReport?
    /// Members of such a group, sorted by id. Only the leader has any.
    func members(ofGroup name: ByteString) -> [MemberReport]
    /// Current and recent conflicts in such groups, in any order. Only the leader knows any.
    var groupConflicts: [GroupConflict] { get }
}

extension GatewayReporting {
    package func report(to page: inout MetricsPage, listeners: ListenerMetrics) {}
    package var totalTraffic: Traffic { Traffic() }
    package func traffic(ofTopic number: UInt32) -> Traffic { Traffic() }
    package func details(of topic: Topic) -> TopicDetails? { nil }
    package func settings(of topic: Topic) -> [TopicSettingReport] { [] }
    package var replicaPlacement: ReplicaPlacement? { nil }
    package func state(of group: ConsumerGroup) -> ByteString? { nil }
    package func partitions(inAssignment bytes: ByteSlice) -> [PartitionKey] { [] }
    package var groupsWithUnloggedMembers: [ByteString] { [] }
    package func report(ofGroup name: ByteString) -> GroupReport? { nil }
    package func members(ofGroup name: ByteString) -> [MemberReport] { [] }
    package var groupConflicts: [GroupConflict] { [] }
}

/// Metrics of a gateway's sockets, which only the server can measure.
package struct ListenerMetrics {
    package var connections = 0
    /// Memory for large length-prefixed requests that are still arriving, in bytes.
    package var arrivingBytes = 0
    /// Number of connections that wait for such memory.
    package var waitingConnections = 0

    package init() {}
}

/// Records that clients have written and read through this node since it started. Bytes are counted as stored.
package struct Traffic: Sendable {
    package var recordsIn: UInt64 = 0
    package var bytesIn: UInt64 = 0
    package var recordsOut: UInt64 = 0
    package var bytesOut: UInt64 = 0

    package init() {}

    package static func + (left: Traffic, right: Traffic) -> Traffic {
        var sum = left
        sum.recordsIn &+= right.recordsIn
        sum.bytesIn &+= right.bytesIn
        sum.recordsOut &+= right.recordsOut
        sum.bytesOut &+= right.bytesOut
        return sum
    }
}

/// Details of a topic. `id` is the topic's id as clients print it. `isInternal` is true if only the nodes write to it.
package typealias TopicDetails = (id: ByteString, isInternal: Bool)

/// One setting of a topic. `fallback` is the value that applies if the topic does not override the setting.
package typealias TopicSettingReport = (name: ByteString, value: ByteString, fallback: ByteString, help: String)

/// Nodes that have copies of a partition, with the ids that clients see. `leader` is nil if it is unknown.
package typealias ReplicaPlacement = (leader: Int32?, leaderEpoch: Int32, all: [Int32], inSync: [Int32])
