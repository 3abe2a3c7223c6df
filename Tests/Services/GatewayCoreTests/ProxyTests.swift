import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastLeaderProxy

/// The schedules are those of the section "The way to the leader" on the module's page.
struct ProxyTests {
    enum Fault: CaseIterable { case kill, isolate, transfer, breakLink, loseFrames }

    /// Schedules 1 and 3: the fault strikes after every number of steps, while several batches are under way.
    @Test(arguments: Fault.allCases) func appendsAreStoredOnceAndInOrder(_ fault: Fault) throws {
        let nodes = try ProxyCluster()
        var sent: [String] = []
        for steps in 0..<14 {
            let (leader, follower) = (try nodes.leader(), try nodes.follower())
            let caller = fault == .transfer && steps % 2 == 0 ? leader : follower
            nodes.append("warm \(steps)", at: caller)
            try nodes.result("warm \(steps)")
            sent.append("warm \(steps)")
            for number in 0..<7 {
                sent.append("\(steps).\(number)")
                nodes.append(sent[sent.count - 1], at: caller, timeout: 1_500)
                if number % 3 != 0 { caller.endTurn() }
            }
            for _ in 0..<steps { nodes.cluster.step() }
            switch fault {
            case .kill: nodes.cluster.crash(leader, losesPower: false)
            case .isolate: nodes.setLinks(of: leader, up: false)
            case .transfer: leader.node?.beginLeadershipTransfer()
            case .breakLink:
                for up in [false, true] { nodes.cluster.network.setLink(leader.id, follower.id, up: up) }
            case .loseFrames: nodes.cluster.network.rearrange([])
            }
            #expect(try nodes.result("\(steps).6") == .success(Int64(sent.count - 1)))
            if fault == .kill { try nodes.restart(leader) }
            nodes.setLinks(of: leader, up: true)
            nodes.cluster.run(milliseconds: 200)
        }
        #expect(try nodes.stored() == sent && nodes.results.count == sent.count)
    }

    /// Schedules 2 and 4: the batch is lost on its way, or is stored and its outcome is lost.
    @Test(.slow, arguments: [false, true]) func anExpiredAppendIsNotRetriedAndSparesItsNeighbours(isStored: Bool) throws
    {
        let nodes = try ProxyCluster()
        let (leader, follower) = (try nodes.leader(), try nodes.follower())
        nodes.append("a", at: follower)
        try nodes.result("a")
        nodes.append("expires", at: follower, timeout: 500)
        nodes.append("patient", at: follower, timeout: nil)
        follower.endTurn()
        while isStored, nodes.cluster.network.deliverNext() {}
        leader.endTurn()
        nodes.setLinks(of: follower, up: false)
        #expect(try nodes.result("expires") == .failure(.timedOut))
        nodes.append("b", at: leader)
        try nodes.result("b")
        nodes.setLinks(of: follower, up: true)
        try nodes.result("patient")
        #expect(try nodes.stored() == (isStored ? ["a", "expires", "patient", "b"] : ["a", "b", "patient"]))
    }

    /// Schedule 5.
    @Test func aRefusedAppendFailsAlone() throws {
        let nodes = try ProxyCluster(configs: ["cleanup.policy": "compact", "max.message.bytes": "300"])
        let (follower, large) = (try nodes.follower(), String(repeating: "x", count: 200))
        nodes.append("a", at: follower)
        try nodes.result("a")
        nodes.append("b", at: follower)
        nodes.append("keyless", at: follower, hasKey: false)
        nodes.append("c", "d", "e", "f", "g", "h", large, "i", at: follower)
        try nodes.result("i")
        #expect(nodes.results["keyless"] == .failure(.refused(.keyMissing(at: [0]))))
        #expect(nodes.results[large] == .failure(.refused(.messageTooLarge(size: 471, limit: 300))))
        #expect(try nodes.stored() == ["a", "b", "c", "d", "e", "f", "g", "h", "i"])
    }

