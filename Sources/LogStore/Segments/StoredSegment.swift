/// Description of a segment for background jobs, which have no access to the log itself.
package struct StoredSegment: Sendable {
    /// Slots of the entries `first ... last`.
    enum Slots {
        case resident(ArraySlice<EntrySlot>)
        /// The range has their positions in the segment.
        case released(ReleasedSegment, Range<Int>)
    }

    package let first: UInt64
    /// Last entry to read. All entries through it are durable and applied.
    package let last: UInt64
    /// Chain checksum of entry `last`.
    package let chain: UInt64
    /// Whether the segment is complete, and `last` is its last entry.
    package let isSealed: Bool
    package let hasRows: Bool
    package let hasSidecar: Bool
    package let path: String
    package let rowsPath: String
    let sidecar: Sidecar
    let slots: Slots

    package var directory: String { sidecar.directory }
}
