import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastRocketMQGateway

/// Ann, Bob and Eve may read the group "g". Ann and Bob may read "t", and only Eve may read "own".
struct SharedGroupTests {
    enum Beginning: CaseIterable { case commit, sendBack, take, takeAfterReset }

    private let cluster: RocketMQCluster
    private let ann: RocketMQClient
    private let eve: RocketMQClient

    init() throws {
        let cluster = try RocketMQCluster(clients: { $0.access.isEnforced = true })
        try cluster.createTopic("own")
        for topic in ["t", "own"] as [ByteString] { try cluster.append(kafka: .batch(["a", "b"]), to: topic) }
        for (user, topic) in [("ann", "t"), ("bob", "t"), ("eve", "own")] as [(ByteString, ByteString)] {
            try cluster.allow(user, .read, .group, "g")
            try cluster.allow(user, .read, .topic, topic)
        }
        cluster.settle()
        (self.cluster, ann, eve) = (cluster, try cluster.connect(user: "ann"), try cluster.connect(user: "eve"))
    }

    private func sendBack(_ topic: ByteString, level: Int32 = -1) throws -> RemotingCommand {
        .sendBack(Locator(try cluster.key(topic), offset: 0).rawValue, level: level)
    }

    private func result<Value>(_ begin: (@escaping (Value) -> Void) throws -> Void) throws -> Value {
        var value: Value?
        try begin { value = $0 }
        _ = cluster.nodes.run(until: { value != nil })
        return try #require(value)
    }

    /// Takes messages as a share group and a POP consumer do.
    @discardableResult private func take(_ topic: ByteString, by user: ByteString) throws -> [TakenMessages] {
        let source = TakeRequest.Source(topic: try cluster.key(topic).topic)
        let token = try cluster.hub.replica.appliedIndex
        var request = TakeRequest(group: "g", sources: [source], token: token, invisibleTime: 3_600_000)
        (request.maximumCount, request.waitMilliseconds) = (9, 300)
        let grant = try cluster.permissions(of: user).grantConsuming(topic: source.topic, group: "g")
        return try result {
            try cluster.hub.subscriptions.take(request, with: grant, deadline: .distantFuture, completion: $0)
        }
        .get()
    }

    private func subscribe(_ topic: ByteString, by user: Principal) throws {
        let (manager, number) = (try cluster.hub.subscriptionManager(), try cluster.key(topic).topic)
        try result { manager.reset(group: "g", topic: number, .kafka, to: .earliest, by: user, $0) }.get()
    }

    private func rejectFirst(of topic: ByteString, by user: ByteString) throws {
        try subscribe(topic, by: .user(user))
        let taken = try #require(try take(topic, by: user).first)
        let token = try #require(try cluster.hub.broker.subscriptions[taken.subscription]?[0].attempts[0]?.token)
        let receipt = TakeReceipt(subscription: taken.subscription, partition: 0, offset: 0, token: token)
        let grant = try cluster.permissions(of: user).grantConsuming(topic: taken.key.topic, group: "g")
        let results: Result<[Bool], OperationError> = try result {
            try cluster.hub.subscriptions.settle(
                [receipt], topic: taken.key.topic, .reject, with: grant, deadline: .distantFuture,
                completion: $0)
        }
        #expect(try results.get() == [true])
        cluster.run(milliseconds: 1_500)
    }

