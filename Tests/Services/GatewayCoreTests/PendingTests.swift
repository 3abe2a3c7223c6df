import HoldfastAccess
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRaft
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastLeaderProxy
@testable import HoldfastQueues

extension ProxyCluster {
    fileprivate func ask<Value>(_ body: (@escaping (Result<Value, OperationError>) -> Void) -> Void) throws -> Value {
        var result: Result<Value, OperationError>?
        body { result = $0 }
        cluster.settle()
        try #require(cluster.run(until: { result != nil }))
        return try #require(result).get()
    }

    fileprivate func delay(_ texts: [String], _ due: DelayOperations.Due, hasKey: Bool = true) throws {
        let hub = hub(try follower())
        var stored = 0
        for value in texts.map({ ByteSlice(utf8: $0) }) {
            // A client's header must not pass for the envelope.
            let forged = PendingEnvelope(target: key, .time(0)).header
            let record = NewRecord(key: hasKey ? value : nil, value: value, headers: [forged], timestamp: 0)
            hub.delays.append(record, to: key, due: due, with: hub.nodeGrant(.write), deadline: .distantFuture) {
                if case .success = $0 { stored += 1 }
            }
        }
        cluster.settle()
        try #require(cluster.run(until: { stored == texts.count }))
    }

    /// Stores a half message of the group "g", whose transaction id is its text. Returns its offset.
    @discardableResult fileprivate func half(_ text: String, at member: Machine? = nil) throws -> Int64 {
        let (hub, record) = (hub(try member ?? follower()), NewRecord(value: ByteSlice(utf8: text), timestamp: 0))
        return try ask {
            hub.halfMessages.append(
                record, to: key, producerGroup: "g", transactionID: ByteString(text), with: hub.nodeGrant(.write),
                by: hub.clientPermissions(),
                deadline: hub.now + .seconds(2), completion: $0)
        }.offset
    }

    fileprivate func end(
        _ offset: Int64, _ decision: HalfMessageDecision, group: ByteString = "g", permissions: Permissions? = nil
    ) throws -> HalfMessageOutcome {
        let hub = hub(try follower())
        return try ask {
            hub.halfMessages.end(
                offset: offset, producerGroup: group, transactionID: nil, decision,
                for: permissions ?? hub.authorizer.nodePermissions,
                deadline: .distantFuture, completion: $0)
        }
    }

    fileprivate func run(_ command: Command) throws {
        let leading = hub(try leader())
        leading.submit([command], for: leading.authorizer.nodePermissions) { #expect(OperationError($0[0]) == nil) }
        cluster.run(milliseconds: 100)
    }

    fileprivate func configure(_ name: ByteString, _ value: ByteString) throws {
        try run(.topics(.configure(topic: key.topic, changes: [.init(name: name, value: value)], replacesAll: false)))
    }

    fileprivate func setHalfMessages(_ change: (inout HalfMessageSettings) -> Void) {
        for member in cluster.members where member.node != nil { change(&hub(member).halfMessages.settings) }
    }

    /// Moves the wall clocks of all nodes ahead, and waits until the leader knows.
    fileprivate func skip(seconds: Int64) {
        for member in cluster.members { member.clock.wallOffsetMilliseconds += seconds * 1_000 }
        cluster.run(milliseconds: 1_100)
    }

    fileprivate var counts: PendingCounts { get throws { hub(try leader()).pendingCounts } }
}

/// The schedules are those of the sections on delayed and half messages on the page of the module `Queues`.
struct PendingTests {
    private final class Checks { var all: [(id: String, count: UInt32, at: Instant)] = [] }

    private static func quick(_ settings: inout HalfMessageSettings) {
        (settings.firstCheck, settings.checkInterval) = (.milliseconds(300), .milliseconds(1_500))
        (settings.maximumChecks, settings.parkedTopic) = (2, "parked")
    }

