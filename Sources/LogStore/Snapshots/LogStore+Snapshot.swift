import HoldfastBytes
import HoldfastPorts

/// Taking a snapshot: `snapshotWriteJob`, `onSnapshotWritten`. Sending one: `snapshotReadJob` for each part. Receiving
/// one: `snapshotReceiveJob` for each part, `snapshotInstallJob`, then `reset(to:base:)`, `begin` or `adopt`.
extension LogStore {
    /// Creates a job that writes a snapshot of the state after entry `index`. That entry must be durable, because
    /// recovery takes the snapshot as proof of that. The job calls `state` on another thread.
    package func snapshotWriteJob(
        index: UInt64, membership: ByteSlice, state: @escaping @Sendable () -> [ByteSlice]
    ) -> SnapshotJob<SnapshotMetadata> {
        guard let term = term(at: index), let chain = chain(at: index), index <= flushedIndex else {
            fatalError("LogStore: snapshot at \(index), log \(firstIndex) ... \(flushedIndex) is durable")
        }
        let point = LogPoint(index: index, term: term, chain: chain)
        return snapshots.writeJob(at: point, baseEpoch: self.state.baseEpoch, membership: membership, state: state)
    }

    /// Switches to a new snapshot. Removes it instead if the log was reset or has received a newer snapshot meanwhile.
    package func onSnapshotWritten(_ newer: SnapshotMetadata) -> [DiskOperation] {
        snapshots.onWritten(newer, baseEpoch: state.baseEpoch)
    }

    package func snapshotReadJob(_ metadata: SnapshotMetadata, offset: UInt64, count: Int) -> SnapshotJob<ByteSlice> {
        snapshots.readJob(metadata, offset: offset, count: count)
    }

    /// Stores a part of a peer's snapshot at entry `index`. A part at offset 0 begins a new file. A part that would
    /// leave a gap is not written. The result is the number of bytes stored so far: the offset of the next part.
    package func snapshotReceiveJob(index: UInt64, offset: UInt64, bytes: ByteSlice) -> SnapshotJob<UInt64> {
        snapshots.receiveJob(index: index, offset: offset, bytes: bytes)
    }

    /// Verifies a received snapshot and makes it durable. Fails with `EBADMSG` if it is damaged, or has another index
    /// or term.
    package func snapshotInstallJob(index: UInt64, term: UInt64) -> SnapshotJob<SnapshotMetadata> {
        snapshots.installJob(index: index, term: term)
    }

    /// Switches to a peer's snapshot, in place of a lost one. The caller has checked that it matches the log.
    package func adopt(_ snapshot: SnapshotMetadata) -> [DiskOperation] {
        guard snapshots.current == nil && snapshot.index + 1 >= firstIndex else {
            fatalError("LogStore: adopting \(snapshot.path), the log begins at \(firstIndex)")
        }
        snapshots.current = snapshot
        state.adoptedSnapshot = snapshot.index
        return saveState()
    }

    package func snapshotLoadJob(_ metadata: SnapshotMetadata) -> SnapshotJob<ByteSlice> {
        snapshots.loadJob(metadata)
    }
}
