import HoldfastBytes
import HoldfastPorts
import HoldfastSimulatedIO
import Testing

@testable import HoldfastLogStore

/// An interrupted write is no loss, but damage to a write that has finished is one.
@Suite struct TornWriteTests {
    enum File: CaseIterable { case fresh, recycled }
    enum Boot: CaseIterable { case same, other }

    /// Log with one acknowledged entry in its last segment, and a further write that the hint does not name.
    private struct Scenario {
        let fixture: Fixture
        let store: LogStore
        let path: String
        /// Index of the last acknowledged entry.
        let acknowledged: UInt64
        /// Offset of the further write.
        let start: Int
        /// Contents of the segment before the further write.
        let before: [UInt8]

        /// The further write has an entry for each of `sizes`, and starts `lead` bytes before the end of a page.
        init(_ file: File, seed: UInt64 = 1, lead: Int = 200, sizes: [Int]) throws {
            fixture = Fixture(seed: seed, segmentBytes: 32768)
            store = try fixture.created()
            if file == .recycled {
                fixture.fill(store, sizes: Array(repeating: 900, count: 25))
                try fixture.snapshot(store, at: 25)
                store.discardSpares()
                fixture.complete(store.deletePrefix(before: 25), of: store)
                fixture.fill(store, sizes: [21000])
            }
            fixture.fill(store, sizes: [4096 - lead - EntryHeader.size])
            let segment = try #require(store.segments.last)
            path = fixture.path(segment.name)
            acknowledged = store.lastIndex
            start = Int(segment.end)
            before = try #require(fixture.disk.contents(path))
            try #require(start == 3 * 4096 - lead && before[start...].contains { $0 != 0 } == (file == .recycled))
            store.discardSpares()
            fixture.complete([.sync(store.stateFile)], of: store)
            for size in sizes { try store.append([store.entry(term: 1, size: size)])[0].run(on: fixture.disk) }
        }

        /// Opens a copy of the log, whose last segment has been changed.
        func open(_ boot: Boot, _ change: (inout [UInt8]) -> Void) throws -> (store: LogStore, copy: Fixture) {
            let copy = Fixture(segmentBytes: 32768, disk: fixture.disk.duplicate(seed: 1))
            if boot == .other { copy.disk.losePower() }
            copy.disk.damage(path, change)
            return (try copy.open().store, copy)
        }

        func revert(sector: Int, in bytes: inout [UInt8]) {
            bytes.replaceSubrange(sector * 512..<(sector + 1) * 512, with: before[sector * 512..<(sector + 1) * 512])
        }
    }

    /// A lead of 8, 48 or 88 bytes splits the header.
    @Test(arguments: File.allCases, [0, 8, 48, 88, 96, 600])
    func noCombinationOfUnwrittenSectorsIsALoss(file: File, lead: Int) throws {
        let scenario = try Scenario(file, lead: lead, sizes: [1100, 500])
        for pattern in 1..<32 {
            let (store, _) = try scenario.open(.other) { bytes in
                for number in 0..<5 where pattern >> number & 1 == 1 {
                    scenario.revert(sector: scenario.start / 512 + number, in: &bytes)
                }
            }
            #expect(store.lossCount == 0 && store.lastIndex >= scenario.acknowledged, "pattern \(pattern)")
        }
    }

    @Test(arguments: File.allCases) func aPowerFailureIsNoLossAndTheLogContinues(file: File) throws {
        var tornWrites = 0
        for seed in 1...8 as ClosedRange<UInt64> {
            let scenario = try Scenario(file, seed: seed, sizes: [700, 1500])
            let fixture = scenario.fixture
            tornWrites += fixture.disk.losePower().tornWrites
            let store = try fixture.open().store
            #expect(store.lastIndex >= scenario.acknowledged)
            fixture.fill(store, term: 2, sizes: [10])
            fixture.disk.losePower()
            let again = try fixture.open().store
            #expect(again.lossCount == 0 && again.last == store.last, "seed \(seed)")
        }
        #expect(tornWrites > 0)
    }