    @Test(.slow, arguments: Beginning.allCases) func aLaterUserCannotLockOutAnEarlierOne(_ beginning: Beginning) throws
    {
        switch beginning {
        case .commit: try ann.call(.commit(1))
        case .sendBack: try ann.call(try sendBack("t", level: 1))
        case .take: try take("t", by: "ann")
        case .takeAfterReset:
            try subscribe("t", by: .cluster)
            try take("t", by: "ann")
            try subscribe("t", by: .cluster)
        }
        for level: Int32 in [1, -1] { #expect(try eve.code(try sendBack("own", level: level)) == .noPermission) }
        for topic in ["%RETRY%g", "%DLQ%g"] as [ByteString] {
            #expect(try eve.code(.send("copy", to: topic, ["RETRY_TOPIC": "own"])) == .noPermission)
        }
        try rejectFirst(of: "own", by: "eve")
        #expect(try cluster.hub.broker.sources(ofGroup: "g").allSatisfy { $0.name == "t" })

        // Eve uses the group now, but she cannot refuse a source of Ann's.
        #expect(try ann.code(try sendBack("t")) == .success && cluster.bodies(".DLQ.g") == ["a"])
        let bob = try cluster.connect(user: "bob")
        #expect(try bob.code(try sendBack("t", level: 1)) == .success)
        #expect(try bob.call(.pull(from: 0, of: "%DLQ%g")).pulled.count == 1)
        #expect(try eve.code(.pull(from: 0, of: "%DLQ%g")) == .noPermission)
        let broker = try cluster.hub.broker
        let restored = try Broker(snapshot: .joined(broker.encodeSnapshot()))
        let earlier = restored.users(ofGroup: "g", before: .user("eve"))
        #expect(earlier.contains(.user("ann")) && earlier == broker.users(ofGroup: "g", before: .user("eve")))
    }

    @Test(.slow) func aRefusedDeadLetterWaitsUntilTheEarlierUserMayReadIt() throws {
        try ann.call(.commit(1))
        try rejectFirst(of: "own", by: "eve")
        let stored = try #require(try cluster.hub.broker.subscriptions.all.first)
        #expect(try cluster.hub.subscriptionManager().counts(of: stored).deadPending == 1)
        #expect(try cluster.hub.broker.size(ofTopic: cluster.key(".DLQ.g").topic).records == 0)
        try cluster.allow("ann", .read, .topic, "own")
        cluster.run(milliseconds: 1_500)
        #expect(try cluster.bodies(".DLQ.g") == ["a"])
    }

    @Test func aUserWithoutThePermissionOnTheGroupNoLongerCounts() throws {
        try ann.call(.commit(1))
        let rule = AclRule(principal: .user("ann"), host: "*", operation: .read, isDenial: false)
        try cluster.apply(.access(.remove([AclBinding(resource: AclResource(type: .group, name: "g"), rule: rule)])))
        #expect(try eve.code(try sendBack("own")) == .success)
    }

    @Test func aUserWhoIsLockedOutCannotStopARedrive() throws {
        try ann.call(.commit(1))
        try subscribe("own", by: .user("eve"))
        try ann.call(try sendBack("t"))
        let redrives = try cluster.hub.redrives
        let bob = try cluster.permissions(of: "bob")
        let refused = try result { redrives.redrive(group: "g", limit: 9, for: bob, completion: $0) }
        #expect(refused.error == .refused(.notAllowed(.group)))
        try cluster.allow("bob", .delete, .group, "g")
        let counts = try result { redrives.redrive(group: "g", limit: 9, for: bob, completion: $0) }.get()
        #expect(try counts.moved == 1 && cluster.hub.broker.sources(ofTopic: ".RETRY.g") == ["t"])
    }

    @Test(.slow) func aRedriveNeedsAUserWhoMayReadItsCopies() throws {
        // Without a position in "t", the group would count as a share group, which gets no copies.
        try ann.call(.commit(1))
        try ann.call(try sendBack("t"))
        try subscribe("own", by: .user("eve"))
        let rule = AclRule(principal: .user("ann"), host: "*", operation: .read, isDenial: false)
        try cluster.apply(.access(.remove([AclBinding(resource: AclResource(type: .topic, name: "t"), rule: rule)])))
        let redrives = try cluster.hub.redrives
        let node = try cluster.hub.authorizer.nodePermissions
        let refused = try result { redrives.redrive(group: "g", limit: 9, for: node, completion: $0) }
        #expect(try refused.error != nil && cluster.bodies(".DLQ.g") == ["a"])
        try cluster.allow("eve", .read, .topic, "t")
        let counts = try result { redrives.redrive(group: "g", limit: 9, for: node, completion: $0) }.get()
        #expect(counts.moved == 1)
    }

    /// RocketMQ's group "%a%b" and Kafka's group "a.b" have the same topic for dead letters.
    @Test func anotherSpellingOfAGroupLocksNobodyOut() throws {
        try cluster.createTopic(".DLQ..a.b")
        for user in ["ann", "eve"] as [ByteString] { try cluster.allow(user, .read, .group, "*") }
        let (hub, offset) = (try cluster.hub, CommittedOffset(key: try cluster.key("t"), offset: 1))
        _ = try result {
            hub.offsets.commit([offset], group: "a.b", for: try cluster.permissions(of: "ann"), completion: $0)
        }
        #expect(try eve.code(.send("m", to: "%DLQ%%a%b", ["RETRY_TOPIC": "own"])) == .noPermission)
        #expect(hub.broker.sources(ofTopic: ".DLQ..a.b").isEmpty)
    }

    @Test func aUserGetsAQuotaOfTheSourcesAndPaysForThem() throws {
        try cluster.createTopic(".DLQ.g")
        let (hub, topic) = (try cluster.hub, try cluster.key(".DLQ.g").topic)
        func add(_ numbers: Range<Int>, by user: ByteString) throws -> OperationError? {
            let names = numbers.map { ByteString("s\(1_000 + $0)") }
            return try result {
                hub.proxy.addSources(
                    names, to: topic, for: hub.authorizer.nodePermissions, by: .user(user),
                    deadline: .distantFuture, completion: $0)
            }
        }
        try cluster.allow("eve", .read, .topic, "*")
        #expect(try add(0..<500, by: "eve") == nil && add(500..<501, by: "eve") != nil)
        #expect(try add(500..<501, by: "ann") == nil)
        let usage = hub.broker.usage(of: .groups)
        #expect(usage[.user("eve")] == 500 * usage[.user("ann")] && usage[.user("ann")] > 0)
    }

    @Test func aPendingSendBackHoldsBackOnlyTheOffsetsOfItsUser() throws {
        let rate = RateQuotaChange(kind: .producerByteRate, bits: 1.0.bitPattern)
        try cluster.apply(.rateQuotas(.set(RateQuotaEntity(user: .named("eve"), client: nil), changes: [rate])))
        cluster.settle()
        // The node checks the rate quota again before it stores the copy.
        eve.post(try sendBack("own"))
        _ = eve.gateway.hub.rateQuotas.charge(.producerByteRate, bytes: 1_000_000, to: "eve")
        cluster.settle()
        try #require(eve.gateway.consumers.sendBacks.count == 1)
        #expect(try ann.code(.commit(1)) == .success && eve.gateway.consumers.sendBacks.count == 1)
    }

    @Test(.slow) func anAddedPartitionWaitsForRoomInTheSubscribersQuota() throws {
        try subscribe("t", by: .user("ann"))
        try take("t", by: "ann")
        let quotas = try cluster.hub.replica.quotas
        quotas.limits[.subscribedPartitions] = 4
        try cluster.apply(.topics(.addPartitions(topic: try cluster.key().topic, total: 3)))
        try cluster.append(kafka: .batch(["late"]), to: "t", 2)
        #expect(try take("t", by: "ann").isEmpty && quotas.usage(of: .subscribedPartitions).total == 2)
        quotas.limits[.subscribedPartitions] = 6
        cluster.run(milliseconds: 300)
        #expect(try take("t", by: "ann").map(\.key.partition) == [2])
        cluster.run(milliseconds: 300)
        #expect(quotas.usage(of: .subscribedPartitions)[.user("ann")] == 3)
    }
}
