import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// Freeing space always ends, and always works.
@Suite struct FreeingSpaceTests {
    static let segmentBytes: UInt64 = 64 << 10

    /// A cluster with a topic whose records stay, and one that is deleted.
    struct Scene {
        let cluster: SimulatedCluster
        let kept: Writer
        let passing: Writer

        init(nodes: Int = 3, _ change: (inout NodeSettings) -> Void = { _ in }) throws {
            var settings = NodeSettings()
            (settings.log.segmentBytes, settings.rewriteCheckInterval) = (segmentBytes, .milliseconds(100))
            change(&settings)
            cluster = try SimulatedCluster(count: nodes, seed: 1, settings: settings)
            (kept, passing) = (try Writer(cluster, topic: "kept"), try Writer(cluster, topic: "passing"))
        }

        var leader: Replica { get throws { try #require(cluster.leader?.node?.replica) } }

        func values(segments: Int) -> [String] {
            (0..<4 * segments).map { "\($0)" + String(repeating: "x", count: 14_000) }
        }

        func stopFollower() throws -> SimulatedCluster.Member {
            let follower = try #require(cluster.members.first { $0 !== cluster.leader })
            cluster.crash(follower, losesPower: false)
            return follower
        }
    }

    /// The periodic scans never run. The records that stay take 60 % of the space above the watermark.
    @Test(.slow) func deadBytesDoNotBlockWrites() throws {
        let scene = try Scene(nodes: 1) {
            ($0.minimumFreeBytes, $0.rewriteStepBytes) = (3 * Self.segmentBytes, 8 << 10)
            $0.rewriteCheckInterval = .hours(1)
        }
        scene.cluster.member(1).disk.capacity = 53 * Self.segmentBytes
        let (leader, values) = (try scene.leader, scene.values(segments: 1))
        for number in 0..<150 {
            if number < 30 { try scene.kept.produce(values) }
            try scene.passing.produce(values)
            try scene.passing.recreateTopic()
            scene.cluster.run(milliseconds: 100)
            try #require(!leader.diskSpace.areWritesBlocked, "after \(number) segments")
        }
        scene.cluster.run(milliseconds: 1_000)
        let moved = leader.brokerMetrics.rewrittenBytes
        #expect(moved < 4 * 150 * Self.segmentBytes)
        scene.cluster.run(milliseconds: 1_000)
        #expect(leader.brokerMetrics.rewrittenBytes == moved)
    }

    /// Each pass over the log adds a run to a partition that grows. This one grows to 60 % of the space.
    @Test(.slow) func mergesLeaveTheHeadroomToProducers() throws {
        let scene = try Scene(nodes: 1) {
            ($0.minimumFreeBytes, $0.rewriteStepBytes) = (3 * Self.segmentBytes, 4 << 10)
        }
        scene.cluster.member(1).disk.capacity = 53 * Self.segmentBytes
        let (leader, values) = (try scene.leader, scene.values(segments: 1))
        for round in 0...128 {
            for value in values { try scene.kept.produce(String(value.prefix(3_500))) }
            try scene.passing.produce(Array(values.prefix(2)))
            try scene.passing.recreateTopic()
            let isTight = scene.cluster.run(until: { leader.diskSpace.headroom < 4 * Self.segmentBytes }, limit: 200)
            try #require(!isTight, "in round \(round)")
        }
    }

    /// The compacted topic takes 60 % of the space, so it does not fit twice.
    @Test(.slow) func aLargeCompactionLetsAnOlderRecordMove() throws {
        let scene = try Scene(nodes: 1) {
            ($0.minimumFreeBytes, $0.rewriteStepBytes) = (3 * Self.segmentBytes, 4 << 10)
        }
        let (cluster, leader, values) = (scene.cluster, try scene.leader, scene.values(segments: 30))
        cluster.member(1).disk.capacity = 53 * Self.segmentBytes
        try scene.kept.produce(["old"])
        let configs = [
            ConfigEntry(name: "cleanup.policy", value: "compact"), .init(name: "segment.ms", value: "3000"),
            .init(name: "min.cleanable.dirty.ratio", value: "0"),
        ]
        let state = try Writer(cluster, topic: "state", configs: configs)
        for (number, value) in values.enumerated() {
            var builder = RecordBatchBuilder()
            builder.append(key: ByteSlice(utf8: "\(max(number, 5))"), value: ByteSlice(utf8: value), timestamp: 1)
            try state.produce(batch: builder.finish())
            cluster.run(milliseconds: 10)
        }
        #expect(!cluster.run(until: { leader.diskSpace.areWritesBlocked }, limit: 15_000))
        #expect(leader.broker.partition(state.key)?.cleaning.through == 120)
        let isIntact = try state.readAll(at: cluster.member(1), cluster) == Array(values[5...])
        #expect(isIntact)
    }

    @Test(.slow) func anOpenTransactionKeepsNoSegmentsAndStaysHidden() throws {
        let scene = try Scene(nodes: 1)
        let (leader, kept) = (try scene.leader, scene.kept)
        try kept.propose(.transactions(.initialize(name: "x", timeoutMilliseconds: 900_000, expected: nil)))
        let producer = try #require(leader.broker.transaction(named: "x")).producer
        try kept.propose(.transactions(.add(name: "x", producer: producer, partitions: [kept.key], group: nil)))
        var builder = RecordBatchBuilder(
            producerId: producer.id, producerEpoch: producer.epoch, baseSequence: 0,
            attributes: RecordBatch.transactionalBit)
        builder.append(key: nil, value: ByteSlice(utf8: "open"), timestamp: 1)
        try kept.produce(["before"])
        try kept.produce(batch: builder.finish())
        try kept.produce(["after"])
        let last = leader.log.lastIndex
        try scene.passing.produce(scene.values(segments: 5))
        try scene.passing.recreateTopic()
        #expect(scene.cluster.run(until: { leader.log.firstIndex > last }))
        var stable: [StoredRange] = []
        _ = leader.broker.locate(kept.key, from: 0, before: 1, maximumBytes: .max, into: &stable)
        #expect(stable.map(\.nextOffset) == [1] && leader.broker.partition(kept.key)?.lastStableOffset == 1)
        #expect(try kept.readAll(at: scene.cluster.member(1), scene.cluster) == ["before", "open", "after"])
    }

    @Test(.slow) func aFollowerThatCatchesUpWaitsForItsSpareFile() throws {
        let scene = try Scene()
        let (cluster, follower) = (scene.cluster, try scene.stopFollower())
        try scene.kept.produce(Array(repeating: String(repeating: "x", count: 400_000), count: 40))
        try cluster.start(follower)
        for step in 0..<3_000 {
            if step % 10 == 0 { cluster.tick() }
            for member in cluster.members {
                _ = member.endTurn()
                _ = member === follower ? member.queue.runNextBatch() : member.queue.runNext()
            }
            _ = cluster.network.deliverNext()
        }
        #expect((1 << 20..<10 << 20).contains(follower.disk.usedBytes))
        let last = try scene.leader.log.lastIndex
        #expect(cluster.run(until: { follower.node?.replica.log.flushedIndex ?? 0 >= last }))
    }

    /// One node finishes no background job. Its segment must stay small enough to be emptied on a low disk.
    @Test(arguments: [false, true]) func aSegmentStopsGrowingUntilItsSpareFileIsReady(isLeader: Bool) throws {
        let scene = try Scene()
        let (cluster, leader) = (scene.cluster, try scene.leader)
        let slow = try #require(cluster.members.first { ($0 === cluster.leader) == isLeader })
        for _ in 0..<30 where !leader.isCongested {
            try scene.kept.produce(String(repeating: "x", count: 400_000))
            cluster.tick()
            for _ in 0..<50 {
                for member in cluster.members {
                    _ = member.endTurn()
                    _ = member === slow ? member.queue.runNextBatch() : member.queue.runNext()
                }
                _ = cluster.network.deliverNext()
            }
        }
        #expect((1 << 20..<2 << 20).contains(slow.disk.usedBytes))
        let last = leader.log.lastIndex
        #expect(cluster.run(until: { !leader.isCongested && slow.node?.replica.log.flushedIndex ?? 0 >= last }))
    }

    @Test(.slow, arguments: [false, true]) func aFollowerWithAFullDiskWaitsForSpace(deletesTopic: Bool) throws {
        let scene = try Scene { $0.minimumFreeBytes = 3 * Self.segmentBytes }
        let (cluster, leader) = (scene.cluster, try scene.leader)
        let member = try #require(cluster.members.first { $0 !== cluster.leader })
        let follower = try #require(member.node?.replica)
        member.disk.capacity = 10 * Self.segmentBytes
        for value in scene.values(segments: 20) {
            try scene.passing.produce(value)
            cluster.run(milliseconds: 20)
        }
        try scene.kept.produce("kept")
        #expect(follower.fault == nil && follower.log.lastIndex < leader.log.lastIndex)
        if deletesTopic { try scene.passing.recreateTopic() } else { member.disk.capacity *= 4 }
        let last = leader.log.lastIndex
        #expect(cluster.run(until: { follower.log.flushedIndex >= last && follower.appliedIndex >= last }))
        #expect(try scene.kept.readAll(at: member, cluster) == ["kept"])
    }

    /// The follower has no space for the deletion. With 10 segments it stops among the records that stay, so the leader
    /// offers no snapshot. If another program has filled the disk, the leader's snapshot does not fit.
    @Test(.slow, arguments: [10, 20], [false, true])
    func aDeletionFreesAFollowerThatIsBehind(segments: Int, isFilledByOthers: Bool) throws {
        let scene = try Scene { $0.minimumFreeBytes = 3 * Self.segmentBytes }
        let (cluster, leader) = (scene.cluster, try scene.leader)
        let member = try #require(cluster.members.first { $0 !== cluster.leader })
        let follower = try #require(member.node?.replica)
        func produce(_ writer: Writer, segments: Int) throws {
            for value in scene.values(segments: segments) {
                try writer.produce(value)
                cluster.run(milliseconds: 20)
            }
        }
        try produce(scene.passing, segments: 10)
        member.disk.capacity = member.disk.usedBytes + (isFilledByOthers ? 0 : 2 * Self.segmentBytes)
        cluster.run(milliseconds: 2_000)
        try produce(scene.passing, segments: segments - 10)
        try produce(scene.kept, segments: 6)
        try #require(follower.log.lastIndex < leader.log.lastIndex)
        try scene.passing.recreateTopic()
        let last = leader.log.lastIndex
        #expect(cluster.run(until: { follower.log.flushedIndex >= last && follower.appliedIndex >= last }))
        let isIntact = try scene.kept.readAll(at: member, cluster) == scene.values(segments: 6)
        #expect(isIntact && follower.fault == nil)
    }

    @Test(.slow) func aBurstBetweenTwoReadingsDoesNotStopAFollower() throws {
        let scene = try Scene { $0.minimumFreeBytes = 3 * Self.segmentBytes }
        let member = try #require(scene.cluster.members.first { $0 !== scene.cluster.leader })
        let follower = try #require(member.node?.replica)
        member.disk.capacity = 10 * Self.segmentBytes
        scene.cluster.run(milliseconds: 2_000)
        try scene.passing.produce(scene.values(segments: 20))
        #expect(follower.fault == nil && member.disk.noSpaceErrorCount == 0)
    }

    /// Each segment holds only one of these records, so new files take much more space than their entries.
    @Test(.slow, arguments: 10...15) func newSegmentFilesCountBeforeTheNextReading(segments: UInt64) throws {
        let scene = try Scene { $0.minimumFreeBytes = 3 * Self.segmentBytes }
        let member = try #require(scene.cluster.members.first { $0 !== scene.cluster.leader })
        let follower = try #require(member.node?.replica)
        member.disk.capacity = segments * Self.segmentBytes
        scene.cluster.run(milliseconds: 2_000)
        try scene.passing.produce((0..<30).map { "\($0)" + String(repeating: "x", count: 34_000) })
        #expect(follower.fault == nil && member.disk.noSpaceErrorCount == 0)
    }

    /// The leader's log must stop growing when clients are idle. With 100 %, every segment looks worth a move.
    @Test(.slow, arguments: [25, 100]) func movesEndWhileAFollowerIsDown(livePercent: Int) throws {
        let scene = try Scene { $0.rewriteLivePercent = livePercent }
        let follower = try scene.stopFollower()
        try scene.kept.produce(scene.values(segments: 2))
        try scene.passing.produce(scene.values(segments: 10))
        try scene.passing.recreateTopic()
        scene.cluster.run(milliseconds: 1_500)
        let last = try scene.leader.log.lastIndex
        scene.cluster.run(milliseconds: 500)
        #expect(try scene.leader.log.lastIndex == last)
        #expect(try #require(scene.cluster.leader).disk.usedBytes < 7 * Self.segmentBytes)
        try scene.cluster.start(follower)
        #expect(scene.cluster.run(until: { follower.node?.replica.log.flushedIndex ?? 0 >= last }))
        let isIntact = try scene.kept.readAll(at: follower, scene.cluster) == scene.values(segments: 2)
        #expect(isIntact)
    }

    @Test(.slow, arguments: [3, 10]) func aFollowerHoldsLimitedBytes(segments: Int) throws {
        let scene = try Scene { $0.maximumHeldBytes = 4 * Self.segmentBytes }
        _ = try scene.stopFollower()
        try scene.passing.produce(scene.values(segments: segments))
        try scene.passing.recreateTopic()
        scene.cluster.run(milliseconds: 500)
        #expect(try (scene.leader.log.firstIndex == 1) == (segments == 3))
        #expect(try (scene.leader.metrics.heldBytes > 0) == (segments == 3))
    }

    @Test(.slow) func aSlowFollowerWhoseHoldEndsGetsTheCurrentState() throws {
        let scene = try Scene {
            $0.maximumHeldBytes = 4 * Self.segmentBytes
            $0.snapshotIntervalEntries = 25
        }
        let follower = try #require(scene.cluster.members.first { $0 !== scene.cluster.leader })
        let deliver = follower.node?.transport.deliver
        follower.node?.transport.deliver = { event in
            if case .frame(_, let bytes) = event, bytes.count > 10_000 { return }
            deliver?(event)
        }
        try scene.passing.produce(scene.values(segments: 10))
        try scene.kept.produce(scene.values(segments: 4))
        try scene.passing.recreateTopic()
        scene.cluster.run(milliseconds: 500)
        let applied = try scene.leader.appliedIndex
        #expect(follower.node?.replica.appliedIndex == applied)
    }

    @Test(.slow) func lowDisksMoveFullSegmentsInSteps() throws {
        let reserve = 3 * Self.segmentBytes
        let scene = try Scene { $0.minimumFreeBytes = reserve }
        let cluster = scene.cluster
        try scene.kept.produce(scene.values(segments: 6))
        try scene.passing.produce(scene.values(segments: 6))
        cluster.run(milliseconds: 200)
        for member in cluster.members { member.disk.capacity = member.disk.usedBytes + reserve - 1 }
        let lowCount = { cluster.members.count { $0.node?.replica.diskSpace.lastReading?.isLow == true } }
        try #require(cluster.run(until: { lowCount() == 3 }))
        cluster.run(milliseconds: 1_000)
        try scene.passing.recreateTopic()
        #expect(cluster.run(until: { lowCount() == 0 }))
        #expect(cluster.members.allSatisfy { $0.fault == nil })
        let isIntact = try scene.kept.readAll(at: cluster.member(1), cluster) == scene.values(segments: 6)
        #expect(isIntact)
    }

    /// The move may write three quarters of the free space. Together with the reserve, that is more than all of it.
    @Test(.slow) func aRunningMoveAndOtherWorkDoNotGetTheSameSpace() throws {
        let watermark = 40 * Self.segmentBytes
        let scene = try Scene {
            ($0.minimumFreeBytes, $0.rewriteStepBytes, $0.rewriteBytesPerSecond) = (watermark, 16 << 10, 4 << 10)
        }
        try scene.kept.produce(scene.values(segments: 2))
        try scene.passing.produce(scene.values(segments: 6))
        for member in scene.cluster.members { member.disk.reportedFreeBytes = watermark - 1 }
        scene.cluster.run(milliseconds: 3_000)
        let space = try scene.leader.diskSpace
        try #require(space.areWritesBlocked && space.hasSpaceToDrain(bytes: 1))
        try scene.passing.recreateTopic()
        #expect(scene.cluster.run(until: { !space.hasSpaceToDrain(bytes: 1) }))
        #expect(scene.cluster.run(until: { space.hasSpaceToDrain(bytes: 1) }))
    }

    @Test func aBurstDoesNotWaitForTheNextRegularReading() throws {
        let scene = try Scene {
            $0.minimumFreeBytes = 4 * Self.segmentBytes
            $0.spaceInterval = .minutes(10)
        }
        for member in scene.cluster.members { member.disk.reportedFreeBytes = 3 * Self.segmentBytes }
        scene.cluster.run(milliseconds: 500)
        try #require(try !scene.leader.diskSpace.areWritesBlocked)
        try scene.kept.produce(String(repeating: "x", count: 20_000))
        scene.cluster.run(milliseconds: 100)
        let lowDisks = scene.cluster.members.count { $0.node?.replica.diskSpace.lastReading?.isLow == true }
        #expect(lowDisks == 3)
    }

    /// The usual critical threshold of this watermark is less than a segment.
    @Test(.slow, arguments: [UInt64(60), 90]) func theCriticalThresholdKeepsSpaceForASpareFile(freeKibibytes: UInt64)
        throws
    {
        let scene = try Scene { $0.minimumFreeBytes = 96 << 10 }
        for member in scene.cluster.members { member.disk.reportedFreeBytes = freeKibibytes << 10 }
        scene.cluster.run(milliseconds: 3_000)
        let hasSpace = try scene.leader.diskSpace.hasSpaceToDrain(bytes: 1)
        #expect(hasSpace == (freeKibibytes == 90))
    }

    /// Free space falls by a segment at a time. Each topic makes the snapshot larger.
    @Test(.slow, arguments: [0, 40]) func aDiskThatHasJustBecomeLowHasAReserve(topics: Int) throws {
        let minimum = Self.segmentBytes * 5 / 2
        let scene = try Scene { ($0.minimumFreeBytes, $0.watermarkFollowsSnapshots) = (minimum, true) }
        let leader = try scene.leader
        for number in 0..<topics {
            let id = TopicID(high: 7, low: UInt64(number))
            let creation = TopicCommand.create(name: "t\(number)", id: id, partitionCount: 50, configs: [])
            _ = leader.leader?.propose(.topics(creation), waiter: scene.kept, ticket: 0)
        }
        scene.cluster.run(milliseconds: 200)
        for member in scene.cluster.members { member.node?.replica.snapshots.take() }
        scene.cluster.settle()
        let watermark = leader.diskSpace.watermark
        #expect((watermark > minimum) == (topics > 0))
        for member in scene.cluster.members { member.disk.reportedFreeBytes = watermark - Self.segmentBytes }
        scene.cluster.run(milliseconds: 3_000)
        let space = try scene.leader.diskSpace
        #expect(space.areWritesBlocked && space.hasSpaceToDrain(bytes: 1))
    }

    @Test(.slow, arguments: [100_000, 1_000_001] as [Int64]) func theMissingBytesAreJustEnough(room: Int64) throws {
        let scene = try Scene { $0.minimumFreeBytes = 1 << 30 }
        func report(_ free: UInt64) {
            for member in scene.cluster.members { member.disk.reportedFreeBytes = free }
            scene.cluster.run(milliseconds: 1_500)
        }
        report(1_000)
        let space = try scene.leader.diskSpace
        #expect(space.areWritesBlocked && space.missingBytes == 0)
        space.wantedRoom = room
        report(1_000 + space.missingBytes)
        #expect((room..<room + 3).contains(space.roomForRewrites))
    }

    @Test(.slow, arguments: [3, 10]) func aBackupHoldsLimitedBytes(segments: Int) throws {
        let scene = try Scene { $0.maximumHeldBytes = 4 * Self.segmentBytes }
        try scene.passing.produce(scene.values(segments: segments))
        let leader = try scene.leader
        var begun: Result<BackupManifest, BackupError>?
        leader.backups.begin(1, of: ClusterID(high: 1, low: 2), including: 1) { begun = $0 }
        scene.cluster.settle()
        let first = try #require(begun).get().first
        try scene.passing.recreateTopic()
        scene.cluster.run(milliseconds: 500)
        let isHeld = leader.log.firstIndex <= first
        #expect(isHeld == (segments == 3))
    }

    /// Rewrites must keep up with producers. The base rate alone would need a minute for this move.
    @Test func writesOfClientsRaiseTheRateOfRewrites() throws {
        let scene = try Scene(nodes: 1) { ($0.rewriteBytesPerSecond, $0.rewriteStepBytes) = (1_000, 8 << 10) }
        try scene.kept.produce(scene.values(segments: 1))
        try scene.passing.produce(scene.values(segments: 5))
        try scene.passing.recreateTopic()
        scene.cluster.run(milliseconds: 300)
        #expect(try scene.leader.brokerMetrics.rewrittenBytes < 15_000)
        try scene.passing.produce(scene.values(segments: 1))
        #expect(try scene.leader.brokerMetrics.rewrittenBytes > 56_000)
    }

    /// No move runs. The owner's records take six times the free space at first, and then 24 times.
    @Test func deadBytesCountAsFreeForAQuotaUntilTheDiskIsNearlyLow() throws {
        let scene = try Scene(nodes: 1) {
            ($0.minimumFreeBytes, $0.rewriteCheckInterval) = (Self.segmentBytes, .hours(1))
            $0.limits.areRulesEnforced = true
        }
        try scene.kept.produce(scene.values(segments: 3))
        try scene.passing.produce(scene.values(segments: 3))
        try scene.passing.recreateTopic()
        for (free, isExceeded) in [(28_000, false), (7_000, true)] as [(UInt64, Bool)] {
            scene.cluster.member(1).disk.reportedFreeBytes = Self.segmentBytes + free
            scene.cluster.run(milliseconds: 600)
            #expect(try scene.leader.diskQuotas.isExceeded == isExceeded)
        }
    }

    /// With `isMixed`, each segment also has a record that stays.
    @Test(.slow, arguments: [false, true]) func aDeletionFreesADiskThatAnotherProgramHasFilled(isMixed: Bool) throws {
        let scene = try Scene { $0.minimumFreeBytes = 3 * Self.segmentBytes }
        let (cluster, values) = (scene.cluster, scene.values(segments: 1))
        for _ in 0..<10 {
            if isMixed { try scene.kept.produce([values[0]]) }
            try scene.passing.produce(Array(values.dropFirst()))
        }
        cluster.run(milliseconds: 200)
        for member in cluster.members { member.disk.capacity = member.disk.usedBytes }
        cluster.run(milliseconds: 3_000)
        try #require(try scene.leader.diskSpace.areWritesBlocked && scene.leader.log.hasSpareFile)
        try scene.passing.recreateTopic()
        let isFree = { cluster.members.allSatisfy { $0.disk.usedBytes + 3 * Self.segmentBytes < $0.disk.capacity } }
        #expect(cluster.run(until: isFree))
        #expect(cluster.members.allSatisfy { $0.fault == nil })
    }

    // MARK: The planner

    /// Segments with ten entries and a million bytes each.
    private func survey(livePercents: [Int64]) -> SpacePlanner.Survey {
        let live = livePercents.map { $0 * 10_000 }
        return SpacePlanner.Survey(
            segments: live.indices.map { (last: UInt64(10 * $0 + 10), bytes: 1_000_000) }, liveBytes: live,
            bytesToEmpty: live, firstIndex: 1, lastIndex: 1_000)
    }

    private func move(_ livePercents: [Int64], _ change: (inout SpacePlanner.Survey) -> Void = { _ in }) -> UInt64? {
        var (planner, log) = (SpacePlanner(livePercent: 25), survey(livePercents: livePercents))
        change(&log)
        return planner.planMove(log)
    }

    /// Segments without live bytes remain, for example, while a slow follower holds those of a deleted topic.
    @Test func segmentsThatNeedNoMoveDoNotPayForOne() {
        #expect(move([0, 0, 0, 0, 0, 0, 0, 60, 100]) == nil)
        #expect(move([60, 0, 0, 0, 0, 0, 0, 100]) == 70)
    }

    @Test func denseSegmentsMoveInSmallStepsOnceDeadBytesExceedTheHeadroom() {
        let dense = [Int64](repeating: 80, count: 40)
        #expect(move(dense) { $0.headroom = 8_000_000 } == nil)
        #expect(move(dense) { $0.headroom = 7_999_999 } == 20)
        #expect(move([0] + dense) { $0.headroom = 7_000_000 } == nil)
        #expect(move([80]) { $0.isQuotaUsedUp = true } == 10)
        #expect(move([91, 91]) { $0.headroom = 0 } == nil)
    }

    @Test func aMoveEndsBeforeSegmentsThatMustStay() {
        #expect(move([40, 0, 0, 0]) { $0.holds = [25..<UInt64.max] } == 20)
        #expect(move([40, 0, 0, 0]) { $0.holds = [15..<UInt64.max] } == nil)
        #expect(move([40, 0, 0, 0]) { $0.holds = [15..<40] } == 40)
        #expect(move([40, 0, 0, 0]) { $0.firstPinned = 25 } == 20)
    }

    @Test func aMoveThatDoesNotFitNamesItsRoom() {
        var (planner, log) = (SpacePlanner(livePercent: 25), survey(livePercents: [100, 100, 0]))
        // A merged checkpoint spans two segments.
        (log.areWritesBlocked, log.bytesToEmpty, log.room) = (true, [2_000_000, 0, 0], 1_999_999)
        let refused = planner.planMove(log)
        #expect(refused == nil && planner.wantedRoom == 2_000_000)
        log.room += 1
        let planned = planner.planMove(log)
        #expect(planned == 10 && planner.wantedRoom == nil)
    }

    /// Seed 5199. A move had filled the segment, and each command of a client made it move again. That used the whole
    /// reserve, so a due message waited for ever.
    @Test func theTablesOfEarlierMovesAreNoGain() {
        var planner = SpacePlanner(livePercent: 25)
        for index in UInt64(1)...10 {
            planner.onMoved(by: index, batchBytes: 60_000, overheadBytes: 39_000, emptyingBytes: nil)
        }
        func plan(livePercent: Int64) -> UInt64? {
            var log = survey(livePercents: [livePercent])
            log.areWritesBlocked = true
            return planner.planMove(log)
        }
        #expect(move([60]) { $0.areWritesBlocked = true } == 10, "without such a move, the other bytes are free")
        #expect([plan(livePercent: 60), plan(livePercent: 60), plan(livePercent: 30)] == [nil, nil, 10])
    }

    /// Each move made the continuous backup log a mark, and each mark allowed the next move.
    @Test func theEntriesOfTheBackupCauseNoFurtherMove() {
        var planner = SpacePlanner(livePercent: 25)
        for index in UInt64(1)...10 {
            planner.onMoved(by: index, batchBytes: 100, overheadBytes: 0, emptyingBytes: nil)
        }
        planner.onUpkeep(by: 11)
        func plan(lastIndex: UInt64) -> UInt64? {
            var log = survey(livePercents: [10])
            log.lastIndex = lastIndex
            return planner.planMove(log)
        }
        #expect([plan(lastIndex: 11), plan(lastIndex: 12)] == [nil, 10])
    }

    @Test func aStepFitsTheRoom() {
        #expect(move([100, 100, 0]) == nil)
        for (room, end) in [(900_000, nil), (1_500_000, 10), (4_000_000, 30)] as [(Int64, UInt64?)] {
            #expect(move([100, 100, 0]) { ($0.areWritesBlocked, $0.room) = (true, room) } == end)
        }
        #expect(move([0, 100, 0]) { $0.areWritesBlocked = true } == nil, "the last step has freed nothing yet")
    }
}