    @Test(arguments: File.allCases, Boot.allCases) func aWrongBitOrByteIsALoss(file: File, boot: Boot) throws {
        let scenario = try Scenario(file, lead: 48, sizes: [1100])
        for byte in Array(0..<EntryHeader.size) + [96, 700, 1195] {
            let mask: UInt8 = byte % 3 == 0 ? 0xb5 : 1 << UInt8(byte % 8)
            let (store, _) = try scenario.open(boot) { $0[scenario.start + byte] ^= mask }
            #expect(store.lossCount == 1 && store.lastIndex == scenario.acknowledged, "byte \(byte)")
        }
    }

    /// Garbage may be old contents of a recycled file, but not in the sector of a header that was written.
    @Test(arguments: File.allCases, [(20, 1100), (100, 50), (700, 1100)])
    func garbageIsALossOnlyAfterAReboot(file: File, damage: (offset: Int, size: Int)) throws {
        let scenario = try Scenario(file, sizes: [damage.size])
        for boot in Boot.allCases {
            let (store, _) = try scenario.open(boot) { bytes in
                for byte in 0..<8 { bytes[scenario.start + damage.offset + byte] ^= 0xff }
            }
            let isLoss = boot == .other && (file == .fresh || damage.offset < 200)
            #expect(store.lossCount == (isLoss ? 1 : 0) && store.lastIndex == scenario.acknowledged)
        }
    }

    @Test(arguments: Boot.allCases, [32768, 36864, 36000, 12288])
    func anEntryMayPassTheEndOnlyOfAGrowingFile(boot: Boot, size: Int) throws {
        let scenario = try Scenario(.fresh, sizes: [30000])
        let (store, _) = try scenario.open(boot) { $0.removeSubrange(size...) }
        #expect(store.lossCount == ([32768, 36864].contains(size) ? 0 : 1))
    }

    @Test(arguments: Boot.allCases, [false, true])
    func anUnwrittenSectorIsALossInAnEntryKnownToBeSynced(boot: Boot, isCommitted: Bool) throws {
        let scenario = try Scenario(.fresh, sizes: [1100])
        let store = scenario.store
        if isCommitted { store.recordCommit(index: store.lastIndex, term: 1) }
        try store.execute(isCommitted ? store.saveState() : store.writeHint())
        #expect(try scenario.open(boot) { scenario.revert(sector: 24, in: &$0) }.store.lossCount == 1)
    }

    @Test func theHintStillNamesTheEntriesThatATruncationHasKept() throws {
        let scenario = try Scenario(.fresh, sizes: [1100, 100])
        let store = scenario.store
        try store.execute(store.writeHint() + store.truncate(after: store.lastIndex - 1))
        #expect(try scenario.open(.same) { _ in }.store.lossCount == 0)
        let lost = try scenario.open(.same) { bytes in
            for sector in 23..<32 { scenario.revert(sector: sector, in: &bytes) }
        }
        #expect(lost.store.lossCount == 1)
    }

    @Test func aCutTailIsGoneAndTheHintIsExactAgain() throws {
        let scenario = try Scenario(.fresh, sizes: [1100, 100])
        let (_, copy) = try scenario.open(.other) { scenario.revert(sector: 24, in: &$0) }
        copy.disk.killProcess()
        let (store, recovered) = try copy.open()
        #expect(recovered.findings.isEmpty)
        // The last operation would write the hint.
        try store.execute(store.append([store.entry(term: 2, size: 50)]).dropLast())
        copy.disk.killProcess()
        copy.disk.damage(scenario.path) { for byte in 100..<108 { $0[scenario.start + byte] ^= 0xff } }
        let again = try copy.open().store
        #expect(again.lossCount == 0 && again.lastIndex == scenario.acknowledged)
    }

    @Test func longDataIsSearchedOnlyForAFlippedBit() {
        func isExplained(length: Int, mask: UInt8) -> Bool {
            var bytes = [UInt8](repeating: 7, count: length)
            let stored = CRC32C.checksum(ByteSlice(bytes))
            bytes[0] ^= mask
            let computed = CRC32C.checksum(ByteSlice(bytes))
            return ChecksumMismatch(stored: stored, computed: computed, length: length).isOneWrongByte
        }
        let limit = ChecksumMismatch.byteSearchLimit
        #expect(isExplained(length: limit, mask: 0x81) && !isExplained(length: limit + 1, mask: 0x81))
        #expect(isExplained(length: limit + 1, mask: 0x80) && !isExplained(length: 1, mask: 0))
    }
}