    private func addProducer(at member: Machine, _ nodes: ProxyCluster, _ checks: Checks = Checks()) -> Checks {
        nodes.hub(member).halfMessages.addProducer(group: ProducerGroup("g", of: .anonymous))
        nodes.hub(member).halfMessages.observeChecks { [clock = member.clock] in
            #expect($0.record.value?.text == $0.transactionID.description && $0.record.headers.isEmpty)
            checks.all.append(($0.transactionID.description, $0.count, clock.now))
        }
        return checks
    }

    // MARK: Delays

    @Test(.slow) func aMessagePassesSeveralQueuesAndIsNeitherEarlyNorLate() throws {
        let nodes = try ProxyCluster()
        let (start, delay) = (try nodes.leader().clock.wallMilliseconds, Int64(26 * 3_600 + 125))
        try nodes.delay(["after"], .after(.seconds(delay)))
        try nodes.delay(["at"], .at(start + (delay + 2) * 1_000))
        try nodes.delay(["past"], .at(-5))
        nodes.cluster.run(milliseconds: 1_100)
        for seconds: Int64 in [24 * 3_600, 2 * 3_600, 60, 55] { nodes.skip(seconds: seconds) }
        for (count, due) in [(2, delay), (3, delay + 2)] {
            let hub = nodes.hub(try nodes.leader())
            try #require(nodes.cluster.run(until: { hub.pendingCounts.delayed == Int64(3 - count) }))
            #expect((0..<1_200).contains(try nodes.leader().clock.wallMilliseconds - start - due * 1_000))
        }
        #expect(try nodes.stored() == ["past", "after", "at"] && nodes.counts.events.released == 3)
        let (hub, record) = (nodes.hub(try nodes.follower()), NewRecord(value: nil, timestamp: 0))
        #expect(throws: OperationError.self) {
            try nodes.ask {
                hub.delays.append(
                    record, to: nodes.key, due: .at(.max), with: hub.nodeGrant(.write), deadline: .distantFuture,
                    completion: $0)
            }
        }
    }

    /// Schedule 1: the leader dies at several points of a release that takes many turns.
    @Test(.slow) func delayedMessagesArriveOnceAndWithinTheBudget() throws {
        let nodes = try ProxyCluster { $0.stepsPerTurn = 2_000 }
        let texts = (0..<600).map { "\($0)" }
        try nodes.delay(texts, .after(.seconds(1)))
        func step(until condition: () -> Bool) throws {
            for _ in 0..<20_000 where !condition() { if !nodes.cluster.step() { nodes.cluster.tick() } }
            try #require(condition())
        }
        for steps in [0, 3, 8] {
            let leader = try nodes.leader()
            try step { nodes.hub(leader).pendingCounts.events.released > 0 }
            for _ in 0..<steps { nodes.cluster.step() }
            #expect(nodes.hub(leader).pendingCounts.delayed > 0)
            nodes.cluster.crash(leader, losesPower: true)
            try nodes.restart(leader)
            try step { nodes.cluster.leader != nil }
        }
        nodes.cluster.run(milliseconds: 1_500)
        #expect(try nodes.stored() == texts && nodes.cluster.maximumTurnSteps < 8_000)
    }

    /// Schedule 2.
    @Test(.slow) func aFastClockOfTheLeaderMakesNoMessageEarlyOrVeryLate() throws {
        let nodes = try ProxyCluster()
        let leader = try nodes.leader()
        try nodes.delay(["at"], .at(leader.clock.wallMilliseconds + 2_000))
        try nodes.delay(["after"], .after(.seconds(2)))
        leader.clock.wallOffsetMilliseconds += 3_600_000
        try nodes.delay(["later"], .after(.seconds(3)))
        nodes.cluster.run(milliseconds: 1_900)
        #expect(try nodes.stored() == [])
        nodes.cluster.run(milliseconds: 1_400)
        #expect(try nodes.stored().sorted() == ["after", "at", "later"])
    }

