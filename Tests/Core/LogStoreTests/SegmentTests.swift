import HoldfastBytes
import HoldfastPorts
import HoldfastSimulatedIO
import Testing

@testable import HoldfastLogStore

@Suite struct SegmentTests {
    @Test func formatRefusesADirectoryWithFiles() throws {
        let fixture = Fixture()
        try fixture.format()
        #expect(throws: LogStoreError.notEmpty(directory: Fixture.directory)) { try fixture.format() }
        let (_, recovered) = try fixture.open()
        #expect(recovered.last == .zero && recovered.firstIndex == 1 && recovered.findings.isEmpty)
    }

    @Test func powerLossInFormatNeverLeavesHalfALog() throws {
        for calls in 1..<24 {
            for seed in UInt64(0)..<4 {
                let fixture = Fixture(seed: seed)
                fixture.disk.callsUntilPowerLoss = calls
                var isDone = true
                do { try fixture.format() } catch { isDone = false }
                fixture.disk.losePower()
                let isFormatted = try LogStore.isFormatted(fixture.disk, directory: Fixture.directory)
                #expect(isFormatted || !isDone)
                if isFormatted { #expect(try fixture.open().recovered.lastIndex == 0) }
            }
        }
    }

    @Test func missingStateFileIsAnErrorThatNamesIt() throws {
        let fixture = Fixture()
        _ = try fixture.created()
        try fixture.disk.remove(fixture.path(FileNames.state))
        #expect(throws: LogStoreError.notFormatted(path: fixture.path(FileNames.state))) { try fixture.open() }
    }

    @Test func bothSlotsBadIsAnErrorThatNamesTheFile() throws {
        let fixture = Fixture()
        _ = try fixture.created()
        let path = fixture.path(FileNames.state)
        for slot in LogState.slotOffsets { fixture.disk.flip(path, byte: Int(slot) + 30, mask: 1) }
        do {
            _ = try fixture.open()
            Issue.record("opened without a vote")
        } catch let error as LogStoreError {
            guard case .stateDamaged(let named, _) = error else { throw error }
            #expect(named == path)
        }
    }

    /// With one damaged slot, the newest term and vote still count. Otherwise the node could vote twice.
    @Test func damageToOneSlotNeverBringsBackAnOldVote() throws {
        for slot in LogState.slotOffsets {
            let fixture = Fixture()
            let store = try fixture.created()
            fixture.complete(store.saveHardState(term: 4, vote: 1), of: store)
            fixture.complete(store.saveHardState(term: 5, vote: 2), of: store)
            fixture.disk.losePower()
            fixture.disk.flip(fixture.path(FileNames.state), byte: Int(slot) + 30, mask: 1)
            let recovered = try fixture.open().recovered
            #expect(recovered.term == 5 && recovered.vote == 2 && recovered.findings.count == 1)
        }
    }

    /// An interrupted save leaves the second slot one save behind. Any other older slot means that a write was lost.
    @Test(arguments: [0, 1], [1, 2]) func onlyAnInterruptedSaveExplainsAnOlderSlot(slot: Int, saves: Int) throws {
        let fixture = Fixture()
        let store = try fixture.created()
        let path = fixture.path(FileNames.state)
        let old = try #require(fixture.disk.contents(path))
        for term in 1...UInt64(saves) { fixture.complete(store.saveHardState(term: term, vote: 1), of: store) }
        let start = Int(LogState.slotOffsets[slot])
        let range = start..<(start + LogState.slotSize)
        fixture.disk.damage(path) { $0.replaceSubrange(range, with: old[range]) }
        var problem: String?
        if case .damaged(let found) = LogVerifier().verify(fixture.disk, directory: Fixture.directory) {
            problem = found.what
        }
        let expected: String? = slot == 1 && saves == 1 ? nil : "slot \(slot) is older; using the other one"
        #expect(problem == expected)
        fixture.disk.losePower()
        let term = try fixture.open().recovered.term
        #expect(term == UInt64(saves))
    }

    @Test func hardStateUnderPowerLossIsOldOrNew() throws {
        for calls in 1...5 {
            for seed in UInt64(0)..<20 {
                let fixture = Fixture(seed: seed)
                let store = try fixture.created()
                fixture.complete(store.saveHardState(term: 4, vote: 1), of: store)
                fixture.submit(store.saveHardState(term: 5, vote: nil))
                fixture.disk.callsUntilPowerLoss = calls
                fixture.queue.runAll()
                fixture.disk.losePower()
                let recovered = try fixture.open().recovered
                #expect((recovered.term == 4 && recovered.vote == 1) || (recovered.term == 5 && recovered.vote == nil))
                if calls == 5 { #expect(recovered.term == 5) }
            }
        }
    }

    /// Mixed seed 337. After the second start, new entries got the term of the last intact entry.
    @Test func aMissingTailKeepsItsTermOverTwoStarts() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.fill(store, term: 3, sizes: Array(repeating: 5000, count: 4))
        let active = store.segments.last?.first
        while store.segments.last?.first == active { fixture.fill(store, term: 3, sizes: [5000]) }
        fixture.fill(store, term: 5, sizes: [10])
        let (last, newest) = (store.lastIndex, try #require(store.segments.last).name)
        try fixture.snapshot(store, at: last)
        fixture.disk.killProcess()
        try fixture.disk.remove(fixture.path(newest))
        #expect(try fixture.open().store.term(at: last) == 5)
        fixture.disk.killProcess()
        let again = try fixture.open().store
        fixture.fill(again, term: 5, sizes: [10])
        #expect(again.term(at: last) == 5 && again.term(at: last + 1) == 5)
    }

    @Test func missingSegmentsAreErrors() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.fill(store, sizes: Array(repeating: 5000, count: 8))
        let firsts = store.segments.map { $0.first }
        #expect(firsts.count >= 4)
        for (position, first) in firsts.enumerated().dropLast() {
            let other = Fixture()
            let again = try other.created()
            other.fill(again, sizes: Array(repeating: 5000, count: 8))
            other.disk.killProcess()
            try other.disk.remove(other.path(FileNames.segment(first)))
            let missing = LogStoreError.missingSegment(
                directory: Fixture.directory, first: first, last: firsts[position + 1] - 1)
            #expect(throws: missing) { try other.open() }
        }
        fixture.disk.killProcess()
        for first in firsts { try fixture.disk.remove(fixture.path(FileNames.segment(first))) }
        #expect(throws: LogStoreError.self) { try fixture.open() }
    }

    /// Recycled files become segments again. Their old entries must not come back, even if the new ones are torn.
    @Test func recycledBytesAreNeverEntries() throws {
        for seed in UInt64(0)..<20 {
            let fixture = Fixture(seed: seed)
            let store = try fixture.created()
            fixture.fill(store, sizes: Array(repeating: 1000, count: 30))
            try fixture.snapshot(store, at: store.lastIndex)
            let before = store.segments.map { $0.name }
            fixture.maintain(store)
            store.discardSpares()
            fixture.complete(store.deletePrefix(before: store.lastIndex), of: store)
            #expect(store.segments.count < before.count && store.spares.ready.count == 1)
            let recycled = store.spares.ready[0].file
            // Entries of the same size as before put new headers exactly where the old ones are.
            while store.segments.last?.file != recycled {
                fixture.complete(store.append([store.entry(term: 2, size: 1000)]), of: store)
            }
            let durable = store.lastIndex
            fixture.submit(store.append([store.entry(term: 2, size: 1000)]))
            fixture.disk.callsUntilPowerLoss = 2
            fixture.queue.runAll()
            fixture.disk.losePower()
            let (again, recovered) = try fixture.open()
            #expect(recovered.lastIndex == durable || recovered.lastIndex == durable + 1)
            #expect(recovered.damaged.isEmpty)
            for index in again.firstIndex...again.lastIndex { #expect(again.location(of: index) != nil) }
            #expect(try recovered.contents().allSatisfy { $0.payload == payload(index: $0.index, term: 2, size: 1000) })
        }
    }

    @Test func withoutASpareTheSegmentGoesOn() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        for _ in 0..<10 { fixture.complete(store.append([store.entry(term: 1, size: 5000)]), of: store) }
        #expect(store.segments.count == 1 && store.segments[0].end > fixture.settings.segmentBytes)
        fixture.maintain(store)
        fixture.complete(store.append([store.entry(term: 1, size: 5000)]), of: store)
        #expect(store.segments.count == 2)
        fixture.disk.losePower()
        #expect(try fixture.open().recovered.contents().count == 11)
    }

    /// The file would keep its extra space, but the next segment would not use it.
    @Test func aFileThatHasGrownIsNotRecycled() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        while store.bytesLeftInSegment > 0 {
            fixture.complete(store.append([store.entry(term: 1, size: 1000)]), of: store)
        }
        fixture.maintain(store)
        fixture.complete(store.append([store.entry(term: 1, size: 1000)]), of: store)
        try fixture.snapshot(store, at: store.lastIndex)
        store.discardSpares()
        fixture.complete(store.deletePrefix(before: store.lastIndex + 1), of: store)
        #expect(store.segments.count == 1 && !store.hasSpareFile)
    }

