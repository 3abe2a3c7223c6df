import HoldfastBytes
import HoldfastPorts

/// Snapshot jobs, in the order of their use:
///
/// - Take: `snapshotWriteJob`, then `onSnapshotWritten`.
/// - Send: `snapshotReadJob` for each chunk.
/// - Receive: `snapshotReceiveJob` for each chunk, `snapshotInstallJob`, then `reset(to:base:)`, `begin` or `adopt`.
extension LogStore {
    /// Oldest entry that the newest snapshot needs. The entries before it may be deleted.
    package var firstNeededIndex: UInt64 { newestSnapshot?.firstNeededIndex ?? firstIndex }

    /// Creates a job that writes a snapshot of the state after entry `index`. That entry must be durable, because
    /// recovery takes the snapshot as proof of its durability. The job calls `state` on another thread.
    /// `lowestLiveIndex` is the oldest entry that the state refers to; nil for none.
    package func snapshotWriteJob(
        index: UInt64, lowestLiveIndex: UInt64?, membership: ByteSlice, state: @escaping @Sendable () -> [ByteSlice]
    ) -> SnapshotJob<SnapshotMetadata> {
        guard let term = term(at: index), let chain = chain(at: index), index <= flushedIndex else {
            fatalError("LogStore: snapshot at \(index), log \(firstIndex) ... \(flushedIndex) is durable")
        }
        let point = LogPoint(index: index, term: term, chain: chain)
        // `lowestLiveIndex` may be only a lower bound, but an entry that was freed is never needed again.
        let needed = min(max(lowestLiveIndex ?? .max, firstNeededIndex), index + 1)
        return snapshots.writeJob(
            at: point, firstNeededIndex: needed, baseEpoch: self.state.baseEpoch, membership: membership, state: state)
    }

    /// Makes a newly written snapshot the current one. If the log was reset or has received a newer snapshot meanwhile,
    /// the new file is removed instead.
    package func onSnapshotWritten(_ newer: SnapshotMetadata) -> [DiskOperation] {
        snapshots.onWritten(newer, baseEpoch: state.baseEpoch)
    }

    package func snapshotReadJob(_ metadata: SnapshotMetadata, offset: UInt64, count: Int) -> SnapshotJob<ByteSlice> {
        snapshots.readJob(metadata, offset: offset, count: count)
    }

    /// Creates a job that stores a chunk of a peer's snapshot, which ends at entry `index`. A chunk at offset 0 begins
    /// a new file. A chunk that would leave a gap is not written. The job's result is the number of bytes stored so
    /// far, which is the offset of the next chunk.
    package func snapshotReceiveJob(index: UInt64, offset: UInt64, bytes: ByteSlice) -> SnapshotJob<UInt64> {
        snapshots.receiveJob(index: index, offset: offset, bytes: bytes)
    }

    /// Verifies a received snapshot and makes it durable. Fails with `EBADMSG` if it is damaged, or has another index
    /// or term.
    package func snapshotInstallJob(index: UInt64, term: UInt64) -> SnapshotJob<SnapshotMetadata> {
        snapshots.installJob(index: index, term: term)
    }

    /// Makes a peer's snapshot the current one, and keeps the log. The caller has checked that the snapshot matches the
    /// log. It must need no deleted entry.
    package func adopt(_ snapshot: SnapshotMetadata) -> [DiskOperation] {
        guard snapshot.firstNeededIndex >= firstIndex else {
            fatalError("LogStore: adopting \(snapshot), the log begins at \(firstIndex)")
        }
        let older = exchange(&snapshots.current, with: snapshot)
        state.adoptedSnapshot = snapshot.index
        return saveState() + snapshots.removeUnused([older?.path])
    }

    /// Removes the file of a received snapshot, unless it is the current one.
    package func discard(_ snapshot: SnapshotMetadata) -> [DiskOperation] {
        snapshot.path == newestSnapshot?.path ? [] : [.remove(snapshot.path)]
    }

    package func snapshotLoadJob(_ metadata: SnapshotMetadata) -> SnapshotJob<ByteSlice> {
        snapshots.loadJob(metadata)
    }
}
