import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// A worker takes a job from the queue "q", publishes a result to "r", and acks the job without waiting.
struct WorkerTests {
    private static let confirm = ByteSlice.methods(.confirmSelect(noWait: true))
    private static let blocked = AMQPMethod.connectionBlocked(reason: "low on disk")
    private static let nack = AMQPMethod.nack(tag: 1, multiple: false, requeue: false)
    private static let reject = ByteSlice.methods(.reject(tag: 1, requeue: false))
    private static let oneMessage: FieldTable = ["x-max-length": .int32(1), "x-overflow": .text("reject-publish")]
    /// A result that is too large for the reserve, because its job is small.
    private static let large = ByteSlice.publish(String(repeating: "x", count: 5_000), to: "r")

    /// One node whose reserve ends at 576 KiB.
    private func start() throws -> (cluster: AMQPCluster, worker: AMQPClient) {
        let cluster = try AMQPCluster(node: { $0.minimumFreeBytes = 1 << 20 })
        return (cluster, try cluster.connect(declaring: "q", "r"))
    }

    private func leave(kibibytes: UInt64?, in cluster: AMQPCluster) {
        cluster.leader.disk.reportedFreeBytes = kibibytes.map { $0 << 10 }
        cluster.nodes.run(milliseconds: 600)
        #expect(cluster.gateway.hub.replica.diskSpace.areWritesBlocked == (kibibytes != nil))
    }

    // MARK: Nacks

    /// Schedule 16.
    @Test(.slow, arguments: [false, true], [false, true]) func aJobComesAgainWithoutALeader(isLate: Bool, rejects: Bool)
        throws
    {
        let cluster = try AMQPCluster(count: 3, clients: { $0.sessionTimeouts.block = .seconds(1) })
        let node = try #require(cluster.follower)
        let (worker, end) = (try cluster.connect(to: node, declaring: "q", "r"), rejects ? Self.reject : .ack(1))
        try worker.call(.publish("job"), .get, Self.confirm)
        for machine in [node, cluster.leader] { cluster.setLinks(of: machine, up: false) }
        worker.send(.publish("result", to: "r"), isLate ? .empty : end)
        cluster.nodes.run(milliseconds: 2_500)
        try worker.expect([Self.nack, .connectionBlocked(reason: "no leader")], for: isLate ? end : .empty)
        for machine in [node, cluster.leader] { cluster.setLinks(of: machine, up: true) }
        try #require(cluster.nodes.run(until: { node.gateways?.proxy.queues.detachedCount == 0 }))
        try worker.expect([.connectionUnblocked])
        #expect(try worker.drain() == ["job"] && node.gateways?.proxy.queues.givenUpAcks == 1)
    }

    @Test(arguments: [false, true]) func anAckCountsOnlyAfterTheNackOfAFullQueue(waits: Bool) throws {
        let worker = try AMQPCluster().connect(declaring: "q")
        try worker.declare("r", [], Self.oneMessage)
        try worker.call(.publish("old", to: "r"), .publish("job"), .get, Self.confirm)
        try worker.expect([Self.nack], for: .publish("result", to: "r"), waits ? .empty : .ack(1))
        try worker.expect([.channelCloseOk], for: waits ? .ack(1) : .empty, .methods(.channelClose(CloseReply())))
        #expect(try worker.cluster.connect().drain() == (waits ? [] : ["job"]))
    }

    /// The queue "other" gets the result by a binding, or as a dead letter.
    @Test(arguments: [false, true]) func aJobDoesNotRepeatIfAnotherQueueHasItsResult(isDeadLetter: Bool) throws {
        let worker = try AMQPCluster().connect(declaring: "q", "other")
        let passesOn: FieldTable = [
            "x-max-length": .int32(1), "x-overflow": .text("reject-publish-dlx"),
            "x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("other"),
        ]
        try worker.declare("r", [], isDeadLetter ? passesOn : Self.oneMessage)
        try worker.call(.methods(.queueBind(queue: "r", exchange: "amq.fanout", key: "")))
        if !isDeadLetter { try worker.call(.methods(.queueBind(queue: "other", exchange: "amq.fanout", key: ""))) }
        try worker.call(.publish("old", to: "r"), .publish("job"), .get, Self.confirm)
        try worker.expect([Self.nack], for: .publish("result", by: "amq.fanout"), .ack(1))
        try worker.expect([.channelCloseOk], for: .methods(.channelClose(CloseReply())))
        let reader = try worker.cluster.connect()
        #expect(try reader.drain() == [] && reader.drain("other") == ["result"])
    }

    /// The dead letter of the refused result has no route, a missing exchange, or a full target.
    @Test(arguments: [("", "nowhere"), ("missing", "other"), ("", "other")] as [(ByteString, ByteString)])
    func aJobComesAgainIfTheDeadLetterOfItsResultIsDropped(exchange: ByteString, key: ByteString) throws {
        let worker = try AMQPCluster().connect(declaring: "q")
        let passesOn: FieldTable = [
            "x-max-length": .int32(1), "x-overflow": .text("reject-publish-dlx"),
            "x-dead-letter-exchange": .text(exchange), "x-dead-letter-routing-key": .text(key),
        ]
        try worker.declare("r", [], passesOn)
        try worker.declare("other", [], Self.oneMessage)
        try worker.call(.publish("old", to: "r"), .publish("old", to: "other"), .publish("job"), .get, Self.confirm)
        try worker.expect([Self.nack], for: .publish("result", to: "r"), .ack(1))
        try worker.expect([.channelCloseOk], for: .methods(.channelClose(CloseReply())))
        #expect(try worker.cluster.connect().drain() == ["job"])
    }

