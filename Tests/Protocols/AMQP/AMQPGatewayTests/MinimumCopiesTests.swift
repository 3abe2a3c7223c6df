import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// `min.insync.replicas` for queues.
struct MinimumCopiesTests {
    /// Five nodes, so that a majority is left without the leader and one follower. A policy gives the queue "strict" a
    /// minimum of 5. The queue "q" has no policy.
    private struct Rig {
        let cluster: AMQPCluster
        let node: Machine
        let last: Machine
        let client: AMQPClient

        init() throws {
            let cluster = try AMQPCluster(count: 5)
            let followers = cluster.nodes.members.filter { $0 !== cluster.leader }
            (self.cluster, node, last) = (cluster, followers[0], followers[3])
            client = try cluster.connect(to: node, declaring: "q", "strict")
            setPolicy(minimum: 5)
        }

        func setPolicy(minimum: Int32) {
            let definition: FieldTable = ["min-insync-replicas": .int32(minimum)]
            let policy = Policy(name: "p", pattern: "^strict", priority: 0, target: .queues, definition: definition)
            cluster.apply(.virtualHosts(.changePolicy("/", .set(policy))))
        }

        /// Runs until all sessions go on and all waits for copies have ended.
        func wait() { cluster.nodes.run(milliseconds: 3_000) }

        func loseLastNode() {
            cluster.nodes.crash(last, losesPower: false)
            wait()
        }

        /// Result of each publish so far, in order: true for an ack, false for a nack.
        func confirms() throws -> [Bool] {
            try client.replies().reduce(into: []) { results, reply in
                switch reply.method {
                case .ack(let tag, _): results += Array(repeating: true, count: Int(tag) - results.count)
                case .nack: results.append(false)
                default: throw TestError("got \(reply)")
                }
            }
        }

        func strike(_ fault: FailoverTests.Fault, after steps: Int) {
            for _ in 0..<steps { cluster.nodes.step() }
            switch fault {
            case .kill: cluster.nodes.crash(cluster.leader, losesPower: false)
            case .transfer: cluster.leader.node?.beginLeadershipTransfer()
            case .breakLink:
                for up in [false, true] { cluster.nodes.network.setLink(cluster.leader.id, node.id, up: up) }
            }
            wait()
        }
    }

    private static let steps = [0, 2, 4, 6, 9, 13, 20]

