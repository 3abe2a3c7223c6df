import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// Three nodes with a bucket, and a topic all of whose records are due for remote segments of 4 to 8 KiB.
private final class TieringRig {
    let cluster: SimulatedCluster
    let bucket: SimulatedBucket
    let writer: Writer
    let key = PartitionKey(topic: 0, partition: 0)
    private(set) var values: [String] = []

    init(sweepObjects: Int = .max) throws {
        var settings = NodeSettings()
        settings.backup.sweepObjects = sweepObjects
        settings.log.segmentBytes = 16 * 1024
        settings.cacheBytes = 4 * 1024
        settings.rewriteCheckInterval = .milliseconds(100)
        settings.minimumFreeBytes = 1 << 20
        settings.backup.uploadInterval = .milliseconds(100)
        settings.backup.listLag = .milliseconds(300)
        settings.backup.baseBackupInterval = .seconds(1)
        settings.backup.keepTime = .seconds(2)
        settings.backup.alarmAge = .seconds(1)
        settings.tiering.minimumSegmentBytes = 4 * 1024
        settings.tiering.maximumSegmentBytes = 8 * 1024
        settings.tiering.rowBytes = 4 * 1024
        settings.tiering.checkInterval = .milliseconds(100)
        cluster = try SimulatedCluster(count: 3, seed: 1, settings: settings, hasBucket: true)
        bucket = try #require(cluster.bucket)
        writer = try Writer(cluster)
        cluster.run(milliseconds: 500)
        let changes = [
            ConfigChange(name: "remote.storage.enable", value: "true"),
            ConfigChange(name: "local.retention.bytes", value: "0"), ConfigChange(name: "retention.ms", value: "-1"),
        ]
        try run(.topics(.configure(topic: 0, changes: changes, replacesAll: false)))
        try #require(try leader().broker.settings(ofTopic: 0).makesRemoteSegments)
    }

    func leader() throws -> Replica {
        try #require(cluster.run(until: { self.cluster.leader?.node?.replica.leader != nil }))
        return try #require(cluster.leader?.node?.replica)
    }

