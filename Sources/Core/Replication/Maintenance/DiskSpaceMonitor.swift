import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Refuses records before a disk is full, because a full disk would stop the node. Other commands are still accepted:
/// they are small, and may free space. Acknowledged records are never deleted to free space.
///
/// There are two limits on free space. Below `watermark`, the disk is *low* and records are refused. The space from
/// there down to `criticalThresholdBytes` is the *reserve*, for work that leads to free space. Such work includes
/// *rewrites*: compactions, and *moves*, which copy the live records of old segments to the end of the log so that
/// these segments can be deleted. A *spare file* is a preallocated file for the next segment.
package final class DiskSpaceMonitor {
    private static let transferBackoff = Duration.seconds(2)

    /// Called after each reading that finds this node's disk low.
    var onLow: () -> Void = {}
    /// Number of bytes that the current move or compaction may still write. They are taken from the reserve.
    package var promisedBytes = 0
    /// Value of `roomForRewrites` that a pending move or compaction needs; 0 if none waits.
    package var wantedRoom: Int64 = 0
    /// See `SpaceReport.bytesForBucket`.
    package internal(set) var bytesForBucket: UInt64 = 0
    /// Value of `bytesForBucket` at the last reading.
    private var earlierBytesForBucket: UInt64 = 0
    /// Number of the current *round*. A round ends when an eighth of `headroom` is written. Each search for space to
    /// reclaim runs at least once a round, because a fast producer can fill the disk within any fixed interval.
    package private(set) var round = 0
    /// Value of `LogAppender.writtenBytes` when the round began.
    private var writtenAtRound = 0
    private var capacity: DiskCapacity
    /// Earliest tick for the next leadership transfer.
    private var nextTransferTick = 0
    /// Value of `LogAppender.writtenBytes` when the last reading began.
    private var writtenAtReading = 0
    /// Part of `LogAppender.writtenBytes` and `LogStore.preparedBytes` that the last reading includes.
    private var measuredBytes: UInt64 = 0
    /// Free space above `criticalThresholdBytes` at the last tick, in bytes; 0 unless writes were blocked then.
    private var reserveBytes = 0
    /// Size of the entries of the last and of the current interval between two reports. The known free space of the
    /// members may not include them yet.
    private var appendedBytes = (last: 0, current: 0)

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let transfer: LeadershipTransfer

    init(context: ReplicaContext, storage: Storage, consensus: Consensus, transfer: LeadershipTransfer) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.transfer = transfer
        capacity = DiskCapacity(of: context.node, minimumFreeBytes: context.settings.minimumFreeBytes)
    }

    /// The last reading of this node's free space; nil before the first one.
    package var lastReading: SpaceReport? { capacity.own }
    /// Whether this leader refuses records, because its own disk is low or too few voters have capacity.
    package var areWritesBlocked: Bool { capacity.areWritesBlocked }
    package func isLow(_ member: NodeID) -> Bool { capacity.isLow(member) }
    package var usableSpace: (used: UInt64, free: UInt64)? { capacity.usableSpace(consensus.raft) }

    /// Number of bytes that can be written until writes are blocked. It is `Int64.max` before the first reading, and
    /// without `reclaimsSpaceEarly`.
    package var headroom: Int64 {
        context.settings.reclaimsSpaceEarly ? Int64(clamping: usableSpace?.free ?? .max) : .max
    }

    /// Free space below which this node's disk is low, in bytes. Free space falls by a whole segment at a time. So a
    /// disk that has just become low may have one segment less, and that must still be above the critical threshold.
    package var watermark: UInt64 {
        let settings = context.settings
        guard settings.watermarkFollowsSnapshots else { return settings.minimumFreeBytes }
        return max(settings.minimumFreeBytes, 2 * (settings.log.segmentBytes + snapshotBytes))
    }

    /// Number of bytes that the disks lack for a snapshot, or for a pending move or compaction; 0 unless writes are
    /// blocked. This is the inverse of `roomForRewrites`.
    package var missingBytes: UInt64 {
        guard areWritesBlocked, let free = capacity.freeBytes(consensus.raft) else { return 0 }
        let segment = context.settings.log.segmentBytes
        let header = LogStore.segmentHeaderBytes
        let room = UInt64(wantedRoom)
        let files = room + room / (segment - header) * header
        let needed = snapshotBytes + (files - min(files, spareBytes) + 2) / 3 * 4
        return needed - min(needed, free)
    }

    /// Whether work that leads to free space may write `bytes` now. While writes are blocked, such work uses the
    /// *reserve*: the space between `watermark` and the critical threshold.
    package func hasSpaceToDrain(bytes: Int) -> Bool {
        !areWritesBlocked || bytes < reserveBytes - appendedBytes.last - appendedBytes.current - promisedBytes
    }

    /// Free space that only commands, snapshots and rewrites may use, in bytes. A high watermark enlarges only the
    /// reserve. A large snapshot raises the critical threshold, because a rewrite needs a spare file besides it.
    private var criticalThresholdBytes: UInt64 {
        let watermark = watermark
        let segment = context.settings.log.segmentBytes
        let usual = min(watermark / 16 * 9, max(2 * segment, 64 << 20))
        return max(usual, min(watermark / 4 * 3, segment + snapshotBytes))
    }

    private func measureReserve() {
        // A log with a size limit has no reserve.
        let hasReserve = areWritesBlocked && context.settings.maximumLogBytes == 0
        let free = hasReserve ? capacity.freeBytes(consensus.raft) ?? 0 : 0
        reserveBytes = Int(clamping: free - min(free, criticalThresholdBytes))
    }

    private var snapshotBytes: UInt64 { storage.log.newestSnapshot?.fileSize ?? 0 }

    /// Whether the disk may have no space for the snapshot that each deletion needs.
    var lacksSpaceForSnapshot: Bool {
        guard let own = capacity.own, own.isLow, storage.log.sealedEnd(of: storage.log.firstIndex) != nil else {
            return false
        }
        return own.space.free < snapshotBytes + context.settings.log.segmentBytes / 8
    }

    /// Size of the spare file; 0 if there is none, or if a snapshot may need its space.
    private var spareBytes: UInt64 {
        storage.log.hasSpareFile && !lacksSpaceForSnapshot ? context.settings.log.segmentBytes : 0
    }

    /// Number of bytes that moves and compactions may write now. They may use a spare file and the reserve, but leave
    /// space for a snapshot, and a quarter of the rest for commands.
    package var roomForRewrites: Int64 {
        guard let free = capacity.freeBytes(consensus.raft) else { return .max }
        let segment = context.settings.log.segmentBytes
        let files = (free - min(free, snapshotBytes)) / 4 * 3 + spareBytes
        return Int64(clamping: files - files / segment * LogStore.segmentHeaderBytes)
    }

    /// Upper bound for the space that entries and spare files have taken since the last reading, in bytes. A burst can
    /// cross the watermark between two readings.
    private func unmeasuredBytes(after appender: LogAppender) -> UInt64 {
        UInt64(appender.writtenBytes) + storage.log.preparedBytes.begun - measuredBytes
    }

    /// Whether a new spare file leaves space for the pending writes and for a snapshot. Without a snapshot, a low disk
    /// could delete nothing.
    func hasRoomForSpareFile(after appender: LogAppender) -> Bool {
        guard let own = capacity.own else { return true }
        let left = own.space.less(unmeasuredBytes(after: appender)).free
        guard own.isLow || left < capacity.minimumFreeBytes else { return true }
        return left >= context.settings.log.segmentBytes + snapshotBytes
    }

    /// Whether this follower's disk can take `entries`. If a majority can commit without this node, it also keeps space
    /// free for a snapshot from the leader. With that snapshot, it can delete the segments that the leader has deleted.
    func hasSpace(for entries: [LogEntry], after appender: LogAppender) -> Bool {
        guard let own = capacity.own else { return true }
        let unmeasured = unmeasuredBytes(after: appender)
        let left = own.space.less(unmeasured + UInt64(LogAppender.size(of: entries))).free
        guard own.isLow || left < capacity.minimumFreeBytes else { return true }
        let bytes = LogAppender.size(of: entries.filter { $0.index > storage.log.lastIndex })
        let growth = storage.log.growth(byAppending: UInt64(bytes))
        let voters = consensus.raft.membership.voters
        let writers = voters.count { consensus.members.peerIdentities.hellos[$0] != nil && !isLow(NodeID($0)) }
        let isDispensable = writers >= Quorum.size(voters: voters.count)
        let reserve = isDispensable ? snapshotBytes + context.settings.log.segmentBytes / 4 : 0
        if own.space.free >= growth + unmeasured + reserve { return true }
        // The spare file may be the only space that is left for that snapshot.
        return isDispensable ? bytes <= storage.log.bytesLeftInSegment : growth == 0
    }

    func lastReport(of peer: NodeID) -> SpaceReport? { capacity.lastReport(of: peer) }

    /// Reads the free space when that is due, and after each quarter of a segment. Otherwise a burst could use the
    /// whole reserve between two readings.
    func tick(after appender: LogAppender) {
        let writtenBytes = appender.writtenBytes
        let interval = context.settings.spaceInterval
        let isBurst = writtenBytes - writtenAtReading >= context.settings.log.segmentBytes / 4
        if interval > .zero, isBurst || context.isDue(every: interval, atOnce: true), capacity.beginReading() {
            writtenAtReading = writtenBytes
            readSpace(including: UInt64(writtenBytes - appender.unflushedBytes) + storage.log.preparedBytes.ended)
            if writtenBytes - writtenAtRound >= max(Int(headroom / 8), Int(context.settings.log.segmentBytes / 2)) {
                writtenAtRound = writtenBytes
                round += 1
            }
        }
        if context.isDue(every: context.settings.clockInterval, atOnce: true) {
            report(to: consensus.otherMembers)
            appendedBytes = (appendedBytes.current, 0)
        }
        if context.ticks >= nextTransferTick, let successor = capacity.successor(consensus.raft) {
            nextTransferTick = context.tick(in: Self.transferBackoff)
            context.report(.transferringForSpace(to: successor))
            transfer.begin(to: successor)
        }
        checkWrites()
        measureReserve()
    }

    func checkWrites() {
        if let event = capacity.checkWrites(consensus.raft) { context.report(event) }
        if !areWritesBlocked { wantedRoom = 0 }
    }

    /// Size of the log's files at the last reading, in bytes; 0 unless `maximumLogBytes` is set.
    package private(set) var logBytes: UInt64 = 0

    func report(to peers: [NodeID]) {
        let snapshotIndex = storage.log.newestSnapshot?.index ?? 0
        consensus.perform(capacity.reports(to: peers, firstIndex: storage.log.firstIndex, snapshotIndex: snapshotIndex))
    }

    func onReport(_ report: SpaceReport, from peer: NodeID) {
        if !consensus.members.isUnknownPeer(peer) { capacity.record(report, of: peer) }
    }

    private func readSpace(including bytes: UInt64) {
        let limit = context.settings.maximumLogBytes
        let reading = { @Sendable (disk: any Disk) throws(DiskError) -> (space: DiskSpace, logBytes: UInt64) in
            let space = try disk.space()
            guard limit > 0 else { return (space, 0) }
            let used = try disk.list(DataDirectory.groupDirectory).reduce(0) { $0 + $1.size }
            return (DiskSpace(free: min(space.free, limit - min(limit, used)), total: min(space.total, limit)), used)
        }
        storage.lookUp(reading) { [unowned self] result in
            storage.record(result.failure, of: .freeSpace)
            // Update this even if the reading has failed. Otherwise `unmeasuredBytes` would keep growing, and a
            // follower that has space would refuse entries.
            measuredBytes = bytes
            switch result {
            case .success(let found):
                logBytes = found.logBytes
                spaceRead(found.space)
            case .failure(let failure):
                if let event = capacity.onReadFailed(failure) { context.report(event) }
            }
        }
    }

    private func spaceRead(_ space: DiskSpace) {
        capacity.minimumFreeBytes = watermark
        // Deleting a segment takes time, so this reading may still include segments that were released since the last
        // one. Use the larger of the two values.
        capacity.bytesForBucket = max(bytesForBucket, earlierBytesForBucket)
        earlierBytesForBucket = bytesForBucket
        if let event = capacity.onRead(space) {
            context.report(event)
            report(to: consensus.otherMembers)
        }
        if capacity.isLow(context.node) { onLow() }
    }

    /// Enforces `maximumLogBytes` between two readings, because fast producers can fill several segments in that time.
    /// Each entry counts with twice its size: if it begins a new segment, up to its size stays unused in the previous
    /// segment.
    func onAppended(bytes: Int) {
        appendedBytes.current += bytes
        guard context.settings.maximumLogBytes > 0, let event = capacity.take(2 * UInt64(bytes)) else { return }
        context.report(event)
        checkWrites()
    }
}
