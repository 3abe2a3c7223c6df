import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastSimulator
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication

/// A node deletes segments because a peer has done so, before it has applied the entries that freed them.
@Suite struct EarlyDeletionTests {
    private typealias Scene = FreeingSpaceTests.Scene
    private static let segmentBytes = FreeingSpaceTests.segmentBytes

    @Test func recoveryNamesTheRecordsThatAFollowerHasDeletedEarly() throws {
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
        #expect(losses.count == 1 && losses[0].hasSuffix("of topic passing, partition 0"))
        member.disk.reportedFreeBytes = nil
        cluster.run(milliseconds: 3_000)
        #expect(try damage().isEmpty && follower.log.awaitedEntry == nil)
    }

    enum CopyTime: CaseIterable { case inDeletedSegments, beforeDeletion, afterDeletion }

    /// The third node returns from a copy of its disk.
    @Test(arguments: CopyTime.allCases) func aFollowerStopsIfItsEarlyDeletionIsLost(time: CopyTime) throws {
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
        try #require(cluster.run(until: { full.node?.replica.log.awaitedEntry != nil }))
        cluster.run(milliseconds: 200)
        for member in cluster.members { cluster.crash(member, losesPower: false) }
        third.disk.restore(time == .afterDeletion ? third.disk.duplicate(seed: 2) : copy, asImage: false)
        full.disk.reportedFreeBytes = nil
        try cluster.acceptLoss(at: third, starting: others)
        #expect(cluster.run(until: { full.fault != nil || full.node?.replica.log.awaitedEntry == nil }))
        guard time != .afterDeletion else { return #expect(full.fault == nil) }
        #expect(full.fault?.description.contains("deleted old records") == true)
        #expect(third.node?.replica.log.firstIndex == 1)
    }

    enum Stored: CaseIterable { case nothing, deletion, deletionAndCommit, deletionOfEarlierTerm }

    /// The former leader returns from a copy that needs a snapshot. The awaited entry is lost in each case.
    @Test(arguments: Stored.allCases, [false, true])
    func aLeaderOffersASnapshotOnlyIfItsLogHasTheDeletion(stored: Stored, isThirdUp: Bool) throws {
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
        if stored == .deletionOfEarlierTerm {
            try scene.kept.produce(scene.values(segments: 1))
            try cluster.restart(former)
            try #require(cluster.run(until: { cluster.leader != nil }))
            try scene.leader.snapshots.take()
        }
        try scene.kept.produce(scene.values(segments: 8))
        for peer in [former, third] { cluster.network.setLink(full.id, peer.id, up: true) }
        try #require(cluster.run(until: { log.awaitedEntry != nil && full.node?.replica.storage.isIdle == true }))
        full.disk.reportedFreeBytes = nil
        // The next entries store the deletion's commit. A whole tick would also bring the awaited entry.
        let last = stored == .nothing ? 0 : stored == .deletionAndCommit ? deletion + 4 : deletion
        try cluster.step(until: { log.flushedIndex >= last })
        for member in cluster.members { cluster.crash(member, losesPower: false) }
        former.disk.restore(olderCopy, asImage: false)
        third.disk.restore(newerCopy, asImage: false)
        if isThirdUp {
            for member in cluster.members { try cluster.start(member) }
        } else {
            try cluster.acceptLoss(at: former, starting: [former, full])
        }
        let replica = try #require(full.node?.replica)
        let lost = try #require(replica.snapshots.missingDeletion)
        if stored == .deletionOfEarlierTerm { try #require(replica.log.term(at: deletion) ?? .max < lost.term) }
        if !isThirdUp { try #require((replica.log.committed.index >= deletion) == (stored == .deletionAndCommit)) }
        try #require(cluster.run(until: { full.fault != nil || former.node?.replica.log.firstIndex ?? 0 > 1 }))
        if stored != .nothing { return #expect(cluster.run(until: { cluster.leader === full }) && full.fault == nil) }
        #expect(full.fault?.description.contains("deleted old records") == true)
        #expect(former.node?.replica.log.firstIndex == 1 && third.node?.replica.log.firstIndex ?? 1 == 1)
        // A later term on disk must not hide the loss from a damaged peer.
        replica.log.appliedAtDeletion = LogPoint(index: replica.log.lastIndex, term: lost.term + 1, chain: 0)
        let reply = replica.replication.repair.absentReply
        if case .absent(_, lost, true) = reply { return }
        Issue.record("\(reply) does not name the lost entry")
    }

    /// The leader's snapshot is older than its deletion, so it refers to records that the follower never gets.
    @Test func aFollowerStopsIfTheDeletionAfterItsSnapshotIsLost() throws {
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
        try #require(cluster.run(until: { log.awaitedEntry != nil }))
        cluster.crash(try #require(cluster.leader), losesPower: false)
        cluster.crash(third, losesPower: false)
        cluster.run(milliseconds: 200)
        try #require(log.lastIndex <= lastCopied)
        behind.disk.reportedFreeBytes = nil
        third.disk.restore(copy, asImage: false)
        try cluster.acceptLoss(at: third, starting: [third])
        #expect(cluster.run(until: { behind.fault?.description.contains("deleted old records") == true }))
    }

    /// The damaged follower reaches only the third node. That loses its last commit, with or without the deletion.
    @Test(arguments: [false, true]) func aRepairAwaitsTheDeletionOfItsPeer(isDeletionLost: Bool) throws {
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
        if !isDeletionLost { copy = third.disk.duplicate(seed: 1) }
        try scene.passing.produce(["lost"])
        cluster.run(milliseconds: 200)
        third.node?.replica.snapshots.take()
        try #require(cluster.run(until: { third.node?.replica.log.firstIndex ?? 0 > 1 }))
        try scene.damageOldEntry(of: damaged)
        try #require(cluster.run(until: { damaged.fault != nil }))
        for member in cluster.members { cluster.crash(member, losesPower: true) }
        third.disk.restore(copy, asImage: false)
        try cluster.acceptLoss(at: third, starting: others)
        let log = try #require(damaged.node?.replica.log)
        try #require(log.firstIndex > 1 && log.awaitedEntry != nil)
        #expect(cluster.run(until: { damaged.fault != nil || log.awaitedEntry == nil }))
        if isDeletionLost { return #expect(damaged.fault?.description.contains("deleted old records") == true) }
        let isIntact = try scene.kept.readAll(at: damaged, cluster) == scene.values(segments: 2)
        #expect(isIntact && damaged.fault == nil)
    }

    /// Two followers lack the deletion. If the other nodes lose it, only the damaged follower still has the records.
    @Test func aRepairDoesNotFollowAnEarlyDeletion() throws {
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
        try #require(cluster.run(until: { full.node?.replica.log.awaitedEntry != nil }))
        try scene.damageOldEntry(of: damaged)
        cluster.run(milliseconds: 5_000)
        let log = try #require(damaged.node?.replica.log)
        #expect(log.firstIndex == 1 && !log.damagedRanges.isEmpty && damaged.fault == nil)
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
        try #require(cluster.run(until: { full.node?.replica.log.awaitedEntry != nil }))
        cluster.crash(leader, losesPower: false)
        full.disk.reportedFreeBytes = nil
        try cluster.restart(damaged)
        try scene.damageOldEntry(of: damaged)
        try #require(cluster.run(until: { damaged.fault != nil }))
        try cluster.restart(damaged)
        #expect(cluster.run(until: { cluster.leader === damaged && full.node?.replica.log.awaitedEntry == nil }))
        #expect(full.fault == nil && damaged.fault == nil)
    }

    @Test func aRestartedNodeKnowsTheEntryThatFreedItsSegments() throws {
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
        #expect(log.newestSnapshot?.index ?? .max <= beforeDeletion && log.deletionCommit.index > beforeDeletion)
    }
}

extension FreeingSpaceTests.Scene {
    /// Damages an entry in the first segment of `member`, and lets the node find that.
    fileprivate func damageOldEntry(of member: SimulatedCluster.Member) throws {
        let replica = try #require(member.node?.replica)
        let index = try #require(replica.broker.lowestLiveIndex)
        let (path, location) = try member.place(of: index)
        member.disk.flip(path, byte: Int(location.headerOffset) + 150, mask: 4)
        replica.replication.repair.suspect(index)
    }
}
