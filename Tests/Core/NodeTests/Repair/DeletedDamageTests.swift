import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastNode
@testable import HoldfastRaft
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// Damage to entries that the others have deleted: no copy is left, and none is needed.
@Suite struct DeletedDamageTests {
    private static let deletedCount = 50
    private static let keptCount = 60

    private struct Scene {
        let cluster: SimulatedCluster
        let writer: Writer
        var wideBytes: UInt64 = 1 << 20
        var kept: [String] = []

        func whole(_ member: SimulatedCluster.Member) -> Bool {
            guard let replica = member.node?.replica, let leader = cluster.leader?.node?.replica else { return false }
            return member.fault == nil && replica.log.damagedRanges.isEmpty && replica.log.firstIndex > 1
                && replica.appliedIndex == leader.log.lastIndex && replica.log.flushedIndex == leader.log.lastIndex
                && replica.log.lastChainChecksum == leader.log.lastChainChecksum
        }

        mutating func produce(_ count: Int) throws {
            let next = kept.count..<kept.count + count
            kept += next.map { "value \($0) " + String(repeating: "v", count: 296) }
            try writer.produce(Array(kept[next]))
        }

        /// Starts a node. If `reachesOffsetLimit`, its segments are large, so that it goes on writing to the one it
        /// has.
        func start(_ member: SimulatedCluster.Member, reachesOffsetLimit: Bool) throws {
            let usual = cluster.settings.log.segmentBytes
            if reachesOffsetLimit { cluster.settings.log.segmentBytes = wideBytes }
            defer { cluster.settings.log.segmentBytes = usual }
            try cluster.start(member)
        }

        /// Lets the running nodes take snapshots, and delete the segments that no topic needs.
        mutating func shorten() throws {
            for member in cluster.members { member.node?.replica.snapshots.onApplied(payloadBytes: 1 << 40) }
            try produce(1)
            cluster.run(milliseconds: 200)
        }
    }

    /// A topic was deleted and another one has records; all segments are still there. If `isStateOld`, all nodes but
    /// the first follower have a snapshot from before the deletion.
    private func begin(
        seed: UInt64, count: Int = 3, scrubs: Bool = false, wide: Int? = nil, wideBytes: UInt64 = 1 << 20,
        isStateOld: Bool = false
    ) throws -> Scene {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.cacheBytes = 2 * 1024
        settings.maximumFollowerLagEntries = 5
        settings.scrubInterval = .milliseconds(scrubs ? 100 : 1 << 30)
        let cluster = try SimulatedCluster(count: count, seed: seed, settings: settings)
        var scene = Scene(cluster: cluster, writer: try Writer(cluster), wideBytes: wideBytes)
        if let wide {
            cluster.crash(cluster.members[wide], losesPower: false)
            try scene.start(cluster.members[wide], reachesOffsetLimit: true)
            #expect(cluster.run(until: { cluster.leader != nil }))
        }
        try scene.produce(Self.deletedCount)
        if isStateOld {
            for member in others(than: firstFollower(cluster), cluster) {
                member.node?.replica.snapshots.onApplied(payloadBytes: 1 << 40)
            }
            try scene.produce(1)
            cluster.run(milliseconds: 200)
        }
        try scene.writer.recreateTopic()
        scene.kept = []
        try scene.produce(Self.keptCount)
        cluster.run(milliseconds: 1_500)
        return scene
    }

    private func firstFollower(_ cluster: SimulatedCluster) -> SimulatedCluster.Member? {
        cluster.members.first { $0.id != cluster.leader?.id }
    }

    private func others(
        than member: SimulatedCluster.Member?, _ cluster: SimulatedCluster
    ) -> [SimulatedCluster.Member] {
        cluster.members.filter { $0.id != member?.id }
    }

    private func damage(_ member: SimulatedCluster.Member, _ index: UInt64) throws {
        let location = try #require(member.node?.replica.log.location(of: index))
        let path = "group-0/00000000000000000001.log"
        try #require(member.node?.replica.log.sealedEnd(of: 1) ?? .max > index)
        member.disk.flip(path, byte: Int(location.headerOffset) + 150, mask: 4)
    }