    @Test(.slow) func aSlowClockMakesNoMessageLateWhileANodeIsDown() throws {
        let nodes = try ProxyCluster()
        let (leader, absent) = (try nodes.leader(), try nodes.follower())
        nodes.cluster.crash(absent, losesPower: false)
        leader.clock.wallOffsetMilliseconds -= 3_600_000
        nodes.cluster.run(milliseconds: 11_000)
        try nodes.delay(["far"], .at(absent.clock.wallMilliseconds + 1_800_000))
        try nodes.delay(["near"], .at(absent.clock.wallMilliseconds + 2_000))
        nodes.cluster.run(milliseconds: 1_900)
        #expect(try nodes.stored() == [])
        nodes.cluster.run(milliseconds: 1_400)
        #expect(try nodes.stored() == ["near"])
    }

    /// Two nodes start, and cannot tell which of their clocks is right. "near" must not wait behind "far" in the queue
    /// of a whole day.
    @Test(.slow) func aSlowClockAfterARestartMakesNoMessageLateOnceItIsRight() throws {
        let nodes = try ProxyCluster()
        let (slow, right) = (nodes.cluster.members[0], nodes.cluster.members[1])
        for member in nodes.cluster.members { nodes.cluster.crash(member, losesPower: false) }
        // The slow clock is not behind the log, which would show that it is the wrong one.
        nodes.cluster.clock.advance(milliseconds: 400_000_000)
        slow.clock.wallOffsetMilliseconds -= 300_000_000
        for member in [slow, right] { try nodes.restart(member) }
        nodes.cluster.run(milliseconds: 3_000)
        try nodes.delay(["far"], .at(right.clock.wallMilliseconds + 200_000_000))
        try nodes.delay(["near"], .at(right.clock.wallMilliseconds + 2_000))
        nodes.cluster.run(milliseconds: 4_000)
        #expect(try nodes.stored() == [])
        slow.clock.wallOffsetMilliseconds += 300_000_000
        nodes.cluster.run(milliseconds: 4_000)
        #expect(try nodes.stored() == ["near"])
    }

    /// Schedule 3.
    @Test(.slow) func aRefusingTargetLosesNothingAndADeletedOneDrops() throws {
        let nodes = try ProxyCluster()
        let offset = try nodes.half("half")
        try nodes.delay(["keyless"], .after(.seconds(1)), hasKey: false)
        try nodes.delay(["keyed"], .after(.seconds(1)))
        try nodes.configure("cleanup.policy", "compact")
        #expect(try nodes.end(offset, .commit) == .ended)
        #expect(throws: OperationError.refused(.keyMissing(at: [0]))) { try nodes.half("refused") }
        nodes.cluster.run(milliseconds: 1_200)
        #expect(try nodes.stored() == ["keyed"] && nodes.counts.delayed == 2)
        try nodes.configure("cleanup.policy", "delete")
        nodes.cluster.run(milliseconds: 2_200)
        #expect(try nodes.stored().sorted() == ["half", "keyed", "keyless"])
        try nodes.delay(["orphan"], .after(.seconds(1)))
        let orphan = try nodes.half("orphan")
        // The checker looks at the message once. If the topic were gone by then, the end would find nothing.
        nodes.cluster.run(milliseconds: 100)
        try nodes.run(.topics(.delete(nodes.key.topic)))
        #expect(try nodes.end(orphan, .commit) == .targetDeleted)
        nodes.cluster.run(milliseconds: 1_100)
        #expect(try nodes.counts.delayed == 0 && nodes.counts.events.dropped == 2)
    }

