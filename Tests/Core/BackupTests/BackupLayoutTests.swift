import HoldfastBroker
import HoldfastBytes
import HoldfastPorts
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode

@Suite struct BackupLayoutTests {
    private let id = TimelineID(0xAB)
    private let writer = WriterID(index: 1_000, token: .max)

    private func part(_ entries: ClosedRange<UInt64>, by writer: WriterID? = nil, counter: UInt64 = 1) -> BackupObject {
        let (first, last) = (entries.lowerBound, entries.upperBound)
        return .part(
            PartName(
                first: first, last: last, timeMs: 7, stored: 2..<2, writer: writer ?? self.writer, counter: counter))
    }

    private func base(_ first: UInt64, _ last: UInt64) -> BaseBackup {
        BaseBackup(first: first, last: last, timeMs: 5, stateLength: 10, writer: writer, counter: 2)
    }

    /// Each object has 10 bytes.
    private func listing(_ objects: [BackupObject]) -> BackupListing {
        BackupListing(
            id, objects.map { $0.name(in: id) }.sorted().map { StoredObject(name: $0, size: 10, modifiedMs: 0) })
    }

    @Test func namesKeepTheirLayout() {
        let names: [(BackupObject, String)] = [
            (part(3...4), "parts/00000000000000000003-4-7-2-2-1000-18446744073709551615-1"),
            (.manifest(base(2, 3)), "bases/00000000000000000003-2-5-10-1000-18446744073709551615-2/manifest"),
            (
                .state(base(2, 3), offset: 8),
                "bases/00000000000000000003-2-5-10-1000-18446744073709551615-2/state-00000000000000000008"
            ),
            (.writer(writer, after: 6), "writers/00000000000000000006-1000-18446744073709551615"),
        ]
        for (object, name) in names {
            #expect(object.name(in: id) == "00000000000000ab/" + name)
            #expect(BackupObject(name: "00000000000000ab/" + name, in: id) == object)
            #expect(BackupObject(name: "00000000000000ac/" + name, in: id) == nil)
        }
    }

    @Test(arguments: [
        "parts/3-4-7-2-2-1-1-1", "parts/00000000000000000005-4-7-2-2-1-1-1", "parts/00000000000000000003-4-7-3-2-1-1-1",
        "parts/00000000000000000003-18446744073709551615-7-2-2-1-1-1", "packs/00000000000000000003", "parts/",
    ])
    func aSweepLeavesOtherNames(_ name: String) {
        let listing = BackupListing(id, [StoredObject(name: id.prefix + name, size: 1, modifiedMs: 0)])
        #expect(BackupSweep(listing, keeping: [], from: 100, mark: 100, writer: writer).garbage == [])
    }

    @Test func aSweepKeepsWhatTheKeptBaseBackupsNeed() {
        let (expired, old, new) = (base(2, 4), base(6, 9), base(31, 34))
        let baseBackups = [expired, old, new].flatMap { [BackupObject.manifest($0), .state($0, offset: 0)] }
        let parts = [2...5, 6...9, 10...12, 20...30, 31...40, 41...42].map { part($0) }
        let sweep = BackupSweep(
            listing(baseBackups + parts), keeping: [KeptBaseBackup(old, end: 12), KeptBaseBackup(new)], from: 31,
            mark: 40, writer: writer
        )
        #expect(sweep.manifests == [.manifest(expired)] && sweep.damage == nil)
        #expect(sweep.garbage == [.state(expired, offset: 0), part(2...5), part(20...30)])
    }

    @Test func aPartIsCoveredOnlyByItsOwnOrALaterWriterUpToTheMark() {
        let earlier = WriterID(index: 900, token: 1)
        let parts = [
            part(2...3), part(2...5), part(2...5, counter: 2), part(6...9, by: earlier), part(7...8), part(10...11),
            part(10...20),
        ]
        let sweep = BackupSweep(listing(parts), keeping: [], from: 2, mark: 11, writer: writer)
        #expect(sweep.garbage == [part(2...5), part(2...3)])
    }

    @Test func aStateWhoseManifestMayStillArriveStaysUntilTheNextBaseBackup() {
        let (old, unfinished, new) = (base(5, 4), base(5, 6), base(5, 8))
        let found = listing([.state(unfinished, offset: 0)])
        let next = WriterID(index: 2_000, token: 1)
        func garbage(_ kept: BaseBackup) -> [BackupObject] {
            BackupSweep(found, keeping: [KeptBaseBackup(kept)], from: 5, mark: 8, writer: next).garbage
        }
        #expect(garbage(old) == [])
        #expect(garbage(new) == [.state(unfinished, offset: 0)])
    }

    @Test func aMissingPieceOfAStateIsNamed() {
        let kept = base(5, 4)
        let found = listing([.manifest(kept)])
        let sweep = BackupSweep(found, keeping: [KeptBaseBackup(kept)], from: 5, mark: 4, writer: writer)
        #expect(sweep.isNewestDamaged && sweep.damage?.hasSuffix("/state-00000000000000000000") == true)
        #expect(BackupCatalog(found).ranges == [])
    }

    @Test func aDamagedListOfRemovalsIsRefused() throws {
        let removals = [Removal(entry: 3, timeMs: 4, kind: .queuePurged, name: "q")]
        let bytes = RemovalList.encode(removals)
        #expect(try RemovalList.decode(bytes) == removals)
        #expect(throws: DecodeError.self) { try RemovalList.decode(bytes.slice(0, bytes.count - 1)) }
    }
}