    /// Cuts the node's power, and damages the headers of `entries` and removes the index files that name them.
    private func crash(_ member: SimulatedCluster.Member, losingHeadersOf entries: [UInt64], _ scene: Scene) throws {
        let places = try entries.map { try member.place(of: $0) }
        scene.cluster.crash(member, losesPower: true)
        for (path, location) in places { member.disk.flip(path, byte: Int(location.headerOffset) + 20, mask: 4) }
        for file in try member.disk.list("group-0") where file.name.hasSuffix(".idx") {
            try member.disk.remove("group-0/\(file.name)")
        }
    }

    /// Damages entry 12 of `member` and stops it. The others delete that entry, and write `more` records.
    private func leaveBehind(_ member: SimulatedCluster.Member, _ scene: inout Scene, _ more: Int) throws {
        try damage(member, 12)
        scene.cluster.crash(member, losesPower: true)
        try scene.shorten()
        try scene.produce(more)
        #expect((scene.cluster.leader?.node?.replica.log.firstIndex ?? 0) > 12)
        try scene.cluster.start(member)
    }

    /// Runs until `member` is whole again. Returns how often its log was made to begin elsewhere.
    private func completeRepair(_ member: SimulatedCluster.Member, _ scene: Scene) throws -> Int {
        var begun = 0
        let isWhole = scene.cluster.run(
            until: {
                if case .damageSkipped = member.fault {
                    begun += 1
                    scene.cluster.crash(member, losesPower: true)
                    do { try scene.start(member, reachesOffsetLimit: true) } catch { Issue.record("\(error)") }
                }
                return scene.whole(member)
            })
        try #require(isWhole, "\(String(describing: member.fault))")
        return begun
    }

    /// A follower has not applied the damaged entry: it takes the leader's state. It keeps all entries behind the
    /// damage, and forms a majority with the leader when the third node is down.
    @Test(arguments: [0, 1, 20]) func aFollowerThatCannotApplyDamageTakesTheLeadersState(_ more: Int) throws {
        var scene = try begin(seed: 90)
        let cluster = scene.cluster
        let leader = try #require(cluster.leader)
        let others = cluster.members.filter { $0.id != leader.id }
        let last = try #require(others[0].node?.replica.log.lastIndex)
        try leaveBehind(others[0], &scene, more)
        var lowest = UInt64.max
        var begun = 0
        let isWhole = cluster.run(
            until: {
                if let replica = others[0].node?.replica { lowest = min(lowest, replica.log.lastIndex) }
                if case .damageSkipped = others[0].fault {
                    begun += 1
                    cluster.crash(others[0], losesPower: true)
                    do { try cluster.start(others[0]) } catch { Issue.record("\(error)") }
                }
                return scene.whole(others[0])
            })
        try #require(isWhole, "\(String(describing: others[0].fault))")
        #expect(begun == 1 && lowest >= last)
        cluster.crash(others[1], losesPower: true)
        try scene.produce(3)
        cluster.run(milliseconds: 200)
        #expect(try scene.writer.readAll(at: others[0], cluster) == scene.kept)
        #expect(others[0].node?.replica.broker.digest() == leader.node?.replica.broker.digest())
    }

    /// Simulator seed 742237: the snapshot's last entry is damaged here, too. A later entry proves that this log has
    /// led to the snapshot.
    @Test func aLaterEntryProvesTheHistoryIfTheSnapshotsLastEntryIsDamaged() throws {
        var scene = try begin(seed: 90)
        let cluster = scene.cluster
        let leader = try #require(cluster.leader?.node?.replica)
        let member = try #require(cluster.members.first { $0.id != leader.node })
        for other in cluster.members where other.id != member.id {
            other.node?.replica.snapshots.onApplied(payloadBytes: 1 << 40)
        }
        try scene.produce(1)
        cluster.run(milliseconds: 200)
        try scene.produce(3)
        cluster.run(milliseconds: 1_500)
        let snapshot = try #require(leader.log.newestSnapshot).index
        try #require(leader.log.firstIndex > 12 && snapshot < leader.log.lastIndex)
        try crash(member, losingHeadersOf: [12, snapshot], scene)
        try cluster.start(member)
        #expect(member.node?.replica.log.damagedRanges.map(\.last) == [12, snapshot])
        #expect(try completeRepair(member, scene) == 1)
        #expect(member.node?.replica.log.newestSnapshot?.index == snapshot)
    }

