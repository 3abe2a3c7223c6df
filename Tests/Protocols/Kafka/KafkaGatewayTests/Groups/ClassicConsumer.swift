import HoldfastBytes
import HoldfastKafkaWire
import HoldfastTestSupport

/// Consumer of group "g" with the classic protocol, as Kafka's clients implement it. An eager consumer gives up all
/// partitions before it joins again. A cooperative one keeps them until its new assignment arrives.
final class ClassicConsumer {
    let cluster: TestCluster
    private(set) var client: TestClient
    let instance: ByteString?
    let isCooperative: Bool
    var topics: [ByteString] = ["t"]
    var id: ByteString = ""
    var generation: Int32 = -1
    /// Partitions of topic "t" that the member owns.
    var partitions: [Int32] = []

    init(_ cluster: TestCluster, instance: ByteString? = nil, isCooperative: Bool = false) throws {
        self.cluster = cluster
        self.instance = instance
        self.isCooperative = isCooperative
        client = try cluster.connect()
    }

    /// Opens a new connection, to the current leader.
    func reconnect() throws { client = try cluster.connect() }

    var request: JoinGroupRequest {
        let owned = partitions.isEmpty ? [] : [KafkaTopicIndexes(name: "t", partitions: partitions)]
        let subscription = ConsumerProtocolSubscription.with {
            $0.topics = topics
            $0.ownedPartitions = owned
        }
        return JoinGroupRequest.with {
            $0.groupId = "g"
            $0.sessionTimeoutMs = 6_000
            $0.rebalanceTimeoutMs = 10_000
            $0.memberId = id
            $0.groupInstanceId = instance
            $0.protocolType = "consumer"
            $0.protocols = [.init(name: "range", metadata: subscription.encoded())]
        }
    }

    /// Sends JoinGroup without taking the response. A new member that is not static first gets its id (KIP-394).
    func sendJoin() throws {
        if !isCooperative { partitions = [] }
        if id.isEmpty, instance == nil {
            let response: JoinGroupResponse = try client.call(request)
            guard response.errorCode == .memberIdRequired else { throw TestError("no member id: \(response)") }
            id = response.memberId
        }
        try client.send(request)
        cluster.settle()
    }

    /// Takes the response to JoinGroup and sends SyncGroup. The leading member also assigns the partitions.
    @discardableResult func sendSync() throws -> KafkaErrorCode {
        let joined: JoinGroupResponse = try client.receive()
        if joined.errorCode.isError { return joined.errorCode }
        (id, generation) = (joined.memberId, joined.generationId)
        var assignments: [SyncGroupRequest.Assignment] = []
        if joined.leader == id {
            for (position, member) in joined.members.enumerated() {
                let share = Int32(4 / joined.members.count)
                let first = Int32(position) * share
                let assignment = ConsumerProtocolAssignment(
                    version: 1, partitions: [.init(name: "t", partitions: Array(first..<first + share))])
                assignments.append(
                    .with {
                        $0.memberId = member.memberId
                        $0.assignment = assignment.encoded()
                    })
            }
        }
        try client.send(
            SyncGroupRequest.with {
                $0.groupId = "g"
                $0.generationId = generation
                $0.memberId = id
                $0.groupInstanceId = instance
                $0.protocolType = "consumer"
                $0.protocolName = "range"
                $0.assignments = assignments
            })
        cluster.settle()
        return .none
    }

    @discardableResult func receiveAssignment() throws -> KafkaErrorCode {
        let synced: SyncGroupResponse = try client.receive()
        if synced.errorCode.isError { return synced.errorCode }
        partitions = try ConsumerProtocolAssignment(from: synced.assignment).partitions.flatMap(\.partitions)
        return .none
    }

    /// Joins and takes its assignment. The group must not have to wait for other members.
    @discardableResult func join() throws -> KafkaErrorCode {
        try sendJoin()
        let code = try sendSync()
        return code.isError ? code : try receiveAssignment()
    }

    func heartbeat() throws -> KafkaErrorCode {
        try client.call(
            HeartbeatRequest.with {
                $0.groupId = "g"
                $0.generationId = generation
                $0.memberId = id
                $0.groupInstanceId = instance
            },
            as: HeartbeatResponse.self
        ).errorCode
    }

    /// Sends a heartbeat, and joins again if the response asks for it.
    func beat() throws {
        switch try heartbeat() {
        case .none: return
        case .rebalanceInProgress: try join()
        case let other: throw TestError("heartbeat of \(id) failed: \(other)")
        }
    }

    func leave() throws -> KafkaErrorCode {
        let response: LeaveGroupResponse = try client.call(
            LeaveGroupRequest(
                groupId: "g",
                members: [
                    .with {
                        $0.memberId = id
                        $0.groupInstanceId = instance
                    }
                ]))
        partitions = []
        return response.members.first?.errorCode ?? response.errorCode
    }

    /// Error code of ConsumerGroupDescribe, which finds only groups of the consumer protocol.
    func describe() throws -> KafkaErrorCode {
        let response: ConsumerGroupDescribeResponse = try client.call(
            ConsumerGroupDescribeRequest.with { $0.groupIds = ["g"] })
        return response.groups[0].errorCode
    }

    func commit(_ offset: Int64, version: Int16? = nil) throws -> KafkaErrorCode {
        let request = OffsetCommitRequest(
            groupId: "g", generationIdOrMemberEpoch: generation, memberId: id, groupInstanceId: instance,
            topics: [.init(name: "t", partitions: [.init(partitionIndex: 0, committedOffset: offset)])])
        let response: OffsetCommitResponse = try client.call(request, version: version)
        return response.topics[0].partitions[0].errorCode
    }
}
