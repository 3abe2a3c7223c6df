import HoldfastPorts
import HoldfastRaft

/// Free space on a node's disk, and whether that is too little.
package struct SpaceReport: Equatable, Sendable {
    package let space: DiskSpace
    /// Size in bytes of the obsolete segments that are kept only until the continuous backup has uploaded them to its
    /// bucket. The node deletes them before its disk is low.
    package var bytesForBucket: UInt64 = 0
    /// Whether the free space is below the node's own watermark (`DiskSpaceMonitor.watermark`).
    package let isLow: Bool
    /// First entry of the sender's log.
    var firstIndex: UInt64 = 0
    /// Last entry that the sender's newest snapshot covers; 0 if it has none.
    var snapshotIndex: UInt64 = 0

    /// Bytes that would be free without a bucket.
    fileprivate var freeWithoutBucket: UInt64 { space.free + min(bytesForBucket, .max - space.free) }
}

/// Free space on the members' disks. Decides whether this node, as a leader, accepts records.
struct DiskCapacity {
    private let node: NodeID
    var minimumFreeBytes: UInt64
    /// See `SpaceReport.bytesForBucket`.
    var bytesForBucket: UInt64 = 0
    private(set) var own: SpaceReport?
    /// Last space report of each other node. Reports need not expire: an unreachable node counts as full anyway.
    private var others: [NodeID: SpaceReport] = [:]
    private(set) var areWritesBlocked = false
    private var isReading = false
    /// Whether the last measured free space was low, before `estimatedUsedBytes` was subtracted.
    private var wasLastReadingLow = false
    private var hasFailed = false
    /// Estimated space in bytes that entries have used since the last reading began.
    private var estimatedUsedBytes: UInt64 = 0

    init(of node: NodeID, minimumFreeBytes: UInt64) {
        self.node = node
        self.minimumFreeBytes = minimumFreeBytes
    }

    func isLow(_ member: NodeID) -> Bool { (member == node ? own : others[member])?.isLow ?? false }

    func lastReport(of peer: NodeID) -> SpaceReport? { others[peer] }

    // MARK: Readings

    mutating func beginReading() -> Bool {
        if isReading { return false }
        isReading = true
        estimatedUsedBytes = 0
        return true
    }

    /// Records a reading of the free space. Returns an event if the disk has become low on space, or has recovered. To
    /// recover from a low reading, the disk needs 25 % more than `minimumFreeBytes`; otherwise a single file could
    /// block and unblock producers repeatedly. This margin does not apply if only an estimate was low.
    mutating func onRead(_ space: DiskSpace) -> ReplicaEvent? {
        isReading = false
        hasFailed = false
        wasLastReadingLow = space.free < minimumFreeBytes + (wasLastReadingLow ? minimumFreeBytes / 4 : 0)
        return update(space.less(estimatedUsedBytes))
    }

    /// Lowers the free space by `bytes` until the next reading.
    mutating func take(_ bytes: UInt64) -> ReplicaEvent? {
        estimatedUsedBytes += bytes
        return own.flatMap { update($0.space.less(bytes)) }
    }

    private mutating func update(_ space: DiskSpace) -> ReplicaEvent? {
        let wasLow = isLow(node)
        let isLow = wasLastReadingLow || space.free < minimumFreeBytes
        own = SpaceReport(space: space, bytesForBucket: bytesForBucket, isLow: isLow)
        return isLow == wasLow ? nil : isLow ? .diskLow(space) : .diskHasCapacity(space)
    }

    /// Handles a failed reading of the free space; the previous value stays. Returns an event only for the first of
    /// several consecutive failures.
    mutating func onReadFailed(_ failure: DiskError) -> ReplicaEvent? {
        isReading = false
        defer { hasFailed = true }
        return hasFailed ? nil : .jobFailed(failure)
    }

    mutating func record(_ report: SpaceReport, of peer: NodeID) { others[peer] = report }

    func reports(to peers: [NodeID], firstIndex: UInt64, snapshotIndex: UInt64) -> [ReplicaAction] {
        guard var report = own else { return [] }
        report.firstIndex = firstIndex
        report.snapshotIndex = snapshotIndex
        return peers.map { .send(.space(report), to: $0) }
    }

    /// Used bytes of this node's disk, and free bytes above the watermark; nil before the first reading. Segments that
    /// wait for their upload count as free, so that an outage of the bucket does not shrink the users' disk quotas.
    func usableSpace(_ raft: borrowing Raft) -> (used: UInt64, free: UInt64)? {
        guard let own, let free = freeBytes(raft, measure: { $0.freeWithoutBucket }) else { return nil }
        return (own.space.total - min(own.space.total, own.freeWithoutBucket), free - min(free, minimumFreeBytes))
    }

    /// Free bytes, including those below the watermark; nil before the first reading. On a leader, the result is capped
    /// at what a majority of the voters has: with 9 GB free here, and 5 GB and 2 GB on the followers, it is 5 GB.
    func freeBytes(_ raft: borrowing Raft, measure: (SpaceReport) -> UInt64 = { $0.space.free }) -> UInt64? {
        guard var free = own.map(measure) else { return nil }
        if raft.role == .leader {
            let voters = raft.membership.voters
            let reports = voters.filter { raft.answers($0) }.map { NodeID($0) }
                .compactMap { $0 == node ? own : others[$0] }
            let needed = reports.map(measure).sorted(by: >).dropFirst(Quorum.size(voters: voters.count) - 1)
            free = min(free, needed.first ?? free)
        }
        return free
    }

    // MARK: Blocking writes

    /// Decides whether this leader accepts records. Nothing changes while leadership is being transferred.
    mutating func checkWrites(_ raft: borrowing Raft) -> ReplicaEvent? {
        guard raft.role == .leader else {
            areWritesBlocked = false
            return nil
        }
        guard raft.transferTarget == nil, lacksCapacity(raft) != areWritesBlocked else { return nil }
        areWritesBlocked.toggle()
        let low = raft.membership.voters.map { NodeID($0) }.filter(isLow)
        return areWritesBlocked ? .writesBlocked(low: low) : .writesUnblocked
    }

    /// Whether records must be refused: this node's disk is low, or no majority of the voters has free space.
    /// Unreachable voters count as full only if some voter's disk is low: a short network failure must not look like a
    /// full disk.
    private func lacksCapacity(_ raft: borrowing Raft) -> Bool {
        isLow(node) || raft.membership.voters.contains { isLow(NodeID($0)) } && !hasMajorityWithCapacity(raft)
    }

    private func hasMajorityWithCapacity(_ raft: borrowing Raft) -> Bool {
        let voters = raft.membership.voters
        return voters.count { hasCapacity($0, raft) } >= Quorum.size(voters: voters.count)
    }

    private func hasCapacity(_ voter: MemberID, _ raft: borrowing Raft) -> Bool {
        raft.answers(voter) && !isLow(NodeID(voter))
    }

    /// A voter with free space that can take over from a leader whose disk is low; nil if there is none.
    func successor(_ raft: borrowing Raft) -> NodeID? {
        guard raft.role == .leader, isLow(node), raft.transferTarget == nil, hasMajorityWithCapacity(raft) else {
            return nil
        }
        return raft.successor { others[NodeID($0)]?.isLow == false }.map { NodeID($0) }
    }
}

extension DiskSpace {
    func less(_ bytes: UInt64) -> DiskSpace { DiskSpace(free: free - min(free, bytes), total: total) }
}