    /// A move needs only a majority, even if its target wants all nodes.
    @Test(.slow) func aNodeThatMissesAMoveKeepsTheOriginal() throws {
        let nodes = try ProxyCluster()
        try nodes.configure("min.insync.replicas", "3")
        let (leader, follower) = (try nodes.leader(), try nodes.follower())
        let (hub, record) = (nodes.hub(leader), NewRecord(value: ByteSlice(utf8: "a"), timestamp: 0))
        _ = try nodes.ask {
            hub.delays.append(
                record, to: nodes.key, due: .after(.seconds(1)), with: hub.nodeGrant(.write),
                deadline: hub.now + .seconds(2), completion: $0)
        }
        nodes.cluster.run(milliseconds: 100)
        for other in nodes.cluster.members where other !== follower {
            nodes.cluster.network.setLink(follower.id, other.id, up: false)
        }
        nodes.cluster.run(milliseconds: 1_500)
        #expect(try nodes.stored() == ["a"] && nodes.counts.delayed == 0)
        #expect(nodes.hub(follower).pendingCounts.delayed == 1)
    }

    @Test(.slow) func movesWaitUntilLowDisksHaveAReserve() throws {
        let nodes = try ProxyCluster { $0.minimumFreeBytes = 1 << 20 }
        let (first, second) = (try nodes.half("a"), try nodes.half("b"))
        try nodes.delay(["c"], .after(.seconds(1)))
        for member in nodes.cluster.members { member.disk.reportedFreeBytes = 500 << 10 }
        nodes.cluster.run(milliseconds: 1_500)
        #expect(throws: OperationError.writesBlocked) { try nodes.end(first, .commit) }
        #expect(try nodes.end(second, .rollback) == .ended && nodes.stored() == [])
        for member in nodes.cluster.members { member.disk.reportedFreeBytes = 900 << 10 }
        nodes.cluster.run(milliseconds: 1_500)
        #expect(try nodes.hub(nodes.leader()).replica.diskSpace.areWritesBlocked)
        #expect(try nodes.end(first, .commit) == .ended && nodes.stored() == ["c", "a"])
    }

