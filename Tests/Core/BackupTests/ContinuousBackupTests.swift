import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

@Suite struct ContinuousBackupTests {
    @Test func anIdleClusterIsRestorableAndUploadsNothing() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(1))
        try rig.produce(12)
        rig.cluster.run(milliseconds: 6_000)
        let last = try rig.leader().appliedIndex
        var puts: [String] = []
        rig.bucket.onRequest = { request, _ in
            if request.operation == .put, !request.isProbe { puts.append(request.name) }
        }
        rig.cluster.run(milliseconds: 3_000)
        #expect(puts == [])
        #expect(try rig.leader().appliedIndex == last)
        #expect(try rig.restoredOffsets() == [12])
        #expect(rig.replicas.map { $0.continuousBackup?.age } == [.zero, .zero, .zero])
    }

    @Test func lateRequestsOfDeposedLeadersDoNoHarm() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(1))
        let id = try rig.timeline().id
        var firstPuts: [String: SimulatedBucket.Request] = [:]
        var lateCount = 0
        rig.bucket.faults.timeout = 50
        rig.bucket.faults.latePerMille = 200
        rig.bucket.onRequest = { request, mishap in
            if mishap == .late { lateCount += 1 }
            guard request.operation == .put, let first = firstPuts.updateValue(request, forKey: request.name) else {
                return
            }
            #expect(first.sender == request.sender && first.bytes == request.bytes)
        }
        for _ in 0..<5 {
            _ = try rig.leader()
            try rig.produce(6)
            rig.cluster.run(milliseconds: 700)
            let member = try #require(rig.cluster.leader)
            rig.cluster.crash(member, losesPower: false)
            try rig.cluster.start(member)
        }
        rig.bucket.faults.latePerMille = 0
        rig.cluster.run(milliseconds: 8_000)
        #expect(lateCount > 0 && rig.bucket.isIdle)
        #expect(try rig.timeline().id == id)
        #expect(try rig.catalog().branches.count <= 1)
        #expect(try rig.restoredOffsets() == [30])
    }

    @Test func aRelaxedEntryIsUploadedOnlyWhenItIsFlushed() throws {
        let rig = try BucketRig()
        let change = ConfigChange(name: "holdfast.flush", value: "async")
        let command = Command.topics(.configure(topic: 0, changes: [change], replacesAll: false))
        _ = try rig.leader().leader?.propose(command, waiter: rig.writer, ticket: 1)
        rig.cluster.run(milliseconds: 500)
        let member = try #require(rig.cluster.leader)
        try rig.writer.produce("relaxed")
        rig.cluster.settle()
        let replica = try rig.leader()
        let index = replica.appliedIndex
        try #require(replica.isRelaxed(index) && replica.view.flushedIndex < index)
        var uploaded: UInt64 = 0
        rig.bucket.onRequest = { request, _ in uploaded = max(uploaded, request.storedPart?.last ?? 0) }
        for _ in 0..<5 {
            rig.cluster.tick()
            while member.queue.runNextRead() || member.queue.runNextJob() {}
        }
        #expect(uploaded < index)
        rig.cluster.run(milliseconds: 300)
        #expect(uploaded >= index)
    }

    /// Under constant load, the bucket has every record that was acknowledged three upload intervals ago.
    @Test func theBucketKeepsUpWithConstantWrites() throws {
        let rig = try BucketRig()
        var acknowledged: [Int] = []
        for _ in 0..<10 {
            try rig.produce(1, bytes: 10)
            acknowledged.append(rig.writer.acknowledged)
            rig.cluster.run(milliseconds: 75)
            guard let due = acknowledged.dropLast(3).last else { continue }
            #expect(try #require(try rig.restoredOffsets().first) >= due)
        }
        #expect(acknowledged.last == 10)
    }

    @Test func theMarkWaitsForAMissingPart() throws {
        let rig = try BucketRig()
        let mark = try rig.timeline().mark
        rig.bucket.aim = { $0.storedPart?.first == mark + 1 ? .failed : nil }
        try rig.produce(20)
        rig.cluster.run(milliseconds: 500)
        #expect(try rig.timeline().mark == mark)
        #expect(try rig.catalog().holes.map(\.kind) == [.unfinished])
        #expect(try rig.catalog().ranges.map(\.entries.upperBound) == [mark])
        rig.bucket.aim = nil
        rig.cluster.run(milliseconds: 1_000)
        #expect(try rig.restoredOffsets() == [20])
    }

    @Test func theNextLeaderUploadsUnasked() throws {
        let rig = try BucketRig()
        rig.bucket.faults.outage = .unreachable
        try rig.produce(3)
        rig.cluster.crash(try #require(rig.cluster.leader), losesPower: true)
        rig.bucket.faults.outage = nil
        rig.cluster.run(milliseconds: 3_000)
        #expect(try rig.restoredOffsets() == [3])
    }

    @Test func allNodesKeepTheLogDuringAnOutage() throws {
        let rig = try BucketRig()
        let mark = try rig.timeline().mark
        rig.bucket.faults.isSilent = true
        try rig.produce(60)
        let beforeDeletion = try rig.leader().appliedIndex
        try rig.writer.recreateTopic()
        rig.cluster.run(milliseconds: 3_000)
        #expect(rig.writer.acknowledged == 60)
        #expect(rig.cluster.members.allSatisfy { $0.store?.openCount ?? 0 <= BackupRequests.limit })
        for replica in rig.replicas {
            #expect(replica.log.firstIndex <= mark + 1)
            #expect(try #require(replica.continuousBackup?.age) >= .seconds(3))
        }
        #expect(try rig.leader().continuousBackup?.lastingFailure?.kind == .unreachable)

        rig.bucket.faults.isSilent = false
        rig.cluster.run(milliseconds: 4_000)
        let catalog = try rig.catalog()
        #expect(try rig.restoredOffsets(catalog, at: beforeDeletion) == [60])
        #expect(try rig.restoredOffsets(catalog) == [0])
        #expect(rig.replicas.allSatisfy { $0.log.firstIndex > mark + 1 && $0.continuousBackup?.age == .zero })
        #expect(try rig.leader().continuousBackup?.failure == nil)
        let removals = try catalog.removals.flatMap {
            try RemovalList.decode(
                rig.bucket.contents(BackupObject.removals($0.name).name(in: catalog.timeline)) ?? .empty)
        }
        #expect(removals.map(\.entry) == [beforeDeletion + 1])
        #expect(removals.map(\.name) == ["t"] && removals.map(\.kind) == [.topicDeleted])
    }

    @Test func aSnapshotBringsTheEntriesAfterTheMark() throws {
        let rig = try BucketRig(followerLag: 20)
        let late = try #require(rig.cluster.members.first { $0.id != rig.cluster.leader?.id })
        rig.cluster.crash(late, losesPower: false)
        try rig.produce(60)
        try rig.writer.recreateTopic()
        rig.cluster.run(milliseconds: 3_000)
        rig.bucket.faults.outage = .unreachable
        try rig.produce(40)
        let beforeDeletion = try rig.leader().appliedIndex
        try rig.writer.recreateTopic()
        rig.cluster.run(milliseconds: 3_000)
        try #require(try rig.leader().log.firstIndex > 30 && rig.timeline().mark < beforeDeletion - 30)
        try rig.cluster.start(late)
        rig.cluster.run(milliseconds: 5_000)
        try #require(late.node?.replica.replication.snapshotTransfers.count ?? 0 > 0)
        try #require(try rig.leader().transferLeadership(to: late.id) == .started)
        try #require(rig.cluster.run(until: { rig.cluster.leader?.id == late.id }))
        rig.bucket.faults.outage = nil
        rig.cluster.run(milliseconds: 4_000)
        #expect(try rig.timeline().lastBreak == nil && rig.catalog().holes.isEmpty)
        #expect(try rig.restoredOffsets(rig.catalog(), at: beforeDeletion) == [40])
    }

    @Test(.slow) func aTightDiskEndsTheHoldAndMakesAGap() throws {
        let rig = try BucketRig()
        rig.bucket.faults.outage = .unreachable
        for member in rig.cluster.members { member.disk.reportedFreeBytes = 3 << 19 }
        try rig.produce(60)
        try rig.writer.recreateTopic()
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.timeline().lastBreak == .gap)
        #expect(try !rig.leader().diskSpace.areWritesBlocked)
        #expect(try #require(try rig.leader().continuousBackup?.age) >= .seconds(2))

        rig.bucket.faults.outage = nil
        try rig.produce(2)
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.catalog().holes.map(\.kind) == [.gap])
        #expect(try rig.catalog().ranges.count == 2)
        #expect(try rig.restoredOffsets() == [2])
        #expect(try rig.leader().continuousBackup?.age == .zero)
    }

    @Test(.slow) func aLargeHoldEndsLongBeforeTheDiskIsLow() throws {
        let rig = try BucketRig(minimumFreeBytes: 16 << 10)
        let mark = try rig.timeline().mark
        rig.bucket.faults.outage = .unreachable
        try rig.produce(1_800)
        try rig.writer.recreateTopic()
        rig.cluster.run(milliseconds: 2_000)
        #expect(rig.replicas.allSatisfy { $0.log.firstIndex <= mark + 1 })
        for member in rig.cluster.members { member.disk.reportedFreeBytes = 160 << 10 }
        try #require(rig.replicas.allSatisfy { 2 * $0.diskSpace.watermark < 160 << 10 })
        rig.cluster.run(milliseconds: 3_000)
        #expect(rig.replicas.allSatisfy { $0.log.firstIndex > mark + 1 })
        #expect(try rig.timeline().lastBreak == .gap)
    }

    @Test(.slow) func aFullQuotaEndsNoHoldAndTheHoldShrinksNoQuota() throws {
        let rig = try BucketRig(minimumFreeBytes: 16 << 10)
        let mark = try rig.timeline().mark
        for replica in rig.replicas { replica.quotas.limits.areRulesEnforced = true }
        rig.bucket.faults.outage = .unreachable
        // This record keeps the deleted ones after it on the disk, until it moves.
        try Writer(rig.cluster, topic: "pinned").produce(["p"])
        try rig.produce(100)
        try rig.writer.recreateTopic()
        try rig.produce(1_800)
        let leader = try rig.leader()
        let usage = UInt64(leader.broker.topics.reduce(0) { $0 + $1.partitions[0].byteCount })
        try #require(leader.diskSpace.bytesForBucket < 50_000)
        for member in rig.cluster.members { member.disk.reportedFreeBytes = usage }
        rig.cluster.run(milliseconds: 500)
        // The owner has 95 % of its quota: at first without the held segments, and then only with them.
        for _ in 0..<2 {
            let reclaimable = leader.diskSpace.bytesForBucket + UInt64(leader.diskQuotas.deadBytes)
            let free = usage / 4 * 21 / 20 + leader.diskSpace.watermark - reclaimable
            for member in rig.cluster.members { member.disk.reportedFreeBytes = free }
            rig.cluster.run(milliseconds: 5_000)
            #expect(rig.replicas.allSatisfy { $0.log.firstIndex <= mark + 1 && $0.diskSpace.bytesForBucket > 150_000 })
        }
        #expect(leader.diskQuotas.isQuotaUsedUp && !leader.diskQuotas.isExceeded)
        rig.bucket.faults.outage = nil
        rig.cluster.run(milliseconds: 5_000)
        #expect(try rig.timeline().lastBreak == nil && rig.timeline().mark > mark)
        #expect(rig.replicas.allSatisfy { $0.diskSpace.bytesForBucket == 0 })
    }

    @Test(.slow) func aJobThatMissesADeletedSegmentReportsNothing() throws {
        let rig = try BucketRig()
        func segments() throws -> [String] {
            let names = try #require(rig.cluster.leader).disk.list(Node.groupDirectory).map(\.name)
            return names.filter { $0.hasSuffix(".log") }.sorted().map { Node.groupDirectory + "/" + $0 }
        }
        let deleted = try #require(try segments().first)
        try rig.produce(60)
        try rig.writer.recreateTopic()
        rig.cluster.run(milliseconds: 3_000)
        let kept = try #require(try segments().first)
        try #require(kept != deleted)
        var reported: [String] = []
        try rig.leader().callbacks.onEvent = { if case .jobFailed(let failure) = $0 { reported.append(failure.path) } }
        for path in [deleted, kept] {
            let failure = DiskError(operation: "open", path: path, errno: 2, reason: "No such file")
            try rig.leader().storage.run({ (_: any Disk) throws(DiskError) -> Int in throw failure }, as: .backup) {
                _ in
            }
        }
        rig.cluster.settle()
        #expect(reported == [kept])
    }

    @Test func aFollowerWithAnotherBucketTellsIt() throws {
        let rig = try BucketRig()
        let follower = try #require(rig.cluster.members.first { $0 !== rig.cluster.leader })
        for bucket in [SimulatedBucket(seed: 2, clock: rig.cluster.clock), rig.bucket] {
            rig.cluster.crash(follower, losesPower: false)
            rig.cluster.bucket = bucket
            try rig.cluster.start(follower)
            rig.cluster.run(milliseconds: 1_000)
            let failing = rig.replicas.filter { $0.continuousBackup?.lastingFailure?.kind == .refused }
            #expect(failing.map(\.node) == (bucket === rig.bucket ? [] : [follower.id]))
        }
    }

    @Test(.slow) func aRestoredOrEmptyClusterHasItsOwnTimeline() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(1))
        let id = try rig.timeline().id
        var restored = try rig.leader().broker
        restored.restartLifetimes()
        #expect(restored.backups.timeline == nil)

        for member in rig.cluster.members { rig.cluster.crash(member, losesPower: false) }
        let before = rig.bucket.names
        for member in rig.cluster.members {
            try rig.cluster.replaceDisk(of: member, initialVoters: Membership(voters: [1, 2, 3]))
            try rig.cluster.start(member)
        }
        rig.cluster.run(milliseconds: 5_000)
        #expect(try rig.timeline().id != id && !rig.timeline().baseBackups.isEmpty)
        #expect(rig.bucket.names.filter { $0.hasPrefix(id.prefix) } == before)
    }

    @Test(.slow) func aLateCloneLeavesTheTimelineAlone() throws {
        let rig = try BucketRig()
        let id = try rig.timeline().id
        let clone = SimulatedCluster(copying: rig.cluster, seed: 9)
        try rig.produce(20)
        rig.cluster.run(milliseconds: 300)
        let before = rig.bucket.names
        try rig.start(clone)
        #expect(try rig.timeline(of: clone).lastBreak == .clone)
        #expect(rig.bucket.names.filter { $0.hasPrefix(id.prefix) } == before)
        #expect(try rig.restoredOffsets(rig.catalog(try rig.timeline(of: clone).id)) == [0])
    }

    @Test(.slow) func anEarlyCloneMakesAForkThatTheOriginalLeaves() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(10))
        let id = try rig.timeline().id
        try rig.produce(5)
        rig.cluster.run(milliseconds: 300)
        let clone = SimulatedCluster(copying: rig.cluster, seed: 9)
        try rig.start(clone)
        try Writer(clone, continuing: rig.writer).produce(["a", "b", "c"])
        clone.run(milliseconds: 300)
        rig.cluster.run(milliseconds: 100)
        try rig.produce(20)
        rig.cluster.run(milliseconds: 300)
        let branches = rig.catalog(id).branches
        #expect(try branches.map { try rig.restoredOffsets(rig.catalog(id, branch: $0.writer)) } == [[25], [8]])

        let before = rig.bucket.names
        rig.cluster.run(milliseconds: 11_000)
        #expect(try rig.timeline().lastBreak == .clone)
        #expect(Set(rig.bucket.names).isSuperset(of: before))
        #expect(try rig.restoredOffsets() == [25])
    }

    @Test func theBucketStopsGrowingAndNoDeletionBreaksARestore() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(1))
        let id = try rig.timeline().id
        var deletions = 0
        var hasMerged = false
        rig.bucket.pageSize = 7
        rig.bucket.onEffect = { request in
            if let part = request.storedPart, part.stored.contains(part.last) { hasMerged = true }
            guard request.operation == .delete else { return }
            deletions += 1
            let catalog = rig.catalog(id)
            #expect(
                catalog.holes == [] && catalog.ranges.count == 1 && catalog.baseBackups.allSatisfy { $0.missing == nil }
            )
        }
        defer { rig.bucket.onEffect = nil }
        var sizes: [Int] = []
        for round in 0..<30 {
            try rig.writer.recreateTopic()
            for _ in 0..<5 {
                try rig.produce(1, bytes: 10)
                rig.cluster.run(milliseconds: 90)
            }
            if round % 10 == 5 {
                let leader = try rig.leader()
                leader.transferLeadership(to: NodeID(leader.node.rawValue % 3 + 1))
                rig.cluster.run(milliseconds: 200)
            }
            sizes.append(rig.bucket.usedBytes)
            let range = try #require(try rig.catalog().ranges.first)
            if round >= 10 { #expect(range.firstMs <= rig.cluster.clock.wallMilliseconds - 2_000) }
        }
        rig.cluster.run(milliseconds: 200)
        #expect(deletions > 50 && hasMerged)
        #expect(try #require(sizes[20...].max()) <= (try #require(sizes[10..<20].max())) * 3 / 2)
        #expect(try rig.timeline().id == id && rig.timeline().baseBackups.count <= 5)
        #expect(try rig.restoredOffsets() == [5])
    }

    @Test(.slow) func aStateOfEntriesThatAPowerFailureTookBackIsNoClone() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(1))
        let before = try rig.timeline()
        let last = try rig.leader().appliedIndex + 10
        let lost = BaseBackup(first: last, last: last, timeMs: 1, stateLength: 9, writer: before.writer, counter: 999)
        for member in rig.cluster.members { rig.cluster.crash(member, losesPower: true) }
        let name = BackupObject.state(lost, offset: 0).name(in: before.id)
        rig.bucket.write(name, BackupObject.placeholder)
        for member in rig.cluster.members { try rig.cluster.start(member) }
        rig.cluster.run(milliseconds: 3_000)
        try rig.produce(12)
        rig.cluster.run(milliseconds: 3_000)
        #expect(try rig.timeline().id == before.id)
        #expect(rig.bucket.contents(name) == nil)
    }

    @Test(.slow) func aBaseBackupWithATimeInTheFutureExpires() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(1))
        let first = try #require(try rig.timeline().baseBackups.last)
        let wrong = KeptBaseBackup(first.base, madeAtMs: first.madeAtMs + 1_000_000_000, format: first.format)
        _ = try rig.leader().leader?.propose(.backups(.timeline(.addBaseBackup(wrong))), waiter: rig.writer, ticket: 1)
        rig.cluster.run(milliseconds: 50)
        try #require(try rig.timeline().baseBackups.contains(wrong))
        for _ in 0..<8 {
            try rig.produce(1)
            rig.cluster.run(milliseconds: 1_000)
        }
        #expect(try !rig.timeline().baseBackups.contains(wrong))
        #expect(try rig.restoredOffsets() == [8])
    }

    @Test(.slow) func aTimelineWithTooManyObjectsShrinksAgain() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(1), sweepObjects: 45)
        let id = try rig.timeline().id
        rig.bucket.pageSize = 5
        try rig.produce(300)
        rig.cluster.run(milliseconds: 1_500)
        #expect(try rig.leader().continuousBackup?.sweepFailure?.kind == .refused)
        try rig.writer.recreateTopic()
        for _ in 0..<8 {
            try rig.produce(1)
            rig.cluster.run(milliseconds: 1_000)
        }
        #expect(rig.bucket.names.count < 45)
        #expect(try rig.leader().continuousBackup?.sweepFailure == nil && rig.timeline().id == id)
        #expect(try rig.restoredOffsets() == [8])
    }

    @Test func aBaseBackupBeginsNoEarlierThanTheThreshold() throws {
        let rig = try BucketRig()
        try rig.produce(3)
        let replica = try rig.leader()
        let threshold = try #require(replica.broker.lowestLiveIndex) + 1
        var first: UInt64?
        _ = replica.backups.encodeBaseBackup(of: ClusterID(high: 1, low: 2), threshold: threshold) {
            first = $0.value?.manifest.first
        }
        rig.cluster.settle()
        #expect(first == threshold)
    }

    @Test(.slow) func aLostObjectIsNamedAndEndsTheTimeline() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(3))
        let id = try rig.timeline().id
        try rig.produce(30)
        rig.cluster.run(milliseconds: 300)
        let live = try #require(try rig.leader().broker.lowestLiveIndex)
        let lost = try #require(try rig.catalog().pieces(of: live...live).first).part.name
        rig.bucket.remove(BackupObject.part(lost).name(in: id))
        #expect(try rig.catalog().holes.map(\.kind) == [.damage])
        var missing: [String] = []
        try rig.leader().brokerCallbacks.onEvent = { if case .backup(.missing(let text)) = $0 { missing.append(text) } }
        rig.cluster.run(milliseconds: 4_000)
        #expect(missing.count == 1 && missing.allSatisfy { $0.hasSuffix("to \(lost.last)") })
        #expect(try rig.timeline().id != id && rig.timeline().lastBreak == .damage)
        #expect(try rig.restoredOffsets() == [30])
    }

    @Test(.slow) func anEmptiedBucketGetsAWholeCopyBeforeTheNextSweep() throws {
        let rig = try BucketRig()
        try rig.produce(4)
        rig.cluster.run(milliseconds: 1_000)
        rig.bucket.names.forEach(rig.bucket.remove)
        rig.cluster.run(milliseconds: 61_000)
        #expect(try rig.timeline().lastBreak == .damage)
        #expect(try rig.restoredOffsets() == [4])
    }

    @Test(.slow) func anotherBucketGetsAWholeCopy() throws {
        let rig = try BucketRig()
        try rig.produce(4)
        rig.cluster.bucket = SimulatedBucket(seed: 2, clock: rig.cluster.clock)
        for member in rig.cluster.members { rig.cluster.crash(member, losesPower: false) }
        for member in rig.cluster.members { try rig.cluster.start(member) }
        rig.cluster.run(milliseconds: 3_000)
        let id = try rig.timeline().id
        #expect(rig.cluster.bucket?.names.allSatisfy { $0.hasPrefix(id.prefix) } == true)
        #expect(try rig.restoredOffsets() == [4])
    }

    @Test(.slow) func aBucketThatRefusesDeletionsGetsBaseBackupsAndEachNodeTellsIt() throws {
        let rig = try BucketRig(baseBackupInterval: .seconds(1))
        rig.bucket.aim = { $0.operation == .delete ? .failed : nil }
        for _ in 0..<8 {
            try rig.produce(1)
            rig.cluster.run(milliseconds: 1_000)
        }
        #expect(rig.replicas.allSatisfy { $0.continuousBackup?.lastingFailure != nil })
        let newest = try #require(try rig.timeline().baseBackups.last)
        #expect(newest.madeAtMs > rig.cluster.clock.wallMilliseconds - 3_000)
        rig.bucket.aim = nil
        rig.cluster.run(milliseconds: 2_000)
        #expect(rig.replicas.allSatisfy { $0.continuousBackup?.lastingFailure == nil })
    }
}
