import HoldfastBroker
import HoldfastLogStore

/// Scans a few partitions in each tick. Counts their live bytes in old segments, and finds partitions to compact.
struct RewriteScanner {
    /// Maximum number of batch groups (runs of a partition's batches in the offset index) that one tick scans.
    private static let batchGroupsPerTick = 10_000
    /// Fixed cost of scanning a partition, even an empty one, in batch groups.
    private static let batchGroupsPerPartition = 8

    /// Last entry and size of each sealed segment, oldest first.
    private let segments: [(last: UInt64, bytes: UInt64)]
    private(set) var liveBytes: LiveBytes
    private let segmentBytes: UInt64
    private let topics: [UInt32]
    private var topic = 0
    private var partition = 0
    /// Cluster time that decides which records may be compacted, in milliseconds since 1970. If nil, nothing is
    /// compacted.
    private let time: Int64?
    private var regular: [Broker.CleaningPlan] = []
    /// Partitions in which a compaction could free more if space were short.
    private var deferred: [EarlyCompaction.Candidate] = []
    /// Partitions whose moved batches are scattered over too many runs in the log (see `MovedRun`).
    private(set) var fragmented: [PartitionKey] = []

    init(_ replica: Replica) {
        segments = replica.log.sealedSegments(through: replica.appliedIndex)
        liveBytes = LiveBytes(lastIndexes: segments.map(\.last))
        segmentBytes = replica.settings.replication.log.segmentBytes
        topics = replica.broker.storedTopicNumbers
        time = replica.settings.appliesCleanupPolicies ? replica.clusterClock.agreedMilliseconds : nil
    }

    /// Scans the next partitions, as many as one tick allows. Returns true when the scan is complete.
    mutating func step(_ replica: Replica) -> Bool {
        var left = Self.batchGroupsPerTick
        while topic < topics.count, left > 0 {
            left -= Self.batchGroupsPerPartition
            if partition < replica.broker.storedPartitionCount(ofTopic: topics[topic]) ?? 0 {
                left -= scan(replica.broker, partition..<partition + 1)
                partition += 1
            } else {
                topic = topic + 1
                partition = 0
            }
        }
        return topic == topics.count
    }

    private mutating func scan(_ broker: Broker, _ partitions: Range<Int>) -> Int {
        let number = topics[topic]
        let pieces = broker.addLiveBytes(ofTopic: number, partitions, to: &liveBytes)
        if let time {
            let due = broker.cleanings(ofTopic: number, partitions, at: time)
            regular += due
            for plan in broker.cleanings(ofTopic: number, partitions, at: time, scope: .all) {
                let duePart = due.first { $0.key == plan.key }
                if duePart?.end == plan.end { continue }
                let bytes = plan.dirtyBytes - (duePart?.dirtyBytes ?? 0)
                let cleanBytes = (broker.partition(plan.key)?.byteCount ?? 0) - plan.dirtyBytes
                deferred.append(.init(key: plan.key, bytes: bytes, cleanBytes: max(cleanBytes, 0)))
            }
        }
        fragmented += broker.fragmented(ofTopic: number, partitions, segmentBytes: segmentBytes)
        return pieces
    }

    /// Compactions that are due after the complete scan, in order. Those that free urgent space come first.
    func cleanings(_ replica: Replica, _ survey: SpacePlanner.Survey) -> [Broker.CleaningPlan] {
        guard let time else { return [] }
        let rule = EarlyCompaction(segmentBytes: Int64(segmentBytes), areWritesBlocked: survey.areWritesBlocked)
        var choices = rule.choose(from: deferred, room: survey.roomToGrow)
        for (owner, topic, room) in replica.diskQuotas.nearlyUsedQuotas {
            let own = deferred.filter {
                topic ?? $0.key.topic == $0.key.topic && replica.broker.owner(ofRecordsIn: $0.key.topic) == owner
            }
            choices += rule.choose(from: own, room: Int64(room))
        }
        var planned: Set<PartitionKey> = []
        var early: [Broker.CleaningPlan] = []
        for (key, scopes) in choices where !planned.contains(key) {
            guard let plan = scopes.lazy.compactMap({ replica.broker.cleaning(of: key, at: time, scope: $0) }).first
            else { continue }
            planned.insert(key)
            early.append(plan)
        }
        return early + regular.filter { !planned.contains($0.key) }.sorted { $0.dirtyBytes > $1.dirtyBytes }
    }

    /// Result of the complete scan. Segments that were deleted meanwhile are left out.
    func survey(_ replica: Replica) -> SpacePlanner.Survey {
        let deleted = segments.prefix { $0.last < replica.log.firstIndex }.count
        let remaining = Array(segments[deleted...])
        return SpacePlanner.Survey(
            segments: remaining, liveBytes: Array(liveBytes.bySegment[deleted...]),
            bytesToEmpty: Array(liveBytes.toEmptyBySegment[deleted...]), firstIndex: replica.log.firstIndex,
            lastIndex: replica.log.lastIndex,
            holds: replica.snapshots.holds.ranges(in: remaining, withUnreachable: false, forMoves: true),
            denseHolds: replica.snapshots.holds.ranges(in: remaining, withUnreachable: false),
            room: replica.diskSpace.roomForRewrites, headroom: replica.diskSpace.headroom,
            areWritesBlocked: replica.diskSpace.areWritesBlocked, isQuotaUsedUp: replica.diskQuotas.isQuotaUsedUp)
    }
}