    @Test func aJobComesAgainIfItsWorkerLeavesBeforeTheNack() throws {
        let cluster = try AMQPCluster()
        let worker = try cluster.connect(declaring: "q")
        try worker.declare("r", [], Self.oneMessage)
        try worker.call(.publish("old", to: "r"), .publish("job"), .get, Self.confirm)
        worker.send(.publish("result", to: "r"), .ack(1))
        worker.disconnect()
        cluster.nodes.run(milliseconds: 200)
        #expect(try cluster.connect().drain() == ["job"])
    }

    /// Schedule 17.
    @Test(.slow, arguments: [0, 2, 4, 6, 10, 16]) func aRefusalKeepsItsJobAtTheNextLeader(steps: Int) throws {
        let cluster = try AMQPCluster(count: 3)
        let worker = try cluster.connect(to: cluster.follower, declaring: "q")
        try worker.declare("r", [], Self.oneMessage)
        try worker.call(.publish("old", to: "r"), .publish("job"), .get, Self.confirm)
        worker.send(.publish("result", to: "r"), .ack(1))
        for _ in 0..<steps { cluster.nodes.step() }
        try cluster.killLeader()
        cluster.nodes.run(milliseconds: 200)
        #expect(try (worker.drain() + worker.drain("r")).count == 2)
    }

    // MARK: Low disks

    /// The ack waits at the leader. If `isDeferred`, an earlier publish of another channel keeps it in the gateway.
    @Test(.slow, arguments: [false, true], [false, true]) func anAckWaitsForItsResult(isDeferred: Bool, leaves: Bool)
        throws
    {
        let (cluster, worker) = try start()
        try worker.call(.publish("job"), .get, .methods(.channelOpen, on: 2))
        leave(kibibytes: 500, in: cluster)
        if isDeferred { try worker.expect([Self.blocked], for: .publish("other", to: "nowhere", on: 2)) }
        try worker.expect(isDeferred ? [] : [Self.blocked], for: .publish("result", to: "r"), .ack(1))
        if leaves { worker.disconnect() }
        cluster.nodes.run(milliseconds: 200)
        leave(kibibytes: nil, in: cluster)
        let reader = try cluster.connect()
        #expect(try reader.drain() + reader.drain("r") == [leaves ? "job" : "result"])
    }

    @Test(arguments: [false, true]) func aWorkerDrainsItsQueue(isTransactional: Bool) throws {
        let (cluster, worker) = try start()
        try worker.call(.publish("a", "b", "c"), .methods(.qos(size: 0, count: 1, isGlobal: false)))
        try worker.call(isTransactional ? .methods(.txSelect) : Self.confirm)
        leave(kibibytes: 900, in: cluster)
        var jobs = try worker.call(.consume()).delivered
        let (result, commit) = (String(repeating: "x", count: 3_000), ByteSlice.methods(.txCommit))
        for tag: UInt64 in 1...3 {
            jobs += try worker.call(.publish(result, to: "r"), .ack(tag), isTransactional ? commit : .empty).delivered
        }
        #expect(try jobs == ["a", "b", "c"] && cluster.connect().drain("r").count == 3)
    }

    @Test func theReserveIsOnlyForResultsOfAboutTheSizeOfTheirJobs() throws {
        let (cluster, worker) = try start()
        try worker.call(.publish("job"), .get)
        leave(kibibytes: 900, in: cluster)
        try cluster.connect().expect([Self.blocked], for: .publish("no result", to: "r"))
        try worker.expect([Self.blocked], for: Self.large, .ack(1))
        #expect(try cluster.connect().drain("r").isEmpty)
    }

    @Test func dueMessagesDeadLettersAndRedrivesUseTheReserve() throws {
        let (cluster, worker) = try start()
        try worker.declare("s", [], ["x-dead-letter-exchange": .text(""), "x-dead-letter-routing-key": .text("r")])
        let arguments: FieldTable = ["x-delayed-type": .text("fanout")]
        try worker.call(
            .methods(
                .exchangeDeclare(name: "e", type: "x-delayed-message", options: .durable, arguments: arguments),
                .queueBind(queue: "s", exchange: "e", key: "")),
            .publish("job", by: "e") { $0.headers = ["x-delay": .int32(1_000)] })
        leave(kibibytes: 900, in: cluster)
        cluster.nodes.run(milliseconds: 1_500)
        let delivery = try worker.call(.methods(.get(queue: "s", noAck: false))).last
        #expect(delivery?.body == "job")
        try worker.call(Self.reject)
        cluster.gateway.hub.replica.leader?.queues?.transfer(
            from: QueueName(host: "/", name: "r"), Transfer(to: .origin, limit: 1)
        ) { _ in }
        cluster.settle()
        #expect(try worker.drain("s") == ["job"])
    }
}
