import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueueSessions
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import Testing

/// Publishes without confirms, and deliveries without acks.
struct UnconfirmedTests {
    /// Three nodes with short timeouts, a client at a follower, and a reader at the leader. The queue "q" exists.
    private struct Rig {
        let cluster: AMQPCluster
        let node: Machine
        let hub: GatewayHub
        let client: AMQPClient
        let reader: AMQPClient

        init(expires: Bool = false, memory: Int = 1 << 20) throws {
            let cluster = try AMQPCluster(
                count: 3,
                clients: {
                    $0.sessionTimeouts.block = .milliseconds(300)
                    $0.sessionTimeouts.close = .milliseconds(600)
                    $0.sessionTimeouts.publisher = .milliseconds(expires ? 200 : 60_000)
                    $0.maximumPublishBytes = memory
                })
            let node = try #require(cluster.follower)
            (self.cluster, self.node) = (cluster, node)
            hub = try #require(node.gateways)
            client = try cluster.connect(to: node, declaring: "q")
            reader = try cluster.connect()
        }

        func cut() {
            cluster.setLinks(of: node, up: false)
            cluster.nodes.run(milliseconds: 400)
        }

        /// Returns the stored messages, once no trace of the client's session is left.
        func heal() throws -> [String] {
            cluster.setLinks(of: node, up: true)
            try #require(cluster.nodes.run(until: { hub.proxy.queues.count == 0 && !hub.proxy.hasStoredSessions }))
            return try reader.drain()
        }
    }

    /// With `isStored`, the leader commits the first message, but the client's node does not learn that.
    @Test(arguments: [(false, true), (true, false), (true, true)])
    func aCutOffNodeStoresEachMessageOnce(isStored: Bool, expires: Bool) throws {
        let rig = try Rig(expires: expires)
        rig.client.send(.publish("sent"))
        rig.node.endTurn()
        let leader = rig.cluster.gateway.hub
        while isStored, leader.broker.size(ofTopic: 0).records == 0, rig.cluster.nodes.step() {}
        rig.cut()
        #expect(rig.hub.proxy.queues.unconfirmedCount == 1)
        let restored = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
        #expect(restored.sessions.expiredClients(on: rig.node.id.rawValue).count == (expires && isStored ? 1 : 0))
        rig.client.send(.publish("blocked"))
        rig.cluster.nodes.run(milliseconds: 300)
        #expect(try rig.client.ending() == "connection 320")
        rig.client.send(.publish("crossing"), .methods(.connectionCloseOk, on: 0))
        #expect(try rig.heal() == ["sent", "blocked", "crossing"] && rig.hub.metrics.discardedUnconfirmed == 0)
    }

    @Test func aLostSessionDropsWhatItsClientRetries() throws {
        let rig = try Rig()
        try rig.client.call(.methods(.channelOpen, .txSelect, on: 2))
        rig.cluster.setLinks(of: rig.node, up: false)
        rig.client.send(.publish("kept"), .publish("repeated", on: 2), .methods(.txCommit, on: 2))
        rig.cluster.nodes.run(milliseconds: 700)
        #expect(try rig.heal() == ["kept"] && rig.hub.metrics.discardedUnconfirmed == 0)
    }

    @Test func messagesBeyondTheMemoryLimitAreCounted() throws {
        let rig = try Rig(memory: 100_000)
        rig.cut()
        for _ in 0..<5 { rig.client.send(.publish(String(repeating: "x", count: 70_000))) }
        rig.client.disconnect()
        let stored = try rig.heal().count
        #expect((1..<5).contains(stored) && rig.hub.metrics.discardedUnconfirmed == UInt64(5 - stored))
    }

    @Test func aStoppingNodeStoresPublishesUpToAnotherMethod() throws {
        let rig = try Rig()
        rig.hub.dismissClients(of: try #require(rig.node.amqp))
        #expect(try rig.client.ending() == "connection 320")
        let bind = AMQPMethod.queueBind(queue: "q", exchange: "amq.direct", key: "q", noWait: true)
        try rig.client.expect([], for: .publish("a", "b"), .methods(bind), .publish("c"))
        rig.hub.closeDrainingClients()
        #expect(try rig.heal() == ["a", "b"] && rig.hub.metrics.discardedUnconfirmed == 1)
    }

    @Test func publishesAfterTheCloseAreCounted() throws {
        let cluster = try AMQPCluster()
        let client = try cluster.connect(declaring: "q")
        let link = try #require(client.socket.link)
        var writer = FrameWriter()
        for _ in 0..<3 {
            writer.method(.publish(exchange: "", key: "q"), channel: 1)
            writer.content(properties: MessageProperties().encode(), body: ByteSlice(utf8: "late"), channel: 1)
        }
        let bytes = writer.finishJoined()
        link.receive(bytes.slice(0, 25))
        link.close(reason: "test")
        for offset in 25..<bytes.count { link.receiveAfterClose(bytes.slice(offset, 1)) }
        #expect(try cluster.connect().drain().isEmpty && link.hub.metrics.discardedUnconfirmed == 3)
    }

    @Test func aClosingConnectionReadsWhatWaitsInItsSocket() throws {
        let rig = try Rig(memory: 100_000)
        rig.cut()
        for _ in 0..<30 { rig.client.send(.publish(String(repeating: "x", count: 70_000))) }
        #expect(!rig.client.socket.isReading)
        rig.cluster.nodes.run(milliseconds: 300)
        rig.client.disconnect()
        #expect(try rig.heal().count + Int(rig.hub.metrics.discardedUnconfirmed) == 30)
    }

    @Test func aFloodEndsAClosingConnection() throws {
        let rig = try Rig(memory: 100_000)
        let link = try #require(rig.client.socket.link)
        rig.cut()
        for _ in 0..<200 { rig.client.send(.publish(String(repeating: "x", count: 100_000))) }
        rig.cluster.nodes.run(milliseconds: 300)
        #expect(link.isClosed && rig.hub.metrics.discardedUnconfirmed > 0)
    }

    @Test func publishingOnAClosedChannelEndsTheConnection() throws {
        let cluster = try AMQPCluster()
        let client = try cluster.connect(declaring: "q")
        #expect(try client.ending(after: .publish("a", by: "none"), .publish("b")) == "channel 404")
        try client.expect([], for: .publish("c"))
        cluster.nodes.run(milliseconds: 5_000)
        #expect(try client.ending(after: .publish("d"), .publish("e")) == "connection 320")
        #expect(cluster.gateway.hub.metrics.discardedUnconfirmed == 5)
    }

    @Test(arguments: [false, true]) func aDeliveryLeavesItsQueueWhenItIsWritten(isWritten: Bool) throws {
        let cluster = try AMQPCluster()
        let (worker, other) = (try cluster.connect(), try cluster.connect())
        try worker.declare("q", [], ["x-delivery-limit": .int32(0)])
        try worker.call(.consume("q", .noAck), .publish("first"))
        worker.socket.writtenBytes = try #require(worker.socket.link).writtenBytes + 1
        try worker.call(.publish("second"))
        try worker.expect([], for: .methods(.channelClose(CloseReply())))
        if isWritten {
            worker.socket.writtenBytes = nil
            try worker.expect([.channelCloseOk])
        }
        worker.disconnect()
        cluster.settle()
        #expect(try other.drain() == (isWritten ? [] : ["second"]))
    }
}
