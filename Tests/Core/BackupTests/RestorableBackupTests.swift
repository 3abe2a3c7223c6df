import HoldfastBroker
import HoldfastBytes
import HoldfastPorts
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastTestRigs

/// A backup without an alarm can be restored, whatever the store or a node's settings do.
@Suite struct RestorableBackupTests {
    private let rig: BucketRig

    init() throws { rig = try BucketRig(baseBackupInterval: .seconds(1)) }

    /// Writes one record every 100 ms.
    private func work(records: Int) throws {
        for _ in 0..<records {
            try rig.produce(1, bytes: 600)
            rig.cluster.run(milliseconds: 100)
        }
    }

    private func restart(_ members: [Machine]) throws {
        for member in members { rig.cluster.crash(member, losesPower: false) }
        for member in members { try rig.cluster.start(member) }
        _ = try rig.leader()
    }

    @Test func aLaggingListIsNoDamage() throws {
        let id = try rig.timeline().id
        rig.bucket.listLag = .milliseconds(250)
        try work(records: 20)
        rig.cluster.run(milliseconds: 200)
        #expect(try rig.timeline().id == id && rig.restoredOffsets() == [20])
        #expect(rig.replicas.allSatisfy { $0.continuousBackup?.lastingFailure == nil })
    }

    @Test(arguments: [false, true]) func aFullBucketIsSweptAndTakesUploadsAgain(restarts: Bool) throws {
        try rig.produce(40)
        try rig.writer.recreateTopic()
        try work(records: 12)
        let quota = rig.bucket.usedBytes / 2
        rig.bucket.aim = { [unowned bucket = rig.bucket] in
            $0.operation == .put && bucket.usedBytes > quota ? .failed : nil
        }
        try work(records: 1)
        if restarts { try restart(rig.cluster.members) }
        rig.cluster.run(milliseconds: 5_000)
        #expect(try rig.timeline().lastBreak == nil && rig.restoredOffsets() == [13])
    }

    @Test func aBackupThatCannotBeReadIsAnAlarm() throws {
        let backup = try #require(try rig.leader().continuousBackup)
        rig.bucket.aim = { $0.operation == .get ? .failed : nil }
        try work(records: 20)
        #expect(rig.replicas.allSatisfy { $0.continuousBackup?.lastingFailure != nil })
        #expect(try #require(backup.verificationAge) >= .seconds(2))
        rig.bucket.aim = nil
        rig.cluster.run(milliseconds: 800)
        #expect(try #require(backup.verificationAge) < .seconds(1) && backup.lastingFailure == nil)
    }

    @Test(arguments: [("/parts/", true), ("/parts/", false), ("/state-", false), ("/manifest", false)])
    func aDamagedObjectCausesANewCopy(kind: String, isEmptied: Bool) throws {
        try work(records: 3)
        rig.cluster.run(milliseconds: 1_500)
        let name = try #require(rig.bucket.names.last { $0.contains(kind) })
        var bytes = try #require(rig.bucket.contents(name)).array
        bytes[bytes.count - 1] ^= 1
        rig.bucket.write(name, isEmptied ? .empty : ByteSlice(bytes))
        rig.cluster.run(milliseconds: 1_500)
        #expect(try rig.timeline().lastBreak == .damage && rig.restoredOffsets() == [3])
    }

    @Test func aTruncatedPartEndsTheRestorableRange() throws {
        try work(records: 3)
        let listing = try BackupStore(BlockingBucket(rig.bucket)).timelines[0]
        let part = try #require(listing.parts.last).name
        let name = BackupObject.part(part).name(in: listing.timeline)
        rig.bucket.write(name, try #require(rig.bucket.contents(name)).slice(0, 10))
        let reader = try BackupStore(BlockingBucket(rig.bucket)).reader()
        reader.excludeTruncatedParts()
        #expect(reader.catalog.ranges.last?.entries.upperBound == part.first - 1)
        #expect(reader.problems == ["damaged: the object \(name)"])
    }

    @Test func aMergedPartIsReadBeforeItsSourcesAreDeleted() throws {
        var merged: [PartName] = []
        var read: Set<PartName> = []
        var deletions = 0
        rig.bucket.onEffect = { request in
            guard case .part(let part) = request.object else { return }
            if request.operation == .put, part.stored.contains(part.last) { merged.append(part) }
            if request.operation == .get { read.insert(part) }
            guard request.operation == .delete,
                let cover = merged.last(where: { $0 != part && $0.first <= part.first && part.last <= $0.last })
            else { return }
            deletions += 1
            #expect(read.contains(cover))
        }
        for _ in 0..<50 {
            try rig.produce(1, bytes: 1)
            rig.cluster.run(milliseconds: 100)
        }
        #expect(deletions >= 12)
    }

    @Test func aNewLeaderIsAwaitedUntilItHasUploaded() throws {
        rig.bucket.faults.outage = .unreachable
        try restart(rig.cluster.members)
        try work(records: 1)
        #expect(rig.replicas.allSatisfy { $0.continuousBackup?.awaitsFirstUpload == true })
        rig.bucket.faults.outage = nil
        #expect(rig.cluster.run(until: { rig.replicas.allSatisfy { $0.continuousBackup?.awaitsFirstUpload == false } }))
        #expect(try rig.restoredOffsets() == [1])
    }

    @Test func theSettingsOfOneNodeDoNotShortenTheBackup() throws {
        let first = try rig.timeline().baseBackups.first
        rig.cluster.settings.backup.keepTime = .hours(1)
        for member in rig.cluster.members where member !== rig.cluster.leader { try restart([member]) }
        try work(records: 45)
        #expect(try rig.leader().settings.backup.keepTime == .seconds(2) && rig.timeline().baseBackups.first == first)
    }

    @Test func aNodeWithoutABucketKnowsThatItsPeersHaveOne() throws {
        rig.cluster.bucket = nil
        let follower = try #require(rig.cluster.members.first { $0 !== rig.cluster.leader })
        try restart([follower])
        rig.cluster.run(milliseconds: 100)
        #expect(follower.node?.replica.membership.hasPeerWithBucket == true)
    }

    @Test(arguments: [false, true]) func anOrderlyStopUploadsTheLastEntries(isDeposed: Bool) throws {
        let (member, id) = (try #require(rig.cluster.leader), try rig.timeline().id)
        let upload = try #require(member.node?.replica.continuousBackup?.finalUpload)
        rig.bucket.faults.outage = .unreachable
        try rig.produce(10)
        for other in rig.cluster.members where other !== member { rig.cluster.crash(other, losesPower: false) }
        if isDeposed { try #require(rig.cluster.run(until: { member.node?.replica.isLeader == false })) }
        member.node?.beginStop()
        rig.cluster.tick()
        #expect(!upload.advance())
        rig.bucket.faults.outage = nil
        #expect(rig.cluster.run(until: { upload.advance() }))
        #expect(try rig.restoredOffsets(rig.catalog(id)) == [10])
    }
}