    /// Simulator seed 1018998: in the leader's snapshot the damaged entry is live, but it was deleted since. The leader
    /// keeps the entry until its next snapshot, which the follower then adopts.
    @Test func aSnapshotFromBeforeTheDeletionIsNotEnough() throws {
        var scene = try begin(seed: 90, isStateOld: true)
        let cluster = scene.cluster
        let leader = try #require(cluster.leader?.node?.replica)
        let member = try #require(firstFollower(cluster))
        leader.snapshots.deleteObsoleteSegments()
        #expect(leader.log.firstIndex == 1)
        for other in others(than: member, cluster) { other.node?.replica.snapshots.reclaimSegments() }
        cluster.settle()
        try #require(leader.log.firstIndex > 12 && member.node?.replica.log.firstIndex == 1)
        try damage(member, 12)
        try cluster.restart(member)
        #expect(try completeRepair(member, scene) == 1)
        #expect(member.node?.replica.log.lossCount == 0)
        try scene.produce(3)
        cluster.run(milliseconds: 200)
        #expect(try scene.writer.readAll(at: member, cluster) == scene.kept)
    }

    /// Simulator seed 3025914.
    ///
    /// 1. Node A leads; B and C follow. C is cut off, and misses what A and B acknowledge next.
    /// 2. A dies for good. B has damage, and cannot lead. C lacks acknowledged entries, and cannot be elected.
    /// 3. B takes the state of C, which follows too.
    @Test(arguments: [false, true]) func theStateOfAFollowerWillDoWhileNobodyLeads(isStateOld: Bool) throws {
        var scene = try begin(seed: 90, isStateOld: isStateOld)
        let cluster = scene.cluster
        let leader = try #require(cluster.leader)
        let member = try #require(firstFollower(cluster))
        let other = try #require(others(than: member, cluster).first { $0.id != leader.id })
        if !isStateOld {
            for member in [leader, other] { member.node?.replica.snapshots.onApplied(payloadBytes: 1 << 40) }
            try scene.produce(1)
            cluster.run(milliseconds: 200)
        }
        other.node?.replica.snapshots.reclaimSegments()
        cluster.settle()
        try #require((other.node?.replica.log.firstIndex ?? 0) > 12 && member.node?.replica.log.firstIndex == 1)
        for peer in [leader, member] { cluster.network.setLink(other.id, peer.id, up: false) }
        try scene.produce(3)
        cluster.run(milliseconds: 200)
        cluster.crash(leader, losesPower: true)
        try crash(member, losingHeadersOf: [12], scene)
        cluster.network.setLink(other.id, member.id, up: true)
        try cluster.start(member)
        #expect(try completeRepair(member, scene) == 1)
        #expect(cluster.leader?.id == member.id && member.node?.replica.log.lossCount == 0)
        try scene.produce(3)
        cluster.run(milliseconds: 200)
        #expect(try scene.writer.readAll(at: member, cluster) == scene.kept)
    }

    /// Simulator seed 837: entries are committed while the log is made to begin behind the damage. The next entry to
    /// apply is gone already, which must not stop the node.
    @Test func nothingIsAppliedWhileTheLogIsMadeToBeginBehindTheDamage() throws {
        var scene = try begin(seed: 90)
        let cluster = scene.cluster
        let member = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        try leaveBehind(member, &scene, 1)
        let replica = try #require(member.node?.replica)
        for _ in 0..<10_000 where !replica.storage.processRestart.isInProgress {
            cluster.tick()
            while !replica.storage.processRestart.isInProgress, cluster.step() {}
        }
        try #require(replica.storage.processRestart.isInProgress && member.fault == nil)
        let applied = replica.appliedIndex
        replica.replication.applier.applyCommitted()
        #expect(replica.appliedIndex == applied && replica.raft.commitIndex > applied)
        cluster.settle()
        guard case .damageSkipped = member.fault else {
            Issue.record("\(String(describing: member.fault))")
            return
        }
    }

    /// A node that had applied the entry before it was damaged deletes its segment, as the others did.
    @Test(arguments: [true, false]) func aDeadSegmentIsDeletedWithItsDamage(_ leads: Bool) throws {
        var scene = try begin(seed: 91, scrubs: true)
        let cluster = scene.cluster
        let member = try #require(cluster.members.first { ($0.id == cluster.leader?.id) == leads })
        for other in cluster.members where other.id != member.id {
            other.node?.replica.snapshots.onApplied(payloadBytes: 1 << 40)
        }
        try scene.produce(1)
        cluster.run(milliseconds: 200)
        #expect(member.node?.replica.log.firstIndex == 1)
        try damage(member, 12)
        #expect(cluster.run(until: { scene.whole(member) }), "\(String(describing: member.fault))")
        #expect(member.node?.replica.metrics.damagedEntries == 1 && member.node?.replica.metrics.repairedEntries == 0)
        try scene.produce(3)
        cluster.run(milliseconds: 200)
        #expect(try scene.writer.readAll(at: member, cluster) == scene.kept)
    }