    /// Schedules 6 and 7, and the ends of the epochs and of the topic.
    @Test(.slow) func aWriterOutlivesWhatThePartitionKnowsOfIt() throws {
        var settings = GatewaySettings()
        settings.idleWriterTime = .milliseconds(500)
        let nodes = try ProxyCluster(settings: settings)
        let follower = try nodes.follower()
        let hub = nodes.hub(follower)
        func producers() -> [ProducerIdentity] {
            (hub.broker.partition(nodes.key)?.producers.states() ?? []).map { .init(id: $0.id, epoch: $0.epoch) }
        }
        func store(_ text: String) throws {
            nodes.append(text, at: follower)
            try nodes.result(text)
            nodes.cluster.run(milliseconds: 100)
        }
        for text in ["a", "b", "c"] {
            if text == "b" { hub.proxy.writers.nextProducer?.epoch = .max }
            try store(text)
            #expect(nodes.cluster.run(until: { hub.proxy.writers.all.isEmpty }))
        }
        let id = try #require(producers().first).id
        #expect(producers() == [ProducerIdentity(id: id, epoch: .max), ProducerIdentity(id: id + 1, epoch: 0)])
        try store("d")
        #expect(producers().last == ProducerIdentity(id: id + 1, epoch: 1))
        nodes.hub(try nodes.leader()).proposer.propose([.producers(.expire(before: .max))]) { _ in }
        nodes.cluster.settle()
        #expect(producers().isEmpty)
        try store("e")
        #expect(try nodes.stored() == ["a", "b", "c", "d", "e"])
        let leading = nodes.hub(try nodes.leader())
        leading.topics.delete("t", for: leading.authorizer.nodePermissions) { #expect($0 == nil) }
        nodes.cluster.settle()
        nodes.append("f", at: follower, timeout: nil)
        #expect(try nodes.result("f") == .failure(.refused(.unknownPartition)))
    }

    @Test func onlyAppendsWithoutADeadlineWaitForSpaceAndCopies() throws {
        let nodes = try ProxyCluster(configs: ["min.insync.replicas": "3"]) { $0.minimumFreeBytes = 1 << 20 }
        let (leader, follower) = (try nodes.leader(), try nodes.follower())
        let third = try #require(nodes.cluster.members.first { $0 !== leader && $0 !== follower })
        for free: UInt64 in [1 << 19, 1 << 30] {
            for member in nodes.cluster.members { member.disk.capacity = member.disk.usedBytes + free }
            nodes.cluster.run(milliseconds: 600)
            nodes.append("a\(free)", at: follower)
            nodes.append("b\(free)", at: follower, timeout: nil)
            #expect(try nodes.result("a\(free)") == (free < 1 << 20 ? .failure(.writesBlocked) : .success(1)))
        }
        nodes.append("c", at: follower, timeout: 10_000)
        nodes.append("d", at: follower, timeout: nil)
        follower.endTurn()
        while nodes.cluster.network.deliverNext() {}
        leader.endTurn()
        nodes.cluster.crash(third, losesPower: false)
        #expect(try nodes.result("c") == .failure(.notEnoughReplicasAfterAppend) && nodes.results["d"] == nil)
        try nodes.restart(third)
        #expect(try nodes.result("d") == .success(4) && nodes.stored().count == 5)
    }

    @Test func theLeaderProposesInTheSameTurnAndLargeAppendsCrossTheWindow() throws {
        let nodes = try ProxyCluster()
        let (leader, large) = (try nodes.leader(), String(repeating: "x", count: 256 << 10 + 1))
        nodes.append("a", at: leader)
        try nodes.result("a")
        let before = nodes.hub(leader).replica.view.lastIndex
        nodes.append("b", at: leader)
        leader.endTurn()
        #expect(nodes.hub(leader).replica.view.lastIndex == before + 1)
        nodes.append(large, "c", at: try nodes.follower())
        try nodes.result("c")
        #expect(try nodes.stored() == ["a", "b", large, "c"])
        #expect(nodes.cluster.members.allSatisfy { nodes.hub($0).connectionCount == 0 })
    }

    @Test func aLinkPausesWhileTheProxyIsFull() throws {
        let nodes = try ProxyCluster(node: { $0.limits[.proxyMemory] = 4_000 })
        let follower = try nodes.follower()
        let (hub, gateway) = (nodes.hub(follower), nodes.gateway(follower))
        let link = hub.open(NoteConnection(), by: gateway.listeners[0], of: gateway)
        link.receive(ByteSlice(utf8: "a"))
        #expect(!link.isPaused)
        link.receive(ByteSlice([UInt8](repeating: 0, count: 4_000)))
        nodes.append("refused", at: follower)
        #expect(link.isPaused && nodes.results["refused"] == .failure(.refused(.entryFull)))
        #expect(nodes.cluster.run(until: { !link.isPaused }) && hub.proxy.pendingBytes == 0)
    }

    @Test func callsAreRetriedInOrderAtTheNextLeader() throws {
        let nodes = try ProxyCluster()
        let (leader, follower) = (try nodes.leader(), try nodes.follower())
        let (hub, old) = (nodes.hub(follower), nodes.gateway(leader))
        #expect(nodes.hub(leader).proxy.callers.map(\.node) == [follower.id], "nodes without callers do not connect")
        nodes.hub(leader).proxy.callers[0].notify(Note("hello"))
        old.responds = false
        var results: [Result<UInt32, OperationError>] = []
        for (text, timeout) in [("1", 9_000), ("expires", 100), ("2", 9_000), ("3", 9_000)] {
            hub.proxy.call(Note(text), deadline: hub.now + .milliseconds(timeout)) { results.append($0) }
        }
        #expect(nodes.cluster.run(until: { !results.isEmpty }))
        leader.node?.beginLeadershipTransfer()
        #expect(nodes.cluster.run(until: { results.count == 4 }))
        let new = try nodes.leader()
        #expect(results == [.failure(.timedOut)] + repeatElement(.success(new.id.rawValue), count: 3))
        #expect(old.events == ["1", "expires", "2", "3", "closed \(follower.id)"])
        #expect(nodes.gateway(new).events.suffix(3) == ["1", "2", "3"])
        #expect(nodes.gateway(follower).events.prefix(3) == ["connected", "notification hello", "connected"])
    }

    @Test func aCallOfALaterLevelIsNotSent() throws {
        let nodes = try ProxyCluster()
        let hub = nodes.hub(try nodes.follower())
        var error: OperationError?
        hub.proxy.call(LaterCall(), deadline: .distantFuture) { if case .failure(let found) = $0 { error = found } }
        #expect(error == .refused(.levelTooLow(needed: LaterCall.level, current: .highest)))
    }

    /// Schedule 8.
    @Test func aStreamThatWasOvertakenIsRefused() throws {
        let nodes = try ProxyCluster()
        let (hub, follower) = (nodes.hub(try nodes.leader()), try nodes.follower())
        let (session, link) = (hub.proxy.callers[0], hub.proxy.relay.link(to: follower.id))
        hub.proxy.accept(link.lastProxyStream - 2, term: hub.replica.term, lane: "calls", over: link)
        #expect(session.isOpen)
        hub.proxy.accept(link.lastProxyStream + 1, term: hub.replica.term, lane: "calls", over: link)
        #expect(!session.isOpen)
    }

    @Test(.slow) func aFollowerWithReadersLearnsOfCommitsAtOnce() throws {
        let nodes = try ProxyCluster()
        let (leader, follower) = (try nodes.leader(), try nodes.follower())
        nodes.append("a", at: leader)
        for hasReaders in [false, true] {
            nodes.gateway(follower).hasWaitingReaders = hasReaders
            nodes.cluster.run(milliseconds: 100)
            nodes.append("\(hasReaders)", at: leader)
            nodes.cluster.settle()
            #expect((nodes.hub(follower).replica.appliedIndex == nodes.hub(leader).replica.appliedIndex) == hasReaders)
        }
        #expect(nodes.hub(follower).proxy.lag == .zero && nodes.hub(follower).timeWithoutLeader == .zero)
        nodes.setLinks(of: follower, up: false)
        nodes.cluster.run(milliseconds: 4_000)
        #expect(nodes.hub(follower).timeWithoutLeader > .seconds(2))
    }

    @Test func errorsReachTheCallingNode() throws {
        let refusals: [BrokerError] = [
            .queueFull, .topicExists(name: "a"), .invalidTopicName("", .empty),
            .exhausted(.topics, limit: 1, isQuota: false), .exhausted(.sendBacks, limit: 3, isQuota: true),
            .topicNameCollision(name: "a.", existing: "a_"), .invalidPartitionCount(0, limit: 9),
            .partitionCountNotLarger(current: 2, requested: 1), .unknownConfig(name: "a"),
            .invalidConfig(name: "a", value: "b", expected: "c"), .duplicateConfig(name: "a"), .keyMissing(at: [1, 2]),
            .headersTooLarge(size: 2, limit: 1), .timestampOutOfRange(timestamp: 1, now: 2, at: [3]),
            .invalidProducerEpoch(current: 4), .outOfOrderSequence(expected: nil), .tooMany("locks", limit: 5),
            .offsetOutOfRange(logStart: 1, end: 2), .levelTooLow(needed: .second, current: .first),
            .offsetMismatch(expected: 1, found: 2), .shardUnreachable(3, topic: "t"),
        ]
        for error in refusals.map(OperationError.refused) + [.reservedTopic(reason: "a"), .unknownTopic] {
            #expect(OperationError.decode(proxyPayload: error.proxyPayload(at: .highest)) == .success(error))
        }
    }
}
