import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastRocketMQWire
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore

/// Changes of topics in several shards that happen faster than statuses travel.
struct NameCheckTests {
    enum Creation: CaseIterable {
        case byKafkaUse, bySpool, fifo, deduplicating, plain

        var configs: [ConfigEntry] {
            switch self {
            case .byKafkaUse, .plain: []
            case .bySpool: [.notSpread]
            case .fifo: [SubscriptionSettings.fifoTopic]
            case .deduplicating: [ConfigEntry(name: DedupSettings.windowName, value: "60000")]
            }
        }
    }

    /// Errors of a request's commands, in order; nil while it waits.
    private final class Pending {
        var errors: [OperationError?]?
    }

    @discardableResult private func begin(_ commands: [Command], at hub: GatewayHub) -> Pending {
        let pending = Pending()
        hub.proposer.propose(commands) { pending.errors = $0.map(OperationError.init) }
        return pending
    }

    @discardableResult private func begin(_ kind: Creation, _ names: [ByteString], at hub: GatewayHub) -> Pending {
        let commands = names.map {
            Command.topics(
                .create(
                    name: $0, id: hub.topics.makeID(), partitionCount: 1, configs: kind.configs,
                    isAutomatic: kind == .byKafkaUse))
        }
        return begin(commands, at: hub)
    }

    private func holders(of name: ByteString, _ shards: ShardRig, count: Int = 2) throws -> [Int] {
        try (0..<count).filter { try shards[$0].hub.broker.topic(named: name) != nil }
    }

    private func isReserved(_ name: ByteString, at hub: GatewayHub) -> Bool {
        hub.shards?.nameChecks.tickets(of: [name]).isEmpty == false
    }

    private func query(_ names: [ByteString], ticket: UInt64 = 1) -> NameQuery {
        NameQuery(shard: 0, ticket: ticket, names: names)
    }

    /// An answer of a shard about one name that has no topic there.
    private func answer(of shard: Int = 0, ticket: UInt64?, _ rig: ShardRig) throws -> Result<ByteSlice, ShardCallError>
    {
        var writer = ByteWriter()
        let cluster = try rig[shard].hub.node.identity.cluster
        writer.write(NameAnswer(shard: shard, cluster: cluster, states: [NameState(use: .free, ticket: ticket)]))
        return .success(writer.finish())
    }

    /// Shards whose statuses are lost from now on. They count as working for five more seconds.
    private func shardsWithOldStatuses(queryMilliseconds: Int = 0) throws -> ShardRig {
        let shards = try ShardRig()
        shards.delay = { request, _ in if case .status = request { nil } else { queryMilliseconds } }
        return shards
    }

    @Test(.slow) func aSendCreatesNoTopicThatAnotherShardHasJustCreated() throws {
        let shards = try shardsWithOldStatuses()
        try shards[1].createTopic("one")
        try shards[1].declareQueue("jobs")
        for name in ["one", "jobs"] as [ByteString] {
            #expect(try shards[0].connect().code(.send("m", to: name)) == .topicNotExist)
            let query = ProtobufWriter.encode { request in
                request.message(1) { $0.text(2, name) }
                request.message(2) { $0.text(2, "address") }
            }
            #expect(try shards[0].connectGRPC().code(.queryRoute, message: query) == .topicNotFound)
            #expect(try holders(of: name, shards) == [1])
        }
        #expect(try shards[0].connect().code(.send("m", to: "new")) == .success)
        let overrides = try #require(try shards[0].hub.broker.topic(named: "new")).overrides
        #expect(!overrides.contains { $0.name == ConfigEntry.notSpread.name })
    }

