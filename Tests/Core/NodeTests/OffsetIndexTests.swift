import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker
@testable import HoldfastNode
@testable import HoldfastTestRigs

/// Tests of the offset index, which finds a partition's offset in the log.
///
/// A *row* of the index locates some batches: "offsets 40 to 42 are in log entry 57". When a segment is full
/// (*sealed*), its rows move from memory to an index file, `*.rows`. Memory keeps only a *checkpoint*: "the rows from
/// offset 40 on are in the files for entries 57 to 73". Every record must be found even if those files are damaged or
/// lost.
@Suite struct OffsetIndexTests {
    /// Small segments and caches: about 16 records fill a segment, and most reads need an index file.
    private func settings() -> NodeSettings {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.snapshotIntervalEntries = 60
        settings.cacheBytes = 4 * 1024
        settings.maximumFollowerLagEntries = 30
        settings.offsetIndexCacheBytes = 2 * 1024
        return settings
    }

    /// A record's value of about 900 bytes.
    private func value(_ number: Int) -> String { "value \(number) " + String(repeating: "v", count: 900) }

    private func offsetIndexFiles(_ member: SimulatedCluster.Member) throws -> [String] {
        try member.disk.list("group-0").map(\.name).filter { $0.hasSuffix(".rows") }
    }

    /// Checks that memory holds only the rows of the last two segments, and one checkpoint for each index file.
    /// `received` is the number of further checkpoints that came with a leader's snapshot.
    private func checkMemory(_ member: SimulatedCluster.Member, received: Int = 0, _ context: String) throws {
        let replica = try #require(member.node?.replica)
        let size = replica.broker.indexSize
        let files = try member.disk.list("group-0").map(\.name).filter { $0.hasSuffix(".log") }
        let firstUnsealed = files.suffix(2).first.flatMap { UInt64($0.dropLast(4)) } ?? 0
        #expect(size.rows <= Int(replica.log.lastIndex - firstUnsealed + 1), "\(context): \(size)")
        #expect(try size.checkpoints <= offsetIndexFiles(member).count + received, "\(context): \(size)")
    }

