import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastSimulator
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication

/// Three nodes with a bucket, and a topic all of whose records are due for packs of 4 to 8 KiB.
private final class PackRig {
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
        settings.backup.baseInterval = .seconds(1)
        settings.backup.keepTime = .seconds(2)
        settings.backup.alarmAge = .seconds(1)
        settings.tiering.minimumPackBytes = 4 * 1024
        settings.tiering.maximumPackBytes = 8 * 1024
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
        try #require(try leader().broker.settings(ofTopic: 0).makesPacks)
    }

    func leader() throws -> Replica {
        try #require(cluster.run(until: { self.cluster.leader?.node?.replica.leader != nil }))
        return try #require(cluster.leader?.node?.replica)
    }

    func partition() throws -> PartitionState { try #require(try leader().broker.partition(key)) }
    func tiering() throws -> Tiering { try #require(try leader().continuousBackup).tiering }
    func history() throws -> HistoryID { try #require(try leader().broker.backups.history).id }
    var packNames: [String] { bucket.names.filter(Self.isPack) }
    func liveNames() throws -> [String] { try partition().packs.map(\.id.name).sorted() }

    static func isPack(_ name: String) -> Bool { name.dropFirst(16).hasPrefix("/packs/") }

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

    /// Checks that the packs have exactly the records before the local start. Returns their number.
    func checkPacks() throws -> Int {
        var found: [String] = []
        for pack in try partition().packs {
            let object = try #require(bucket.contents(pack.id.name))
            for row in try PackIndex(decoding: object.dropFirst(pack.byteCount), of: pack).rows {
                for batch in try RecordBatch.split(object.slice(row.position, row.length)) {
                    found += try RecordBatch.allRecords(of: batch).map { $0.value?.text ?? "" }
                }
            }
        }
        #expect(found == Array(values.prefix(Int(try partition().localStartOffset))))
        return found.count
    }
}

@Suite struct PackWriterTests {
    @Test(.slow) func oldRecordsLeaveTheDisksThroughFaultsAndElections() throws {
        let rig = try PackRig()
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
        #expect(try rig.checkPacks() >= 96)
        #expect(try rig.packNames == rig.liveNames(), "the sweep deletes the packs that were never logged")
        let digest = try rig.leader().broker.digest()
        for replica in rig.cluster.members.compactMap({ $0.node?.replica }) {
            #expect(replica.broker.digest() == digest && replica.storage.log.firstIndex > 50)
        }
    }

    @Test(.slow, arguments: [false, true]) func aSweepFindsADamagedPack(inIndex: Bool) throws {
        let rig = try PackRig()
        try rig.produce(10)
        let backup = try #require(try rig.leader().continuousBackup)
        try #require(!rig.packNames.isEmpty && backup.lastingFailure == nil)
        for pack in try rig.partition().packs {
            var bytes = try #require(rig.bucket.contents(pack.id.name)).array
            for place in inIndex ? pack.byteCount..<bytes.count : 0..<pack.byteCount { bytes[place] = 0 }
            rig.bucket.write(pack.id.name, ByteSlice(bytes))
        }
        #expect(rig.cluster.run(until: { backup.lastingFailure != nil }))
        #expect(backup.lastingFailure?.description.contains("is damaged") == true && backup.verificationAge == nil)
    }

    @Test(.slow) func aPackIsLoggedOnlyWhenItWasReadBack() throws {
        let rig = try PackRig()
        rig.bucket.onEffect = { [unowned bucket = rig.bucket] request in
            guard request.operation == .get, PackRig.isPack(request.name),
                var bytes = bucket.contents(request.name)?.array
            else { return }
            bytes[100] = 0
            bucket.write(request.name, ByteSlice(bytes))
        }
        try rig.produce(30)
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.checkPacks() == 0 && rig.tiering().lastingFailure != nil)
        #expect(rig.packNames.count == TieringSettings().packsInFlight)
        rig.bucket.onEffect = nil
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.checkPacks() >= 26 && rig.tiering().failure == nil)
    }

    @Test(.slow) func theSweepSparesAPackThatWaitsForAnEarlierOne() throws {
        let rig = try PackRig()
        var first: String?
        rig.bucket.aim = { request in
            guard request.operation == .put, PackRig.isPack(request.name) else { return nil }
            first = first ?? request.name
            return request.name == first ? .failed : nil
        }
        try rig.produce(20)
        rig.cluster.run(milliseconds: 3_000)
        #expect(try rig.checkPacks() == 0 && rig.packNames.count == 2)
        rig.bucket.aim = nil
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.checkPacks() >= 16)
    }

    /// The bucket has the packs, but does not return them. No later pack and no later leader follows.
    @Test(
        .slow,
        arguments: [
            Command.topics(.delete(0)), .records(.delete(PartitionKey(topic: 0, partition: 0), before: 12)),
            .topics(
                .configure(
                    topic: 0, changes: [.init(name: "remote.log.copy.disable", value: "true")], replacesAll: false)),
        ])
    func theSweepDeletesThePacksThatWereGivenUp(after command: Command) throws {
        let rig = try PackRig()
        rig.bucket.aim = { $0.operation == .get && PackRig.isPack($0.name) ? .failed : nil }
        try rig.produce(12)
        try #require(try !rig.packNames.isEmpty && rig.liveNames().isEmpty)
        try rig.run(command)
        rig.cluster.run(milliseconds: 5_000)
        #expect(rig.packNames == [])
        let index = try rig.leader().appliedIndex
        rig.cluster.run(milliseconds: 500)
        #expect(try rig.leader().appliedIndex <= index + 1, "the writer releases them only once")
    }

    @Test(.slow) func aDeletedTopicKeepsItsPacksForTheOlderBases() throws {
        let rig = try PackRig()
        try rig.produce(12)
        let names = try rig.liveNames()
        try rig.run(.topics(.delete(0)))
        rig.cluster.run(milliseconds: 1_500)
        #expect(!names.isEmpty && rig.packNames == names)
        rig.cluster.run(milliseconds: 6_000)
        #expect(rig.packNames == [])
    }

    @Test(.slow) func theSweepAndVerifyFindLostAndDamagedPacks() throws {
        let rig = try PackRig()
        try rig.produce(16)
        let packs = try rig.partition().packs
        try #require(packs.count >= 2)
        rig.bucket.remove(packs[0].id.name)
        var bytes = try #require(rig.bucket.contents(packs[1].id.name)).array
        bytes[100] = 0
        rig.bucket.write(packs[1].id.name, ByteSlice(bytes))
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.tiering().missing == packs[0].id.name && rig.tiering().missingCount == 1)
        let reader = try BackupStore(WaitingBucket(rig.bucket)).reader()
        _ = try reader.verify()
        let topic = try #require(try rig.leader().broker.name(ofTopic: 0))
        let texts = packs.map {
            "the object \($0.id.name) (offsets \($0.baseOffset) to \($0.endOffset - 1) of topic \(topic), partition 0)"
        }
        #expect(reader.problems == ["missing: \(texts[0])", "damaged: \(texts[1])"])
        let state = try RestorePoint(.newest, from: reader).image.state
        #expect(try WaitingBucket(rig.bucket).missingPacks(of: state) == [packs[0].id])
    }

    @Test(.slow) func aLeaderWithAnotherBucketThanTheMajorityWritesNoPack() throws {
        let rig = try PackRig()
        let own = [2, 3].map { SimulatedBucket(seed: $0, clock: rig.cluster.clock) }
        for (member, bucket) in zip(rig.cluster.members, [rig.bucket] + own) { try rig.restart([member], with: bucket) }
        // The first bucket has the witnesses of the old history.
        for name in rig.bucket.names { rig.bucket.remove(name) }
        rig.cluster.run(milliseconds: 3_000)
        try rig.produce(16)
        rig.cluster.run(milliseconds: 2_000)
        #expect(try rig.partition().packs.isEmpty)
        #expect(try rig.tiering().lastingFailure?.description.contains("no majority") == true)
        try rig.restart(rig.cluster.members, with: rig.bucket)
        rig.cluster.run(milliseconds: 5_000)
        #expect(try rig.checkPacks() >= 12 && rig.tiering().failure == nil)
    }

    @Test(.slow, arguments: [false, true]) func aBucketWithoutTheOldPacksGetsNoMoreUntilTheDisksAreLow(areLow: Bool)
        throws
    {
        let rig = try PackRig()
        try rig.produce(16)
        let names = try rig.liveNames()
        let other = SimulatedBucket(seed: 2, clock: rig.cluster.clock)
        try rig.restart(rig.cluster.members, with: other)
        rig.cluster.run(milliseconds: 3_000)
        try rig.produce(16)
        rig.cluster.run(milliseconds: 2_000)
        #expect(try !names.isEmpty && rig.liveNames() == names)
        #expect(try rig.tiering().lastingFailure?.description.contains("newest pack") == true)
        for name in names where !areLow { other.write(name, try #require(rig.bucket.contents(name))) }
        for member in rig.cluster.members where areLow { member.disk.reportedFreeBytes = 15 << 16 }
        rig.cluster.run(milliseconds: 5_000)
        #expect(try rig.partition().localStartOffset >= 28 && rig.tiering().failure == nil)
    }

    @Test(.slow) func aLostPackStopsNoLaterLeader() throws {
        let rig = try PackRig()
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

    @Test(.slow) func theClaimOfARestoreKeepsItsPacksBeforeItsClusterRuns() throws {
        let rig = try PackRig()
        try rig.produce(16)
        let store = WaitingBucket(rig.bucket)
        let old = try rig.history()
        let state = try RestorePoint(.newest, from: BackupStore(store).reader()).image.state
        let inherited = state.packsByPartition.joined().map(\.id.name).sorted()
        let claim = try store.claimPacks(of: state, for: ClusterID(high: 8, low: 9))
        #expect(try BackupStore(store).reader().catalog.history == old, "the other nodes need no --history")
        try rig.produce(16)
        let pruning = try BackupStore(store, only: old).pruning(of: old)
        #expect(!inherited.isEmpty && pruning.keptPacks == inherited.count && pruning.deletedPacks > 0)
        #expect(!pruning.names.contains(where: inherited.contains))
        try rig.run(.topics(.delete(0)))
        rig.cluster.run(milliseconds: 8_000)
        #expect(rig.packNames == inherited)
        for name in try BackupStore(store, only: claim).pruning(of: claim).names { rig.bucket.remove(name) }
        rig.cluster.run(milliseconds: 2_000)
        #expect(rig.packNames == [])
    }

    @Test(.slow) func theSweepSparesThePacksOfAnHeirUntilItIsPruned() throws {
        let rig = try PackRig()
        try rig.produce(16)
        let inherited = try rig.liveNames()
        let claims = PackClaims.needed(by: HistoryID(.max), for: try rig.leader().broker.packsByPartition)
        let others = ["0", "f-notes/a", "f-notes/ü"] + claims.map { $0.name(in: HistoryID(.max)) }
        for name in others { rig.bucket.write(name, BackupObject.placeholder) }
        rig.bucket.pageSize = 2
        try rig.produce(16)
        try #require(!inherited.isEmpty && rig.packNames.count > inherited.count)
        try rig.run(.topics(.delete(0)))
        rig.cluster.run(milliseconds: 8_000)
        #expect(rig.packNames == inherited)
        for name in others { rig.bucket.remove(name) }
        rig.cluster.run(milliseconds: 2_000)
        #expect(rig.packNames == [])
    }

    @Test(.slow) func neededPacksDoNotCountForTheLimitOfASweep() throws {
        let rig = try PackRig(sweepObjects: 60)
        rig.bucket.pageSize = 10
        try rig.produce(400)
        rig.cluster.run(milliseconds: 8_000)
        #expect(try rig.packNames.count >= 80 && rig.leader().continuousBackup?.sweepFailure == nil)
    }

    @Test(.slow) func aNewHistoryKeepsThePacksOfTheOldOne() throws {
        let rig = try PackRig()
        try rig.produce(16)
        let old = try rig.history()
        let packs = try rig.partition().packs
        try #require(packs.count >= 2)
        try rig.run(.records(.delete(rig.key, before: packs[0].endOffset)))
        let foreign = BackupObject.writer(WriterID(index: 1 << 40, token: 1), after: 0)
        rig.bucket.write(foreign.name(in: old), BackupObject.placeholder)
        rig.cluster.run(milliseconds: 2_000)
        try rig.produce(8)
        rig.cluster.run(milliseconds: 5_000)
        let new = try rig.history()
        #expect(try new != old && rig.partition().packs.last?.id.history == new && rig.tiering().missing == nil)
        #expect(rig.bucket.contents(BackupObject.claim(packs[packs.count - 1].id).name(in: new)) != nil)
        let store = WaitingBucket(rig.bucket)
        let pruning = try BackupStore(store, only: old).pruning(of: old)
        #expect(pruning.names.filter(PackRig.isPack) == [packs[0].id.name] && pruning.keptPacks == packs.count - 1)
        for name in rig.bucket.names where name.hasPrefix(new.basesPrefix) { rig.bucket.remove(name) }
        let cautious = try BackupStore(store, only: old).pruning(of: old)
        #expect(cautious.unreadable == new && cautious.deletedPacks == 0)
        pruning.names.forEach(rig.bucket.remove)
        #expect(try BackupStore(store).histories.map(\.history) == [new], "the remaining packs are no backup")
        #expect(try BackupStore(store, only: old).pruning(of: old).keptPacks == pruning.keptPacks)
    }
}
