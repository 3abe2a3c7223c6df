import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRaft
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastTestRigs

/// Clusters whose nodes support different levels. Each test begins with three nodes that support only level 1.
@Suite struct LevelTests {
    private static let old = ClusterLevel.first...ClusterLevel.first
    private static let new = ClusterLevel.supported
    private let cluster: SimulatedCluster
    private let writer: Writer

    init() throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 64 << 10
        settings.snapshotIntervalEntries = 5
        settings.levels = Self.old
        cluster = try SimulatedCluster(count: 3, seed: 1, settings: settings)
        writer = try Writer(cluster)
        cluster.run(milliseconds: 100)
    }

    /// Restarts the members one by one with another build. Returns the leader.
    @discardableResult private func roll(_ members: [Machine], _ levels: ClosedRange<ClusterLevel>) throws -> Replica {
        cluster.settings.levels = levels
        for member in members {
            try cluster.restart(member)
            try #require(cluster.run(until: { cluster.leader != nil }))
            try writer.produce(["a", "b", "c", "d", "e", "f"])
        }
        return try #require(cluster.leader?.node?.replica)
    }

    @Test func theLevelRisesOnlyIfAllMembersSupportIt() throws {
        #expect(try roll([], Self.old).membership.commonLevel() == .first)
        var leader = try roll(Array(cluster.members.prefix(2)), Self.new)
        #expect(throws: UpgradeError.olderBuild(cluster.member(3).id, Self.old)) {
            try leader.membership.commonLevel()
        }
        leader = try roll([cluster.member(3)], Self.new)
        #expect(try leader.membership.commonLevel() == .highest)
        #expect(cluster.members.allSatisfy { $0.node?.replica.broker.level == .first })
        let follower = try #require(cluster.members.first { $0.id != leader.node })
        cluster.crash(follower, losesPower: false)
        #expect(throws: UpgradeError.absent(follower.id)) { try leader.membership.commonLevel() }
    }

    @Test func nothingOfTheNewLevelIsWrittenBeforeItIsRaised() throws {
        let leader = try roll(cluster.members, Self.new)
        #expect(leader.membership.reachableLevel == .highest)
        #expect(try levelsOfCommands(leader) == [.first])
        #expect(try roll(cluster.members, Self.old).membership.reachableLevel == nil)
    }

    @Test func theNewLevelSurvivesSnapshots() throws {
        var leader = try roll(cluster.members, Self.new)
        leader.change(.restate, level: .highest) { _ in }
        let raised = leader.log.lastIndex
        try writer.produce(["a", "b", "c", "d", "e", "f"])
        try #require(cluster.run(until: { cluster.members.allSatisfy { $0.node?.status.snapshotIndex ?? 0 > raised } }))
        leader = try roll(cluster.members, Self.new)
        #expect(cluster.members.allSatisfy { $0.node?.replica.broker.level == .highest })
        #expect(try levelsOfCommands(leader) == [.first, .highest] && leader.membership.reachableLevel == nil)
    }

    @Test func aNewClusterWritesOnlyTheHighestLevel() throws {
        let new = try SimulatedCluster(count: 3, seed: 2, settings: NodeSettings())
        try Writer(new).produce(["a"])
        #expect(try levelsOfCommands(#require(new.leader?.node?.replica)) == [.highest])
    }

    @Test func aBuildWithAnotherRevisionPreventsTheUpgrade() throws {
        try roll(Array(cluster.members.prefix(2)), Self.new)
        let other = ClusterLevel(ClusterLevel.highest.number, revision: ClusterLevel.highest.revision + 1)
        let leader = try roll([cluster.member(3)], .first...other)
        #expect(throws: UpgradeError.self) { try leader.membership.commonLevel() }
        #expect(leader.membership.reachableLevel == nil)
    }

    /// Levels of the commands in the log, in order, each once.
    private func levelsOfCommands(_ replica: Replica) throws -> [ClusterLevel] {
        var levels: [ClusterLevel] = []
        var replay = replica.log.replay(from: replica.log.firstIndex)
        while let entry = try replay.next() {
            guard entry.kind.isCommand, case let level = try Command.level(of: entry.payload[0]) else { continue }
            if level != levels.last { levels.append(level) }
        }
        return levels
    }

    /// One node misses the entry that raises the level, one has it, and one is new.
    @Test func anOlderBuildStopsAfterTheLevelWasRaised() throws {
        let leader = try roll(cluster.members, Self.new)
        let followers = cluster.members.filter { $0.id != leader.node }
        cluster.crash(followers[0], losesPower: false)
        leader.change(.restate, level: .highest) { _ in }
        cluster.settle()
        cluster.settings.levels = Self.old
        try cluster.start(followers[0])
        let joining = try cluster.addMachine()
        cluster.settle()
        let atStart = #expect(throws: NodeError.self) { try cluster.restart(followers[1]) }
        for fault in [followers[0].fault, joining.fault, atStart] {
            #expect(fault?.description.hasPrefix("the cluster is at level \(ClusterLevel.highest), but this") == true)
        }
    }
}
