import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

/// The queue "q" has 2 MB, and 370 kB are free above the watermark. So its owner is below twice its quota.
struct DiskQuotaTests {
    private static let blocked = AMQPMethod.connectionBlocked(reason: "low on disk")

    /// With `isEnforced`, only the user "admin" is an administrator.
    private func fill(by user: ByteString?, isAutoDelete: Bool = false, isEnforced: Bool = false) throws
        -> (cluster: AMQPCluster, owner: AMQPClient)
    {
        let cluster = try AMQPCluster(
            node: { $0.minimumFreeBytes = 64 << 10 },
            clients: { ($0.access.isEnforced, $0.access.allowsWithoutACL) = (isEnforced, true) })
        if isEnforced {
            let rule = AclRule(principal: .user("admin"), host: "*", operation: .all, isDenial: false)
            let resource = AclResource(type: .cluster, name: AclResource.clusterName, isPrefix: false)
            cluster.apply(.access(.add([.init(resource: resource, rule: rule)])))
        }
        let owner = try cluster.connect(user: user)
        if isAutoDelete { try owner.declare("q", [.autoDelete]) } else { try owner.declare("q") }
        for _ in 0..<20 { try owner.call(.publish(String(repeating: "x", count: 100_000))) }
        cluster.nodes.run(milliseconds: 500)
        leave(370_000, in: cluster)
        return (cluster, owner)
    }

    /// Sets the free space above the watermark. The node then frees some files, so this sets it again.
    private func leave(_ bytes: UInt64, in cluster: AMQPCluster) {
        for _ in 0..<3 {
            cluster.leader.disk.capacity = cluster.leader.disk.usedBytes + 64 << 10 + bytes
            cluster.nodes.run(milliseconds: 500)
        }
    }

    /// Keeps the free space that `fill` leaves, whatever the node writes or frees.
    private func keepFreeSpace(in cluster: AMQPCluster) {
        cluster.leader.disk.capacity += 64 << 20
        cluster.leader.disk.reportedFreeBytes = 64 << 10 + 370_000
    }

    @Test(.slow) func eachQueueOfAnAdministratorHasItsOwnQuota() throws {
        let (cluster, admin) = try fill(by: "admin", isEnforced: true)
        try admin.declare("r")
        let (eve, ann) = (try cluster.connect(user: "eve"), try cluster.connect(user: "ann"))
        try eve.expect([Self.blocked], for: .publish("waits"))
        try ann.expect([], for: .publish("a", to: "r"))
        #expect(try admin.drain("r") == ["a"])
        leave(200_000, in: cluster)
        try ann.expect([], for: .publish("b", to: "r"))
        #expect(try admin.drain("r") == ["b"])
        try admin.call(.methods(.queuePurge(name: "q")))
        cluster.nodes.run(milliseconds: 1_000)
        #expect(try admin.drain() == ["waits"])
    }

    @Test(.slow) func theTagMakesAnAdministratorUnlessARuleDeniesIt() throws {
        let (cluster, _) = try fill(by: "admin", isEnforced: true)
        let isAdministrator = { cluster.gateway.hub.replica.diskQuotas.isAdministrator?(.user("ann")) }
        #expect(isAdministrator() == false)
        let salt = ByteSlice([UInt8](repeating: 1, count: 24))
        cluster.apply(.accounts(.set(user: "ann", tags: ["administrator"], salt: salt, hash: nil)))
        #expect(isAdministrator() == true)
        let rule = AclRule(principal: .user("ann"), host: "*", operation: .alter, isDenial: true)
        let resource = AclResource(type: .cluster, name: AclResource.clusterName, isPrefix: false)
        cluster.apply(.access(.add([.init(resource: resource, rule: rule)])))
        #expect(isAdministrator() == false)
    }

    @Test(.slow) func anotherUsersReplyQueueBlocksNoServer() throws {
        let (cluster, _) = try fill(by: "eve", isAutoDelete: true)
        let (server, quotas) = (
            try cluster.connect(declaring: "r", user: "ann"), cluster.gateway.hub.replica.diskQuotas
        )
        try server.expect([], for: .publish("refused"), .publish("a", to: "r"))
        #expect(quotas.refusals == 1)
        try server.call(.methods(.txSelect), .publish("b", to: "r"), .publish("refused"))
        #expect(try server.ending(after: .methods(.txCommit)) == "channel 406" && quotas.refusals == 2)
        #expect(try cluster.connect(user: "ann").drain("r") == ["a"])
    }

    @Test func aPublisherWithoutConfirmsWaitsForAnotherUsersQueue() throws {
        let (cluster, eve) = try fill(by: "eve", isEnforced: true)
        try cluster.connect(user: "ann").expect([Self.blocked], for: .publish("waits"))
        try eve.call(.methods(.queuePurge(name: "q")))
        cluster.nodes.run(milliseconds: 1_000)
        #expect(try eve.drain() == ["waits"])
    }

    @Test(.slow, arguments: [false, true]) func onlyTheLargestOwnerWaitsAndLosesNothing(isTransaction: Bool) throws {
        let (cluster, eve) = try fill(by: "eve")
        if isTransaction { try eve.call(.methods(.txSelect)) }
        try eve.expect([Self.blocked], for: .publish("waits"), isTransaction ? .methods(.txCommit) : .empty)
        let ann = try cluster.connect(declaring: "r", user: "ann")
        try ann.expect([], for: .publish("a", to: "r"))
        #expect(try ann.drain("r") == ["a"])
        try ann.call(.methods(.queuePurge(name: "q")))
        cluster.nodes.run(milliseconds: 1_000)
        #expect(try eve.replies().map(\.method).contains(.connectionUnblocked))
        #expect(try ann.drain() == ["waits"])
    }

