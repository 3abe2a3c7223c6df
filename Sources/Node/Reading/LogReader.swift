import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRecords

/// Reads log entries and parts of them, from memory or the disk. It reports each entry that it cannot read.
///
/// Positions tell where entries are in their files. Memory holds the newest ones; the others come from index files.
final class LogReader {
    /// Continues work that has waited for positions. `isFound` is false if they cannot be read now.
    typealias PositionWaiter = (_ isFound: Bool) -> Void

    /// Approximate number of bytes that one job verifies, so that a large answer does not block the reader thread.
    private static let verifyBytes = 4 << 20

    /// Called with the index of an entry that may be damaged.
    var onSuspect: (UInt64) -> Void = { _ in }
    /// Work that waits for all positions of a segment, by the segment's file.
    private var positionWaiters: [DiskFile: [PositionWaiter]] = [:]

    private let context: ReplicaContext
    private let storage: Storage

    init(_ context: ReplicaContext, _ storage: Storage) {
        self.context = context
        self.storage = storage
    }

    /// Forgets the reads that wait. Called when a simulated process has ended.
    func abandon() { positionWaiters = [:] }

    // MARK: Damage

    func suspect(_ index: UInt64) { onSuspect(index) }

    func suspect(_ run: EntryRun) {
        for offset in 0..<UInt64(run.count) { onSuspect(run.start.index + offset) }
    }

    /// Reports that an index file of the segment that begins with entry `first` will be written again.
    func reportDamagedIndex(first: UInt64) {
        context.metrics.rewrittenFiles += 1
        context.report(.indexDamaged(first: first))
    }

    // MARK: Reading

    /// Whether the entry at `index` can be read without the disk.
    func isInMemory(_ index: UInt64) -> Bool { !storage.cache.isEmpty && index >= storage.cache.firstIndex }

    /// Finds the bytes of `ranges` for a client: in memory if the entries are recent, otherwise as parts of files.
    /// Bytes from files are verified before every answer. Damaged entries are not sent, and their repair begins.
    func open(_ ranges: [StoredRange], _ answer: @escaping (StoredRead) -> Void) {
        withPositions(of: uncached(ranges)) { [unowned self] _ in openLocated(ranges, answer) }
    }

    /// Entries whose positions are needed to read `ranges`. If one is needed, all are: the entry cache may drop the
    /// others while positions are read.
    private func uncached(_ ranges: [StoredRange]) -> [UInt64] {
        ranges.contains { !isInMemory($0.index) } ? ranges.map { $0.index } : []
    }

    private func openLocated(_ ranges: [StoredRange], _ answer: @escaping (StoredRead) -> Void) {
        let read = StoredRead(ranges)
        for range in ranges { locate(range, for: read) }
        read.entries.sort { $0.index < $1.index }
        verify(read, from: 0, answer)
    }

    private func locate(_ range: StoredRange, for read: StoredRead) {
        if let entry = storage.cache.entry(range.index) {
            read.append(entry.payload, of: range)
        } else if let location = storage.log.location(of: range.index),
            range.position + range.length <= location.payloadLength
        {
            read.append(location, of: range)
        } else {
            read.appendNothing()
        }
    }

    private func verify(_ read: StoredRead, from start: Int, _ answer: @escaping (StoredRead) -> Void) {
        guard start < read.entries.count else {
            // If an entry was deleted meanwhile, its file may hold other entries by now.
            for entry in read.entries where !storage.log.holds(entry) {
                read.unreadable.insert(entry.index)
            }
            return answer(read)
        }
        var end = start
        var byteCount = 0
        while end < read.entries.count, byteCount < Self.verifyBytes {
            byteCount += read.entries[end].byteCount
            end += 1
        }
        let job = VerifyJob(read.entries[start..<end])
        context.metrics.verifiedBytes += UInt64(byteCount)
        storage.lookUp(job.work) { [unowned self] _ in
            for index in job.suspects {
                read.unreadable.insert(index)
                suspect(index)
            }
            verify(read, from: end, answer)
        }
    }

    /// Answers nil if `range` cannot be read now. If it is in memory, `answer` is called before this function returns.
    func read(_ range: StoredRange, _ answer: @escaping (ByteSlice?) -> Void) {
        withPositions(of: uncached([range])) { [unowned self] _ in readLocated(range, answer) }
    }

    /// Answers with the time at which the entry at `index` was made, in milliseconds since 1970; nil if it is gone.
    func readTime(ofEntry index: UInt64, _ answer: @escaping (Int64?) -> Void) {
        if let entry = storage.cache.entry(index) { return answer(entry.timestamp) }
        withPositions(of: [index]) { [unowned self] _ in
            guard let location = storage.log.location(of: index) else { return answer(nil) }
            storage.readEntry(location) { answer($0?.timestamp) }
        }
    }

