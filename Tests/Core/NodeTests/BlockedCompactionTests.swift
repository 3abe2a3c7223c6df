import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// Compaction unblocks writes, even if its result is much larger than the reserve of three segments.
struct BlockedCompactionTests {
    private static let reserve = 3 * FreeingSpaceTests.segmentBytes

    /// Compacted topics with the default `segment.ms`, and the last value of each of their keys.
    private final class Tables {
        let scene: FreeingSpaceTests.Scene
        let writers: [Writer]
        private let reserve: UInt64
        private var latest: [[Int: String]]
        private var count = 0

        init(
            count: Int = 1, nodes: Int = 1, configs: [ConfigEntry] = [],
            _ change: (inout NodeSettings) -> Void = { _ in }
        ) throws {
            var reserve = BlockedCompactionTests.reserve
            let scene = try FreeingSpaceTests.Scene(nodes: nodes) {
                ($0.minimumFreeBytes, $0.rewriteStepBytes) = (reserve, 16 << 10)
                change(&$0)
                reserve = $0.minimumFreeBytes
            }
            self.reserve = reserve
            self.scene = scene
            let configs = [ConfigEntry(name: "cleanup.policy", value: "compact")] + configs
            writers = try (0..<count).map { try Writer(scene.cluster, topic: ByteString("t\($0)"), configs: configs) }
            latest = Array(repeating: [:], count: count)
        }

        /// Writes a record for each key. Four records fill a segment.
        func write(keys: some Collection<Int>) throws {
            for key in keys {
                count += 1
                let (table, value) = (key % writers.count, "\(count)" + String(repeating: "x", count: 14_000))
                try writers[table].produce(batch: .batch(keyed: [("\(key)", value)]))
                scene.cluster.run(milliseconds: 10)
                latest[table][key] = value
            }
        }

        /// Writes one batch with a tombstone for each key. `padding` makes the keys longer, and so unknown.
        func delete(keys: Range<Int>, padding: Int = 0) throws {
            let suffix = String(repeating: "x", count: padding)
            try writers[0].produce(batch: .batch(keyed: keys.map { ("\($0)" + suffix, nil) }))
            scene.cluster.run(milliseconds: 10)
            for key in keys { latest[0][key] = nil }
        }

        func blockWrites() throws {
            for member in scene.cluster.members { member.disk.capacity = member.disk.usedBytes + reserve - 1 }
            try #require(scene.cluster.run(until: { self.areWritesBlocked == true }))
        }

        var areWritesBlocked: Bool? { scene.cluster.leader?.node?.replica.diskSpace.areWritesBlocked }

        /// Waits until `segments` are free above the reserve, and checks that every key has kept its last value.
        func expectFree(segments: UInt64) throws {
            let (cluster, free) = (scene.cluster, reserve + segments * FreeingSpaceTests.segmentBytes)
            let isFree = { cluster.members.allSatisfy { $0.disk.usedBytes + free <= $0.disk.capacity } }
            #expect(cluster.run(until: { isFree() && self.areWritesBlocked == false }, limit: 120_000))
            #expect(cluster.members.allSatisfy { $0.fault == nil && $0.disk.noSpaceErrorCount == 0 })
            for (writer, values) in zip(writers, latest) {
                let isIntact = try Set(writer.readAll(at: cluster.member(1), cluster)).isSuperset(of: values.values)
                #expect(isIntact)
            }
        }
    }

    /// Nothing can be freed before all records that stay have been written again.
    @Test(arguments: [1, 4]) func obsoleteRecordsAtTheEndOfTheLogAreFreed(topics: Int) throws {
        let tables = try Tables(count: topics)
        try tables.write(keys: 0..<80)
        try tables.write(keys: (0..<48).map { $0 % 4 })
        try tables.blockWrites()
        try tables.expectFree(segments: 1)
    }

    /// Records that never change lie before the table, and between its records.
    @Test(.slow) func otherRecordsMoveBetweenTheSteps() throws {
        let tables = try Tables(nodes: 3)
        let values = tables.scene.values(segments: 1)
        for round in 0..<6 {
            try tables.scene.kept.produce(values)
            try tables.write(keys: (0..<20).map { (round * 20 + $0) * 7 % 80 })
        }
        try tables.blockWrites()
        try tables.expectFree(segments: 1)
        let cluster = tables.scene.cluster
        let isIntact = try tables.scene.kept.readAll(at: cluster.member(2), cluster) == (0..<6).flatMap { _ in values }
        #expect(isIntact)
    }

