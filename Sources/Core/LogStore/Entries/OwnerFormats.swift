import HoldfastBytes
import HoldfastPorts

/// Checks for data that the log stores but its owner defines. Each version check returns the version if this
/// build cannot read it. It returns nil if the version is supported or the data is damaged.
package struct OwnerFormats: Sendable {
    /// Checks the first bytes of the state in an intact snapshot.
    package var unknownStateVersion: @Sendable (ByteSlice) -> UInt32? = { _ in nil }
    /// Checks an open offset index (`.rows`).
    package var unknownOffsetIndexVersion: @Sendable (any Disk, DiskFile) throws(DiskError) -> UInt32? = { _, _ in
        nil
    }
    /// Compares a segment's offset index with its checksums. Blocks.
    package var isOffsetIndexIntact: @Sendable (any Disk, StoredSegment) throws(DiskError) -> Bool = { _, _ in true }

    package init() {}
}
