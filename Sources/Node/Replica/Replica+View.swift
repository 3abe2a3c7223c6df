import HoldfastLogStore
import HoldfastRaft

package struct ReplicaView: Equatable, Sendable {
    package let term: UInt64
    package let isLeader: Bool
    package let firstIndex: UInt64
    package let lastIndex: UInt64
    package let writtenIndex: UInt64
    package let flushedIndex: UInt64
    package let commitIndex: UInt64
    /// Number that changes whenever the end of the log is truncated.
    package let logGeneration: UInt64
}

extension Replica {
    package var view: ReplicaView {
        let cursors = raft.cursors
        return ReplicaView(
            term: raft.term, isLeader: raft.role == .leader, firstIndex: log.firstIndex, lastIndex: cursors.accepted,
            writtenIndex: cursors.written, flushedIndex: cursors.flushed, commitIndex: cursors.committed,
            logGeneration: raft.logGeneration)
    }

    /// Whether the entry at `index` may be committed before it is flushed; false if memory no longer holds it.
    package func isRelaxed(_ index: UInt64) -> Bool { cache.entry(index)?.kind == .relaxedCommand }

    /// Chain checksum of all entries through `index`; nil if the log does not hold that entry.
    package func chain(at index: UInt64) -> UInt64? { log.chain(at: index) }
}
