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
@testable import HoldfastTestRigs

/// The store has two base backups. Four records lie between them, each in a part of its own.
@Suite struct RestorePointTests {
    private let rig: BackedUpCluster
    private let early: UInt64
    private let late: UInt64
    private let all: [String]

    init() throws {
        rig = try BackedUpCluster()
        early = try rig.backUp().last.index
        try rig.writer.produce(["a", "b", "c", "d"])
        late = try rig.backUp().last.index
        all = rig.values + ["a", "b", "c", "d"]
        try #require(late == early + 4)
    }

    private var lateBaseBackup: [String] {
        rig.bucket.names.filter { $0.contains("/bases/") }.suffix(2)
    }

    private func removeLateBaseBackup() { lateBaseBackup.forEach(rig.bucket.remove) }

    /// Stores all entries again as one part, as the sweep does. Returns its name.
    private func merge() throws -> String {
        let parts = try rig.parts()
        let last = parts[parts.count - 1]
        let merged = PartName(
            first: parts[0].first, last: last.last, timeMs: last.timeMs, stored: 0..<0, writer: last.writer, counter: 99
        )
        let name = try rig.name(.part(merged))
        try rig.store.put(name, try parts.compactMap { rig.bucket.contents(try rig.name(.part($0))) })
        return name
    }

    /// Stores the late base backup under a name with another first entry. Its manifest agrees only if `isConsistent`.
    private func moveFirstEntryOfLateBaseBackup(to first: UInt64, isConsistent: Bool) throws {
        let reader = try rig.reader()
        let base = try #require(reader.catalog.baseBackups.last)
        let old = try #require(try reader.read(base)).manifest
        let state = try #require(rig.bucket.contents(lateBaseBackup[1]))
        removeLateBaseBackup()
        let name = BaseBackup(
            first: first, last: late, timeMs: base.name.timeMs, stateLength: old.stateLength, writer: base.name.writer,
            counter: 99)
        let manifest = BackupManifest(
            cluster: old.cluster, first: isConsistent ? first : old.first, last: old.last, stateLength: old.stateLength,
            stateChecksum: old.stateChecksum, configuration: old.configuration)
        rig.bucket.write(try rig.name(.state(name, offset: 0)), state)
        rig.bucket.write(try rig.name(.manifest(name)), manifest.encoded())
    }

    @Test func restoresWhoseLogsBeginAtDifferentEntriesGetDifferentClusterIDs() throws {
        let before = try rig.point()
        try moveFirstEntryOfLateBaseBackup(to: late, isConsistent: true)
        let after = try rig.point()
        try #require(after.last == before.last && after.image.first > before.image.first)
        #expect(after.newCluster(inputs: "") != before.newCluster(inputs: ""))
    }

    @Test func aBaseBackupWhoseNameLeavesOutLiveEntriesIsDamaged() throws {
        try moveFirstEntryOfLateBaseBackup(to: late, isConsistent: false)
        let reader = try rig.reader()
        #expect(try rig.restoreAndRead(try RestorePoint(.newest, from: reader)) == all)
        #expect(reader.problems.map { $0.hasSuffix("describes another base backup") } == [true])
    }

    @Test func theMarkOfALaterLeaderShowsThatTheNewestPartsAreLost() throws {
        removeLateBaseBackup()
        let writer = BackupObject.writer(WriterID(index: late + 1, token: 1), after: late)
        rig.bucket.write(try rig.name(writer), BackupObject.placeholder)
        #expect(try rig.point().shortfall == nil && rig.problems() == [])
        rig.bucket.remove(try rig.name(ofPart: late))
        #expect(try rig.problems().map { $0.contains("the entries \(late) to \(late) ") } == [true])
        #expect(try rig.point().shortfall?.contains("had entries up to at least \(late)") == true)
        #expect(try rig.point(.entry(late - 1)).shortfall == nil)
    }

    @Test func aLargeObjectIsDownloadedWholeOnlyWhenItIsNeeded() throws {
        let limit = Downloads.windowObjectBytes
        let large = ByteSlice([UInt8](repeating: 1, count: limit + 1))
        for name in ["a", "b", "c"] { rig.bucket.write(name, large) }
        var counts: [Int] = []
        rig.store.onDownload = { counts.append($0) }
        let size = try Downloads(rig.store, copies: nil).read("a", before: ["b", "c"])?.count
        #expect(size == limit + 1 && counts == [limit, limit, limit, .max])
    }