    @Test(.slow) func aCompactionGoesOnWhenWritesAreUnblocked() throws {
        let tables = try Tables()
        try tables.write(keys: Array(0..<120) + stride(from: 0, to: 120, by: 2))
        try tables.blockWrites()
        try tables.expectFree(segments: 3)
        let leader = try tables.scene.leader
        #expect(
            tables.scene.cluster.run(until: { leader.broker.partition(tables.writers[0].key)?.cleaning.through == 180 })
        )
    }

    /// A segment holds four records, and a step of this size three.
    @Test(.slow) func theStepsFillTheirSegments() throws {
        let tables = try Tables { ($0.minimumFreeBytes, $0.rewriteStepBytes) = (2 * Self.reserve, 40_000) }
        try tables.write(keys: Array(0..<160) + Array(repeating: 0, count: 48))
        try tables.blockWrites()
        let leader = try tables.scene.leader
        let begun = { leader.broker.partition(tables.writers[0].key)?.cleaning.begun ?? 0 }
        try #require(tables.scene.cluster.run(until: { begun() > 120 }, limit: 60_000))
        #expect(leader.log.sealedSegments(through: .max).allSatisfy { $0.bytes > 4 * 14_000 })
    }

    /// The room is too small for an oversized segment, but not for the few records that stay.
    @Test func aRunningCompactionIsMeasuredWhenWritesAreBlocked() throws {
        let tables = try Tables(configs: [.init(name: "segment.ms", value: "3000")]) {
            $0.rewriteBytesPerSecond = 64 << 10
        }
        let (cluster, leader, table) = (tables.scene.cluster, try tables.scene.leader, tables.writers[0])
        let value = String(repeating: "x", count: 14_000)
        try tables.write(keys: 0..<2)
        // Without ticks, no file is prepared for the next segment.
        for _ in 0..<60 {
            try table.produce(batch: .batch(keyed: [("key", value)]))
            cluster.settle()
        }
        cluster.run(milliseconds: 100)
        try tables.write(keys: [2])
        let hasBegun = { leader.broker.partition(table.key)?.cleaning.begun ?? 0 > 0 }
        try #require(cluster.run(until: hasBegun, limit: 60_000))
        try tables.blockWrites()
        try #require(leader.broker.partition(table.key)?.cleaning.through == 0)
        try #require(leader.log.sealedSegments(through: .max).contains { $0.bytes > 2 * Self.reserve })
        try tables.expectFree(segments: 5)
    }

    @Test(.slow) func aNewLeaderFinishesTheWork() throws {
        let tables = try Tables(nodes: 3)
        try tables.write(keys: Array(0..<80) + Array(repeating: 0, count: 48))
        try tables.blockWrites()
        let (cluster, old) = (tables.scene.cluster, try #require(tables.scene.cluster.leader))
        let begun = { old.node?.replica.broker.partition(tables.writers[0].key)?.cleaning.begun ?? 0 }
        try #require(cluster.run(until: { begun() > 40 }, limit: 60_000))
        cluster.crash(old, losesPower: false)
        try cluster.start(old)
        try tables.expectFree(segments: 1)
    }

    /// The first key map is full before it reaches a key that was overwritten.
    @Test(.slow) func aSmallKeyMapDoesNotHideTheGain() throws {
        let tables = try Tables { $0.cleaningKeyBytes = 5_000 }
        try tables.write(keys: Array(0..<80) + Array(repeating: 79, count: 48))
        try tables.blockWrites()
        try tables.expectFree(segments: 1)
    }

    @Test func aFewTombstonesFreeACleanTable() throws {
        let tables = try Tables(configs: [.init(name: "segment.ms", value: "3000")]) {
            $0.rewriteBytesPerSecond = 64 << 10
        }
        let (leader, table) = (try tables.scene.leader, tables.writers[0])
        try tables.write(keys: 0..<80)
        let isClean = { leader.broker.partition(table.key)?.cleaning.through == 80 }
        try #require(tables.scene.cluster.run(until: isClean, limit: 120_000))
        try table.propose(
            .topics(
                .configure(
                    topic: table.key.topic, changes: [.init(name: "segment.ms", value: nil)], replacesAll: false)))
        tables.scene.cluster.run(milliseconds: 3_000)
        try tables.delete(keys: 0..<40)
        try tables.blockWrites()
        try tables.expectFree(segments: 5)
    }

    @Test(.slow) func tombstonesExpireWhileWritesAreBlocked() throws {
        let tables = try Tables(configs: [.init(name: "delete.retention.ms", value: "5000")])
        for key in 0..<48 { try tables.delete(keys: key..<key + 1, padding: 14_000) }
        tables.scene.cluster.member(1).disk.reportedFreeBytes = Self.reserve - 1
        let (leader, key) = (try tables.scene.leader, tables.writers[0].key)
        #expect(
            tables.scene.cluster.run(until: { leader.broker.partition(key)?.byteCount ?? 0 < 20_000 }, limit: 60_000))
    }

    @Test(.slow) func aTableWithoutObsoleteRecordsIsNotWrittenAgain() throws {
        let tables = try Tables()
        try tables.write(keys: 0..<80)
        try tables.blockWrites()
        tables.scene.cluster.run(milliseconds: 10_000)
        #expect(try tables.scene.leader.brokerMetrics.rewrittenBytes == 0)
    }

    @Test(.slow) func stepsEndWhenTheTopicIsNoLongerCompacted() throws {
        let tables = try Tables()
        try tables.write(keys: Array(0..<80) + Array(repeating: 0, count: 48))
        try tables.blockWrites()
        let (cluster, leader, table) = (tables.scene.cluster, try tables.scene.leader, tables.writers[0])
        try #require(cluster.run(until: { leader.brokerMetrics.rewrittenBytes > 0 }))
        try table.propose(.topics(.configure(topic: table.key.topic, changes: [], replacesAll: true)))
        cluster.run(milliseconds: 10_000)
        #expect(leader.brokerMetrics.rewrittenBytes < 2 * Self.reserve)
    }
}
