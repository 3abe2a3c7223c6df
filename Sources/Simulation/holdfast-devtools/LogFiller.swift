import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastRecords

/// Fills the empty log of a one-node cluster with entries of one small record each, for measurements. It writes the
/// same files as a running node, but syncs only once for thousands of entries. All calls block.
final class LogFiller {
    static let topic: ByteString = "filled"
    private static let entriesPerSync: UInt64 = 8_192
    private static let term: UInt64 = 1

    private let disk: any Disk
    private let log: LogStore
    private let settings: NodeSettings
    private let configurations: ConfigurationLog
    private let now: Int64
    private var broker = Broker()
    private var last = LogPoint.zero

    /// Opens the log; nil unless the node is newly formatted and the only voter. `now` is the timestamp for all
    /// entries, in milliseconds since 1970.
    init?(_ disk: any Disk, settings: NodeSettings, entropy: any Entropy, now: Int64) throws {
        let identity = try Node.readIdentity(disk).identity
        guard identity.membership.voters == [identity.node.rawValue] else { return nil }
        log = try LogStore.open(
            disk, directory: Node.groupDirectory, settings: settings.log, entropy: entropy.next, formats: .broker
        ).store
        guard log.term == 0, log.lastIndex == 0 else { return nil }
        self.disk = disk
        self.settings = settings
        self.now = now
        configurations = ConfigurationLog(base: identity.membership)
    }

    /// Writes `count` entries, and a snapshot half a snapshot interval before the end, as on an average node.
    /// - Parameter start: Begins work on another thread, and returns a closure that waits for its end.
    func fill(count: UInt64, start: (@escaping @Sendable () -> Void) throws -> () -> Void) throws {
        let create = Command.topics(
            .create(name: Self.topic, id: TopicID(high: 1, low: 1), partitionCount: 1, configs: []))
        try write(
            log.saveHardState(term: Self.term, vote: nil) + log.append([try apply([create.encode(at: broker.level)])]))
        let snapshotIndex = count - min(count / 2, UInt64(settings.snapshotIntervalEntries / 2))
        var finishIndexing: () throws -> Void = {}
        var sealedCount = 0
        while last.index < count {
            let end = min(last.index + Self.entriesPerSync, last.index < snapshotIndex ? snapshotIndex : count)
            try write(log.append(try produce(through: end)))
            if end == snapshotIndex { try writeSnapshot() }
            let sealed = log.sealedSegments(through: end).count
            guard sealed > sealedCount || end <= Self.entriesPerSync + 1 else { continue }
            sealedCount = sealed
            try finishIndexing()
            finishIndexing = try beginIndexing(start)
        }
        try finishIndexing()
        try write(log.saveFlushedMark())
    }

    private func produce(through end: UInt64) throws -> [LogEntry] {
        guard let topic = broker.topicNumber(named: Self.topic) else { fatalError("LogFiller: the topic is missing") }
        var builder = RecordBatchBuilder(producerId: -1, producerEpoch: -1, baseSequence: -1)
        builder.append(key: nil, value: ByteSlice(utf8: "x"), headers: [], timestamp: now)
        let batch = builder.finish()
        var admission = Admission(leading: broker, term: Self.term)
        var entries: [LogEntry] = []
        entries.reserveCapacity(Int(end - last.index))
        while last.index < end {
            let outcome = admission.admit(batch, to: PartitionKey(topic: topic, partition: 0), broker: broker, now: now)
            guard let payload = admission.seal(index: last.index + 1, at: broker.level) else {
                fatalError("LogFiller: \(outcome)")
            }
            entries.append(try apply(payload))
            admission.onApplied(through: last.index)
        }
        return entries
    }

    private func apply(_ payload: [ByteSlice]) throws -> LogEntry {
        let entry = LogEntry.make(
            after: last.chain, index: last.index + 1, term: Self.term, kind: .command, timestamp: now, payload: payload)
        last = LogPoint(index: entry.index, term: entry.term, chain: entry.chain)
        var changes = BrokerChanges.all
        _ = try broker.apply(
            index: entry.index, term: entry.term, timestamp: now, payload: payload[0], changes: &changes)
        return entry
    }

    private func write(_ operations: [DiskOperation]) throws {
        for operation in operations { try operation.run(on: disk) }
        log.onFlushed(through: log.lastIndex)
    }

    private func writeSnapshot() throws {
        let job = log.snapshotWriteJob(
            index: last.index, lowestLiveIndex: broker.lowestLiveIndex,
            membership: SnapshotCodec.encode(configurations.entries)
        ) {
            [broker] in broker.encodeSnapshot()
        }
        try job.work(disk)
    }

    /// Prepares the next segment, and starts to write the index files of the last sealed segment on another thread. The
    /// returned closure waits until these files are written.
    private func beginIndexing(
        _ start: (@escaping @Sendable () -> Void) throws -> () -> Void
    ) throws -> () throws -> Void {
        if let spare = log.takeMaintenanceJob() {
            try spare.work(disk)
            try write(log.onMaintenanceDone(spare, failure: nil))
        }
        guard let segment = log.segmentToIndex(applied: last.index, except: []), let indexJob = log.takeMaintenanceJob()
        else { return {} }
        broker.seal(through: segment.last)
        let result = JobResult<Result<Void, any Error>>()
        let wait = try start { [disk] in
            result.value = Result {
                try indexJob.work(disk)
                try OffsetIndexBuilder(segment: segment).makeFile(disk)
            }
        }
        return { [self] in
            wait()
            try result.value?.get()
            try write(log.onMaintenanceDone(indexJob, failure: nil))
            log.onOffsetIndexWritten(segment)
            log.releasePositions(before: last.index)
        }
    }
}
