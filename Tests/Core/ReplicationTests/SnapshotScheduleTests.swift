import Testing

@testable import HoldfastReplication

@Suite struct SnapshotScheduleTests {
    /// Number of snapshots of `size` bytes while the log grows by 8 GiB.
    private func count(size: UInt64, payloadBytes: Int, entriesAtOnce: Int) -> Int {
        var schedule = SnapshotSchedule(ReplicationSettings(), newest: nil)
        var (applied, count) = (UInt64(0), 0)
        for _ in 0..<(8 << 30) / ((payloadBytes + 96) * entriesAtOnce) {
            applied += UInt64(entriesAtOnce)
            schedule.onApplied(payloadBytes: payloadBytes * entriesAtOnce)
            guard schedule.isDue(applied: applied, tick: 0) else { continue }
            schedule.begin(at: applied, tick: 0)
            schedule.end()
            schedule.newestBytes = size
            count += 1
        }
        return count
    }

    @Test func smallSnapshotsKeepTheirInterval() {
        #expect(count(size: 1 << 20, payloadBytes: 1 << 20, entriesAtOnce: 1) == 31)
        #expect(count(size: 1 << 20, payloadBytes: 32, entriesAtOnce: 100_000) == 335)
    }

    @Test func largeSnapshotsTakeAnEighthOfTheLogsBytes() {
        #expect(count(size: 256 << 20, payloadBytes: 1 << 20, entriesAtOnce: 1) == 4)
        #expect(count(size: 256 << 20, payloadBytes: 32, entriesAtOnce: 100_000) == 4)
    }
}