    @Test(.slow) func aConfirmWaitsForTheLastCopy() throws {
        let rig = try Rig()
        try rig.client.call(.methods(.confirmSelect(noWait: false)))
        let index = try #require(rig.cluster.leader.node).replica.appliedIndex
        rig.client.send(.publish("a", to: "strict"))
        var confirms: [Bool] = []
        for _ in 0..<1_000 where confirms.isEmpty {
            if !rig.cluster.nodes.step() { rig.cluster.nodes.tick() }
            confirms = try rig.confirms()
        }
        #expect(
            confirms == [true] && rig.cluster.nodes.members.allSatisfy { $0.node?.status.flushedIndex ?? 0 > index })
        rig.wait()
        let sessions = try #require(rig.cluster.leader.node).replica.broker.sessions
        #expect(sessions.clients.allSatisfy { sessions[$0]?.outcomes == [] })
    }

    @Test(.slow) func tooFewNodesRefuseOnlyWhatIsConfirmed() throws {
        let rig = try Rig()
        rig.loseLastNode()
        try rig.client.call(.publish("unconfirmed", to: "strict"), .methods(.confirmSelect(noWait: false)))
        rig.client.send(.publish("a"), .publish("refused", to: "strict"), .publish("b"))
        rig.wait()
        #expect(try rig.confirms() == [true, false, true])
        #expect(try rig.client.drain("strict") == ["unconfirmed"] && rig.client.drain() == ["a", "b"])
    }

    @Test(.slow) func aPolicyAboveTheNumberOfVotersAsksForAllOfThem() throws {
        let rig = try Rig()
        rig.setPolicy(minimum: 6)
        try rig.client.call(.methods(.confirmSelect(noWait: false)))
        rig.client.send(.publish("a", to: "strict"))
        rig.wait()
        rig.loseLastNode()
        rig.client.send(.publish("refused", to: "strict"))
        rig.wait()
        #expect(try rig.confirms() == [true, false])
    }

    @Test(.slow) func aJobComesAgainIfTooFewNodesRefuseItsResult() throws {
        let rig = try Rig()
        rig.loseLastNode()
        try rig.client.call(.publish("job"), .get, .methods(.confirmSelect(noWait: false)))
        rig.client.send(.publish("result", to: "strict"), .ack(1))
        rig.wait()
        #expect(try rig.confirms() == [false])
        #expect(try rig.client.drain("strict") == [] && rig.client.drain() == ["job"])
    }

    @Test(.slow) func theClustersSettingAppliesUnlessAPolicyOverridesIt() throws {
        let rig = try Rig()
        let change = ConfigChange(name: "min.insync.replicas", value: "5")
        rig.cluster.apply(.configuration(.set(.brokers, changes: [change], replacesAll: false)))
        rig.setPolicy(minimum: 4)
        try rig.client.declare("own", .exclusive)
        try rig.client.call(.methods(.confirmSelect(noWait: false)))
        rig.loseLastNode()
        rig.client.send(.publish("refused"), .publish("a", to: "strict"), .publish("b", to: "own"))
        rig.wait()
        #expect(try rig.confirms() == [false, true, true])
    }

    @Test(.slow) func aTransactionWithTooFewNodesClosesTheConnectionAndStoresNothing() throws {
        let rig = try Rig()
        rig.loseLastNode()
        try rig.client.call(.methods(.txSelect), .publish("a"), .publish("b", to: "strict"))
        #expect(try rig.client.ending(after: .methods(.txCommit)) == "connection 320")
        let other = try rig.cluster.connect()
        #expect(try other.drain() == [] && other.drain("strict") == [])
    }

    /// Schedule 15. The last node is cut off before the leader has noticed that, so it never gets the message.
    @Test(.slow, arguments: FailoverTests.Fault.allCases, steps)
    func noLeaderConfirmsAMessageWithoutItsCopies(_ fault: FailoverTests.Fault, steps: Int) throws {
        let rig = try Rig()
        try rig.client.call(.methods(.confirmSelect(noWait: false)))
        rig.cluster.setLinks(of: rig.last, up: false)
        rig.client.send(.publish("a", to: "strict"), .publish("b"))
        rig.strike(fault, after: steps)
        #expect(try rig.confirms() == [false, true] && rig.client.drain() == ["b"])
    }

    @Test(.slow, arguments: FailoverTests.Fault.allCases, steps)
    func noLeaderConfirmsATransactionWithoutItsCopies(_ fault: FailoverTests.Fault, steps: Int) throws {
        let rig = try Rig()
        try rig.client.call(.methods(.txSelect), .publish("a", to: "strict"))
        rig.cluster.setLinks(of: rig.last, up: false)
        rig.client.send(.methods(.txCommit))
        rig.strike(fault, after: steps)
        let replies = try rig.client.replies().map(\.method)
        guard replies.count == 1, case .connectionClose(let reply) = replies[0] else {
            throw TestError("got \(replies)")
        }
        #expect(reply.code == 320)
    }

    @Test(.slow, arguments: steps) func aTransactionWithAllCopiesOutlivesABrokenLink(steps: Int) throws {
        let rig = try Rig()
        try rig.client.call(
            .methods(.txSelect), .publish("a", to: "strict"), .publish("b", to: "none", isMandatory: true))
        rig.client.send(.methods(.txCommit))
        rig.strike(.breakLink, after: steps)
        let returned = AMQPMethod.returned(code: 312, text: "NO_ROUTE", exchange: "", key: "none")
        #expect(try rig.client.replies().map(\.method) == [returned, .txCommitOk])
        #expect(try rig.cluster.connect().drain("strict") == ["a"])
    }

    @Test(arguments: [FieldValue.int32(0), .text("3")]) func aPolicyNeedsAPositiveNumber(_ value: FieldValue) {
        let policy = Policy(
            name: "p", pattern: "", priority: 0, target: .all, definition: ["min-insync-replicas": value])
        #expect(policy.invalidKey?.expected == "a positive integer")
    }
}
