import HoldfastBytes

package struct SnapshotMetadata: Equatable, Sendable {
    /// Last entry whose effects the state contains.
    package var index: UInt64
    package var term: UInt64
    package var chain: UInt64
    /// Oldest entry that the state refers to; `index + 1` if there is none. The log never starts after this entry.
    package var firstNeededIndex: UInt64
    /// Value of `LogState.baseEpoch` when the snapshot was written. Each reset of the log raises that value, so it
    /// tells which log the snapshot belongs to.
    package var baseEpoch: UInt32
    /// Encoded members of the group after entry `index`. This module does not interpret them.
    package var membership: ByteSlice
    package var stateLength: UInt64
    /// CRC-32C of the state.
    package var stateChecksum: UInt32
    package var fileSize: UInt64
    /// Path relative to the root of the disk.
    package var path: String

    package var point: LogPoint { LogPoint(index: index, term: term, chain: chain) }
}