    /// The damaged segment also holds live entries, and is still written to. The log begins behind the damage or, if
    /// the damaged entry was applied, where the leader's log begins. The next start finds the same beginning.
    @Test(arguments: [false, true]) func theLogBeginsAmidASegmentWithLiveEntries(_ isApplied: Bool) throws {
        var scene = try begin(seed: 95, scrubs: isApplied, wide: 2)
        let cluster = scene.cluster
        let member = cluster.members[2]
        try #require(cluster.leader?.id != member.id)
        if !isApplied {
            try damage(member, 12)
            cluster.crash(member, losesPower: true)
        }
        try scene.shorten()
        let shared = try #require(cluster.leader?.node?.replica.log.firstIndex)
        #expect(shared > 13)
        let first = isApplied ? shared : 13
        if isApplied {
            #expect(member.node?.replica.log.firstIndex == 1)
            try damage(member, 12)
        } else {
            try scene.start(member, reachesOffsetLimit: true)
        }
        let begun = try completeRepair(member, scene)
        #expect(begun == 1 && member.node?.replica.log.firstIndex == first)
        cluster.crash(member, losesPower: true)
        try scene.start(member, reachesOffsetLimit: true)
        try scene.produce(3)
        cluster.run(milliseconds: 1_000)
        #expect(scene.whole(member) && member.node?.replica.log.firstIndex == first)
        let other = try #require(cluster.members.first { $0.id != member.id && $0.id != cluster.leader?.id })
        cluster.crash(other, losesPower: true)
        try scene.produce(3)
        cluster.run(milliseconds: 200)
        #expect(try scene.writer.readAll(at: member, cluster) == scene.kept)
    }

    /// Simulator seed 700770: the node's own state knows only that something in the sealed segment is live. Its log
    /// begins where the leader's does, even if the entry before that is damaged, too.
    @Test(arguments: [false, true]) func theLogBeginsAmidASealedSegment(_ isBeginningDamaged: Bool) throws {
        var scene = try begin(seed: 95, scrubs: true, wide: 2, wideBytes: 64 << 10)
        let cluster = scene.cluster
        let member = cluster.members[2]
        try scene.produce(60)
        try #require(cluster.leader?.id != member.id && member.node?.replica.log.sealedEnd(of: 1) != nil)
        try scene.shorten()
        let first = try #require(cluster.leader?.node?.replica.log.firstIndex)
        try #require(first > 12 && member.node?.replica.log.firstIndex == 1)
        if isBeginningDamaged {
            try crash(member, losingHeadersOf: [12, first - 1], scene)
            try scene.start(member, reachesOffsetLimit: true)
            #expect(member.node?.replica.log.damagedRanges.map(\.last) == [12, first - 1])
        } else {
            try damage(member, 12)
        }
        #expect(try completeRepair(member, scene) == 1)
        #expect(member.node?.replica.log.firstIndex == first)
        try scene.produce(3)
        cluster.run(milliseconds: 200)
        #expect(try scene.writer.readAll(at: member, cluster) == scene.kept)
    }

    /// Simulator seed 454694: the others have deleted only some of the damaged entries. The first entry that they have
    /// is damaged here, or lies right behind the damage. No copies can fill the gap, so the log is begun anew.
    @Test(arguments: [0, 1]) func theLogIsBegunAnewIfLiveEntriesAreDamagedToo(_ live: UInt64) throws {
        var scene = try begin(seed: 95, wide: 2)
        let cluster = scene.cluster
        let member = cluster.members[2]
        let log = try #require(member.node?.replica.log)
        try scene.shorten()
        let leader = try #require(cluster.leader?.node?.replica)
        let first = leader.log.firstIndex
        let needed = try #require(leader.broker.lowestLiveIndex)
        try #require(cluster.leader?.id != member.id && log.firstIndex == 1 && first > 12)
        let damaged = (first - 1..<needed + live).compactMap { log.location(of: $0)?.headerOffset }
        cluster.crash(member, losesPower: true)
        for offset in damaged { member.disk.flip("group-0/00000000000000000001.log", byte: Int(offset) + 20, mask: 4) }
        try scene.start(member, reachesOffsetLimit: true)
        let range = try #require(member.node?.replica.log.damagedRanges.first)
        #expect(range.first == first - 1 && range.last == needed - 1 + live)
        let begun = try completeRepair(member, scene)
        #expect(begun == 1)
        #expect(member.node?.replica.log.firstIndex == first)
        #expect(member.node?.replica.log.lossCount == 1)
        try scene.produce(3)
        cluster.run(milliseconds: 200)
        #expect(try scene.writer.readAll(at: member, cluster) == scene.kept)
    }

