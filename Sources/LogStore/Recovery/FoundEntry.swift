import HoldfastBytes

/// An entry as it was found on a disk that may be damaged.
package struct FoundEntry {
    /// Unless the entry is intact, its payload may be wrong, and its kind, term and time may be guesses.
    package let entry: LogEntry
    package let isIntact: Bool

    package init(_ entry: LogEntry, isIntact: Bool) {
        self.entry = entry
        self.isIntact = isIntact
    }

    /// An entry without a header. It counts as a command, and the default payload does not match its checksum.
    package init(headless index: UInt64, term: UInt64, payload: ByteSlice = .empty, checksum: UInt32 = 1) {
        entry = LogEntry(
            index: index, term: term, kind: .command, timestamp: 0, payload: [payload], payloadLength: payload.count,
            payloadChecksum: checksum, chain: 0)
        isIntact = false
    }
}
