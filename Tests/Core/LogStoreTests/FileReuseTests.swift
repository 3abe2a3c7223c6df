import HoldfastBytes
import HoldfastPorts
import HoldfastSimulatedIO
import Testing

@testable import HoldfastLogStore

/// Files that consumers may still be reading are not overwritten.
@Suite struct FileReuseTests {
    private func filled(_ fixture: Fixture) throws -> LogStore {
        let store = try fixture.created()
        fixture.fill(store, sizes: Array(repeating: 5000, count: 8))
        try fixture.snapshot(store, at: 8)
        store.discardSpares()
        return store
    }

    @Test func aRecycledFileCannotBeReadByItsOldNumber() throws {
        let fixture = Fixture()
        let store = try filled(fixture)
        let location = try #require(store.location(of: 1))
        fixture.complete(store.deletePrefix(before: 8), of: store)
        #expect(store.spares.ready.count == 1 && store.spares.ready[0].file != location.file)
        #expect(throws: DiskError.self) { try fixture.disk.read(location.file, offset: 0, count: 1) }
    }

    @Test func aFileBeingSentIsRemovedInsteadOfRecycled() throws {
        let fixture = Fixture()
        let store = try filled(fixture)
        let files = try fixture.disk.list(Fixture.directory).count
        let dropped = store.segments.count - 1
        fixture.disk.filesBeingSent = Set(store.segments.map { $0.file })
        fixture.complete(store.deletePrefix(before: 8), of: store)
        #expect(store.segments.count == 1 && store.spares.ready.isEmpty)
        #expect(try fixture.disk.list(Fixture.directory).count == files - 2 * dropped, "segments and indexes are gone")
        fixture.maintain(store)
        #expect(store.spares.ready.count == 1)
    }