    @Test(.slow, arguments: [false, true]) func aWorkerDrainsABlockedQueue(isTransaction: Bool) throws {
        let (cluster, eve) = try fill(by: "eve")
        try eve.call(.get, isTransaction ? .methods(.txSelect) : .empty)
        try eve.expect(
            isTransaction ? [.txCommitOk] : [], for: .publish("result"), .ack(1),
            isTransaction ? .methods(.txCommit) : .empty)
        try cluster.connect(user: "eve").expect([Self.blocked], for: .publish("waits"))
        let report = cluster.gateway.hub.replica.report(ofQueue: QueueName(host: "/", name: "q"))
        #expect(report?.ready == 20 && report?.unacked == 0)
    }

    @Test(.slow) func resultsLetABlockedOwnerGrowOnlyALittle() throws {
        let (cluster, eve) = try fill(by: "eve")
        keepFreeSpace(in: cluster)
        try eve.call(.get)
        let result = ByteSlice.publish(String(repeating: "x", count: 90_000))
        for _ in 0..<4 {
            eve.send(result)
            cluster.nodes.run(milliseconds: 1_000)
        }
        #expect(try eve.replies().map(\.method) == [Self.blocked])
    }

    @Test(.slow) func aDueMessageFollowsAsSoonAsTheQuotaHasRoom() throws {
        let (cluster, _) = try fill(by: "eve")
        keepFreeSpace(in: cluster)
        let ann = try cluster.connect(user: "ann")
        let arguments: FieldTable = ["x-delayed-type": .text("fanout")]
        try ann.call(
            .methods(
                .exchangeDeclare(name: "e", type: "x-delayed-message", arguments: arguments),
                .queueBind(queue: "q", exchange: "e", key: "")),
            .publish("due", by: "e") { $0.headers = ["x-delay": .int32(50)] })
        cluster.nodes.run(milliseconds: 16_000)
        try ann.call(.methods(.queuePurge(name: "q")))
        cluster.nodes.run(milliseconds: 3_000)
        #expect(try ann.drain() == ["due"])
    }

    /// The free space blocks all of Eve's queues, also the empty one.
    @Test(.slow) func aPostponedMessageCountsForItsQueue() throws {
        let (cluster, eve) = try fill(by: "eve")
        try eve.declare("r")
        keepFreeSpace(in: cluster)
        cluster.leader.disk.reportedFreeBytes = 64 << 10 + 200_000
        cluster.nodes.run(milliseconds: 1_000)
        let ann = try cluster.connect(user: "ann")
        let arguments: FieldTable = ["x-delayed-type": .text("fanout")]
        try ann.call(
            .methods(
                .exchangeDeclare(name: "e", type: "x-delayed-message", arguments: arguments),
                .queueBind(queue: "r", exchange: "e", key: "")),
            .publish("due", by: "e") { $0.headers = ["x-delay": .int32(50)] })
        cluster.nodes.run(milliseconds: 5_000)
        let report = { cluster.gateway.hub.replica.report(ofQueue: QueueName(host: "/", name: "r")) }
        let delete = ByteSlice.methods(.queueDelete(name: "r", ifUnused: false, ifEmpty: true))
        #expect(report()?.ready == 0 && report()?.pending == 1)
        #expect(try eve.ending(after: delete) == "channel 406")
        try ann.call(.methods(.queuePurge(name: "q")))
        cluster.nodes.run(milliseconds: 5_000)
        #expect(try ann.drain("r") == ["due"] && report()?.pending == 0)
    }

    @Test(.slow) func aPublisherWithConfirmsWaitsForNoOtherUser() throws {
        let (cluster, _) = try fill(by: "eve")
        let ann = try cluster.connect(declaring: "r", user: "ann")
        let bindings = ByteSlice.methods(
            .queueBind(queue: "q", exchange: "amq.fanout", key: ""),
            .queueBind(queue: "r", exchange: "amq.fanout", key: ""))
        try ann.call(bindings, .methods(.confirmSelect(noWait: true)))
        try ann.expect([.nack(tag: 1, multiple: false, requeue: false)], for: .publish("a", by: "amq.fanout"))
        try ann.expect([.ack(tag: 2, multiple: false)], for: .publish("b", to: "r"))
        #expect(try ann.drain("r") == ["a", "b"])
    }

    @Test(.slow) func deadLettersWaitForTheQuotaOfTheirTarget() throws {
        let (cluster, _) = try fill(by: "eve")
        let ann = try cluster.connect(user: "ann")
        try ann.declare(
            "r", [],
            ["x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("q"), "x-message-ttl": .int32(1)])
        try ann.call(.publish("expired", to: "r"))
        cluster.nodes.run(milliseconds: 500)
        try ann.call(.methods(.queuePurge(name: "q")))
        cluster.nodes.run(milliseconds: 10_000)
        #expect(try ann.drain() == ["expired"])
    }

    @Test(.slow) func aClusterWithoutAuthenticationUsesAllOfTheDisk() throws {
        let (cluster, client) = try fill(by: nil)
        try client.call(.methods(.confirmSelect(noWait: true)))
        try client.expect([.ack(tag: 1, multiple: false)], for: .publish("a"))
        #expect(cluster.gateway.hub.replica.diskQuotas.isShort)
    }
}
