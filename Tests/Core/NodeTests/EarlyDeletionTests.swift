import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// A node deletes segments before it has the entries that freed them. It first adopts a peer's snapshot.
@Suite struct EarlyDeletionTests {
    private typealias Scene = FreeingSpaceTests.Scene
    private static let segmentBytes = FreeingSpaceTests.segmentBytes

    @Test func recoveryNamesTheRecordsThatAFullFollowerLacks() throws {
        let scene = try Scene { $0.minimumFreeBytes = 3 * Self.segmentBytes }
        let cluster = scene.cluster
        let member = try #require(cluster.members.first { $0 !== cluster.leader })
        let follower = try #require(member.node?.replica)
        func damage() throws -> LogDamage {
            let disk = member.disk.duplicate(seed: 1)
            return try SurvivingNode(disk, settings: cluster.settings.log, entropy: SeededEntropy(seed: 4)).image.damage
        }
        try scene.passing.produce(scene.values(segments: 4))
        try scene.kept.produce(scene.values(segments: 2))
        member.disk.reportedFreeBytes = 0
        cluster.run(milliseconds: 2_000)
        try scene.kept.produce(scene.values(segments: 2))
        try scene.passing.recreateTopic()
        try #require(cluster.run(until: { follower.log.firstIndex > 1 }))
        cluster.run(milliseconds: 200)
        let losses = try damage().losses
        #expect(losses.count == 1 && losses[0].hasSuffix("of topic kept, partition 0"), "\(losses)")
        let copy = member.disk.duplicate(seed: 1)
        let image = try SurvivingNode(copy, settings: cluster.settings.log, entropy: SeededEntropy(seed: 4)).image
        var found = 0
        try image.forEachEntry { found += $0.payloadLength > 14_000 ? 1 : 0 }
        #expect(found >= 8)
        member.disk.reportedFreeBytes = nil
        cluster.run(milliseconds: 3_000)
        #expect(try damage().isEmpty && !member.hasDeletedEarly)
    }

    enum CopyTime: CaseIterable { case inDeletedSegments, beforeDeletion, afterDeletion }