    /// A node is elected, and then finds damage that it cannot apply. It hands over leadership, and takes the state of
    /// the next leader. Simulator seed 36333: it does not wait for one of five nodes that is down and may have a copy.
    @Test(arguments: [(false, 3), (true, 3), (false, 5)])
    func aLeaderThatCannotApplyItHandsOver(_ isActive: Bool, of count: Int) throws {
        var scene = try begin(seed: 94, count: count, wide: isActive ? 2 : nil)
        let cluster = scene.cluster
        let member = cluster.members[2]
        let others = cluster.members.filter { $0.id != member.id }
        for other in others { other.node?.replica.snapshots.onApplied(payloadBytes: 1 << 40) }
        try scene.produce(1)
        cluster.run(milliseconds: 1_000)
        for member in cluster.members { cluster.crash(member, losesPower: true) }
        try scene.start(member, reachesOffsetLimit: isActive)
        try damage(member, 12)
        #expect((member.node?.replica.log.sealedEnd(of: 12) == nil) == isActive)
        cluster.run(milliseconds: 1_000)
        // Only the damaged node is connected to a majority.
        cluster.network.setLink(others[0].id, others[1].id, up: false)
        for other in others.prefix(count / 2) { try cluster.start(other) }
        let isElected = cluster.run(
            until: {
                // The third node could win the election too, so the test stops its election timer.
                if count == 3 { others[0].node?.replica.consensus.raft.electionElapsed = 0 }
                return member.node?.replica.isLeader == true
            })
        try #require(isElected)
        cluster.network.setLink(others[0].id, others[1].id, up: true)
        try cluster.start(others[count / 2])
        let isWhole = cluster.run(
            until: {
                if case .damageSkipped = member.fault {
                    cluster.crash(member, losesPower: true)
                    do { try cluster.start(member) } catch { Issue.record("\(error)") }
                }
                guard let leader = cluster.leader, leader.id != member.id else { return false }
                return scene.whole(member)
            })
        #expect(isWhole, "\(String(describing: member.fault))")
        try scene.produce(3)
        cluster.run(milliseconds: 200)
        #expect(try scene.writer.readAll(at: member, cluster) == scene.kept)
    }

    /// Simulator seed 3114: a follower needs entries that are damaged at the leader and deleted elsewhere. It gets a
    /// snapshot, although it is near enough to be given entries otherwise.
    @Test(arguments: [5, 1_000]) func aFollowerThatNeedsDamagedEntriesGetsASnapshot(reach: UInt64) throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.cacheBytes = 2 * 1024
        settings.maximumFollowerLagEntries = reach
        settings.scrubInterval = .milliseconds(1 << 30)
        let cluster = try SimulatedCluster(count: 3, seed: 92, settings: settings)
        var scene = Scene(cluster: cluster, writer: try Writer(cluster))
        try scene.produce(5)
        let leader = try #require(cluster.leader)
        let others = cluster.members.filter { $0.id != leader.id }
        cluster.crash(others[0], losesPower: false)
        try scene.produce(Self.deletedCount)
        try scene.writer.recreateTopic()
        scene.kept = []
        try scene.produce(Self.keptCount)
        cluster.run(milliseconds: 1_500)
        try damage(leader, 12)
        others[1].node?.replica.snapshots.onApplied(payloadBytes: 1 << 40)
        try scene.produce(1)
        cluster.run(milliseconds: 200)
        #expect(leader.node?.replica.log.firstIndex == 1 && (others[1].node?.replica.log.firstIndex ?? 0) > 12)
        try cluster.start(others[0])
        // The followers get whole once the leader's log begins behind the damage.
        let isWhole = cluster.run(until: { scene.whole(others[0]) && scene.whole(leader) })
        #expect(isWhole && cluster.leader?.id == leader.id, "\(String(describing: leader.fault))")
        #expect(try scene.writer.readAll(at: others[0], cluster) == scene.kept)
    }
}