    func partition() throws -> PartitionState { try #require(try leader().broker.partition(key)) }
    func tiering() throws -> Tiering { try #require(try leader().continuousBackup).tiering }
    func timeline() throws -> TimelineID { try #require(try leader().broker.backups.timeline).id }
    var segmentNames: [String] { bucket.names.filter(Self.isRemoteSegment) }
    func liveNames() throws -> [String] { try partition().remoteSegments.map(\.id.name).sorted() }

    static func isRemoteSegment(_ name: String) -> Bool { name.dropFirst(16).hasPrefix("/packs/") }

    func run(_ command: Command) throws {
        _ = try leader().leader?.propose(command, waiter: writer, ticket: 1)
        cluster.run(milliseconds: 50)
    }

    /// Produces records of 2,000 bytes, and lets a second pass.
    func produce(_ count: Int) throws {
        _ = try leader()
        let new = (values.count..<values.count + count).map { "\(1_000 + $0)" + String(repeating: "x", count: 1_996) }
        try writer.produce(new)
        values += new
        cluster.run(milliseconds: 1_000)
    }

    /// Restarts the nodes with `bucket`, all at once.
    func restart(_ members: [Machine], with bucket: SimulatedBucket) throws {
        cluster.bucket = bucket
        for member in members { cluster.crash(member, losesPower: false) }
        for member in members { try cluster.start(member) }
    }

    /// Checks that the remote segments have exactly the records before the local start. Returns their number.
    func checkRemoteSegments() throws -> Int {
        var found: [String] = []
        for segment in try partition().remoteSegments {
            let object = try #require(bucket.contents(segment.id.name))
            for row in try RemoteSegmentIndex(decoding: object.dropFirst(segment.byteCount), of: segment).rows {
                for batch in try RecordBatch.split(object.slice(row.position, row.length)) {
                    found += try RecordBatch.allRecords(of: batch).map { $0.value?.text ?? "" }
                }
            }
        }
        #expect(found == Array(values.prefix(Int(try partition().localStartOffset))))
        return found.count
    }
}

@Suite struct RemoteSegmentWriterTests {
    @Test(.slow) func oldRecordsLeaveTheDisksThroughFaultsAndElections() throws {
        let rig = try TieringRig()
        rig.bucket.faults.timeout = 50
        rig.bucket.faults.failedPerMille = 50
        rig.bucket.faults.latePerMille = 50
        for _ in 0..<4 {
            try rig.produce(25)
            let member = try #require(rig.cluster.leader)
            rig.cluster.crash(member, losesPower: false)
            try rig.cluster.start(member)
        }
        rig.bucket.faults = SimulatedBucket.Faults()
        rig.cluster.run(milliseconds: 12_000)
        #expect(try rig.checkRemoteSegments() >= 96)
        #expect(try rig.segmentNames == rig.liveNames(), "the sweep deletes the remote segments that were never logged")
        let digest = try rig.leader().broker.digest()
        for replica in rig.cluster.members.compactMap({ $0.node?.replica }) {
            #expect(replica.broker.digest() == digest && replica.storage.log.firstIndex > 50)
        }
    }

    @Test(.slow, arguments: [false, true]) func aSweepFindsADamagedRemoteSegment(inIndex: Bool) throws {
        let rig = try TieringRig()
        try rig.produce(10)
        let backup = try #require(try rig.leader().continuousBackup)
        try #require(!rig.segmentNames.isEmpty && backup.lastingFailure == nil)
        for segment in try rig.partition().remoteSegments {
            var bytes = try #require(rig.bucket.contents(segment.id.name)).array
            for place in inIndex ? segment.byteCount..<bytes.count : 0..<segment.byteCount { bytes[place] = 0 }
            rig.bucket.write(segment.id.name, ByteSlice(bytes))
        }
        #expect(rig.cluster.run(until: { backup.lastingFailure != nil }))
        #expect(backup.lastingFailure?.description.contains("is damaged") == true && backup.verificationAge == nil)
    }

    @Test(.slow) func aRemoteSegmentIsLoggedOnlyWhenItWasReadBack() throws {
        let rig = try TieringRig()
        rig.bucket.onEffect = { [unowned bucket = rig.bucket] request in
            guard request.operation == .get, TieringRig.isRemoteSegment(request.name),
                var bytes = bucket.contents(request.name)?.array
            else { return }
            bytes[100] = 0
            bucket.write(request.name, ByteSlice(bytes))
        }
        try rig.produce(30)
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.checkRemoteSegments() == 0 && rig.tiering().lastingFailure != nil)
        #expect(rig.segmentNames.count == TieringSettings().segmentsInFlight)
        rig.bucket.onEffect = nil
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.checkRemoteSegments() >= 26 && rig.tiering().failure == nil)
    }

    @Test(.slow) func theSweepSparesARemoteSegmentThatWaitsForAnEarlierOne() throws {
        let rig = try TieringRig()
        var first: String?
        rig.bucket.aim = { request in
            guard request.operation == .put, TieringRig.isRemoteSegment(request.name) else { return nil }
            first = first ?? request.name
            return request.name == first ? .failed : nil
        }
        try rig.produce(20)
        rig.cluster.run(milliseconds: 3_000)
        #expect(try rig.checkRemoteSegments() == 0 && rig.segmentNames.count == 2)
        rig.bucket.aim = nil
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.checkRemoteSegments() >= 16)
    }

    /// The bucket has the remote segments, but does not return them. No later segment and no later leader follows.
    @Test(
        .slow,
        arguments: [
            Command.topics(.delete(0)), .records(.delete(PartitionKey(topic: 0, partition: 0), before: 12)),
            .topics(
                .configure(
                    topic: 0, changes: [.init(name: "remote.log.copy.disable", value: "true")], replacesAll: false)),
        ])
    func theSweepDeletesTheRemoteSegmentsThatWereGivenUp(after command: Command) throws {
        let rig = try TieringRig()
        rig.bucket.aim = { $0.operation == .get && TieringRig.isRemoteSegment($0.name) ? .failed : nil }
        try rig.produce(12)
        try #require(try !rig.segmentNames.isEmpty && rig.liveNames().isEmpty)
        try rig.run(command)
        rig.cluster.run(milliseconds: 5_000)
        #expect(rig.segmentNames == [])
        let index = try rig.leader().appliedIndex
        rig.cluster.run(milliseconds: 500)
        #expect(try rig.leader().appliedIndex <= index + 1, "the writer releases them only once")
    }