    @Test func aFullDiskPausesSparesAndTheLogGoesOn() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.disk.capacity = 40_000
        let job = try #require(store.takeMaintenanceJob())
        fixture.disk.capacity = 30_000
        let failure = fixture.run(job.work)
        #expect(failure?.errno == 28)
        _ = store.onMaintenanceDone(job, failure: failure)
        #expect(store.takeMaintenanceJob() == nil)
        fixture.disk.capacity = 1 << 30
        store.retryMaintenance()
        fixture.maintain(store)
        #expect(store.spares.ready.count == 1)
    }

    /// One append makes one write and one sync. Large payloads are written by reference, small ones are copied
    /// together.
    @Test func anAppendIsOneWriteAndOneSync() throws {
        let fixture = Fixture(segmentBytes: 1 << 20)
        let store = try fixture.created()
        let large = ByteSlice([UInt8](repeating: 7, count: 10_000))
        var added: [LogEntry] = []
        var chain = store.lastChainChecksum
        for index in UInt64(1)...6 {
            let pieces = index == 4 ? [ByteSlice([1, 2, 3]), large] : [ByteSlice([1, 2, 3])]
            let entry = LogEntry.make(
                after: chain, index: index, term: 1, kind: .command, timestamp: 0, payload: pieces)
            chain = entry.chain
            added.append(entry)
        }
        let operations = store.append(added)
        #expect(operations.count == 3)
        guard case .write(_, let offset, let pieces) = operations[0], case .sync = operations[1],
            case .hint = operations[2]
        else {
            Issue.record("\(operations)")
            return
        }
        #expect(offset == SegmentHeader.regionSize && pieces.count == 4)
        #expect(pieces[1].storage === large.storage && pieces.allSatisfy { $0.count > 0 })
        fixture.complete(operations, of: store)
        #expect(try fixture.open().recovered.contents() == added.map { Content($0) })
    }

    /// If everything in the old segment is synced, the file may be deleted before another sync runs (simulator seed
    /// 35990).
    @Test func theOldSegmentIsSyncedOnlyIfNeeded() throws {
        for isSynced in [true, false] {
            let fixture = Fixture()
            let store = try fixture.created()
            fixture.maintain(store)
            let first = LogEntry.make(
                after: store.lastChainChecksum, index: 1, term: 1, kind: .relaxedCommand, timestamp: 0,
                payload: [ByteSlice([UInt8](repeating: 1, count: 8000))])
            fixture.submit(store.write([first]).operations)
            let left = store.segments[0].file
            if isSynced { fixture.submit(store.sync()) }
            let second = LogEntry.make(
                after: first.chain, index: 2, term: 1, kind: .relaxedCommand, timestamp: 0,
                payload: [ByteSlice([UInt8](repeating: 2, count: 8000))])
            let (operations, isDurable) = store.write([second])
            #expect(store.segments.count == 2 && isDurable)
            let syncs = operations.compactMap { if case .sync(let file) = $0 { file } else { nil } }
            #expect(syncs == (isSynced ? [] : [left]) + [store.segments[1].file, store.stateFile])
        }
    }

    /// Opening reads the segment indexes instead of the sealed segments.
    @Test func segmentIndexesReplaceScanning() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.fill(store, sizes: Array(repeating: 3000, count: 12))
        #expect(store.segments.dropLast().allSatisfy { $0.hasSegmentIndex })
        let expected = try fixture.open()
        fixture.disk.killProcess()
        // An opening that does not read a sealed segment does not see damage to its payloads.
        fixture.disk.flip(fixture.path(FileNames.segment(1)), byte: 9000, mask: 1)
        let indexed = try fixture.open()
        #expect(indexed.recovered.damaged.isEmpty && indexed.recovered.runs == expected.recovered.runs)
        fixture.disk.killProcess()
        try fixture.disk.remove(fixture.path(FileNames.segmentIndex(1)))
        let scanned = try fixture.open()
        #expect(scanned.recovered.damaged.count == 1)
        // A segment index would hide the damage, so a damaged segment gets none.
        fixture.maintain(scanned.store)
        #expect(fixture.disk.contents(fixture.path(FileNames.segmentIndex(1))) == nil)
    }

    @Test func nothingIsCompletedAfterAFailedSync() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.disk.faults = [SimulatedDisk.Fault(operation: "sync")]
        fixture.submit(store.append([store.entry(term: 1, size: 10)]))
        fixture.submit(store.append([store.entry(term: 1, size: 10)]))
        fixture.queue.runAll()
        #expect(fixture.finished.isEmpty && fixture.failed?.errno == 5)
        fixture.disk.losePower()
        #expect(try fixture.open().recovered.lastIndex == 0)
    }

    /// After a failed sync the kernel may keep the bytes and mark them clean. The next process must not count them as
    /// durable.
    @Test func bytesOfAFailedSyncAreWrittenAgain() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.disk.faults = [SimulatedDisk.Fault(operation: "sync")]
        fixture.submit(store.append([store.entry(term: 1, size: 10)]))
        fixture.queue.runAll()
        fixture.disk.killProcess()
        #expect(try fixture.open().recovered.lastIndex == 1)
        fixture.disk.losePower()
        let recovered = try fixture.open().recovered
        #expect(recovered.damaged.isEmpty)
        #expect(try recovered.contents().map { $0.payload } == [payload(index: 1, term: 1, size: 10)])
    }

    /// 1. The process exits after writing the new log start, but before syncing it.
    /// 2. The next process reads the log start from the page cache, and deletes files because of it.
    /// 3. The power fails. The log start on the disk must not be older than the files.
    @Test func filesAreDeletedOnlyAfterTheStateIsDurable() throws {
        for calls in 1..<16 {
            for seed in UInt64(0)..<3 {
                let fixture = Fixture(seed: seed)
                let store = try fixture.created()
                fixture.fill(store, sizes: Array(repeating: 5000, count: 8))
                try fixture.snapshot(store, at: 8)
                fixture.submit(store.deletePrefix(before: 8))
                fixture.disk.callsUntilPowerLoss = 2
                fixture.queue.runAll()
                fixture.disk.killProcess()
                fixture.disk.callsUntilPowerLoss = calls
                do { _ = try fixture.open() } catch let error as LogStoreError {
                    guard case .disk = error else { throw error }
                }
                fixture.disk.losePower()
                let (again, recovered) = try fixture.open()
                #expect(recovered.lastIndex == 8 && recovered.damaged.isEmpty && again.firstIndex <= 8)
            }
        }
    }

    /// Old entries of the same file lie behind the truncation. A torn write over them is a torn tail, not damage.
    @Test func truncatedEntriesAreNeitherReadNorProof() throws {
        for calls in 1..<14 {
            for seed in UInt64(0)..<4 {
                let fixture = Fixture(seed: seed)
                let store = try fixture.created()
                let old = entries(after: .zero, terms: [1, 1, 1, 2, 2, 2, 2], size: 1000)
                for entry in old { fixture.complete(store.append([entry]), of: store) }
                let base = LogPoint(index: 3, term: 1, chain: old[2].chain)
                let new = entries(after: base, terms: [1, 1, 3], size: 1000)
                fixture.submit(store.truncate(after: 3))
                fixture.submit(store.append(new))
                fixture.disk.callsUntilPowerLoss = calls
                fixture.queue.runAll()
                fixture.disk.losePower()
                let recovered = try fixture.open().recovered
                #expect(recovered.damaged.isEmpty)
                let found = try recovered.contents()
                let isOld = found == old.map { Content($0) }
                let isNew = found == (old.prefix(3) + new.prefix(max(0, found.count - 3))).map { Content($0) }
                #expect(isOld || (isNew && found.count >= 3))
                if calls > 6 { #expect(found.count == 6) }
            }
        }
    }

    /// An outdated segment index must be removed before the next one is written, however far behind the ordered queue
    /// is. Otherwise the new one is removed, and the node stops when it deletes the segment (simulator seed 71732).
    @Test func anOutdatedSegmentIndexIsRemovedBeforeTheNextIsWritten() throws {
        let fixture = Fixture(spares: 2)
        let store = try fixture.created()
        fixture.maintain(store)
        let old = entries(after: .zero, terms: Array(repeating: 1, count: 6), size: 1500)
        fixture.complete(store.append(old), of: store)
        var job = try #require(store.takeMaintenanceJob())
        while case .spare = job.kind {
            _ = store.onMaintenanceDone(job, failure: fixture.run(job.work))
            job = try #require(store.takeMaintenanceJob())
        }
        #expect(fixture.run(job.work) == nil)
        let base = LogPoint(index: 3, term: 1, chain: try #require(store.chain(at: 3)))
        fixture.complete(store.truncate(after: 3), of: store)
        fixture.complete(store.append(entries(after: base, terms: [2, 2, 2, 2], size: 1600)), of: store)
        try #require(store.segments.count == 2)

        let late = store.onMaintenanceDone(job, failure: nil)
        fixture.maintain(store)
        fixture.submit(late)
        fixture.queue.runAll()
        #expect(store.segments[0].hasSegmentIndex)
        #expect(try fixture.disk.list(Fixture.directory).contains { $0.name == FileNames.segmentIndex(1) })
    }

    /// The log is truncated after the last entry of a sealed segment, and the next entry seals it again at once. The
    /// pending removal of its old index files must not remove the new ones (simulator seed 2411).
    @Test func aSegmentSealedAgainKeepsItsNewIndexes() throws {
        let fixture = Fixture(spares: 2)
        let store = try fixture.created()
        fixture.fill(store, sizes: Array(repeating: 1500, count: 7))
        let end = try #require(store.segments.first?.last)
        try #require(store.segments.count == 2 && store.segments[0].hasSegmentIndex)
        fixture.submit(store.truncate(after: end))
        fixture.submit(store.append([store.entry(term: 2, size: 1500)]))
        try #require(store.segments.map(\.last) == [end, end + 1])
        var jobs: [MaintenanceJob] = []
        while let job = store.takeMaintenanceJob() { jobs.append(job) }
        #expect(store.segmentToIndex(applied: end, except: []) == nil)
        for job in jobs {
            fixture.start(job.work) { _ = store.onMaintenanceDone(job, failure: $0) }
            while fixture.queue.runNextJob() {}
        }
        fixture.queue.runAll()
        #expect(!store.segments[0].hasSegmentIndex && store.segmentToIndex(applied: end, except: []) == nil)
        store.onFlushed(through: end + 1)
        fixture.maintain(store)
        #expect(store.segments[0].hasSegmentIndex && store.segmentToIndex(applied: end, except: [])?.last == end)
        #expect(try fixture.disk.list(Fixture.directory).contains { $0.name == FileNames.segmentIndex(1) })
    }

    /// An index file is finished after its segment was truncated. It is removed before a new one is written.
    @Test func outdatedRowsAreRemovedBeforeTheNextAreWritten() throws {
        let fixture = Fixture(spares: 2)
        let store = try fixture.created()
        fixture.fill(store, sizes: Array(repeating: 1500, count: 7))
        let old = try #require(store.segmentToIndex(applied: 7, except: []))
        fixture.complete(store.truncate(after: 3), of: store)
        fixture.complete(store.append([store.entry(term: 2, size: 1500)]), of: store)
        fixture.disk.close(try fixture.disk.open(old.offsetIndexPath, .createNew))
        store.onOffsetIndexWritten(old)
        #expect(!store.mayWriteIndexes)
        fixture.maintain(store)
        #expect(store.mayWriteIndexes)
        #expect(try !fixture.disk.list(Fixture.directory).contains { $0.name == FileNames.offsetIndex(1) })
    }

    /// The first entry of a segment is torn. The segment needs a new header: under the old one, later entries would
    /// count as truncated.
    @Test func aSegmentWithATornFirstEntryKeepsNewEntries() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.fill(store, sizes: Array(repeating: 1500, count: 5))
        fixture.complete(store.append([store.entry(term: 1, size: 1500)]), of: store)
        try #require(store.segments.map { $0.first } == [1, 6])
        fixture.disk.killProcess()
        let middle = Int(store.segments[1].end) - 700
        fixture.disk.damage(fixture.path(FileNames.segment(6))) { $0[middle] ^= 1 }

        let again = try fixture.open()
        #expect(again.recovered.lastIndex == 5 && again.recovered.damaged.isEmpty)
        fixture.fill(again.store, term: 2, sizes: [1500, 1500])
        let written = again.store.lastChainChecksum
        fixture.disk.losePower()
        let last = try fixture.open().recovered.last
        #expect(last == LogPoint(index: 7, term: 2, chain: written))
    }

    /// Entries whose salt differs from the segment header's do not belong to this log.
    @Test func entriesUnderAnotherSaltAreNotRead() throws {
        let fixture = Fixture()
        let store = try fixture.created()
        fixture.complete(store.append(entries(after: .zero, terms: [1, 1, 1], size: 50)), of: store)
        var header = store.segments[0].header
        header.salt ^= 1
        let region = header.encode().array
        fixture.disk.killProcess()
        fixture.disk.damage(fixture.path(FileNames.segment(1))) { $0.replaceSubrange(..<region.count, with: region) }
        #expect(try fixture.open().recovered.lastIndex == 0)
    }

    /// 1. A sealed segment has an index file. The segment after it is lost in a crash.
    /// 2. The next start removes the index file, because the segment is written to again.
    /// 3. When the segment is sealed again, the old index file must not count as present (simulator seed 7577).
    @Test func anIndexFileIsForgottenWhenItsSegmentIsWrittenToAgain() throws {
        let fixture = Fixture()
        var store = try fixture.created()
        fixture.fill(store, sizes: [100])
        let path = fixture.path(FileNames.offsetIndex(1))
        let failure = fixture.run { (disk: any Disk) throws(DiskError) in
            try disk.replace(path, with: [ByteSlice([1])], directory: Fixture.directory)
        }
        #expect(failure == nil)
        store = try fixture.open().store
        #expect(try !fixture.disk.list(Fixture.directory).contains { $0.name == FileNames.offsetIndex(1) })
        fixture.fill(store, sizes: Array(repeating: 3_000, count: 12))
        fixture.maintain(store)
        #expect(store.segmentToIndex(applied: store.lastIndex, except: [])?.first == 1)
    }
}
