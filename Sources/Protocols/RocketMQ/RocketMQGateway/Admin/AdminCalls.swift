import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations

/// Call that changes a topic or a group. It succeeds if the change is already made, and so is safe to retry.
struct AdminChangeCall: ClientCall {
    typealias Response = EmptyResponse
    static let id: CallID = 140
    static let level = ClusterLevel.first

    enum Kind: UInt8, BinaryCodable {
        case addPartitions
        case deleteTopic
        /// Fails if the group has members, and changes nothing.
        case checkGroupIsEmpty
        case deleteGroup
    }

    let kind: Kind
    /// Name of the group, or stored name of the topic.
    let name: ByteString
    /// Number of the topic, so that a retried call does not change a newer topic of the same name.
    var topic: UInt32 = 0
    var partitionCount: UInt32 = 0
}

extension AdminChangeCall {
    func encode(into writer: inout ByteWriter) { writer.write(kind, name, topic, partitionCount) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            kind: try reader.read(), name: try reader.read(), topic: try reader.read(),
            partitionCount: try reader.read())
    }

    /// Makes the change on the leader. `completion` gets nil on success.
    func run(_ gateway: RocketMQGateway, for permissions: Permissions, completion: @escaping (OperationError?) -> Void)
    {
        let hub = gateway.hub
        gateway.consumers.members.whenComplete { [unowned hub] isLeader in
            guard isLeader else { return completion(.notLeader) }
            let type: AclResourceType = kind == .addPartitions || kind == .deleteTopic ? .topic : .group
            if permissions.mustRefuse(kind == .addPartitions ? .alter : .delete, type, name) {
                return completion(.refused(.notAllowed(type)))
            }
            switch kind {
            case .addPartitions:
                guard let count = permissions.view.partitionCount(ofTopic: topic) else {
                    return completion(.unknownTopic)
                }
                if count >= partitionCount { return completion(nil) }
                hub.submit([.topics(.addPartitions(topic: topic, total: partitionCount))], for: permissions) {
                    let isDone = permissions.view.partitionCount(ofTopic: topic) ?? 0 >= partitionCount
                    completion(isDone ? nil : OperationError($0[0]))
                }
            case .deleteTopic:
                guard permissions.view.hasTopic(topic) else { return completion(nil) }
                hub.proposer.submitInParts([.topics(.delete(topic))], for: permissions, deadline: nil) {
                    completion(permissions.view.hasTopic(topic) ? OperationError($0[0]) : nil)
                }
            case .checkGroupIsEmpty: completion(hub.offsets.hasMembers(name) ? .refused(.groupNotEmpty) : nil)
            case .deleteGroup:
                hub.offsets.deleteGroup(name, for: permissions) { completion($0 == .refused(.unknownGroup) ? nil : $0) }
            }
        }
    }
}

/// Call that lists the clients of a consumer group or a producer group.
struct ListConnectionsCall: ClientCall {
    /// The body of the response to the tool; nil if the group has no clients.
    typealias Response = ByteSlice?
    static let id: CallID = 141
    static let level = ClusterLevel.first

    let group: ByteString
    let isProducerGroup: Bool
}

extension ListConnectionsCall {
    func encode(into writer: inout ByteWriter) { writer.write(group, isProducerGroup) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(group: try reader.read(), isProducerGroup: try reader.read())
    }
}

/// New offsets of a group in one topic. As a call, it commits them. As a notification, it tells them to a node's
/// consumers.
struct OffsetReset: ClientCall, LeaderNotification {
    typealias Response = EmptyResponse
    static let id: CallID = 142
    static let level = ClusterLevel.first

    let group: ByteString
    /// The time that the operator has given, in milliseconds since 1970.
    let timestamp: Int64
    /// Stored name of the topic.
    let topic: ByteString
    var offsets: [CommittedOffset] = []
}

extension OffsetReset {
    func encode(into writer: inout ByteWriter) { writer.write(group, timestamp, topic, offsets) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            group: try reader.read(), timestamp: try reader.read(), topic: try reader.read(),
            offsets: try reader.read())
    }
}
