extension OfflineLog {
    /// Size of some consecutive entries in a log.
    package struct Size {
        /// Allowance for the blocks of a file system, for each segment and for the small files, in bytes.
        private static let roundingBytes: UInt64 = 16 << 10

        /// Size of the entries with their headers.
        package private(set) var bytes: UInt64 = 0
        private var count: UInt64 = 0
        private var largest: UInt64 = 0

        package init() {}

        package mutating func add(_ entry: LogEntry) {
            let span = EntryHeader.span(payloadLength: entry.payloadLength)
            bytes += span
            count += 1
            largest = max(largest, span)
        }

        package mutating func add(_ other: Size) {
            bytes += other.bytes
            count += other.count
            largest = max(largest, other.largest)
        }

        /// Upper bound for the disk space of an `OfflineLog` with these entries, without its snapshot, in bytes.
        ///
        /// The unused end of a segment is smaller than the next entry. So two neighbours are at least half full.
        package func fileBytes(_ settings: LogStoreSettings) -> UInt64 {
            let room = settings.segmentBytes - SegmentHeader.regionSize
            let segments = bytes / (room - min(largest, room / 2)) + 2
            return segments * (settings.segmentBytes + Self.roundingBytes) + count * UInt64(EntryRecord.size + 1)
                + 4 * Self.roundingBytes
        }
    }
}