    /// Like `read`, but takes only `range` from the disk, not its whole entry, which may have batches of many queues.
    /// The batches' own checksums then vouch for the records, though not for the leader epochs in their headers.
    func readRecords(_ range: StoredRange, _ answer: @escaping (ByteSlice?) -> Void) {
        withPositions(of: uncached([range])) { [unowned self] _ in
            guard storage.cache.entry(range.index) == nil, let location = storage.log.location(of: range.index),
                range.position + range.length <= location.payloadLength
            else { return readLocated(range, answer) }
            let offset = location.payloadOffset + UInt64(range.position)
            storage.readBytes(location.file, offset: offset, count: range.length) { [unowned self] bytes in
                guard let bytes, storage.log.holds(location), Self.isIntact(bytes, range) else {
                    return read(range, answer)
                }
                answer(bytes)
            }
        }
    }

    /// Whether `bytes` are batches with right checksums that have all offsets of `range`, one after the other.
    private static func isIntact(_ bytes: ByteSlice, _ range: StoredRange) -> Bool {
        var (rest, next) = (bytes, range.baseOffset)
        do throws(RecordError) {
            while !rest.isEmpty {
                let header = try RecordBatch.framedHeader(rest)
                try RecordBatch.validateStored(rest)
                guard header.baseOffset == next else { return false }
                (rest, next) = (rest.dropFirst(header.totalLength), header.lastOffset &+ 1)
            }
        } catch {
            return false
        }
        return next == range.nextOffset
    }

    private func readLocated(_ range: StoredRange, _ answer: @escaping (ByteSlice?) -> Void) {
        let read = StoredRead([range])
        locate(range, for: read)
        if let location = read.entries.first {
            return storage.readEntry(location) { [unowned self] entry in
                guard storage.log.holds(location) else { return answer(nil) }
                guard let payload = entry?.payload.first else {
                    suspect(location.index)
                    return answer(nil)
                }
                answer(payload.slice(range.position, range.length))
            }
        }
        guard let pieces = read.pieces(of: 0..<1) else { return answer(nil) }
        var writer = ByteWriter(capacity: range.length)
        for case .memory(let slice) in pieces { writer.bytes(slice) }
        answer(writer.finish())
    }

    // MARK: Entry positions

    /// Calls `body` when the log can locate the entries `indexes`; at once if it can do so now. The log may change
    /// meanwhile. See `LogStore.positionLookup` for `followingBytes`.
    func withPositions(of indexes: [UInt64], followingBytes: Int = 0, _ body: @escaping PositionWaiter) {
        guard let job = storage.log.positionLookup(of: indexes, followingBytes: followingBytes) else {
            return body(true)
        }
        let retry: PositionWaiter = { [unowned self] isFound in
            isFound ? withPositions(of: indexes, followingBytes: followingBytes, body) : body(false)
        }
        storage.lookUp(job.read) { [unowned self] result in
            if let failure = result.failure { context.report(.jobFailed(failure)) }
            guard let found = result.value else { return body(false) }
            if let segment = found.unindexed { return restorePositions(of: segment, then: retry) }
            storage.log.onPositionsRead(found)
            retry(true)
        }
    }

    /// Takes all positions of `segment` back into memory. One job serves all callers.
    func restorePositions(of segment: ReleasedSegment, then waiter: @escaping PositionWaiter) {
        positionWaiters[segment.file, default: []].append(waiter)
        guard positionWaiters[segment.file]?.count == 1 else { return }
        storage.run(segment.readPositions, reportsFailure: false) { [unowned self] result in
            let isFound = positionsRead(result, of: segment)
            for waiter in positionWaiters.removeValue(forKey: segment.file) ?? [] { waiter(isFound) }
        }
    }

    private func positionsRead(_ result: Result<ReleasedSegment.Positions, DiskError>, of segment: ReleasedSegment)
        -> Bool
    {
        guard case .notNeeded = storage.restart else { return false }
        // The segment may be deleted by now. A failure then means nothing.
        guard storage.log.releasedSegment(of: segment.first)?.file == segment.file else { return true }
        switch result.map({ storage.log.restore($0, of: segment) }) {
        case .success(.done): return true
        case .success(.segmentIndexDamaged):
            reportDamagedIndex(first: segment.first)
            return true
        case .success(.needsRecovery(let operations)):
            storage.restartProcess(.damageWithoutIndex(first: segment.first), after: operations)
        case .failure(let failure): context.report(.jobFailed(failure))
        }
        return false
    }
}
