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

/// Compacted topics with the default `segment.ms`, on a disk with room for 50 segments.
struct EarlyCompactionTests {
    private let scene: FreeingSpaceTests.Scene
    private let leader: Replica
    private let table: Writer

    init() throws {
        scene = try FreeingSpaceTests.Scene(nodes: 1) {
            $0.minimumFreeBytes = 3 * FreeingSpaceTests.segmentBytes
            $0.rewriteStepBytes = 16 << 10
        }
        scene.cluster.member(1).disk.capacity = 53 * FreeingSpaceTests.segmentBytes
        leader = try scene.leader
        table = try Writer(scene.cluster, topic: "table", configs: [.init(name: "cleanup.policy", value: "compact")])
    }

    private var partition: PartitionState { get throws { try #require(leader.broker.partition(table.key)) } }
    private var affectedGroups: [RecentLosses.Subject] {
        leader.broker.losses.recent.entries.filter { $0.kind == .compacted }.map(\.subject)
    }

    private func commit(_ offset: Int64, by group: ByteString) throws {
        try table.propose(.offsets(.commit(group: group, offsets: [CommittedOffset(key: table.key, offset: offset)])))
    }

    /// Overwrites one key. With `reader`, that group stays four records behind.
    private func overwrite(segments: Int, reader: ByteString? = nil) throws {
        for value in scene.values(segments: segments) {
            try table.produce(batch: .batch(keyed: [("key", value)]))
            scene.cluster.run(milliseconds: 50)
            if let reader { try commit(max(try partition.endOffset - 4, 0), by: reader) }
            try #require(!leader.diskSpace.areWritesBlocked)
        }
    }

    @Test func unreadRecordsStayWhileThereIsSpace() throws {
        try commit(0, by: "stopped")
        try overwrite(segments: 32)
        scene.cluster.run(milliseconds: 15_000)
        #expect(try partition.cleaning.begun == 0 && affectedGroups.isEmpty)
    }

    @Test(.slow) func recordsThatAllGroupsHaveReadGoFirst() throws {
        try overwrite(segments: 120, reader: "running")
        #expect(try partition.cleaning.through > 0 && affectedGroups.isEmpty)
    }

    @Test func aStoppedGroupCannotFillTheDisk() throws {
        try commit(0, by: "stopped")
        try overwrite(segments: 80, reader: "running")
        #expect(affectedGroups == [.group("stopped")])
    }

    /// The keys that stay take 60 % of the space, and each compaction writes them again.
    @Test(.slow, arguments: [false, true]) func aLargeTableDoesNotFillTheDisk(hasStoppedGroup: Bool) throws {
        if hasStoppedGroup { try commit(0, by: "stopped") }
        for (number, value) in scene.values(segments: 30).enumerated() {
            try table.produce(batch: .batch(keyed: [("\(number)", value)]))
            scene.cluster.run(milliseconds: 50)
        }
        for _ in 0..<40 {
            try overwrite(segments: 1)
            scene.cluster.run(milliseconds: 500)
        }
    }

    @Test(.slow) func aSmallTopicKeepsItsRecordsWhenAnotherFillsTheDisk() throws {
        for value in ["insert", "update", "delete"] { try table.produce(batch: .batch(keyed: [("key", value)])) }
        let values = scene.values(segments: 1)
        while !leader.diskSpace.areWritesBlocked { try scene.kept.produce(values) }
        scene.cluster.run(milliseconds: 15_000)
        #expect(try partition.cleaning.begun == 0)
    }

    @Test func theLargestPartitionsAreChosenFirstAndOnlyAsFarAsNeeded() {
        let candidates = [5, 300, 60].map {
            EarlyCompaction.Candidate(key: .init(topic: UInt32($0), partition: 0), bytes: $0)
        }
        func scopes(room: Int64, isBlocked: Bool = false) -> [[Broker.CleaningScope]] {
            let choices = EarlyCompaction(segmentBytes: 10, areWritesBlocked: isBlocked).choose(
                from: candidates, room: room)
            #expect(choices.map(\.key.topic) == Array([300, 60].prefix(choices.count)))
            return choices.map(\.scopes)
        }
        #expect(scopes(room: 365).isEmpty && scopes(room: 300) == [[.read]])
        #expect(scopes(room: 100) == [[.read, .olderHalf], [.read]])
        #expect(scopes(room: 100, isBlocked: true) == [[.all], [.all]])
    }
}