    @Test(.slow) func whileDisksAreLowDeletingATopicDropsItsPendingMessagesAndNoOthers() throws {
        let nodes = try ProxyCluster { $0.minimumFreeBytes = 1 << 20 }
        let hub = nodes.hub(try nodes.leader())
        try nodes.run(try hub.topics.planCreation("kept", partitions: 1, configs: []).command)
        let kept = PartitionKey(topic: try #require(hub.broker.topicNumber(named: "kept")), partition: 0)
        let record = NewRecord(value: nil, timestamp: 0)
        _ = try nodes.ask {
            hub.delays.append(
                record, to: kept, due: .after(.days(9)), with: hub.nodeGrant(.write, "kept"), deadline: .distantFuture,
                completion: $0)
        }
        try nodes.delay(["a", "b"], .after(.days(9)))
        try nodes.half("c")
        for member in nodes.cluster.members { member.disk.capacity = member.disk.usedBytes + 1 << 19 }
        nodes.cluster.run(milliseconds: 1_500)
        #expect(try nodes.counts.delayed == 3 && nodes.counts.open == 1)
        try nodes.run(.topics(.delete(nodes.key.topic)))
        nodes.cluster.run(milliseconds: 200)
        #expect(try nodes.counts.delayed == 1 && nodes.counts.open == 0 && nodes.counts.events.dropped == 3)
    }

    // MARK: Half messages

    /// Schedule 4: two ends arrive together, and the leader dies after each number of steps.
    @Test(.slow) func theFirstEndWinsAlsoAtTwoLeaders() throws {
        let nodes = try ProxyCluster()
        var committed: [String] = []
        for steps in 0..<12 {
            let (offset, leader) = (try nodes.half("\(steps)"), try nodes.leader())
            var outcomes: [Result<HalfMessageOutcome, OperationError>] = []
            for decision in [steps % 3 == 0 ? HalfMessageDecision.rollback : .commit, .commit] {
                let hub = nodes.hub(try nodes.follower())
                hub.halfMessages.end(
                    offset: offset, producerGroup: "g", transactionID: "\(steps)", decision,
                    for: hub.authorizer.nodePermissions,
                    deadline: .distantFuture
                ) { outcomes.append($0) }
            }
            #expect(nodes.hub(leader).broker.partition(nodes.key)?.endOffset == Int64(committed.count))
            for _ in 0..<steps { nodes.cluster.step() }
            nodes.cluster.crash(leader, losesPower: true)
            try #require(nodes.cluster.run(until: { outcomes.count == 2 }))
            #expect(outcomes[1] == .success(.notFound))
            if steps % 3 != 0 { committed.append("\(steps)") }
            try nodes.restart(leader)
            nodes.cluster.run(milliseconds: 200)
        }
        #expect(try nodes.stored() == committed && nodes.counts.open == 0)
    }

    @Test func anEndNeedsTheGroupAndThePermissionAndOpenMessagesAreLimited() throws {
        var settings = GatewaySettings()
        settings.access.isEnforced = true
        let nodes = try ProxyCluster(settings: settings)
        for member in nodes.cluster.members { nodes.hub(member).replica.quotas.limits[.halfMessages] = 1 }
        let (offset, follower) = (try nodes.half("a"), try nodes.follower())
        #expect(throws: OperationError.refused(.queueFull)) { try nodes.half("b") }
        let gateway = nodes.gateway(follower)
        let permissions = nodes.hub(follower).open(NoteConnection(), by: gateway.listeners[0], of: gateway).permissions
        #expect(try nodes.end(offset, .commit, group: "h") == .mismatch)
        #expect(try nodes.end(offset, .rollback, permissions: permissions) == .denied)
        #expect(try nodes.end(.max, .commit) == .notFound && nodes.end(.min, .commit) == .notFound)
        let rule = AclRule(principal: .everyone, host: "*", operation: .write, isDenial: false)
        try nodes.run(.access(.add([.init(resource: .init(type: .topic, name: "t", isPrefix: false), rule: rule)])))
        #expect(try nodes.end(offset, .commit, permissions: permissions) == .ended && nodes.half("b") == offset + 1)
    }

    /// Schedules 5 and 6, and then the operator's part.
    @Test(.slow) func checksNeedAProducerSurviveTheLeaderAndEndInParking() throws {
        let nodes = try ProxyCluster()
        nodes.setHalfMessages(Self.quick)
        let (leader, follower) = (try nodes.leader(), try nodes.follower())
        for text in ["a", "b"] { try nodes.half(text) }
        nodes.cluster.run(milliseconds: 4_000)
        #expect(try nodes.counts.open == 2 && nodes.counts.events.checks == 0)
        let checks = addProducer(at: follower, nodes)
        try #require(nodes.cluster.run(until: { checks.all.count == 2 }))
        nodes.cluster.crash(leader, losesPower: true)
        try #require(nodes.cluster.run(until: { checks.all.count == 4 }))
        #expect(checks.all.map(\.count) == [1, 1, 2, 2] && checks.all[2].at - checks.all[0].at >= .milliseconds(1_490))
        let hub = nodes.hub(try nodes.leader())
        #expect(try nodes.ask { hub.halfMessages.list(parked: false, limit: 1, completion: $0) }.map(\.checks) == [2])
        nodes.cluster.run(milliseconds: 1_700)
        let parked = try nodes.ask { hub.halfMessages.list(parked: true, limit: 9, completion: $0) }
        #expect(parked.map(\.transactionID) == ["a", "b"] && parked[0].target == nodes.key && checks.all.count == 4)
        let copies = try #require(hub.broker.topic(named: "parked"))
        #expect(copies.partitions[0].endOffset == 2 && copies.settings.retentionMilliseconds == -1)
        let ends: [(Int64, HalfMessageDecision)] = [(0, .rollback), (1, .commit), (0, .commit), (1, .commit)]
        let outcomes = try ends.map { offset, decision in
            try nodes.ask {
                hub.halfMessages.endParked(offset: offset, decision, deadline: .distantFuture, completion: $0)
            }
        }
        #expect(try outcomes == [.ended, .ended, .notFound, .notFound] && nodes.stored() == ["b"])
    }

    @Test(.slow) func aFastClockDelaysNoCheckWhileANodeIsDown() throws {
        let nodes = try ProxyCluster()
        nodes.setHalfMessages(Self.quick)
        let leader = try nodes.leader()
        nodes.cluster.crash(try nodes.follower(), losesPower: false)
        leader.clock.wallOffsetMilliseconds += 3_600_000
        nodes.cluster.run(milliseconds: 11_000)
        let checks = addProducer(at: leader, nodes)
        try nodes.half("a", at: leader)
        #expect(nodes.cluster.run(until: { checks.all.count == 2 }, limit: 3_000))
    }

    /// Seed 4000985 had late reports of the clocks, which look like a slow clock that is then set right.
    @Test(.slow) func aClockThatCatchesUpMakesNoCheckEarly() throws {
        let nodes = try ProxyCluster()
        nodes.setHalfMessages { $0.firstCheck = .seconds(3) }
        let (leader, absent) = (try nodes.leader(), try nodes.follower())
        nodes.cluster.crash(absent, losesPower: false)
        let slow = try #require(nodes.cluster.members.first { $0 !== leader && $0 !== absent })
        slow.clock.wallOffsetMilliseconds -= 5_000
        nodes.cluster.run(milliseconds: 11_000)
        let checks = addProducer(at: leader, nodes)
        try nodes.half("a", at: leader)
        nodes.cluster.run(milliseconds: 500)
        slow.clock.wallOffsetMilliseconds += 5_000
        nodes.cluster.run(milliseconds: 2_400)
        #expect(checks.all.isEmpty)
        #expect(nodes.cluster.run(until: { checks.all.count == 1 }, limit: 1_000))
    }

    /// Schedule 7.
    @Test(.slow) func aRestoredHalfMessageIsNotParkedBeforeExpiryResumes() throws {
        let nodes = try ProxyCluster()
        try nodes.half("a")
        let (settings, entropy) = (nodes.cluster.settings.log, SeededEntropy(seed: 1))
        var image = try SurvivingNode(try nodes.leader().disk.duplicate(seed: 1), settings: settings, entropy: entropy)
            .image
        _ = image.state.holdExpiry()
        for member in nodes.cluster.members {
            nodes.cluster.crash(member, losesPower: false)
            let identity = NodeIdentity(
                cluster: ClusterID(high: 8, low: 9), node: member.id, membership: Membership(voters: [1, 2, 3]))
            try image.install(on: member.disk, as: identity, settings: settings, entropy: entropy)
        }
        try nodes.cluster.members.forEach(nodes.restart)
        _ = try nodes.leader()
        for _ in 0..<2 { nodes.skip(seconds: 4 * 86_400) }
        #expect(try nodes.counts.open == 1)
        try nodes.run(.backups(.resumeExpiry))
        nodes.skip(seconds: 4 * 86_400)
        #expect(try nodes.counts.events.parked == 1)
    }

    @Test(.slow) func badMessagesStopNoCheckAndOldOnesAreParked() throws {
        let nodes = try ProxyCluster()
        nodes.setHalfMessages(Self.quick)
        let (leader, follower) = (try nodes.leader(), try nodes.follower())
        let (others, own) = (addProducer(at: leader, nodes), addProducer(at: follower, nodes))
        try nodes.half("orphan")
        try nodes.run(.topics(.delete(nodes.key.topic)))
        try nodes.createTopic()
        let (hub, bare) = (nodes.hub(follower), NewRecord(value: nil, timestamp: 0))
        let queue = try #require(hub.broker.internalQueue(named: InternalQueueName.open))
        let permit = AppendPermit(hub.nodeGrant(.write), to: nodes.key)
        _ = try nodes.ask { hub.proxy.enqueue([bare], to: queue, permit, deadline: .distantFuture, completion: $0) }
        let start = hub.now
        try nodes.half("good")
        nodes.cluster.run(milliseconds: 500)
        #expect(own.all.map(\.id) == ["good"] && own.all[0].at - start >= .milliseconds(300) && others.all.isEmpty)
        for member in [leader, follower] {
            nodes.hub(member).halfMessages.removeProducer(group: ProducerGroup("g", of: .anonymous))
        }
        nodes.skip(seconds: 3 * 86_400)
        let events = try nodes.counts.events
        #expect([events.dropped, events.unreadable, events.checks, events.parked] == [1, 1, 1, 1])
    }

    /// Schedule 8.
    @Test func noClientReachesAnInternalQueue() throws {
        let nodes = try ProxyCluster()
        try nodes.half("a")
        let hub = nodes.hub(try nodes.leader())
        let key = try #require(hub.broker.internalQueue(named: InternalQueueName.open))
        let (manager, name) = (try #require(hub.replica.leader?.queues), QueueName(host: "", name: "half"))
        #expect(hub.broker.topics.map(\.name) == ["t"] && manager.report(of: name) == nil)
        #expect(manager.registry.queue(named: name) == nil && manager.registry.queue(QueueID(key.topic)) == nil)
        var builder = RecordBatchBuilder()
        builder.append(key: nil, value: nil, timestamp: 0)
        let writing = try #require(hub.authorizer.nodePermissions.grant(.write, .topic, "half"))
        #expect(throws: OperationError.unknownTopic) {
            try nodes.ask {
                hub.partitions.append(builder.finish(), to: key, with: writing, level: .quorum, completion: $0)
            }
        }
        let record = NewRecord(value: nil, timestamp: 0)
        #expect(throws: OperationError.refused(.unknownPartition)) {
            try nodes.ask {
                hub.delays.append(
                    record, to: key, due: .at(0), with: hub.nodeGrant(.write), deadline: .distantFuture, completion: $0)
            }
        }
    }