    /// The third node returns from a copy of its disk.
    @Test(arguments: CopyTime.allCases) func theLossOfAnEarlyDeletionCannotBeAccepted(time: CopyTime) throws {
        let scene = try Scene { $0.minimumFreeBytes = 3 * Self.segmentBytes }
        let (cluster, leader) = (scene.cluster, try #require(scene.cluster.leader))
        let others = cluster.members.filter { $0 !== leader }
        let (full, third) = (others[0], others[1])
        try scene.passing.produce(scene.values(segments: 1))
        var copy = third.disk.duplicate(seed: 1)
        try scene.passing.produce(scene.values(segments: 3))
        try scene.kept.produce(scene.values(segments: 2))
        full.disk.reportedFreeBytes = 0
        cluster.run(milliseconds: 2_000)
        try scene.kept.produce(scene.values(segments: 2))
        if time == .beforeDeletion { copy = third.disk.duplicate(seed: 1) }
        try scene.passing.recreateTopic()
        try #require(cluster.run(until: { full.hasDeletedEarly }))
        cluster.run(milliseconds: 200)
        for member in cluster.members { cluster.crash(member, losesPower: false) }
        third.disk.restore(time == .afterDeletion ? third.disk.duplicate(seed: 2) : copy, asImage: false)
        full.disk.reportedFreeBytes = nil
        for member in others { try cluster.start(member) }
        guard time == .afterDeletion else { return try scene.expectWait(of: others, keeping: [third], for: leader) }
        try cluster.acceptLoss(at: third, starting: [])
        #expect(cluster.run(until: { full.node?.status.isReady == true }) && !full.hasDeletedEarly)
    }

    enum Stored: CaseIterable { case nothing, deletion, snapshot, deletionOfEarlierTerm }

    /// The former leader returns from a copy that needs a snapshot. The follower's log ends at `stored`.
    @Test(arguments: Stored.allCases, [false, true])
    func aFollowerLeadsOnlyIfItsLogReachesItsSnapshot(stored: Stored, isThirdUp: Bool) throws {
        let scene = try Scene {
            ($0.minimumFreeBytes, $0.maximumHeldBytes) = (3 * Self.segmentBytes, 0)
            ($0.raft.maximumAppendBytes, $0.raft.maximumInflightAppends) = (16 << 10, 1)
        }
        let (cluster, former) = (scene.cluster, try #require(scene.cluster.leader))
        let others = cluster.members.filter { $0 !== former }
        let (full, third) = (others[0], others[1])
        let log = try #require(full.node?.replica.log)
        try scene.passing.produce(scene.values(segments: 1))
        let olderCopy = former.disk.duplicate(seed: 1)
        try scene.passing.produce(scene.values(segments: 3))
        try scene.kept.produce(scene.values(segments: 2))
        let newerCopy = third.disk.duplicate(seed: 1)
        try scene.kept.produce(["last"])
        full.disk.reportedFreeBytes = 0
        cluster.run(milliseconds: 2_000)
        try scene.kept.produce(scene.values(segments: 2))
        for peer in [former, third] { cluster.network.setLink(full.id, peer.id, up: false) }
        try scene.passing.recreateTopic()
        let deletion = try scene.leader.log.lastIndex
        try scene.kept.produce(scene.values(segments: 1))
        if stored == .deletionOfEarlierTerm {
            try cluster.restart(former)
            try #require(cluster.run(until: { cluster.leader != nil }))
            try scene.leader.snapshots.take()
        }
        try scene.kept.produce(scene.values(segments: 8))
        try scene.leader.snapshots.take()
        for peer in [former, third] { cluster.network.setLink(full.id, peer.id, up: true) }
        try #require(cluster.run(until: { full.hasDeletedEarly && full.node?.replica.storage.isIdle == true }))
        full.disk.reportedFreeBytes = nil
        let snapshot = try #require(log.newestSnapshot).index
        let last = stored == .nothing ? 0 : stored == .snapshot ? snapshot : deletion
        try cluster.step(until: { log.flushedIndex >= last })
        for member in cluster.members { cluster.crash(member, losesPower: false) }
        former.disk.restore(olderCopy, asImage: false)
        third.disk.restore(newerCopy, asImage: false)
        let running = isThirdUp ? cluster.members : [former, full]
        for member in running { try cluster.start(member) }
        guard stored == .snapshot else { return try scene.expectWait(of: running, keeping: [former], for: nil) }
        if !isThirdUp { try cluster.acceptLoss(at: former, starting: []) }
        #expect(cluster.run(until: { cluster.leader === full && former.node?.status.isReady == true }))
        let isIntact = try scene.kept.readAll(at: former, cluster) == scene.kept.readAll(at: full, cluster)
        #expect(isIntact)
    }

    /// The leader has a snapshot from before its deletion, which would refer to records that the follower never gets.
    @Test func aFollowerGetsASnapshotThatFreesTheDeletedSegments() throws {
        let scene = try Scene { ($0.maximumHeldBytes, $0.minimumFreeBytes) = (0, 3 * Self.segmentBytes) }
        let (cluster, leader, behind) = (scene.cluster, try scene.leader, try scene.stopFollower())
        let third = try #require(cluster.members.first { $0 !== cluster.leader && $0 !== behind })
        try scene.passing.produce(scene.values(segments: 4))
        try scene.kept.produce(scene.values(segments: 2))
        leader.snapshots.take()
        cluster.run(milliseconds: 20_000)
        try scene.kept.produce(scene.values(segments: 8))
        let (copy, lastCopied) = (third.disk.duplicate(seed: 1), leader.log.lastIndex)
        try scene.passing.recreateTopic()
        try #require(cluster.run(until: { leader.log.firstIndex > 1 }))
        // The full disk keeps the follower from catching up.
        behind.disk.reportedFreeBytes = 0
        try cluster.start(behind)
        let log = try #require(behind.node?.replica.log)
        try #require(cluster.run(until: { behind.hasDeletedEarly }))
        #expect(behind.node?.replica.broker.lowestLiveIndex ?? 0 >= log.firstIndex)
        let former = try #require(cluster.leader)
        cluster.crash(former, losesPower: false)
        cluster.crash(third, losesPower: false)
        cluster.run(milliseconds: 200)
        try #require(log.lastIndex <= lastCopied)
        behind.disk.reportedFreeBytes = nil
        third.disk.restore(copy, asImage: false)
        try cluster.start(third)
        try scene.expectWait(of: [behind, third], keeping: [third], for: former)
    }

    /// The damaged follower reaches only the third node. That is rolled back, with or without the deletion.
    @Test(arguments: [false, true]) func aRepairAdoptsTheSnapshotOfItsPeer(isDeletionLost: Bool) throws {
        let scene = try Scene { $0.maximumHeldBytes = 0 }
        let (cluster, leader) = (scene.cluster, try #require(scene.cluster.leader))
        let others = cluster.members.filter { $0 !== leader }
        let (damaged, third) = (others[0], others[1])
        try scene.passing.produce(scene.values(segments: 4))
        try scene.kept.produce(scene.values(segments: 2))
        cluster.run(milliseconds: 200)
        cluster.network.setLink(damaged.id, leader.id, up: false)
        var copy = third.disk.duplicate(seed: 1)
        try scene.passing.recreateTopic()
        cluster.run(milliseconds: 200)
        third.node?.replica.snapshots.take()
        try #require(cluster.run(until: { third.node?.replica.log.firstIndex ?? 0 > 1 }))
        if !isDeletionLost { copy = third.disk.duplicate(seed: 1) }
        try scene.damageOldEntry(of: damaged)
        try #require(cluster.run(until: { damaged.fault != nil }))
        for member in cluster.members { cluster.crash(member, losesPower: true) }
        third.disk.restore(copy, asImage: false)
        for member in others { try cluster.start(member) }
        try #require(damaged.hasDeletedEarly)
        cluster.network.setLink(damaged.id, leader.id, up: true)
        if isDeletionLost { return try scene.expectWait(of: others, keeping: [third], for: leader) }
        try cluster.acceptLoss(at: third, starting: [])
        #expect(cluster.run(until: { damaged.node?.status.isReady == true }))
        let isIntact = try scene.kept.readAll(at: damaged, cluster) == scene.values(segments: 2)
        #expect(isIntact && damaged.fault == nil)
    }

    /// Two followers lack the deletion. The damaged one must not drop its records for a peer's word alone.
    @Test func aRepairFollowsAnEarlyDeletionOnlyWithItsSnapshot() throws {
        let scene = try Scene(nodes: 5) { ($0.maximumHeldBytes, $0.minimumFreeBytes) = (0, 3 * Self.segmentBytes) }
        let cluster = scene.cluster
        let others = cluster.members.filter { $0 !== cluster.leader }
        let (full, damaged) = (others[0], others[1])
        try scene.passing.produce(scene.values(segments: 4))
        try scene.kept.produce(scene.values(segments: 2))
        full.disk.reportedFreeBytes = 0
        cluster.run(milliseconds: 2_000)
        for member in cluster.members where member !== full && member !== damaged {
            cluster.network.setLink(damaged.id, member.id, up: false)
        }
        try scene.kept.produce(scene.values(segments: 2))
        try scene.passing.recreateTopic()
        try #require(cluster.run(until: { full.hasDeletedEarly }))
        try scene.damageOldEntry(of: damaged)
        cluster.run(milliseconds: 5_000)
        let log = try #require(damaged.node?.replica.log)
        #expect(log.firstIndex == 1 || log.newestSnapshot?.index == full.node?.replica.log.newestSnapshot?.index)
    }

    /// Only the damaged follower has the deletion, so only it can lead. After its restart, it has not applied that yet.
    @Test func aRepairFollowsAnEarlyDeletionThatItsOwnLogHas() throws {
        let scene = try Scene { $0.minimumFreeBytes = 3 * Self.segmentBytes }
        let (cluster, leader) = (scene.cluster, try #require(scene.cluster.leader))
        let others = cluster.members.filter { $0 !== leader }
        let (full, damaged) = (others[0], others[1])
        try scene.passing.produce(scene.values(segments: 4))
        try scene.kept.produce(scene.values(segments: 2))
        full.disk.reportedFreeBytes = 0
        cluster.run(milliseconds: 2_000)
        try scene.kept.produce(scene.values(segments: 2))
        // The follower will store the deletion, but will not get to delete its segments.
        cluster.settings.rewriteCheckInterval = .hours(1)
        try cluster.restart(damaged)
        cluster.run(milliseconds: 1_000)
        damaged.node?.replica.snapshots.take()
        cluster.run(milliseconds: 200)
        try scene.passing.recreateTopic()
        try #require(cluster.run(until: { full.hasDeletedEarly }))
        cluster.crash(leader, losesPower: false)
        full.disk.reportedFreeBytes = nil
        try cluster.restart(damaged)
        try scene.damageOldEntry(of: damaged)
        try #require(cluster.run(until: { damaged.fault != nil }))
        try cluster.restart(damaged)
        #expect(cluster.run(until: { cluster.leader === damaged && !full.hasDeletedEarly }))
        #expect(full.fault == nil && damaged.fault == nil)
    }

    @Test func aRestartedNodeHasTheSnapshotThatFreedItsSegments() throws {
        let scene = try Scene()
        let member = try #require(scene.cluster.members.first { $0 !== scene.cluster.leader })
        let follower = try #require(member.node?.replica)
        try scene.passing.produce(scene.values(segments: 4))
        follower.snapshots.take()
        scene.cluster.run(milliseconds: 200)
        let beforeDeletion = follower.log.lastIndex
        try scene.passing.recreateTopic()
        try #require(scene.cluster.run(until: { follower.log.firstIndex > 1 && follower.storage.isIdle }))
        try scene.cluster.restart(member)
        let log = try #require(member.node?.replica.log)
        #expect(log.newestSnapshot?.index ?? 0 > beforeDeletion)
        #expect(member.node?.replica.broker.lowestLiveIndex ?? .max >= log.firstIndex)
    }
}

extension SimulatedCluster.Member {
    /// Whether the node has deleted segments because of a snapshot that its log has not reached.
    fileprivate var hasDeletedEarly: Bool {
        guard let log = node?.replica.log else { return false }
        return log.firstIndex > 1 && log.newestSnapshot?.index ?? 0 > log.lastIndex
    }
}

extension FreeingSpaceTests.Scene {
    /// Checks that `running` elect nobody, even at the operator's word, and that `keepers` keep the deleted records.
    /// All recover when `absent` returns.
    fileprivate func expectWait(
        of running: [SimulatedCluster.Member], keeping keepers: [SimulatedCluster.Member],
        for absent: SimulatedCluster.Member?
    ) throws {
        #expect(
            cluster.run(until: { running.allSatisfy { $0.node?.replica.raft.possibleLoss?.needsRecovery == true } }))
        for member in running { member.node?.replica.acceptLoss() }
        #expect(!cluster.run(until: { cluster.leader != nil }, limit: 3_000))
        #expect(running.allSatisfy { $0.fault == nil } && keepers.allSatisfy { $0.node?.replica.log.firstIndex == 1 })
        guard let absent else { return }
        try cluster.start(absent)
        #expect(cluster.run(until: { cluster.members.allSatisfy { $0.node?.status.isReady == true } }))
    }

    /// Damages an entry in the first segment of `member`, and lets the node find that.
    fileprivate func damageOldEntry(of member: SimulatedCluster.Member) throws {
        let replica = try #require(member.node?.replica)
        let index = try #require(replica.broker.lowestLiveIndex)
        let (path, location) = try member.place(of: index)
        member.disk.flip(path, byte: Int(location.headerOffset) + 150, mask: 4)
        replica.replication.repair.suspect(index)
    }
}
