import HoldfastLogStore
import HoldfastPorts

/// Progress of a repair that needs a peer's snapshot, to leave out damaged entries or to replace a lost state.
struct StateReplacement {
    /// A fetched snapshot. It is adopted when the sender has proved that it has this log's last entry.
    struct Candidate {
        /// The damaged entries after which the log is to begin; nil if only the state was lost.
        let range: DamagedRange?
        /// Last entry of the damaged segment; nil if entries of the segment may still be needed.
        let segmentEnd: UInt64?
        let snapshot: SnapshotMetadata
        let peer: NodeID
    }

    var candidate: Candidate?
    /// Tick from which another snapshot may be fetched.
    var nextFetch = 0
    /// The damaged entries that the leader's next snapshot should cover; nil if this node does not wait for one.
    var awaited: DamagedRange?
}
