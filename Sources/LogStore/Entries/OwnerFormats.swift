import HoldfastBytes
import HoldfastPorts

/// Version checks for the data that the log's owner defines. Each returns a version that this build cannot read; nil if
/// the version is known or the data is damaged.
package struct OwnerFormats: Sendable {
    /// Checks the first bytes of the state in an intact snapshot.
    package var unknownStateVersion: @Sendable (ByteSlice) -> UInt32? = { _ in nil }
    /// Checks an open offset index (`.rows`).
    package var unknownOffsetIndexVersion: @Sendable (any Disk, DiskFile) throws(DiskError) -> UInt32? = { _, _ in
        nil
    }

    package init() {}
}
