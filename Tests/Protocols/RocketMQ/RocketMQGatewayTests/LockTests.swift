import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastRocketMQGateway

extension RemotingCommand {
    static func lock(_ id: String, _ partitions: [Int32] = [0], code: RequestCode = .lockBatch) -> RemotingCommand {
        let queues = partitions.map { MessageQueue(topic: "t", brokerName: "holdfast-0", partition: $0) }
        return RemotingCommand(code, body: LockRequest(group: "g", clientID: ByteString(id), queues: queues).body)
    }
}

extension RocketMQClient {
    fileprivate func lock(_ id: String, _ partitions: [Int32] = [0]) throws -> [Int32] {
        try LockResponse(body: try call(.lock(id, partitions)).body).queues.map(\.partition)
    }
}

struct LockTests {
    @Test func schedule11ALockOutlivesItsLeaderAndEndsWithoutRenewals() throws {
        let cluster = try RocketMQCluster(rocketMQ: { $0.consumers.lockLifetime = .seconds(2) })
        let (a, b) = (try cluster.connect(), try cluster.connect(to: cluster.followers[1]))
        #expect(try a.lock("a", [0, 7]) == [0])
        cluster.run(milliseconds: 1900)
        cluster.nodes.crash(cluster.leader, losesPower: false)
        cluster.awaitSecondLeader()
        cluster.run(milliseconds: 1500)
        #expect(try b.lock("b", [0, 1]) == [1])
        let index = try cluster.hub.replica.appliedIndex
        #expect(try a.lock("a") == [0] && cluster.hub.replica.appliedIndex == index)
        cluster.run(milliseconds: 1500)
        #expect(try b.lock("b") == [])
        cluster.run(milliseconds: 1000)
        #expect(try cluster.hub.broker.lockCount == 0 && b.lock("b") == [0])
    }

    @Test(.slow) func schedule12ADeposedLeaderRenewsNoLock() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect(to: cluster.leader)
        #expect(try client.lock("a") == [0])
        cluster.isolate(cluster.leader)
        #expect(try client.code(.lock("a")) == .serviceNotAvailable)
    }

    @Test func anUnlockFollowsItsOffsetsAndFreesNoLaterLock() throws {
        let cluster = try RocketMQCluster()
        let (a, b) = (try cluster.connect(), try cluster.connect(to: cluster.leader))
        let unlock = RemotingCommand.lock("a", code: .unlockBatch)
        // The lock overtakes an unlock that waits for an offset.
        for request in [.lock("a"), .commit(1), unlock, .lock("a")] { a.post(request) }
        cluster.settle()
        try b.call(unlock)
        #expect(try b.lock("b") == [])
        try b.call(.join("b"))
        cluster.settle()
        _ = try b.takeRebalances()
        a.post(.pull(from: 0) { ($0.flags, $0.commitOffset) = (.commitsOffset, 4) })
        try a.call(unlock)
        #expect(try cluster.committedOffset == 4 && b.lock("b") == [0])
        cluster.settle()
        #expect(try b.takeRebalances() == 1)
    }

    @Test func theLargeRequestsOfOthersDoNotFailALock() throws {
        let cluster = try RocketMQCluster(count: 1, node: { $0.limits[.pendingRequests] = 100_000 })
        let (clients, other) = (try (0..<4).map { _ in try cluster.connect() }, try cluster.connect())
        let large = RemotingCommand(.getAllTopicList, body: ByteSlice([UInt8](repeating: 0, count: 17_000)))
        let requests = clients.map { $0.post(large) }
        #expect(try other.lock("a") == [0])
        let codes = try zip(clients, requests).map { try $0.response(to: $1).responseCode }
        #expect(codes == [.success, .success, .success, .serviceNotAvailable])
    }

    @Test func oneUserCannotTakeAllLocks() throws {
        let cluster = try RocketMQCluster(
            count: 1, node: { $0.limits[.locks] = 4 }, rocketMQ: { $0.consumers.lockLifetime = .seconds(1) })
        try cluster.apply(try cluster.hub.topics.planPartitions(of: "t", total: 4))
        let (greedy, other) = (try cluster.connect(user: "greedy"), try cluster.connect(user: "other"))
        #expect(try greedy.lock("a", [0, 1, 2, 3]) == [0, 1])
        #expect(try greedy.code(.lock("a2", [2])) == .serviceNotAvailable)
        #expect(try other.lock("b", [3]) == [3] && greedy.lock("a", [0, 1]) == [0, 1])
        cluster.run(milliseconds: 1500)
        #expect(try greedy.lock("a2", [2, 3]) == [2, 3])
    }

    @Test func locksAreBoundedAndARefusalOfCPlusPlusIsHeld() throws {
        let cluster = try RocketMQCluster(node: { $0.limits[.locks] = 1 })
        let client = try cluster.connect()
        #expect(try client.lock("a", [0, 1]) == [0])
        let start = client.gateway.hub.now
        try client.call(.lock("b").speaking(.cpp))
        #expect((500..<700).contains((client.gateway.hub.now - start).wholeMilliseconds))
    }
}
