import HoldfastBytes
import HoldfastKafkaWire
import HoldfastTestSupport

/// Member of a group with the classic protocol. It has its own connection, and tests control each of its requests.
final class GroupClient {
    let cluster: TestCluster
    let client: TestClient
    var id: ByteString = ""
    var generation: Int32 = -1
    var assignor: ByteString = "range"
    private let group: ByteString
    private let instance: ByteString?

    init(_ cluster: TestCluster, group: ByteString = "g", instance: ByteString? = nil, to position: Int? = nil) throws {
        self.cluster = cluster
        self.group = group
        self.instance = instance
        client = try cluster.connect(to: position)
    }

    var request: JoinGroupRequest {
        JoinGroupRequest.with {
            $0.groupId = group
            $0.sessionTimeoutMs = 6_000
            $0.rebalanceTimeoutMs = 10_000
            $0.memberId = id
            $0.groupInstanceId = instance
            $0.protocolType = "consumer"
            $0.protocols = [.init(name: assignor, metadata: subscription(to: "t"))]
        }
    }

    /// Sends JoinGroup without taking the response.
    func send(version: Int16? = nil) throws {
        try client.send(request, version: version)
        cluster.settle()
    }

    /// Gets an id for a new member, which then joins with it (KIP-394).
    func takeID() throws {
        try send()
        let response: JoinGroupResponse = try client.receive()
        guard response.errorCode == .memberIdRequired else { throw TestError("no member id: \(response)") }
        id = response.memberId
    }

    /// Joins, and first gets an id if it has none. The group must not have to wait for other members.
    func join(version: Int16? = nil) throws -> JoinGroupResponse {
        if id.isEmpty { try takeID() }
        let response = try client.call(request, version: version, as: JoinGroupResponse.self)
        if response.errorCode == .none { take(response) }
        return response
    }

    func take(_ response: JoinGroupResponse) {
        id = response.memberId
        generation = response.generationId
    }

    /// Joins as the only member and assigns "everything" to itself.
    func comeUp() throws {
        _ = try join()
        _ = try sync([id: "everything"])
    }

    func sendSync(_ assignments: [ByteString: String]) throws {
        try client.send(
            SyncGroupRequest.with {
                $0.groupId = group
                $0.generationId = generation
                $0.memberId = id
                $0.groupInstanceId = instance
                $0.protocolType = "consumer"
                $0.protocolName = assignor
                $0.assignments = assignments.sorted { $0.key < $1.key }.map { assigned in
                    .with {
                        $0.memberId = assigned.key
                        $0.assignment = ByteSlice(utf8: assigned.value)
                    }
                }
            })
        cluster.settle()
    }

    func sync(_ assignments: [ByteString: String]) throws -> SyncGroupResponse {
        try sendSync(assignments)
        return try client.receive()
    }

    func heartbeat() throws -> KafkaErrorCode {
        try client.call(
            HeartbeatRequest.with {
                $0.groupId = group
                $0.generationId = generation
                $0.memberId = id
                $0.groupInstanceId = instance
            },
            as: HeartbeatResponse.self
        ).errorCode
    }

    func leave() throws -> KafkaErrorCode {
        let response = try client.call(
            LeaveGroupRequest(
                groupId: group,
                members: [
                    .with {
                        $0.memberId = id
                        $0.groupInstanceId = instance
                    }
                ]),
            as: LeaveGroupResponse.self)
        return response.members.first?.errorCode ?? response.errorCode
    }

    func commit(_ offsets: [Int32: Int64], topic: ByteString = "t", metadata: ByteString? = nil) throws
        -> [KafkaErrorCode]
    {
        let partitions = offsets.sorted { $0.key < $1.key }.map {
            OffsetCommitRequest.Partition(
                partitionIndex: $0.key, committedOffset: $0.value, committedLeaderEpoch: 1, committedMetadata: metadata)
        }
        return try client.call(
            OffsetCommitRequest(
                groupId: group, generationIdOrMemberEpoch: generation, memberId: id, groupInstanceId: instance,
                topics: [.init(name: topic, partitions: partitions)]),
            as: OffsetCommitResponse.self
        ).topics.flatMap(\.partitions).map(\.errorCode)
    }

    /// Committed offsets of `topic`; of all topics if it is nil.
    func committed(topic: ByteString? = nil, partitions: [Int32] = [], version: Int16? = nil) throws
        -> OffsetFetchResponse.Group
    {
        let topics = topic.map { [OffsetFetchRequest.Topic(name: $0, partitions: partitions)] }
        let response = try client.call(
            OffsetFetchRequest(groups: [.init(groupId: group, topics: topics)]), version: version,
            as: OffsetFetchResponse.self)
        guard let group = response.groups.first else { throw TestError("no group in \(response)") }
        return group
    }
}

/// Subscription in Kafka's format for consumers: version 0, one topic, no user data.
func subscription(to topic: ByteString) -> ByteSlice {
    var writer = ByteWriter()
    writer.int16(0)
    writer.kafkaStringArray([topic], flexible: false)
    writer.int32(-1)
    return writer.finish()
}
