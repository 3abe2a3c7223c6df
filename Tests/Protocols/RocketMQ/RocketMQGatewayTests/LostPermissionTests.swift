import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastRocketMQGateway

/// Ann loses a permission after her node has accepted her request. She begins with full access to all topics and
/// groups.
struct LostPermissionTests {
    private let cluster: RocketMQCluster
    private let ann: RocketMQClient

    init() throws {
        let cluster = try RocketMQCluster(clients: { $0.access.isEnforced = true })
        try cluster.createTopic("other")
        for type in [AclResourceType.topic, .group] { try cluster.allow("ann", .all, type, "*") }
        (self.cluster, ann) = (cluster, try cluster.connect(user: "ann"))
        // The node now has its connection to the leader, and its producer id.
        try #require(try ann.code(.send("a")) == .success)
        cluster.settle()
    }

    private func denial(_ type: AclResourceType, _ name: ByteString, host: ByteString = "*") -> AclBinding {
        let rule = AclRule(principal: .user("ann"), host: host, operation: .all, isDenial: true)
        return AclBinding(resource: AclResource(type: type, name: name), rule: rule)
    }

    /// Lets Ann's node accept requests while it is cut off. Meanwhile the other nodes get the deny rule.
    private func codes(of requests: [RemotingCommand], despite denial: AclBinding) throws -> [ResponseCode?] {
        cluster.isolate(cluster.followers[0])
        let opaques = requests.map { ann.post($0) }
        try cluster.apply(.access(.add([denial])))
        cluster.isolate(cluster.followers[0], false)
        return try opaques.map { try ann.response(to: $0).responseCode }
    }

    private func commit(_ offset: Int64, in topic: ByteString) -> RemotingCommand {
        var header = UpdateOffsetRequest()
        (header.group, header.topic, header.offset) = ("g", topic, offset)
        return RemotingCommand(.updateConsumerOffset, fields: header.fields)
    }

    private func pop(wait: Int64) -> RemotingCommand {
        var header = PopRequest()
        (header.group, header.topic, header.partition, header.maxMessages) = ("g", "other", 0, 1)
        (header.invisibleMilliseconds, header.waitMilliseconds) = (600_000, wait)
        return RemotingCommand(.popMessage, fields: header.fields)
    }

    @Test func theLeaderRefusesWhatAFollowerWithOldRulesHasAllowed() throws {
        let requests: [RemotingCommand] = [.commit(1), .queryOffset(), .listMembers, .lock("a"), pop(wait: 0)]
        let codes = try codes(of: requests, despite: denial(.group, "g"))
        #expect(codes == Array(repeating: .noPermission, count: requests.count))
        #expect(try cluster.committedOffset == nil && cluster.hub.broker.lockCount == 0)
    }

    @Test func aLostPermissionOnOneTopicFailsOnlyItsOffsets() throws {
        let codes = try codes(of: [commit(1, in: "other"), commit(1, in: "t")], despite: denial(.topic, "other"))
        #expect(codes == [.noPermission, .success])
        #expect(try cluster.hub.broker.offsets(ofGroup: "g").map(\.key) == [cluster.key()])
    }

    @Test func eachOffsetOfAUserHasThePermissionsOfItsOwnHost() throws {
        let second = try cluster.connect(from: "127.0.0.2", user: "ann")
        try cluster.apply(.access(.add([denial(.topic, "t", host: "127.0.0.2")])))
        try cluster.apply(.access(.add([denial(.topic, "other", host: "127.0.0.1")])))
        let opaques = [ann.post(commit(1, in: "t")), second.post(commit(1, in: "other"))]
        #expect(try ann.response(to: opaques[0]).code == 0 && second.response(to: opaques[1]).code == 0)
        #expect(try cluster.hub.broker.offsets(ofGroup: "g").count == 2)
    }

    @Test func aPendingPopUsesUpNoDelivery() throws {
        let waiting = ann.post(pop(wait: 15_000))
        cluster.run(milliseconds: 500)
        try cluster.apply(.access(.add([denial(.topic, "other")])))
        try cluster.append(kafka: .batch(["secret"]), to: "other")
        #expect(try ann.response(to: waiting).responseCode == .noPermission)
        try cluster.apply(.access(.remove([denial(.topic, "other")])))
        #expect(try ann.call(pop(wait: 0)).pulled.map(\.reconsumeTimes) == [0])
    }

    /// The leader has no producer id yet. The append waits for one, and the log has the rule before that.
    @Test func anAppendIsCheckedAgainBeforeItLeavesItsNode() throws {
        let (hub, key) = (try cluster.hub, try cluster.key("other"))
        let grant = try #require(try cluster.permissions(of: "ann").grant(.write, .topic, "other"))
        var error: OperationError?
        hub.proposer.propose([.access(.add([denial(.topic, "other")]))]) { _ in }
        let record = NewRecord(value: ByteSlice(utf8: "late"), timestamp: hub.node.clock.wallMilliseconds)
        hub.proxy.append([record], to: key, with: grant, deadline: .distantFuture) { error = $0.error }
        #expect(error == nil)
        cluster.settle()
        #expect(try error == .refused(.notAllowed(.topic)) && cluster.bodies("other").isEmpty)
    }

    @Test func aPendingReadIsCheckedAgainBeforeItEnds() throws {
        let (hub, watches) = (try cluster.hub, WatchSet())
        let grant = try #require(try cluster.permissions(of: "ann").grant(.read, .topic, "other"))
        var error: OperationError?
        hub.partitions.read(
            try cluster.key("other"), from: 0, maximumBytes: 1, isolation: .readCommitted, with: grant,
            waitingUntil: hub.now + .seconds(60), in: watches
        ) { error = $0.error }
        try cluster.apply(.access(.add([denial(.topic, "other")])))
        try cluster.append(kafka: .batch(["secret"]), to: "other")
        #expect(error == .refused(.notAllowed(.topic)))
    }

    /// The copy waits for its source, which the leader refuses. The consumer keeps the message.
    @Test func aSendBackThatLosesItsPermissionFailsAndMakesNoDeadLetter() throws {
        try cluster.createTopic(".RETRY.g")
        let request = RemotingCommand.sendBack(Locator(try cluster.key(), offset: 0).rawValue, level: 1)
        #expect(try codes(of: [request], despite: denial(.topic, "t")) == [.noPermission])
        #expect(try cluster.hub.broker.topicNumber(named: ".DLQ.g") == nil)
    }
}