    /// A partition in over 40 segments may keep only 8 checkpoints, so neighbouring ones are merged. With `isSparse`,
    /// another topic fills whole segments in between, and has up to 8 checkpoints of its own.
    @Test(.slow, arguments: [false, true]) func mergedCheckpointsStayFewAndFindEveryRecord(isSparse: Bool) throws {
        var settings = settings()
        (settings.maximumIndexCheckpoints, settings.rewriteLivePercent) = (8, 0)
        let cluster = try SimulatedCluster(count: 1, seed: 5, settings: settings)
        let (writer, member) = (try Writer(cluster), cluster.member(1))
        let other = try Writer(cluster, topic: "other")
        let replica = try #require(member.node?.replica)
        for number in 0..<600 {
            try writer.produce([value(number)])
            if isSparse, number % 40 == 0 { try other.produce((0..<number / 8).map(value)) }
        }
        try #require(try offsetIndexFiles(member).count > 40)
        #expect(replica.broker.indexSize.checkpoints <= (isSparse ? 16 : 8))
        #expect(try writer.readAll(at: member, cluster) == (0..<600).map(value))
        if !isSparse { #expect(try replica.brokerMetrics.indexLookUps <= 4 * offsetIndexFiles(member).count) }
        let segments = replica.log.sealedSegments(through: replica.appliedIndex).map(\.last)
        var bytes = LiveBytes(lastIndexes: segments)
        for topic in replica.broker.topicNumbers {
            _ = replica.broker.addLiveBytes(ofTopic: topic, 0..<1, to: &bytes)
        }
        let live = bytes.bySegment
        if !isSparse { #expect(live.allSatisfy { $0 > 6_000 }, "a full segment must not look empty: \(live)") }
    }

    @Test func aSealedSegmentIsIndexedWithoutReadingIt() throws {
        var settings = settings()
        settings.cacheBytes = 1 << 20
        settings.scrubInterval = .seconds(3_600)
        settings.snapshotIntervalEntries = 10_000
        let cluster = try SimulatedCluster(count: 1, seed: 5, settings: settings)
        let (writer, member) = (try Writer(cluster), cluster.member(1))
        let before = member.disk.readByteCount
        try writer.produce((0..<80).map(value))
        try #require(try offsetIndexFiles(member).count >= 3)
        #expect(member.disk.readByteCount - before < settings.log.segmentBytes / 2)
        #expect(try writer.readAll(at: member, cluster) == (0..<80).map(value))
    }

    @Test(.slow) func recordsAreFoundAfterRestartsAndDamageToIndexFiles() throws {
        let cluster = try SimulatedCluster(count: 1, seed: 5, settings: settings())
        let writer = try Writer(cluster)
        let member = cluster.member(1)
        try writer.produce((0..<400).map(value))
        let expected = (0..<400).map(value)
        #expect(try offsetIndexFiles(member).count > 20)
        try checkMemory(member, "written")
        #expect(try writer.readAll(at: member, cluster) == expected)
        let digest = member.node?.replica.broker.digest()
        for losesPower in [false, true] {
            try cluster.restart(member, losesPower: losesPower)
            try #require(cluster.run(until: { cluster.leader != nil }))
            cluster.run(milliseconds: 200)
            try checkMemory(member, "restarted")
            #expect(try writer.readAll(at: member, cluster) == expected)
        }
        #expect(member.node?.replica.broker.digest() == digest)
        // Damage nine files: flip a bit at the start or the end, cut one in half, empty it, or give it the contents of
        // another segment's file. Delete a tenth, which does not count as damage.
        cluster.crash(member, losesPower: false)
        let names = try offsetIndexFiles(member)
        let other = try #require(member.disk.contents("group-0/" + names[9]))
        for (number, name) in names.prefix(9).enumerated() {
            member.disk.damage("group-0/" + name) { bytes in
                switch number % 5 {
                case 0: bytes[5] ^= 1
                case 1: bytes[bytes.count - 1] ^= 0x80
                case 2: bytes.removeLast(bytes.count / 2)
                case 3: bytes = []
                default: bytes = other
                }
            }
        }
        try member.disk.remove("group-0/" + names[10])
        try cluster.start(member)
        var damaged: [UInt64] = []
        member.node?.replica.callbacks.onEvent = { if case .indexDamaged(let first) = $0 { damaged.append(first) } }
        try #require(cluster.run(until: { cluster.leader != nil }))
        #expect(try writer.readAll(at: member, cluster) == expected)
        #expect(damaged.count == 9)
        #expect(try offsetIndexFiles(member).count == names.count, "the files are rebuilt")
        // A second reading uses the rebuilt files, and finds no more damage.
        let lookUps = member.node?.replica.brokerMetrics.indexLookUps
        #expect(try writer.readAll(at: member, cluster) == expected)
        #expect(damaged.count == 9 && member.node?.replica.brokerMetrics.indexLookUps ?? 0 > lookUps ?? 0)
    }

    /// An index file is damaged, and the disk is too full to rebuild it. Reads then scan the segment itself.
    @Test(.slow) func recordsAreFoundWhileNoIndexCanBeWritten() throws {
        let cluster = try SimulatedCluster(count: 1, seed: 6, settings: settings())
        let writer = try Writer(cluster)
        let member = cluster.member(1)
        try writer.produce((0..<60).map(value))
        let name = try #require(try offsetIndexFiles(member).first)
        cluster.crash(member, losesPower: false)
        member.disk.damage("group-0/" + name) { $0[4] ^= 1 }
        try cluster.start(member)
        try #require(cluster.run(until: { cluster.leader != nil }))
        cluster.run(milliseconds: 100)
        // Every write fails now, so the rows are read from the segment.
        member.disk.capacity = 0
        #expect(try writer.readAll(at: member, cluster) == (0..<60).map(value))
        member.disk.capacity = 1 << 30
        cluster.run(milliseconds: 11_000)
        #expect(try writer.readAll(at: member, cluster) == (0..<60).map(value))
        #expect(member.fault == nil)
    }

    /// A follower misses so many entries that it needs the leader's snapshot. That has the leader's checkpoints, but
    /// the follower's own segments start at other entries. It must still find every record, and have the same state
    /// digest.
    @Test(.slow) func aFollowerWithASnapshotFindsEverything() throws {
        for seed in UInt64(1)...6 {
            let cluster = try SimulatedCluster(count: 3, seed: seed, settings: settings())
            let writer = try Writer(cluster)
            try writer.produce((0..<40).map(value))
            let leader = try #require(cluster.leader)
            let follower = try #require(cluster.members.first { $0.id != leader.id })
            cluster.crash(follower, losesPower: false)
            try writer.produce((40..<90).map(value))
            try writer.recreateTopic()
            try writer.produce((100..<(190 + Int(seed) * 7)).map(value))
            let expected = (100..<(190 + Int(seed) * 7)).map(value)
            #expect(leader.node?.replica.log.firstIndex ?? 0 > 40, "the log's beginning is gone")
            try cluster.start(follower)
            let isEqual = {
                follower.node?.replica.appliedIndex == leader.node?.replica.appliedIndex
                    && follower.node?.replica.log.flushedIndex == leader.node?.replica.log.flushedIndex
            }
            try #require(cluster.run(until: isEqual))
            for round in 0..<2 {
                for member in cluster.members {
                    #expect(try writer.readAll(at: member, cluster) == expected, "seed \(seed), node \(member.id)")
                    #expect(member.node?.replica.broker.digest() == leader.node?.replica.broker.digest())
                }
                if round == 0 { cluster.run(milliseconds: 500) }
            }
            try checkMemory(follower, received: offsetIndexFiles(leader).count, "seed \(seed)")
        }
    }

    /// An isolated leader has offsets 0 to 4 committed, and offset 5 only on its own disk. The index must end before 5.
    @Test func theIndexLeavesOutUncommittedEntries() throws {
        let cluster = try SimulatedCluster(count: 3, seed: 8, settings: settings())
        let writer = try Writer(cluster)
        try writer.produce((0..<5).map(value))
        let leader = try #require(cluster.leader)
        let replica = try #require(leader.node?.replica)
        for other in cluster.members where other.id != leader.id {
            cluster.network.setLink(leader.id, other.id, up: false)
        }
        try writer.produce("uncommitted", at: leader)
        cluster.settle()
        #expect(replica.log.flushedIndex == replica.log.lastIndex && replica.log.lastIndex > replica.appliedIndex)
        let place = SealedIndexLocation(index: 1, lastIndex: replica.appliedIndex, offset: 0)
        var found: OffsetIndex?
        replica.reader.loadOffsetIndex(PartitionKey(topic: 0, partition: 0), at: place) { found = $0 }
        cluster.settle()
        #expect(found?.endOffset == 5)
    }

    /// A read of offset 3 waits for an index file. Meanwhile, its segment is deleted, and the segment's file is reused.
    /// The read must get no rows, and offset 3 is then out of range.
    @Test func aDeletedSegmentHasNoRows() throws {
        let cluster = try SimulatedCluster(count: 1, seed: 7, settings: settings())
        let writer = try Writer(cluster)
        let member = cluster.member(1)
        try writer.produce((0..<120).map(value))
        cluster.run(milliseconds: 100)
        let replica = try #require(member.node?.replica)
        let key = PartitionKey(topic: 0, partition: 0)
        var ranges: [StoredRange] = []
        guard case .missing(let place) = replica.reader.locate(key, from: 3, maximumBytes: 1, into: &ranges) else {
            Issue.record("the rows are in memory")
            return
        }
        // Start to read the index file, and keep that read pending while the segment is deleted.
        var results: [OffsetIndex?] = []
        replica.reader.loadOffsetIndex(key, at: place) { results.append($0) }
        #expect(member.queue.pendingReads == 1)
        let first = replica.log.firstIndex
        _ = replica.leader?.propose(.records(.delete(key, before: 110)), waiter: writer, ticket: 0)
        for number in 0..<70 {
            try writer.produce(value(number))
            while member.queue.runNextBatch() || member.queue.runNextJob() { member.node?.endTurn() }
            member.node?.tick()
        }
        #expect(results.isEmpty && replica.log.firstIndex > max(first, place.index))
        cluster.settle()
        #expect(results.count == 1 && results[0] == nil)
        guard case .outOfRange = replica.reader.locate(key, from: 3, maximumBytes: 1, into: &ranges) else {
            Issue.record("the offset is still there")
            return
        }
        #expect(member.fault == nil)
    }
}
