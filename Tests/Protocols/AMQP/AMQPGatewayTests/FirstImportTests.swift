import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

/// Clients of a cluster with `definitions-file` wait for its import.
struct FirstImportTests {
    @Test(.slow) func aClientWaitsUntilTheNextLeaderHasCompletedTheImport() throws {
        let cluster = try AMQPCluster(count: 3, clients: { $0.requiresImport = true })
        let follower = try #require(cluster.follower)
        let client = cluster.dial(follower)
        #expect(try client.call(.login(), .opening()).isEmpty)
        let manager = try #require(cluster.gateway.hub.replica.leader?.queues)
        let (plan, name) = (ImportPlan(manager, queueCount: 1), QueueName(host: "/", name: "q"))
        _ = try plan.add(QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: [:]))
        plan.commit { _ in }
        manager.flush()
        manager.close(notifiesWaiters: false)
        cluster.nodes.settle()
        let isRunning = cluster.gateway.hub.broker.lastImport.isRunning
        #expect(try client.replies().isEmpty && isRunning)
        try cluster.killLeader()
        cluster.nodes.run(milliseconds: 3_000)
        #expect(try client.replies().last?.method == .channelOpenOk)
        try client.expect([.ack(tag: 1, multiple: false)], for: .methods(.confirmSelect(noWait: true)), .publish("a"))
        #expect(try client.drain() == ["a"])
    }

    @Test func aFailedImportServesNoClient() throws {
        let cluster = try AMQPCluster(clients: { ($0.requiresImport, $0.importWaitMilliseconds) = (true, 500) })
        let client = cluster.dial()
        client.send(.login(), .opening())
        cluster.apply(.imports(.begin(number: 1, steps: 1, plan: ByteSlice([255]))))
        cluster.nodes.run(milliseconds: 600)
        let isOpen = client.socket.link?.isOpen == true
        #expect(try client.replies().isEmpty && !isOpen)
        cluster.apply(.imports(.begin(number: 2, steps: 0, plan: .empty)))
        _ = try cluster.connect(declaring: "q")
    }
}
