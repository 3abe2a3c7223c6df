import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

package enum LocateOutcome {
    /// At least one range was appended. `isCut` means that more ranges follow, although `maximumBytes` is not reached.
    case found(isCut: Bool)
    case atEnd
    /// The positions of the batches (index rows) must first be read from a file: call `loadRows`, then `locate` again.
    case missing(SealedPlace)
    case outOfRange
    case unknownPartition
}

/// Finds and reads the record batches of partitions, on any node.
///
/// An index row tells where in the log some batches of a partition are stored. For each sealed segment, a background
/// job writes the rows to an index file, and memory drops them. They are read again for older records.
package final class PartitionReader {
    private var rows: RowIndexes

    private let context: ReplicaContext
    private let storage: Storage
    let machine: StateMachine
    let entries: LogReader

    init(_ context: ReplicaContext, _ storage: Storage, _ machine: StateMachine, _ entries: LogReader) {
        self.context = context
        self.storage = storage
        self.machine = machine
        self.entries = entries
        rows = RowIndexes(cacheBytes: context.settings.rowCacheBytes)
    }

    /// Forgets the reads that wait. Called when a simulated process has ended.
    func abandon() {
        rows = RowIndexes(cacheBytes: 0)
        entries.abandon()
    }

    // MARK: Reading batches

    /// Finds the bytes of `ranges` for a client, in memory or as parts of files; see `LogReader.open`.
    package func open(_ ranges: [StoredRange], _ answer: @escaping (StoredRead) -> Void) {
        entries.open(ranges, answer)
    }

    /// Answers nil if `range` cannot be read now. If it is in memory, `answer` is called before this function returns.
    package func read(_ range: StoredRange, _ answer: @escaping (ByteSlice?) -> Void) { entries.read(range, answer) }

    /// Answers with the time at which the entry at `index` was made, in milliseconds since 1970; nil if it is gone.
    package func readTime(ofEntry index: UInt64, _ answer: @escaping (Int64?) -> Void) {
        entries.readTime(ofEntry: index, answer)
    }

    /// Whether `range` can be read without the disk.
    package func isInMemory(_ range: StoredRange) -> Bool { entries.isInMemory(range.index) }

    /// Term of the entry at `index`; nil if the log no longer has it.
    func term(at index: UInt64) -> UInt64? { storage.log.term(at: index) }

    // MARK: Letting go of rows

    /// Called after a snapshot of the broker's state, with its index rows, was loaded into memory.
    func onStateLoaded() {
        rows.reset(sealedThrough: (machine.broker.lowestUnsealedIndex ?? machine.appliedIndex + 1) - 1, storage.log)
        sealRows()
    }

    /// Removes the index rows of a segment from memory when they are in an index file and the segment is applied.
    func sealRows() {
        while let end = rows.takeSeal(applied: machine.appliedIndex, storage.log) {
            machine.broker.seal(through: end, maximumFences: context.settings.maximumFences)
        }
    }

    /// Begins to write the index file of the next sealed segment, unless another one is being written.
    func indexSegments() {
        guard !rows.isIndexing,
            let segment = storage.log.segmentToIndex(applied: machine.appliedIndex, except: rows.failed)
        else {
            return
        }
        rows.isIndexing = true
        let build = RowBuild(segment: segment)
        storage.run(build.makeFile) { [unowned self] result in
            rows.isIndexing = false
            if result.failure != nil { return buildFailed(build) }
            context.metrics.indexesWritten += 1
            storage.log.onRowsWritten(segment)
            rows.indexWritten(storage.log)
            sealRows()
        }
    }

    /// Permits another attempt for the segments whose index file could not be made.
    func forgetFailures() { rows.forgetFailures() }

    private func buildFailed(_ build: RowBuild) {
        rows.noteFailure(of: build)
        if let index = build.damage.value { entries.suspect(index) }
    }

    // MARK: Finding rows

    /// Finds stored batches like `Broker.locate`. Index rows that the broker no longer has in memory come from `held`,
    /// which the caller has loaded, or from the cache. In that case, only ranges from one segment are appended.
    package func locate(
        _ key: PartitionKey, from offset: Int64, before limit: Int64 = .max, maximumBytes: Int,
        held: PartitionRows? = nil, into ranges: inout [StoredRange]
    ) -> LocateOutcome {
        switch machine.broker.locate(key, from: offset, before: limit, maximumBytes: maximumBytes, into: &ranges) {
        case .found: return .found(isCut: false)
        case .foundPart: return .found(isCut: true)
        case .atEnd: return .atEnd
        case .outOfRange: return .outOfRange
        case .unknownPartition: return .unknownPartition
        case .sealed(let place):
            guard let found = held.flatMap({ $0.holds(offset) ? $0 : nil }) ?? recentRows(of: key, at: place) else {
                return .missing(place)
            }
            found.locate(from: offset, before: limit, maximumBytes: maximumBytes, into: &ranges)
            return .found(isCut: ranges.last?.nextOffset == found.endOffset)
        }
    }

    private func storedSegment(of index: UInt64) -> StoredSegment? {
        storage.log.storedSegment(of: index, applied: machine.appliedIndex)
    }

    private func segments(of key: PartitionKey, at place: SealedPlace) -> SegmentSearch {
        SegmentSearch(place, isAscending: machine.broker.partition(key)?.generation == 0, in: storage.log)
    }

    /// Finds cached index rows for `place.offset`.
    func recentRows(of key: PartitionKey, at place: SealedPlace) -> PartitionRows? {
        var search = segments(of: key, at: place)
        return cachedRows(of: key, &search)
    }

    /// Advances `search` as far as the cache has its segments.
    private func cachedRows(of key: PartitionKey, _ search: inout SegmentSearch) -> PartitionRows? {
        while let segment = search.next.flatMap(storedSegment), segment.isSealed,
            let found = rows.cache.rows(.init(segment, key))
        {
            if let rows = found.rows(holding: search.offset) { return rows }
            search.missed(found, in: segment)
        }
        return nil
    }

    /// Reads the index rows that cover `place.offset`. Answers nil if they are deleted or cannot be read now.
    package func loadRows(
        _ key: PartitionKey, at place: SealedPlace, _ answer: @escaping (PartitionRows?) -> Void
    ) {
        loadRows(key, by: segments(of: key, at: place), answer)
    }

    private func loadRows(_ key: PartitionKey, by begun: SegmentSearch, _ answer: @escaping (PartitionRows?) -> Void) {
        var search = begun
        if let rows = cachedRows(of: key, &search) { return answer(rows) }
        guard let segment = search.next.flatMap(storedSegment) else { return answer(nil) }
        let waiter = RowWaiter(partition: key) { [unowned self] found in
            guard let found else { return answer(nil) }
            if let rows = found.rows(holding: search.offset) { return answer(rows) }
            search.missed(found, in: segment)
            loadRows(key, by: search, answer)
        }
        if segment.isSealed, segment.hasRows { lookUp(segment, for: waiter) } else { build(segment, for: waiter) }
    }

    private func lookUp(_ segment: StoredSegment, for waiter: RowWaiter) {
        context.metrics.indexLookUps += 1
        let partition = waiter.partition
        storage.lookUp({ (disk: any Disk) throws(DiskFailure) in try RowJobs.lookUp(disk, segment, partition) }) {
            [unowned self] in rowsLookedUp(result: $0.value ?? nil, in: segment, for: waiter)
        }
    }

    private func rowsLookedUp(result: PartitionSlices?, in segment: StoredSegment, for waiter: RowWaiter) {
        if let result {
            rows.cache.insert(result, .init(segment, waiter.partition))
            return waiter.answer(result)
        }
        guard let current = storedSegment(of: segment.first), current.isSealed, current.last == segment.last,
            current.chain == segment.chain
        else { return waiter.answer(nil) }
        if current.hasRows {
            storage.log.onRowsDamaged(first: segment.first)
            entries.reportDamagedIndex(first: segment.first)
        }
        build(current, for: waiter)
    }

    /// Makes index rows from the segment's entries, on the reader thread: consumers must not wait for background jobs.
    private func build(_ segment: StoredSegment, for waiter: RowWaiter) {
        let range = RowIndexes.Range(segment)
        if !rows.hasWaiters(for: range), rows.isUnreadable(segment) { return waiter.answer(nil) }
        guard rows.add(waiter, for: range) else { return }
        let build = RowBuild(segment: segment)
        storage.lookUp(build.make) { [unowned self] result in
            if let failure = result.failure {
                context.report(.jobFailed(failure))
                buildFailed(build)
            }
            for waiter in rows.takeWaiters(for: range) {
                let found = build.rows.value?.slices(of: waiter.partition)
                if let found, segment.isSealed { rows.cache.insert(found, .init(segment, waiter.partition)) }
                waiter.answer(found)
            }
        }
    }
}
