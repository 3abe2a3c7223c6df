import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// Requests of the consumers of group "g".
extension RemotingCommand {
    static func join(
        _ id: String, filter: String = "*", change: (inout Heartbeat.Consumer) -> Void = { _ in }
    ) -> RemotingCommand {
        var consumer = Heartbeat.Consumer(
            group: "g", subscriptions: [Subscription(topic: "t", expression: ByteString(filter))])
        change(&consumer)
        return RemotingCommand(.heartbeat, body: Heartbeat(clientID: ByteString(id), consumers: [consumer]).body)
    }

    static var listMembers: RemotingCommand {
        RemotingCommand(.getConsumerListByGroup, fields: GroupRequest(group: "g").fields)
    }

    static func pull(
        from offset: Int64, of topic: ByteString = "t", waits: Bool = false,
        change: (inout PullRequest) -> Void = { _ in }
    ) -> RemotingCommand {
        var header = PullRequest()
        (header.group, header.topic, header.offset) = ("g", topic, offset)
        if waits { (header.flags, header.suspendMilliseconds) = (.suspends, 15_000) }
        change(&header)
        return RemotingCommand(.pullMessage, fields: header.fields)
    }

    static func commit(_ offset: Int64, group: ByteString = "g") -> RemotingCommand {
        var header = UpdateOffsetRequest()
        (header.group, header.topic, header.offset) = (group, "t", offset)
        return RemotingCommand(.updateConsumerOffset, fields: header.fields)
    }

    static func queryOffset(partition: Int32 = 0) -> RemotingCommand {
        var header = QueryOffsetRequest()
        (header.group, header.topic, header.partition) = ("g", "t", partition)
        return RemotingCommand(.queryConsumerOffset, fields: header.fields)
    }

    func speaking(_ language: Language) -> RemotingCommand {
        var command = self
        command.language = language
        return command
    }

    var pulled: [StoredMessage] { get throws { try StoredMessage.list(from: body) } }

    /// The response to a pull as text: its code, the next offset, and the bodies.
    var pullSummary: String {
        get throws {
            let bodies = try pulled.map { " " + $0.body.text }.joined()
            return "\(code) next \(try PullResponse(fields).nextOffset)\(bodies)"
        }
    }
}

extension RocketMQClient {
    func pull(_ request: RemotingCommand) throws -> String { try call(request).pullSummary }

    func offset(_ request: RemotingCommand) throws -> Int64 { try OffsetResponse(try call(request).fields).offset }

    func members() throws -> [ByteString] { try ConsumerList(body: try call(.listMembers).body).clientIDs }

    /// Takes the notifications that the group's members have changed, and returns their number.
    func takeRebalances() throws -> Int { try take { $0.requestCode == .notifyConsumerIDsChanged }.count }
}

extension RocketMQCluster {
    /// Appends a batch as a Kafka client does.
    func append(kafka batch: ByteSlice, to topic: ByteString = "t", _ partition: UInt32 = 0) throws {
        var isStored = false
        let grant = try #require(try hub.authorizer.nodePermissions.grant(.write, .topic, topic))
        try hub.partitions.append(batch, to: try key(topic, partition), with: grant, level: .quorum) {
            if case .success = $0 { isStored = true }
        }
        settle()
        #expect(isStored)
    }

    /// The offset of group "g" in the first partition of "t".
    var committedOffset: Int64? { get throws { try hub.broker.offsets(ofGroup: "g").offset(of: try key())?.offset } }

    /// Runs until another node than the first leader leads.
    func awaitSecondLeader() {
        let isElected = nodes.run(until: { followers.contains { $0.gateways?.replica.leader != nil } })
        #expect(isElected)
    }
}
