import HoldfastBytes
import HoldfastPorts
import HoldfastSimulatedIO
import Testing

@testable import HoldfastLogStore

/// A log that has lost durable entries at its end must notice that.
@Suite struct LostTailTests {
    enum Loss: CaseIterable { case headerBit, saltBit, payloadBit, zeroedHeader, shortenedFile, deletedFile }

    private let fixture = Fixture()
    private let store: LogStore
    private let path: String
    private let offset: Int

    /// Writes entries 1 and 2 to one segment, and entries 3 and 4 to the next. Entry 4 begins at a page boundary.
    init() throws {
        store = try fixture.created()
        fixture.complete(store.saveHardState(term: 7, vote: nil), of: store)
        fixture.fill(store, sizes: [3000, 3000, 4000, 100])
        path = fixture.path(FileNames.segment(3))
        offset = Int(try #require(store.location(of: 4)).headerOffset)
    }

    private func reopen() throws -> LogStore {
        fixture.disk.killProcess()
        return try fixture.open().store
    }

    /// Puts back the hint of an earlier moment, as a power failure may.
    private func forgetHints(after last: UInt64) {
        let boot = fixture.disk.cacheIdentity
        let hint = TailHint(epoch: 0, sequence: 0, last: last, committed: .zero, cacheIdentity: boot).encode()
            .flatMap(\.array)
        fixture.disk.losePower()
        fixture.disk.damage(fixture.path(FileNames.state)) { $0.replaceSubrange(Int(TailHint.offset)..., with: hint) }
    }

    @Test(arguments: Loss.allCases) func aLossWithATraceIsCountedOnce(_ loss: Loss) throws {
        if loss == .zeroedHeader { fixture.fill(store, sizes: [100]) }
        let last = store.lastIndex
        let start = Int(try #require(store.location(of: last)).headerOffset)
        forgetHints(after: 3)
        switch loss {
        case .headerBit: fixture.disk.flip(path, byte: start, mask: 1)
        case .saltBit: fixture.disk.flip(path, byte: start + 8, mask: 1)
        case .payloadBit: fixture.disk.flip(path, byte: start + EntryHeader.size, mask: 1)
        case .zeroedHeader: fixture.disk.damage(path) { for byte in 0..<EntryHeader.size { $0[start + byte] = 0 } }
        case .shortenedFile: fixture.disk.damage(path) { $0.removeSubrange(start...) }
        case .deletedFile: fixture.disk.lose(path)
        }
        let opened = try reopen()
        #expect(opened.lastIndex < last && opened.isRejoining && opened.lossTerm == 7)
        #expect(try reopen().lossCount == 1)
    }

    @Test(arguments: [false, true]) func theHintShowsALossWithoutATrace(isHintDamaged: Bool) throws {
        fixture.complete([.sync(store.stateFile)], of: store)
        if isHintDamaged { fixture.disk.flip(fixture.path(FileNames.state), byte: Int(TailHint.offset), mask: 1) }
        fixture.disk.damage(path) { for byte in offset..<$0.count { $0[byte] = 0 } }
        let opened = try reopen()
        #expect(opened.lastIndex == 3 && opened.isRejoining)
        #expect(try reopen().lossCount == 1)
    }

    @Test func onlyTheFirstHintOfASegmentIsSynced() {
        #expect(fixture.disk.unsyncedChanges(of: fixture.path(FileNames.state)) == 1)
    }

    @Test func theFirstHintIsAlsoSyncedIfRecoveryHasLeftTheSegmentEmpty() throws {
        let start = Int(try #require(store.location(of: 3)).headerOffset)
        fixture.disk.damage(path) { $0.removeSubrange(start...) }
        fixture.fill(try reopen(), sizes: [100])
        #expect(fixture.disk.unsyncedChanges(of: fixture.path(FileNames.state)) == 0)
    }

    @Test func aTruncationIsNoLoss() throws {
        fixture.complete(store.truncate(after: 1), of: store)
        #expect(try !reopen().isRejoining)
    }

    @Test func aCommitIsKnownAfterItsEntryIsLost() throws {
        store.recordCommit(index: 4, term: 1)
        fixture.complete(store.saveCommit(), of: store)
        fixture.disk.flip(path, byte: offset, mask: 1)
        for _ in 0..<2 { #expect(try reopen().committed == store.last) }
    }

    /// Entries 5 to 7 are written together, so only the commit tells damage to entry 5 from an interrupted write.
    @Test(arguments: [4, 5, 7] as [UInt64], [0, EntryHeader.size])
    func entriesAfterADamagedCommittedEntryAreKept(committed: UInt64, damagedByte: Int) throws {
        fixture.complete(store.append(entries(after: store.last, terms: [1, 1, 1], size: 100)), of: store)
        store.recordCommit(index: committed, term: 1)
        fixture.complete(store.saveCommit(), of: store)
        let start = Int(try #require(store.location(of: 5)).headerOffset)
        fixture.disk.flip(path, byte: start + damagedByte, mask: 1)
        for _ in 0..<2 {
            let opened = try reopen()
            #expect(opened.lastIndex == (committed < 5 ? 4 : 7))
            #expect(opened.damagedRanges.map { $0.first...$0.last } == (committed < 5 ? [] : [5...5]))
        }
    }

    /// The block may become readable again, and hold the only copy.
    @Test func anUnreadableBlockOfACommittedEntryIsNotOverwritten() throws {
        let large = Fixture(segmentBytes: 1 << 20)
        let store = try large.created()
        large.complete(store.append(entries(after: store.last, terms: [1, 1], size: 9000)), of: store)
        store.recordCommit(index: 2, term: 1)
        large.complete(store.saveCommit(), of: store)
        large.disk.killProcess()
        let block = Int(try #require(store.location(of: 1)).headerOffset) / 4096 + 1
        large.disk.loseBlock(block, of: large.path(FileNames.segment(1)))
        #expect(try large.open().store.lastIndex == 2 && large.disk.hasUnreadable)
    }

    @Test func aMissingTailCanBeRepairedAfterASecondStart() throws {
        let copy = try #require(try fixture.open().recovered.contents().last).entry
        fixture.disk.damage(path) { $0.removeSubrange(offset...) }
        _ = try reopen()
        let opened = try reopen()
        let site = try #require(opened.damagedRanges.first.flatMap(opened.repairSite))
        #expect(opened.repair(site, found: .empty, with: [copy]) != nil)
    }
}