    @Test(.slow) func aDeletedTopicKeepsItsRemoteSegmentsForTheOlderBaseBackups() throws {
        let rig = try TieringRig()
        try rig.produce(12)
        let names = try rig.liveNames()
        try rig.run(.topics(.delete(0)))
        rig.cluster.run(milliseconds: 1_500)
        #expect(!names.isEmpty && rig.segmentNames == names)
        rig.cluster.run(milliseconds: 6_000)
        #expect(rig.segmentNames == [])
    }

    @Test(.slow) func theSweepAndVerifyFindLostAndDamagedRemoteSegments() throws {
        let rig = try TieringRig()
        try rig.produce(16)
        let segments = try rig.partition().remoteSegments
        try #require(segments.count >= 2)
        rig.bucket.remove(segments[0].id.name)
        var bytes = try #require(rig.bucket.contents(segments[1].id.name)).array
        bytes[100] = 0
        rig.bucket.write(segments[1].id.name, ByteSlice(bytes))
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.tiering().missing == segments[0].id.name && rig.tiering().missingCount == 1)
        let reader = try BackupStore(BlockingBucket(rig.bucket)).reader()
        _ = try reader.verify()
        let topic = try #require(try rig.leader().broker.name(ofTopic: 0))
        let texts = segments.map {
            "the object \($0.id.name) (offsets \($0.baseOffset) to \($0.endOffset - 1) of topic \(topic), partition 0)"
        }
        #expect(reader.problems == ["missing: \(texts[0])", "damaged: \(texts[1])"])
        let state = try RestorePoint(.newest, from: reader).image.state
        #expect(try BlockingBucket(rig.bucket).missingRemoteSegments(of: state) == [segments[0].id])
    }

    @Test(.slow) func aLeaderWithAnotherBucketThanTheMajorityWritesNoRemoteSegment() throws {
        let rig = try TieringRig()
        let own = [2, 3].map { SimulatedBucket(seed: $0, clock: rig.cluster.clock) }
        for (member, bucket) in zip(rig.cluster.members, [rig.bucket] + own) { try rig.restart([member], with: bucket) }
        // The first bucket has the markers of the old timeline.
        for name in rig.bucket.names { rig.bucket.remove(name) }
        rig.cluster.run(milliseconds: 3_000)
        try rig.produce(16)
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.partition().remoteSegments.isEmpty)
        #expect(try rig.tiering().lastingFailure?.description.contains("no majority") == true)
        try rig.restart(rig.cluster.members, with: rig.bucket)
        rig.cluster.run(milliseconds: 5_000)
        #expect(try rig.checkRemoteSegments() >= 12 && rig.tiering().failure == nil)
    }

    @Test(.slow, arguments: [false, true]) func aBucketWithoutTheOldRemoteSegmentsGetsNoMoreUntilTheDisksAreLow(
        areLow: Bool
    )
        throws
    {
        let rig = try TieringRig()
        try rig.produce(16)
        let names = try rig.liveNames()
        let other = SimulatedBucket(seed: 2, clock: rig.cluster.clock)
        try rig.restart(rig.cluster.members, with: other)
        rig.cluster.run(milliseconds: 3_000)
        try rig.produce(16)
        rig.cluster.run(milliseconds: 2_000)
        #expect(try !names.isEmpty && rig.liveNames() == names)
        #expect(try rig.tiering().lastingFailure?.description.contains("newest remote segment") == true)
        for name in names where !areLow { other.write(name, try #require(rig.bucket.contents(name))) }
        for member in rig.cluster.members where areLow { member.disk.reportedFreeBytes = 15 << 16 }
        rig.cluster.run(milliseconds: 5_000)
        #expect(try rig.partition().localStartOffset >= 28 && rig.tiering().failure == nil)
    }

    @Test(.slow) func aLostRemoteSegmentStopsNoLaterLeader() throws {
        let rig = try TieringRig()
        try rig.produce(16)
        let names = try rig.liveNames()
        for name in names { rig.bucket.remove(name) }
        try rig.restart(rig.cluster.members, with: rig.bucket)
        rig.cluster.run(milliseconds: 3_000)
        try rig.produce(16)
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.partition().localStartOffset >= 28 && rig.tiering().failure == nil)
        #expect(try !names.isEmpty && rig.tiering().missingCount == names.count)
    }

    @Test(.slow) func theClaimOfARestoreKeepsItsRemoteSegmentsBeforeItsClusterRuns() throws {
        let rig = try TieringRig()
        try rig.produce(16)
        let store = BlockingBucket(rig.bucket)
        let old = try rig.timeline()
        let state = try RestorePoint(.newest, from: BackupStore(store).reader()).image.state
        let inherited = state.remoteSegmentsByPartition.joined().map(\.id.name).sorted()
        let claim = try store.claimRemoteSegments(of: state, for: ClusterID(high: 8, low: 9))
        #expect(try BackupStore(store).reader().catalog.timeline == old, "the other nodes need no --timeline")
        try rig.produce(16)
        let pruning = try BackupStore(store, only: old).pruning(of: old)
        #expect(!inherited.isEmpty && pruning.keptSegments == inherited.count && pruning.deletedSegments > 0)
        #expect(!pruning.names.contains(where: inherited.contains))
        try rig.run(.topics(.delete(0)))
        rig.cluster.run(milliseconds: 8_000)
        #expect(rig.segmentNames == inherited)
        for name in try BackupStore(store, only: claim).pruning(of: claim).names { rig.bucket.remove(name) }
        rig.cluster.run(milliseconds: 2_000)
        #expect(rig.segmentNames == [])
    }

    @Test(.slow) func theSweepSparesTheRemoteSegmentsOfAnHeirUntilItIsPruned() throws {
        let rig = try TieringRig()
        try rig.produce(16)
        let inherited = try rig.liveNames()
        let claims = RemoteSegmentClaims.needed(
            by: TimelineID(.max), for: try rig.leader().broker.remoteSegmentsByPartition)
        let others = ["0", "f-notes/a", "f-notes/ü"] + claims.map { $0.name(in: TimelineID(.max)) }
        for name in others { rig.bucket.write(name, BackupObject.placeholder) }
        rig.bucket.pageSize = 2
        try rig.produce(16)
        try #require(!inherited.isEmpty && rig.segmentNames.count > inherited.count)
        try rig.run(.topics(.delete(0)))
        rig.cluster.run(milliseconds: 8_000)
        #expect(rig.segmentNames == inherited)
        for name in others { rig.bucket.remove(name) }
        rig.cluster.run(milliseconds: 2_000)
        #expect(rig.segmentNames == [])
    }

    @Test(.slow) func neededRemoteSegmentsDoNotCountForTheLimitOfASweep() throws {
        let rig = try TieringRig(sweepObjects: 60)
        rig.bucket.pageSize = 10
        try rig.produce(400)
        rig.cluster.run(milliseconds: 8_000)
        #expect(try rig.segmentNames.count >= 80 && rig.leader().continuousBackup?.sweepFailure == nil)
    }

    @Test(.slow) func aNewTimelineKeepsTheRemoteSegmentsOfTheOldOne() throws {
        let rig = try TieringRig()
        try rig.produce(16)
        let old = try rig.timeline()
        let segments = try rig.partition().remoteSegments
        try #require(segments.count >= 2)
        try rig.run(.records(.delete(rig.key, before: segments[0].endOffset)))
        let foreign = BackupObject.writer(WriterID(index: 1 << 40, token: 1), after: 0)
        rig.bucket.write(foreign.name(in: old), BackupObject.placeholder)
        rig.cluster.run(milliseconds: 2_000)
        try rig.produce(8)
        rig.cluster.run(milliseconds: 5_000)
        let new = try rig.timeline()
        #expect(
            try new != old && rig.partition().remoteSegments.last?.id.timeline == new && rig.tiering().missing == nil)
        #expect(rig.bucket.contents(BackupObject.claim(segments[segments.count - 1].id).name(in: new)) != nil)
        let store = BlockingBucket(rig.bucket)
        let pruning = try BackupStore(store, only: old).pruning(of: old)
        #expect(
            pruning.names.filter(TieringRig.isRemoteSegment) == [segments[0].id.name]
                && pruning.keptSegments == segments.count - 1)
        for name in rig.bucket.names where name.hasPrefix(new.baseBackupsPrefix) { rig.bucket.remove(name) }
        let cautious = try BackupStore(store, only: old).pruning(of: old)
        #expect(cautious.unreadable == new && cautious.deletedSegments == 0)
        pruning.names.forEach(rig.bucket.remove)
        #expect(
            try BackupStore(store).timelines.map(\.timeline) == [new], "the remaining remote segments are no backup")
        #expect(try BackupStore(store, only: old).pruning(of: old).keptSegments == pruning.keptSegments)
    }
}
