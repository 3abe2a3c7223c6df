import HoldfastLogStore
import HoldfastPorts

/// State of a damaged range of the log, after the other members were asked for copies. Entries are called *obsolete* if
/// no partition needs records from them any more.
struct DamageState {
    enum Copies: Equatable {
        /// Copies of the damaged entries may still come: a member has not replied yet, or must first repair its own
        /// log.
        case possible
        /// `peer` has no copies of the damaged entries. Its log begins after the entry `base`.
        case deleted(peer: NodeID, base: LogPoint)
    }

    var isLeader: Bool
    var copies: Copies
    /// Last entry of the damaged segment; nil unless the segment is completely applied and no partition needs it.
    var obsoleteSegmentEnd: UInt64?
    /// Entry after which a peer's log begins, if this log can begin there, too, and so drop the damage. Nil if that
    /// entry is not applied and obsolete here yet, or if the damage extends beyond it.
    var sharedBase: LogPoint?
    /// The entry after which this log could begin, to leave out the damage. Nil unless this node has applied that
    /// entry, and no partition needs records from it or from earlier entries.
    var obsoletePoint: LogPoint?
    /// Last entry that must be deleted to drop the damage; nil if unknown. Partitions may still need records from the
    /// deleted entries.
    var end: UInt64?
}

enum DamageDecision: Equatable {
    case retry
    /// Give up leadership, because this node cannot apply or replicate the damaged entries.
    case resignLeadership
    /// Delete the log through this entry, the last one of the damaged segment. The other members have already deleted
    /// the damaged entries.
    case deleteSegment(through: UInt64)
    case beginLog(after: LogPoint)
    /// Fetch a snapshot from `peer`. The snapshot shows whether a partition still needs records from the entries up to
    /// `through`.
    case fetchState(through: UInt64, peer: NodeID, base: LogPoint)
}

/// Properties of a peer's snapshot that was fetched because of damage in this log.
struct FetchedSnapshotState {
    enum History: CaseIterable {
        /// The snapshot was taken from the same history of entries as this log.
        case same
        case other
        /// This log may match the snapshot. The sender can prove it by sending this log's last entry.
        case provable
        /// This log may match the snapshot, but its last entry is damaged, so nothing can prove it.
        case unprovable
    }

    /// True if the snapshot covers all entries up to `DamageState.end`, and the state in it shows that no
    /// partition needs records from these entries any more.
    var coversDamage: Bool
    var isFromLeader: Bool
    var history: History
}

enum FetchedSnapshotDecision: Equatable {
    /// Adopt the snapshot, and let this log begin after the damage.
    case adopt
    /// Ask the sender for this log's last entry first. If the sender has the same one, the snapshot can be adopted.
    case requestProof
    /// Do not use the snapshot. Another one is fetched later.
    case ignore
    /// Delete this log, and begin a new one where the leader's log begins. This node then lacks entries that it has
    /// acknowledged. Until the leader has sent them again, its votes say so (see `Raft+Rejoin.swift`).
    case resetLog
}

/// Whether damaged entries are permanently lost, according to the replies of the other members.
enum DataLossStatus: Equatable {
    /// Unknown, because a member has not replied, or because the voters are not known.
    case open
    /// No entry is damaged on a majority of the voters. So committed entries are not lost.
    case safe
    /// These entries are damaged on a majority of the voters. They may be committed, and no copy is left.
    case lost(first: UInt64, last: UInt64)
}

/// Decides what a node does with damaged entries if nobody sends copies. A node never drops an entry that may be
/// committed and still needed, unless the leader's log replaces that entry.
enum RepairTable {
    static func decide(_ facts: DamageState) -> DamageDecision {
        switch (
            facts.isLeader, facts.copies, facts.obsoleteSegmentEnd, facts.sharedBase, facts.obsoletePoint, facts.end
        ) {
        case (true, .possible, _, _, _, _): .retry
        case (_, _, let end?, _, _, _): .deleteSegment(through: end)
        case (true, .deleted, nil, _, _, _): .resignLeadership
        case (false, _, nil, let base?, _, _): .beginLog(after: base)
        case (false, .possible, nil, nil, _, _): .retry
        case (false, .deleted, nil, nil, let point?, _): .beginLog(after: point)
        case (false, .deleted(let peer, let base), nil, nil, nil, let end?):
            .fetchState(through: end, peer: peer, base: base)
        case (false, .deleted, nil, nil, nil, nil): .retry
        }
    }

    static func decide(_ facts: FetchedSnapshotState) -> FetchedSnapshotDecision {
        switch (facts.coversDamage, facts.history, facts.isFromLeader) {
        case (true, .same, _): .adopt
        case (true, .provable, _): .requestProof
        case (true, .other, _), (true, .unprovable, _), (false, _, false): .ignore
        case (false, _, true): .resetLog
        }
    }

    /// Decides whether entries of the damaged `range` are lost: a majority of the voters, this node included, must have
    /// damage in the same entry. `replies` has one element for each other member: nil if that member has not replied.
    static func evaluate(_ range: ClosedRange<UInt64>, _ replies: [Repair.Reply?], voters: Int) -> DataLossStatus {
        if voters == 0 || replies.contains(nil) { return .open }
        var lost = 1
        var first = range.lowerBound
        var last = range.upperBound
        for case .damaged(let start, let end)? in replies {
            lost += 1
            first = max(first, start)
            last = min(last, end)
        }
        return lost >= voters / 2 + 1 && first <= last ? .lost(first: first, last: last) : .safe
    }
}