    // MARK: Memory

    /// A record waits in a batch, in a writer's queue, for a new internal queue, or for the check of its copies.
    @Test(.slow, arguments: ["batch", "queue", "declaration", "copies"])
    func aPendingRecordCountsItsHeadersAndKeepsNoReceiveBuffer(place: String) throws {
        let nodes = try ProxyCluster()
        if place == "copies" { try nodes.configure("min.insync.replicas", "3") }
        if place == "batch" { try nodes.half("a") }
        let (follower, headers) = (try nodes.follower(), 1_000)
        let (hub, deadline) = (nodes.hub(follower), nodes.hub(follower).now + .seconds(1))
        for other in nodes.cluster.members where other !== follower {
            nodes.cluster.network.setLink(follower.id, other.id, up: false)
        }
        weak var buffer: ByteStorage?
        var hasEnded = false
        do {
            let byte = ByteSlice([UInt8](repeating: 0, count: 128 << 10)).slice(0, 1)
            buffer = byte.storage
            let list = Array(repeating: RecordHeader(name: "a", value: byte), count: headers)
            let record = NewRecord(key: byte, value: byte, headers: list, timestamp: 0)
            if place == "batch" || place == "queue" {
                hub.proxy.append([record], to: nodes.key, with: hub.nodeGrant(.write), deadline: deadline) { _ in
                    hasEnded = true
                }
            } else {
                hub.delays.append(record, to: nodes.key, due: .at(0), with: hub.nodeGrant(.write), deadline: deadline) {
                    _ in hasEnded = true
                }
            }
        }
        nodes.cluster.run(milliseconds: 200)
        // An encoded header has two lengths, its name and its value.
        let headerBytes = place == "batch" || place == "queue" ? 4 : MemoryLayout<RecordHeader>.stride
        #expect(buffer == nil && !hasEnded && hub.proxy.pendingBytes > headers * headerBytes)
        nodes.cluster.run(milliseconds: 1_000)
        #expect(hasEnded && hub.proxy.pendingBytes < 1_000)
    }
}
