import HoldfastBytes
import HoldfastPorts

/// Writes a whole new log with blocking calls, while no node runs. The log is usable only after `finish`.
package struct OfflineLog {
    /// Entries are collected up to this many bytes, so that one sync serves many of them.
    private static let batchBytes = 8 << 20

    private let store: LogStore
    private var batch: [LogEntry] = []
    private var bytes = 0
    private var last: LogPoint

    /// Creates a log that begins after `base`. No entry may have a higher term than `term`.
    package init(
        _ disk: any Disk, directory: String, after base: LogPoint, term: UInt64, settings: LogStoreSettings,
        entropy: @escaping () -> UInt64
    ) throws(LogStoreError) {
        try LogStore.format(disk, directory: directory, after: base, settings: settings, entropy: entropy)
        store = try LogStore.open(disk, directory: directory, settings: settings, entropy: entropy).store
        last = base
        try store.execute(store.saveHardState(term: term, vote: nil))
    }

    /// Appends a command with the term, time and payload of `other`. The payload keeps its checksum.
    package mutating func append(commandOf other: LogEntry) throws(LogStoreError) {
        let chain = Chain.next(
            after: last.chain, index: last.index + 1, term: other.term, kind: .command, timestamp: other.timestamp,
            length: other.payloadLength, checksum: other.payloadChecksum)
        try append(
            LogEntry(
                index: last.index + 1, term: other.term, kind: .command, timestamp: other.timestamp,
                payload: other.payload, payloadLength: other.payloadLength, payloadChecksum: other.payloadChecksum,
                chain: chain))
    }

    package mutating func appendNoop(term: UInt64, timestamp: Int64) throws(LogStoreError) {
        try append(
            .make(after: last.chain, index: last.index + 1, term: term, kind: .noop, timestamp: timestamp, payload: []))
    }

    private mutating func append(_ entry: LogEntry) throws(LogStoreError) {
        let size = EntryHeader.size + entry.payloadLength
        // A batch has one spare file. If it needed two, a segment would outgrow its size.
        if bytes + size > min(Self.batchBytes, Int(store.settings.segmentBytes / 2)) { try flush() }
        last = LogPoint(index: entry.index, term: entry.term, chain: entry.chain)
        batch.append(entry)
        bytes += size
    }

    /// Ends the log with a no-op of its term, and writes a snapshot of `state` at that entry. The state refers to the
    /// index files of the entries up to `sealed`, and only a sealed segment gets them.
    ///
    /// The no-op begins a new segment only for that reason. Otherwise the log would have a segment more than the
    /// original, and a node on an equal disk might refuse writes.
    package mutating func finish(
        timestamp: Int64, membership: ByteSlice, state: [ByteSlice], sealedThrough sealed: UInt64
    ) throws(LogStoreError) {
        try flush()
        if let active = store.segments.last, active.first <= sealed { active.mustRoll = true }
        try appendNoop(term: store.term, timestamp: timestamp)
        try flush()
        try maintain(mayPrepareSpare: false)
        try store.execute(store.saveFlushedMark())
        let job = store.snapshotWriteJob(index: last.index, lowestLiveIndex: store.firstIndex, membership: membership) {
            state
        }
        try wrapDiskError { () throws(DiskError) in try job.work(store.disk) }
    }

    private mutating func flush() throws(LogStoreError) {
        if batch.isEmpty { return }
        try maintain()
        try store.execute(store.append(batch))
        store.onFlushed(through: last.index)
        store.releasePositions(before: last.index)
        batch = []
        bytes = 0
    }

    private func maintain(mayPrepareSpare: Bool = true) throws(LogStoreError) {
        while let job = store.takeMaintenanceJob(mayPrepareSpare: mayPrepareSpare) {
            try wrapDiskError { () throws(DiskError) in try job.work(store.disk) }
            try store.execute(store.onMaintenanceDone(job, failure: nil))
        }
    }
}
