import HoldfastRaft

/// If a topic's `min.insync.replicas` is higher than a majority, its records wait for more copies after the commit.
extension Replica {
    /// Number of nodes that must have a record before it is acknowledged; 0 if the commit is enough.
    package func copiesBeyondMajority(_ minimum: Int) -> Int {
        minimum > 1 && minimum > Quorum.size(voters: raft.membership.voters.count) ? minimum : 0
    }

    /// Number of voters that answer this leader, itself included; 0 on a node that does not lead.
    package var votersInTouch: Int { raft.membership.voters.count { raft.isInTouch($0) } }

    /// Whether this leader itself has everything through `index` on disk. Some topics need no more copies for `acks=1`.
    package func hasOwnCopy(of index: UInt64) -> Bool { isLeader && raft.intactIndex >= index }

    /// Whether `copies` voters have everything through `index` on disk, as far as this leader knows.
    package func hasCopies(_ copies: Int, of index: UInt64) -> Bool { raft.flushedIndex(copies: copies) >= index }
}