    @Test(.slow, arguments: Creation.allCases, Creation.allCases)
    func theLowerShardGoesFirstIfTwoWantOneName(first: Creation, second: Creation) throws {
        let shards = try shardsWithOldStatuses(queryMilliseconds: 50)
        let lower = begin(first, ["x"], at: try shards[0].hub)
        let higher = begin(second, ["x"], at: try shards[1].hub)
        shards.run(milliseconds: 1500)
        let spreads = second == .plain && first != .fifo && first != .deduplicating
        #expect(lower.errors == [nil] && higher.errors != nil)
        #expect(try holders(of: "x", shards) == (spreads ? [0, 1] : [0]))
        if spreads { #expect(try shards[1].hub.broker.topic(named: "x")?.hasSpreadMark == true) }
    }

    /// The creation in shard 1 has raised the tickets of shard 0, so shard 1 goes first.
    @Test(.slow) func aTopicIsNotSpreadWhileItGetsFIFO() throws {
        let shards = try shardsWithOldStatuses(queryMilliseconds: 50)
        try shards[1].createTopic("x")
        shards.run()
        let fifo = SubscriptionSettings.fifoTopic
        let change = try shards[1].hub.topics.planConfigs(of: "x", [ConfigChange(name: fifo.name, value: fifo.value)])
        let ordered = begin([change], at: try shards[1].hub)
        let spread = begin(.plain, ["x"], at: try shards[0].hub)
        shards.run(milliseconds: 1500)
        #expect(ordered.errors == [nil] && spread.errors != nil)
        #expect(try holders(of: "x", shards) == [1])
    }

    /// Overlapping requests keep the name reserved without a gap.
    @Test(.slow, arguments: [0, 1]) func aStreamOfRequestsDoesNotStarveAnotherShard(busy: Int) throws {
        let shards = try shardsWithOldStatuses(queryMilliseconds: 50)
        let hub = try shards[busy].hub
        var pending: Pending?
        for step in 0..<100 {
            hub.shards?.nameChecks.check(["x"], deadline: hub.now) { _ in }
            if step == 20 { pending = begin(.bySpool, ["x", "y"], at: try shards[1 - busy].hub) }
            shards.run(milliseconds: 10)
            if step < 25 { try #require(isReserved("x", at: hub)) }
        }
        #expect(pending?.errors == [nil, nil])
    }

    /// The requests of the other shards create nothing, like those over a quota. Each shard gets 100 in a second.
    /// A wrong query may have brought the highest ticket before.
    @Test(.slow, arguments: [(0, 0), (3, 0), (3, .max)] as [(Int, UInt64)])
    func streamsInSeveralShardsDelayARequestOnlyBriefly(victim: Int, ticket: UInt64) throws {
        let shards = try ShardRig(count: 4)
        let hubs = try (0..<4).map { try shards[$0].hub }
        _ = hubs[1].shards?.nameChecks.onQuery(query([], ticket: ticket))
        var links = SimulationRandom(seed: 1)
        shards.delay = { _, _ in links.below(30) }
        var pending: Pending?
        for step in 0..<950 {
            for (shard, hub) in hubs.enumerated() where shard != victim {
                hub.shards?.nameChecks.check(["x"], deadline: hub.now + .seconds(30)) { _ in }
            }
            if step == 800 { pending = begin(.bySpool, ["x"], at: hubs[victim]) }
            shards.run(milliseconds: 10)
        }
        #expect(pending?.errors == [nil])
    }

    @Test(.slow) func oneUsersChangesDoNotMakeARoundLarge() throws {
        let shards = try ShardRig()
        let hub = try shards[0].hub
        try shards[0].createTopic("x")
        let change = try hub.topics.planConfigs(of: "x", [ConfigChange(name: DedupSettings.windowName, value: "60000")])
        var begun: [ByteString] = []
        shards.heldQueries = []
        for user in Array(repeating: "a", count: 5000) + ["b"] as [ByteString] {
            hub.proposer.submitInParts(
                [change], for: try shards[0].permissions(of: user), deadline: nil,
                willPropose: { _ in begun.append(user) },
                completion: { _ in })
        }
        shards.run()
        #expect(begun.count < 2000 && begun.contains("b"))
    }

    /// Shard 1 has answers for its first names when shard 0 reserves all of them. So shard 1 goes first.
    @Test(.slow) func requestsWithManyNamesDoNotWaitForEachOther() throws {
        let shards = try shardsWithOldStatuses(queryMilliseconds: 30)
        let names = (100..<170).map { ByteString("\($0)" + String(repeating: "n", count: 240)) }
        let higher = begin(.bySpool, names, at: try shards[1].hub)
        shards.run(milliseconds: 100)
        let lower = begin(.bySpool, names, at: try shards[0].hub)
        shards.run(milliseconds: 2000)
        #expect(higher.errors == names.map { _ in nil } && lower.errors?.contains(nil) == false)
    }

    /// Each shard has more names that the other has reserved than fit one query.
    @Test(.slow) func reservedNamesDoNotKeepLaterOnesOutOfTheQueries() throws {
        let shards = try shardsWithOldStatuses(queryMilliseconds: 30)
        let names = (100..<180).map { ByteString("\($0)" + String(repeating: "n", count: 240)) }
        let lower = begin(.bySpool, names, at: try shards[0].hub)
        let higher = try names.reversed().map { begin(.bySpool, [$0], at: try shards[1].hub) }
        shards.run(milliseconds: 2000)
        #expect(lower.errors == names.map { _ in nil } && higher.allSatisfy { $0.errors?.contains(nil) == false })
    }

    /// The query of shard 0 could arrive between the two changes, and its answer would then show no FIFO.
    @Test(.slow) func aSettingIsNotADuplicateWhileItsRemovalIsNotApplied() throws {
        let shards = try ShardRig()
        let hub = try shards[1].hub
        let name = SubscriptionSettings.messageTypeName
        try shards[1].createTopic("x", [name: "fifo"])
        for (type, reserved) in [("fifo", false), ("normal", false), ("fifo", true)] as [(ByteString, Bool)] {
            begin([try hub.topics.planConfigs(of: "x", [ConfigChange(name: name, value: type)])], at: hub)
            #expect(isReserved("x", at: hub) == reserved)
        }
    }

    /// The batch waits for the name "y". Its setting is a duplicate at first, and no longer when the answer comes.
    @Test(.slow) func aSettingIsCheckedIfItsRemovalOvertakesIt() throws {
        let shards = try shardsWithOldStatuses(queryMilliseconds: 50)
        let hub = try shards[1].hub
        let name = SubscriptionSettings.messageTypeName
        begin(.fifo, ["x"], at: hub)
        shards.run()
        let change = { try hub.topics.planConfigs(of: "x", [ConfigChange(name: name, value: $0)]) }
        let creation = try hub.topics.planCreation("y", partitions: 1, configs: []).command
        let pending = begin([creation, try change("fifo")], at: hub)
        begin([try change("normal")], at: hub)
        shards.run(milliseconds: 1000)
        #expect(pending.errors == [nil, nil])
    }

    @Test(.slow) func aCreationThatWouldBeRefusedReservesNoName() throws {
        let shards = try ShardRig()
        try shards[0].createTopic("a_b")
        #expect(begin(.byKafkaUse, ["a.b"], at: try shards[0].hub).errors?.contains(nil) == false)
    }

    @Test(.slow) func oneAnswerCompletesOnlySomeOfManyRequests() throws {
        let shards = try ShardRig()
        let hub = try shards[1].hub
        var completed = 0
        shards.heldQueries = []
        for _ in 0..<500 { hub.shards?.nameChecks.check(["x"], deadline: hub.now) { _ in completed += 1 } }
        // The first queries were sent for the first request alone.
        for position in [0, 3] {
            let queries = try #require(shards.heldQueries)
            queries[position](try answer(ticket: nil, shards))
        }
        #expect((2..<250).contains(completed))
        shards.run()
        #expect(completed == 500)
    }

    @Test(.slow) func aCreationOutlastsItsClientsTimeout() throws {
        let shards = try shardsWithOldStatuses(queryMilliseconds: 100)
        let hub = try shards[0].hub
        let creation = try hub.topics.planCreation("x", partitions: 1, configs: []).command
        hub.proposer.propose([creation], deadline: hub.now) { _ in }
        shards.run(milliseconds: 500)
        #expect(try holders(of: "x", shards) == [0])
    }

    @Test(.slow) func theLeadersOwnPauseDoesNotCountAgainstAnotherShard() throws {
        let shards = try ShardRig()
        let hub = try shards[0].hub
        let pending = begin(.bySpool, ["x"], at: hub)
        shards[0].nodes.clock.advance(milliseconds: 2500)
        hub.tick()
        shards.run()
        #expect(pending.errors == [nil])
    }

    @Test(.slow) func anAnswerCoversACreationThatIsNotCommittedYet() throws {
        let shards = try shardsWithOldStatuses()
        let hub = try shards[1].hub
        var answer: Result<ByteSlice, ShardCallError>?
        begin(.plain, ["x"], at: hub)
        while isReserved("x", at: hub) { shards.run(milliseconds: 10) }
        try #require(hub.broker.topic(named: "x") == nil)
        hub.shards?.answer(.names(query(["x", "y"]))) { answer = $0 }
        // Messages travel, and the disks stand still. So a read barrier passes before the creation is committed.
        for _ in 0..<100 {
            for member in shards[1].nodes.members { member.endTurn() }
            _ = shards[1].nodes.network.deliverNext()
        }
        #expect(answer == nil)
        shards.run()
        let states = try NameAnswer.states(in: try #require(answer).get(), count: 2, of: hub.shards?.reporter.status)
        #expect(states.map(\.use) == [.topic(isFIFO: false, deduplicates: false), .free])
    }

    /// A new leader of shard 0 may take an earlier ticket than it has answered. Shard 2 keeps the round waiting.
    @Test(.slow, arguments: [false, true], [1, 9] as [UInt64])
    func anEarlierRoundsQueryVoidsItsShardsAnswers(isAnswerLate: Bool, ticket: UInt64) throws {
        let shards = try ShardRig(count: 3)
        let hub = try shards[1].hub
        _ = hub.shards?.nameChecks.onQuery(query([], ticket: 4))
        shards.heldQueries = []
        let pending = begin(.bySpool, ["x"], at: hub)
        let queries = try #require(shards.heldQueries)
        try #require(queries.count == 6)
        if !isAnswerLate { queries[0](try answer(ticket: nil, shards)) }
        #expect(hub.shards?.nameChecks.onQuery(query(["x"], ticket: ticket)) == ["x": 5])
        if isAnswerLate { queries[0](try answer(ticket: nil, shards)) }
        queries[3](try answer(of: 2, ticket: nil, shards))
        shards.run()
        #expect(try holders(of: "x", shards, count: 3) == (ticket < 5 ? [] : [1]))
        #expect(pending.errors == (ticket < 5 ? nil : [nil]))
    }

    @Test(.slow, arguments: [(1, false), (2, false), (3, true)] as [(UInt64, Bool)])
    func aRoundPassesOnlyALaterReservation(reserved: UInt64, passes: Bool) throws {
        let shards = try ShardRig()
        let hub = try shards[1].hub
        _ = hub.shards?.nameChecks.onQuery(query([], ticket: 1))
        shards.heldQueries = []
        let pending = begin(.bySpool, ["x"], at: hub)
        let queries = try #require(shards.heldQueries)
        queries[0](try answer(ticket: reserved, shards))
        shards.run()
        #expect(pending.errors == (passes ? [nil] : nil))
    }

    @Test(.slow) func racesStillEndAfterAQueryWithTheHighestTicket() throws {
        let shards = try shardsWithOldStatuses(queryMilliseconds: 50)
        let hubs = try (0...1).map { try shards[$0].hub }
        for hub in hubs { _ = hub.shards?.nameChecks.onQuery(query([], ticket: .max)) }
        let pending = hubs.map { begin(.bySpool, ["x"], at: $0) }
        shards.run(milliseconds: 1000)
        #expect(try pending.allSatisfy { $0.errors != nil } && holders(of: "x", shards) == [0])
    }

    @Test(.slow) func aReservationEndsWithItsTerm() throws {
        let shards = try ShardRig()
        let hub = try shards[0].hub
        shards.heldQueries = []
        let pending = begin(.plain, ["x"], at: hub)
        shards[0].isolate(shards[0].leader)
        shards.run(milliseconds: 1400)
        #expect(pending.errors == [.notLeader] && !isReserved("x", at: hub))
    }

    @Test(.slow) func aLeaderThatIsCutOffDoesNotAnswer() throws {
        let shards = try shardsWithOldStatuses()
        let old = try shards[1].hub
        var answer: Result<ByteSlice, ShardCallError>?
        shards[1].isolate(shards[1].leader)
        old.shards?.answer(.names(query(["x"]))) { answer = $0 }
        shards.run(milliseconds: 2500)
        #expect(answer == .failure(.unreachable("no leader is responding")))
    }

    @Test(.slow, arguments: [1, 2, 3] as [UInt32]) func aNodeThatHangsDelaysNoCreation(node: UInt32) throws {
        let shards = try ShardRig()
        shards.hangingNode = node
        let pending = begin(.bySpool, ["x"], at: try shards[0].hub)
        shards.run(milliseconds: 100)
        #expect(pending.errors == [nil])
    }

    @Test(.slow) func aShardThatAnswersNoQueriesDelaysOnlyTheFirstCreationAndIsReported() throws {
        let shards = try ShardRig()
        let hub = try shards[0].hub
        shards.delay = { request, _ in if case .names = request { nil } else { 0 } }
        let first = begin(.byKafkaUse, ["x"], at: hub)
        shards.run(milliseconds: 1600)
        #expect(first.errors == [.refused(.shardUnreachable(1, topic: "x"))])
        for kind in Creation.allCases { #expect(begin(kind, ["x"], at: hub).errors == first.errors) }
        shards.run(milliseconds: 3500)
        #expect(hub.shards?.nameChecks.unanswering.map(\.shard) == [1])
        shards.delay = { _, _ in 0 }
        shards.run(milliseconds: 3200)
        let last = begin(.byKafkaUse, ["x"], at: hub)
        shards.run()
        #expect(last.errors == [nil] && hub.shards?.nameChecks.unanswering.isEmpty == true)
    }

    /// Three shards want the same names, while calls are late or lost, and leaders are cut off. With an even seed,
    /// wrong queries raise the tickets all the time.
    @Test(.slow, arguments: 1...6 as ClosedRange<UInt64>) func noScheduleSpreadsATopicUnasked(seed: UInt64) throws {
        let shards = try ShardRig(count: 3)
        var random = SimulationRandom(seed: seed)
        var links = random.fork()
        shards.delay = { _, _ in links.chance(perMille: 20) ? nil : links.skewed(below: 400) }
        let kinds = Creation.allCases.filter { $0 != .plain }
        let names = (0..<40).map { ByteString("n\($0)") }
        var isolated: (cluster: RocketMQCluster, node: Machine)?
        for step in 0..<300 {
            let cluster = shards[random.below(3)]
            // A leader that was cut off still takes requests for a while.
            for hub in cluster.nodes.members.compactMap(\.gateways) where hub.isActiveLeader {
                if seed % 2 == 0 { _ = hub.shards?.nameChecks.onQuery(query([], ticket: .max)) }
                let wanted = Set((0...random.below(3)).map { _ in names[step / 8 + random.below(3)] })
                begin(random.pick(kinds), wanted.sorted(), at: hub)
            }
            if step % 50 == 25 {
                if let isolated { isolated.cluster.isolate(isolated.node, false) }
                isolated = cluster.nodes.leader.map { (cluster, $0) }
                if let isolated { cluster.isolate(isolated.node) }
            }
            shards.run(milliseconds: 10 * random.below(10))
        }
        if let isolated { isolated.cluster.isolate(isolated.node, false) }
        shards.delay = { _, _ in 0 }
        shards.run(milliseconds: 8000)
        let counts = try names.map { try holders(of: $0, shards, count: 3).count }
        #expect(counts.allSatisfy { $0 <= 1 } && counts.contains(1))
        for shard in 0..<3 { begin(.bySpool, names, at: try shards[shard].hub) }
        shards.run(milliseconds: 2000)
        #expect(try names.allSatisfy { try holders(of: $0, shards, count: 3).count == 1 })
    }
}