    @Test func filesOfOthersBelongToNoTimeline() throws {
        let own = rig.bucket.names
        let timeline = try BackupStore(rig.store).timelines[0].timeline
        for name in ["0123456789abcdef/photo", timeline.prefix + "notes", "other/" + lateBaseBackup[0]] {
            rig.bucket.write(name, BackupObject.placeholder)
        }
        let backups = try BackupStore(rig.store)
        #expect(backups.timelines.map(\.timeline) == [timeline])
        #expect(backups.names(in: timeline).sorted() == own.sorted())
    }

    @Test(arguments: 0...4) func eachEntryAndEachTimeIsRestored(step: Int) throws {
        let index = early + UInt64(step)
        #expect(try rig.restoreAndRead(try rig.point(.entry(index))) == Array(all.prefix(12 + step)))
        let part = try rig.parts().first { $0.last == index }
        let time = try #require(part).timeMs
        #expect(try rig.point(.time(time)).last.index == index)
        if step > 0 { #expect(try rig.point(.time(time - 1)).last.index == index - 1) }
    }

    @Test func aPointOutsideTheBackupIsRefused() {
        for target in [RestorePoint.Target.entry(early - 1), .entry(late + 1), .time(1)] {
            let error = #expect(throws: BackupError.self) { try rig.point(target) }
            #expect(error?.description.contains("entries \(early) to \(late)") == true)
        }
    }

    @Test func restoresAtDifferentEntriesGetDifferentClusterIDs() throws {
        let ids = try (early...late).map { "\(try rig.point(.entry($0)).newCluster(inputs: ""))" }
        #expect(Set(ids).count == 5)
        removeLateBaseBackup()
        #expect("\(try rig.point().newCluster(inputs: ""))" == ids[4], "the base backup that is used does not matter")
    }

    @Test func aPartThatHasNotArrivedEndsTheRestore() throws {
        removeLateBaseBackup()
        rig.bucket.remove(try rig.name(ofPart: late - 1))
        let point = try rig.point()
        #expect(point.shortfall?.contains("ends at entry \(late - 2)") == true && point.image.damage.isEmpty)
        #expect(try rig.restoreAndRead(point) == all.dropLast(2))
        #expect(try rig.problems() == [])
    }

    @Test func aHoleBelowALaterMarkIsDamage() throws {
        removeLateBaseBackup()
        let parts = try rig.parts()
        let last = parts[parts.count - 1]
        let marked = PartName(
            first: late, last: late, timeMs: last.timeMs, stored: parts[0].first..<late, writer: last.writer,
            counter: 99)
        let bytes = rig.bucket.contents(try rig.name(.part(last)))
        rig.bucket.write(try rig.name(.part(marked)), try #require(bytes))
        rig.bucket.remove(try rig.name(ofPart: late - 1))
        let point = try rig.point()
        #expect(point.last.index == late && !point.image.damage.isHarmless)
        #expect(try rig.problems().map { $0.hasPrefix("missing: the object with entry \(late - 1) ") } == [true])
        #expect(point.adviceOnDamage.contains("--until-entry \(late - 2)."))
        #expect(try rig.point(.entry(late - 2)).image.damage.isEmpty)
    }

    @Test(arguments: [false, true]) func theNewestPointLiesBeyondADamagedManifestOrAHole(isHole: Bool) throws {
        let cluster = try rig.point().cluster
        if isHole {
            rig.bucket.remove(try rig.name(ofPart: late - 1))
        } else {
            try rig.flip(lateBaseBackup[0], byte: 20)
        }
        #expect(try BackupStore(rig.store).newestPoint(of: cluster)?.last.index == late)
        #expect(try BackupStore(rig.store).newestPoint(of: rig.initialVoter.cluster) == nil)
    }

    @Test func aForeignManifestDoesNotHideTheBackup() throws {
        rig.bucket.write("other/manifest", ByteSlice(utf8: "x"))
        #expect(try rig.point().last.index == late)
    }

    @Test func aSweepDuringTheRestoreMakesItListAgain() throws {
        let reader = try rig.reader()
        let small = rig.bucket.names.filter { $0.contains("/parts/") }
        _ = try merge()
        rig.store.beforeRequest = { [bucket = rig.bucket] _, name in
            if name == small[3] { small.forEach(bucket.remove) }
        }
        #expect(try rig.restoreAndRead(try RestorePoint(.newest, from: reader)) == all)
        #expect(reader.problems == [] && rig.bucket.contents(small[0]) == nil)
    }

    @Test func aPartThatArrivesDuringTheListIsNoDamage() throws {
        let name = try rig.name(ofPart: late - 1)
        let bytes = try #require(rig.bucket.contents(name))
        rig.bucket.remove(name)
        let reader = try rig.reader()
        rig.bucket.write(name, bytes)
        #expect(try RestorePoint(.newest, from: reader).image.damage.isEmpty && reader.problems.isEmpty)
    }

    @Test(arguments: ["part", "manifest", "state"]) func aDamagedObjectWithASecondCopyIsOnlyNamed(kind: String) throws {
        let name = kind == "part" ? try merge() : lateBaseBackup[kind == "manifest" ? 0 : 1]
        try rig.flip(name, byte: 60)
        let reader = try rig.reader()
        #expect(try rig.restoreAndRead(try RestorePoint(.newest, from: reader)) == all)
        #expect(reader.problems.map { $0.contains(name) } == [true])
        #expect(try rig.problems().map { $0.contains(name) } == [true])
    }

    @Test func verifyNamesADamagedPartThatNoRestoreReads() throws {
        let name = try rig.name(ofPart: late)
        _ = try merge()
        try rig.flip(name, byte: 60)
        #expect(try rig.problems() == ["damaged: the object \(name)"])
    }

    @Test func anotherTimelineOrBranchMustBeChosen() throws {
        let parts = try rig.parts()
        let own = try BackupStore(rig.store).timelines[0].timeline
        let clone = PartName(
            first: late, last: late, timeMs: 0, stored: 0..<0, writer: WriterID(index: late, token: 1), counter: 1)
        rig.bucket.write(try rig.name(.part(clone)), ByteSlice(utf8: "of a clone"))
        #expect(#expect(throws: BackupError.self) { try rig.reader() }?.description.contains("--branch") == true)
        try rig.backUp(try rig.begin(id: 2))
        #expect(#expect(throws: BackupError.self) { try rig.reader() }?.description.contains("--timeline") == true)
        let reader = try BackupStore(rig.store, only: own).reader(branch: parts[parts.count - 1].writer)
        #expect(try rig.restoreAndRead(try RestorePoint(.newest, from: reader)) == all)
    }

    @Test func anInterruptedRestoreDownloadsOnlyWhatItLacks() throws {
        let (copies, parts) = (SimulatedDisk(seed: 2), rig.bucket.names.filter { $0.contains("/parts/") })
        var downloads: [String] = []
        var isBroken = true
        rig.store.beforeRequest = { operation, name throws(ObjectStoreError) in
            #expect(operation == .get || operation == .list)
            if isBroken, name == parts[5] { throw ObjectStoreError(.unreachable, "down") }
            if parts.contains(name) { downloads.append(name) }
        }
        #expect(throws: ObjectStoreError.self) { try RestorePoint(.newest, from: try rig.reader(copies: copies)) }
        isBroken = false
        copies.damage(try copies.list("")[4].name) { $0.removeLast(10) }
        let reader = try rig.reader(copies: copies)
        let point = try RestorePoint(.newest, from: reader)
        point.removeCopiesWhileReading()
        #expect(try rig.restoreAndRead(point) == all)
        #expect(downloads == Array(parts[...4] + parts[4...]), "only the torn copy is downloaded twice")
        #expect(try copies.list("").isEmpty && reader.problems.isEmpty)
    }

    @Test func copiesTakeAtMostHalfOfTheFreeSpace() throws {
        let copies = SimulatedDisk(seed: 2)
        copies.capacity = 20_000
        let point = try RestorePoint(.newest, from: try rig.reader(copies: copies))
        #expect(try 1...2 ~= copies.list("").count, "each copy takes at least a block of 4 KiB")
        #expect(try rig.restoreAndRead(point) == all)
    }

    @Test(arguments: [false, true]) func copiesEndOnlyIfTheDiskIsSlowerThanTheBucket(isDiskSlow: Bool) throws {
        let (copies, parts) = (SimulatedDisk(seed: 2), rig.bucket.names.filter { $0.contains("/parts/") })
        var downloads: [String] = []
        rig.store.beforeRequest = { _, name in if parts.contains(name) { downloads.append(name) } }
        // Each new copy takes a second of the slow disk, and each download a second of the slow bucket.
        let meter = CopyMeter(periodBytes: 1) {
            .zero + Duration.seconds(isDiskSlow ? Result { try copies.list("") }.value?.count ?? 0 : downloads.count)
        }
        let reader = try rig.reader(copies: copies)
        reader.limitCopies(by: meter)
        let point = try RestorePoint(.newest, from: reader)
        #expect(try copies.list("").count == (isDiskSlow ? 1 : parts.count))
        point.removeCopiesWhileReading()
        #expect(try rig.restoreAndRead(point) == all)
        #expect(downloads == parts + (isDiskSlow ? parts.dropFirst() : []))
        #expect(try copies.list("").isEmpty && reader.problems.isEmpty)
    }
}
