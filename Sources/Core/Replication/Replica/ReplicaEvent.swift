import HoldfastPorts
import HoldfastRaft

/// Events of a replica that the server logs for the operator.
package enum ReplicaEvent {
    case admitting(term: UInt64)
    case snapshotWritten(index: UInt64, bytes: UInt64)
    case snapshotReceived(index: UInt64, bytes: UInt64)
    /// A background job failed; it will be tried again.
    case jobFailed(DiskError)
    case prefixDeleted(from: UInt64, before: UInt64)
    /// An index file of the segment that begins with entry `first` is missing or damaged. It is written again.
    case indexDamaged(first: UInt64)
    /// Entries that were durable can no longer be read. Other members are asked for copies.
    case damageFound(first: UInt64, last: UInt64)
    case repaired(first: UInt64, last: UInt64, from: NodeID)
    /// An entry that was unreadable can be read again.
    case readableAgain(index: UInt64)
    /// The copies from this peer differ from the entries that this node has lost.
    case repairRefused(first: UInt64, last: UInt64, from: NodeID)
    /// A file other than a segment is damaged; it is written again.
    case fileDamaged(String)
    /// The chain checksums of this node and the peer differ at a committed entry.
    case chainDiffers(NodeID, index: UInt64)
    /// Members have different states after the entry at `index`. Reported again when the list of nodes changes.
    case statesDiffer(StateDifference, index: UInt64)
    /// The members that differed have been repaired or removed.
    case statesAgree
    /// An entry that a follower needs could not be read.
    case unreadable(first: UInt64)
    /// The peer's data directory is not the one recorded for its id. Its votes and acknowledgements are ignored.
    case unknownPeerRefused(NodeID)
    /// The peer belongs to another cluster with the same id. All its messages are ignored.
    case otherClusterRefused(NodeID)
    /// Free space on this node's disk has fallen below `minimumFreeBytes`.
    case diskLow(DiskSpace)
    /// This node's disk has enough free space again.
    case diskHasCapacity(DiskSpace)
    /// This leader refuses records, because the voters in `low` are low on disk space.
    case writesBlocked(low: [NodeID])
    /// This leader accepts records again.
    case writesUnblocked
    case transferringForSpace(to: NodeID)
    /// This leader's disk is much slower than the disks of a majority.
    case transferringForSlowDisk(to: NodeID, unflushedBytes: Int)
    /// This node has given up leadership, because its disk finishes no reads or no writes.
    case resignedForStalledDisk
    /// Another program has deleted, renamed or replaced live files, and they were written again.
    case filesRewritten(first: String, count: Int)
    /// Such files cannot be written again. The node acknowledges nothing, and keeps trying.
    case filesMissing(DiskError)
    /// This node has recovered all entries that it had acknowledged and then lost, for example in a crash of its
    /// machine.
    case rejoined
    /// This node runs from an older copy of its data: the peer remembers a boot epoch or an acknowledgement that the
    /// data lacks. `isLate` is true if the node has already followed a leader, which it may have helped to elect.
    case oldCopy(knownBy: NodeID, isLate: Bool)
    /// This node, which runs from an old copy of its data, has learned the current term and rejoins the cluster.
    case termLearned(UInt64)
    /// The election waits for more nodes, because the reachable ones may lack committed entries.
    case awaitingNodes(PossibleLoss)
    /// This node has entered a generation, because an operator has accepted a loss, now or before the node joined.
    case generationEntered(Generation)
    /// The peer belongs to another generation. All its messages are ignored.
    case otherGenerationRefused(NodeID)
    /// A follower's log ends before the last entry that it has acknowledged.
    case followerLostEntries(NodeID, acknowledged: UInt64, last: UInt64)
    /// The other nodes do not know this node as a member yet.
    case awaitingMembership
    /// A member with this node's id has another data directory. That member must be removed before this node can join.
    case nodeIDInUse
}

/// Counters since the process started.
package struct ReplicaMetrics: Sendable {
    package var proposedEntries: UInt64 = 0
    package var proposedBytes: UInt64 = 0
    /// Entries that are acknowledged before they are synced, because their topics allow it. Followers count them, too.
    package var relaxedEntries: UInt64 = 0
    package var appliedEntries: UInt64 = 0
    package var coldReads: UInt64 = 0
    package var damagedEntries: UInt64 = 0
    package var repairedEntries: UInt64 = 0
    package var scrubbedEntries: UInt64 = 0
    package var rewrittenFiles: UInt64 = 0
    package var failedJobs: UInt64 = 0
    /// Size in bytes of the obsolete segments that the last deletion kept, because a follower or a backup needs them.
    package var heldBytes: UInt64 = 0
    package var snapshotsWritten: UInt64 = 0
    package var roleChanges: UInt64 = 0
}