    /// All files are being sent and there is no spare, so the reset must wait for one.
    @Test func aResetWaitsForAFile() throws {
        let fixture = Fixture()
        let store = try filled(fixture)
        let snapshot = try #require(store.newestSnapshot)
        let base = LogPoint(index: 6, term: 1, chain: try #require(store.chain(at: 6)))
        let old = store.segments.map { $0.file }
        fixture.disk.filesBeingSent = Set(old)
        #expect(store.reset(to: snapshot, base: base) == nil)
        #expect(store.lastIndex == 8 && store.firstIndex == 1, "nothing has changed")
        fixture.maintain(store)
        fixture.complete(try #require(store.reset(to: snapshot, base: base)), of: store)
        #expect(store.firstIndex == 7 && store.lastIndex == 6)
        #expect(!old.contains(store.segments[0].file))
        let (again, recovered) = try fixture.open()
        #expect(again.firstIndex == 7 && recovered.lastIndex == 6 && recovered.snapshot == snapshot)
        #expect(recovered.damaged.isEmpty, "a snapshot taken before says nothing about the new log")
    }

    @Test func aResetWithoutASpareTakesAFileNobodyReads() throws {
        let fixture = Fixture()
        let store = try filled(fixture)
        let snapshot = try #require(store.newestSnapshot)
        let base = LogPoint(index: 6, term: 1, chain: try #require(store.chain(at: 6)))
        fixture.disk.filesBeingSent = Set(store.segments.dropFirst().map { $0.file })
        fixture.complete(try #require(store.reset(to: snapshot, base: base)), of: store)
        fixture.disk.losePower()
        let (again, recovered) = try fixture.open()
        #expect(again.firstIndex == 7 && recovered.lastIndex == 6 && recovered.snapshot == snapshot)
    }

    /// A reset ends all damage. It counts as a loss only if the log had entries above `base` (simulator seed 909685).
    @Test(arguments: [9, 10] as [UInt64]) func aResetCountsALossOnlyForEntriesAboveItsBase(after index: UInt64) throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.fill(store, sizes: Array(repeating: 100, count: 10))
        try fixture.snapshot(store, at: 10)
        let snapshot = try #require(store.newestSnapshot)
        let base = LogPoint(index: index, term: 1, chain: try #require(store.chain(at: index)))
        #expect(store.recordDamage(2))
        fixture.complete(try #require(store.reset(to: snapshot, base: base)), of: store)
        #expect(store.isRejoining == (index < 10) && store.damagedRanges.isEmpty)
    }

    /// Entries are replaced during a read. The bytes read are intact, but no longer part of the log.
    @Test func aReplacedRunIsNoLongerPartOfTheLog() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.fill(store, sizes: [10, 20, 30])
        let run = try #require(store.readableRun(from: 1, through: 3, maximumBytes: 10_000))
        let bytes = try fixture.disk.read(run.start.file, offset: run.start.headerOffset, count: run.byteCount)
        let entries = try #require(LogStore.decodeStoredRun(bytes, from: run.start, count: run.count))
        #expect(store.holds(entries))
        fixture.complete(store.truncate(after: 2), of: store)
        #expect(!store.holds(entries))
        fixture.complete(store.append([store.entry(term: 2, size: 30)]), of: store)
        #expect(!store.holds(entries) && store.location(of: 1) == run.start)
        #expect(store.holds(Array(entries.prefix(2))))
    }

    /// A write from before the truncation may still be pending for a segment that already looks durable.
    @Test func nothingIsDeletedUntilATruncationHasSettled() throws {
        let fixture = Fixture()
        let store = try filled(fixture)
        let pending = store.append([store.entry(term: 1, size: 10)])
        let cut = store.truncate(after: 8)
        #expect(store.deletePrefix(before: 8).isEmpty)
        fixture.submit(pending)
        fixture.complete(cut, of: store)
        fixture.complete(store.append([store.entry(term: 2, size: 10)]), of: store)
        #expect(!store.deletePrefix(before: 8).isEmpty)
    }
}

/// Snapshots that do not belong to the log beside them.
@Suite struct ForeignSnapshotTests {
    /// A snapshot is being written while the log is reset. It is removed when it is complete, or at the next opening if
    /// the process exits before that.
    @Test(arguments: [false, true]) func aSnapshotTakenBeforeTheResetIsRemoved(_ crashes: Bool) throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.fill(store, sizes: Array(repeating: 100, count: 10))
        try fixture.snapshot(store, at: 4)
        let late = store.snapshotWriteJob(index: 9, lowestLiveIndex: nil, membership: .empty) { [ByteSlice([1])] }
        let snapshot = try #require(store.newestSnapshot)
        let base = LogPoint(index: 2, term: 1, chain: try #require(store.chain(at: 2)))
        fixture.complete(try #require(store.reset(to: snapshot, base: base)), of: store)
        #expect(fixture.run(late.work) == nil)
        if !crashes {
            fixture.complete(store.onSnapshotWritten(try #require(late.result)), of: store)
            #expect(store.newestSnapshot == snapshot)
            #expect(fixture.disk.contents(fixture.path(FileNames.snapshot(9))) == nil)
        }
        fixture.disk.losePower()
        let recovered = try fixture.open().recovered
        #expect(recovered.snapshot == snapshot && recovered.lastIndex == 2 && recovered.damaged.isEmpty)
        #expect(fixture.disk.contents(fixture.path(FileNames.snapshot(9))) == nil)
    }

    /// The entries after the reset do not lead up to the snapshot, so the histories differ.
    @Test func aLogThatContradictsItsSnapshotIsNotOpened() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.fill(store, sizes: Array(repeating: 100, count: 4))
        try fixture.snapshot(store, at: 4)
        let snapshot = try #require(store.newestSnapshot)
        let base = LogPoint(index: 2, term: 1, chain: try #require(store.chain(at: 2)))
        fixture.complete(try #require(store.reset(to: snapshot, base: base)), of: store)
        fixture.fill(store, sizes: [7, 8, 9])
        guard case .damaged(let problem) = LogVerifier().verify(fixture.disk, directory: Fixture.directory) else {
            Issue.record("the verifier saw nothing")
            return
        }
        #expect(problem.index == 4)
        #expect(throws: LogStoreError.self) { try fixture.open() }
    }
}
