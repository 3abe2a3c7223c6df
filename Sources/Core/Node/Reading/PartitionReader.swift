import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastReplication

package enum LocateOutcome {
    /// At least one range was appended. `isCut` is true if the search stopped early, so that more batches may follow
    /// although `maximumBytes` is not reached.
    case found(isCut: Bool)
    case atEnd
    /// The positions of the batches (index rows) must first be read from a file: call `loadOffsetIndex`, then `locate`
    /// again.
    case missing(SealedIndexLocation)
    /// The batches are in a remote segment whose index is not cached: call `load` or `whenLoaded`, then `locate` again.
    case remote(RemoteSegment)
    case outOfRange
    case unknownPartition
}

/// Finds and reads the record batches of partitions, on any node.
///
/// An index row tells where in the log some batches of a partition are stored. For each sealed segment, a background
/// job writes the rows to an index file, after which they are dropped from memory. Reading older records loads the rows
/// from that file. The oldest records may be in remote segments, which `remoteSegments` downloads from the bucket.
package final class PartitionReader {
    package let remoteSegments: RemoteSegmentReader
    private var offsetIndex: OffsetIndexes

    private let context: NodeContext
    private let storage: Storage
    let machine: BrokerMachine
    let entries: LogReader

    init(
        _ context: NodeContext, _ storage: Storage, _ machine: BrokerMachine, _ entries: LogReader,
        store: (any ObjectStore)?
    ) {
        remoteSegments = RemoteSegmentReader(store, context, storage, machine)
        self.context = context
        self.storage = storage
        self.machine = machine
        self.entries = entries
        offsetIndex = OffsetIndexes(cacheBytes: context.settings.offsetIndexCacheBytes)
    }

    /// Forgets the reads that wait. Called when a simulated process has exited.
    func abandon() {
        offsetIndex = OffsetIndexes(cacheBytes: 0)
        remoteSegments.abandon()
    }

    // MARK: Reading batches

    /// Finds the bytes of `ranges` for a client, in memory or as parts of files; see `LogReader.open`. Like `read`, it
    /// finds the bytes of remote segments only in the cache.
    package func open(_ ranges: [StoredRange], _ respond: @escaping (StoredRead) -> Void) {
        guard ranges.contains(where: { $0.remotePartition != nil }) else { return entries.open(ranges, respond) }
        // Copy the bytes of remote segments now: the cache may evict them while the disk is read.
        let remote = ranges.map { range in range.remotePartition.flatMap { remoteSegments.read(range, of: $0) } }
        entries.open(ranges, remote: remote, respond)
    }

    /// Reads the bytes of `range`. `respond` gets nil if they cannot be read now. If they are in memory, `respond` is
    /// called before this function returns. It never waits for the bucket: see `whenLoaded`.
    package func read(_ range: StoredRange, _ respond: @escaping (ByteSlice?) -> Void) {
        if let key = range.remotePartition {
            respond(remoteSegments.read(range, of: key))
        } else {
            entries.read(range, respond)
        }
    }

    /// Reads the timestamp of entry `index`, in milliseconds since 1970. `respond` gets nil if the entry is deleted or
    /// unreadable.
    package func readTime(ofEntry index: UInt64, _ respond: @escaping (Int64?) -> Void) {
        entries.readTime(ofEntry: index, respond)
    }

    /// Whether `range` is in one of the newest entries, which are in memory.
    package func isInMemory(_ range: StoredRange) -> Bool {
        range.remotePartition == nil && entries.isInMemory(range.index)
    }

    /// Term of the entry at `index`; nil if the log no longer has it.
    func term(at index: UInt64) -> UInt64? { storage.log.term(at: index) }

    // MARK: Letting go of rows

    /// Drops the index rows that are already in index files. Called after the broker's state was loaded from a
    /// snapshot.
    func onStateLoaded() {
        machine.tables = AppliedTables()
        offsetIndex.reset(
            sealedThrough: (machine.broker.lowestUnsealedIndex ?? machine.appliedIndex + 1) - 1, storage.log)
        sealOffsetIndexes()
    }

    /// Removes the index rows of a segment from memory when they are in an index file and the segment is applied.
    func sealOffsetIndexes() {
        while let end = offsetIndex.takeSeal(applied: machine.appliedIndex, storage.log) {
            let maximum = context.settings.maximumIndexCheckpoints
            machine.broker.seal(through: end, limit: .init(maximum: maximum, logBytes: storage.log.writtenBytes))
        }
    }

    /// Begins to write the index file of the next sealed segment, unless another one is being written.
    func indexSegments() {
        guard !offsetIndex.isIndexing,
            let segment = storage.log.segmentToIndex(applied: machine.appliedIndex, except: offsetIndex.failed)
        else {
            return
        }
        offsetIndex.isIndexing = true
        var builder = OffsetIndexBuilder(segment: segment)
        builder.tables = machine.tables.take(first: segment.first, last: segment.last)
        let build = builder
        storage.run(build.makeFile, as: .offsetIndex, reportsFailure: false) { [unowned self] result in
            offsetIndex.isIndexing = false
            if let failure = result.failure { return buildFailed(build, failure) }
            context.metrics.indexesWritten += 1
            storage.log.onOffsetIndexWritten(segment)
            offsetIndex.indexWritten(storage.log)
            sealOffsetIndexes()
        }
    }

    /// Permits another attempt for the segments whose index file could not be made.
    func forgetFailures() { offsetIndex.forgetFailures() }

    private func buildFailed(_ build: OffsetIndexBuilder, _ failure: DiskError) {
        // The failure is expected if the segment was deleted meanwhile.
        if build.segment.last >= storage.log.firstIndex { storage.report(failure, of: .offsetIndex) }
        offsetIndex.noteFailure(of: build)
        if let index = build.damage.value { entries.locator.suspect(index) }
    }

    // MARK: Finding rows

    /// Finds stored batches like `Broker.locate`. Index rows that the broker no longer has in memory come from `held`,
    /// which the caller has loaded, or from the cache. In that case, only ranges from one segment are appended.
    /// From a remote segment, only ranges from one block are appended.
    package func locate(
        _ key: PartitionKey, from offset: Int64, before limit: Int64 = .max, maximumBytes: Int,
        held: OffsetIndex? = nil, into ranges: inout [StoredRange]
    ) -> LocateOutcome {
        switch machine.broker.locate(key, from: offset, before: limit, maximumBytes: maximumBytes, into: &ranges) {
        case .found: return .found(isCut: false)
        case .foundPart: return .found(isCut: true)
        case .atEnd: return .atEnd
        case .outOfRange: return .outOfRange
        case .unknownPartition: return .unknownPartition
        case .remote(let segment):
            return remoteSegments.locate(
                segment, from: offset, before: limit, maximumBytes: maximumBytes, into: &ranges)
        case .sealed(let place):
            guard let found = held.flatMap({ $0.holds(offset) ? $0 : nil }) ?? recentOffsetIndexes(of: key, at: place)
            else {
                return .missing(place)
            }
            found.locate(from: offset, before: limit, maximumBytes: maximumBytes, into: &ranges)
            return .found(isCut: ranges.last?.nextOffset == found.endOffset)
        }
    }

    /// Finds the range with the batch at `offset` without the disk; nil if the index in memory does not have it.
    package func locateInMemory(_ key: PartitionKey, at offset: Int64, held: OffsetIndex? = nil) -> StoredRange? {
        var ranges: [StoredRange] = []
        _ = locate(key, from: offset, maximumBytes: 0, held: held, into: &ranges)
        return ranges.first
    }

    /// Loads the index rows for `offset` into the cache, so that a later `locateInMemory` can find them.
    package func prefetchIndex(_ key: PartitionKey, at offset: Int64, _ completion: @escaping () -> Void) {
        PartitionCursor(self, key, at: offset).locate { _ in completion() }
    }

    private func storedSegment(of index: UInt64) -> StoredSegment? {
        storage.log.storedSegment(of: index, applied: machine.appliedIndex)
    }

    private func segments(of key: PartitionKey, at place: SealedIndexLocation) -> SegmentSearch {
        SegmentSearch(place, of: machine.broker.partition(key), in: storage.log)
    }

    /// Finds cached index rows for `place.offset`.
    func recentOffsetIndexes(of key: PartitionKey, at place: SealedIndexLocation) -> OffsetIndex? {
        var search = segments(of: key, at: place)
        return cachedOffsetIndex(of: key, &search)
    }

    /// Continues `search` through the segments whose index rows are cached. Returns the rows for its offset; nil if the
    /// cache does not have them.
    private func cachedOffsetIndex(of key: PartitionKey, _ search: inout SegmentSearch) -> OffsetIndex? {
        while let segment = search.next.flatMap(storedSegment), segment.isSealed,
            let found = offsetIndex.cache.offsetIndex(.init(segment, key))
        {
            if let offsetIndex = found.offsetIndex(holding: search.offset) { return offsetIndex }
            search.missed(found, in: segment)
        }
        return nil
    }

    /// Reads the index rows that cover `place.offset`. `respond` gets nil if the rows are deleted or cannot be read
    /// now.
    package func loadOffsetIndex(
        _ key: PartitionKey, at place: SealedIndexLocation, _ respond: @escaping (OffsetIndex?) -> Void
    ) {
        loadOffsetIndex(key, by: segments(of: key, at: place), respond)
    }

    private func loadOffsetIndex(
        _ key: PartitionKey, by begun: SegmentSearch, _ respond: @escaping (OffsetIndex?) -> Void
    ) {
        var search = begun
        if let offsetIndex = cachedOffsetIndex(of: key, &search) { return respond(offsetIndex) }
        guard let segment = search.next.flatMap(storedSegment) else { return respond(nil) }
        let waiter = OffsetIndexWaiter(partition: key) { [unowned self] found in
            guard let found else { return respond(nil) }
            if let offsetIndex = found.offsetIndex(holding: search.offset) { return respond(offsetIndex) }
            search.missed(found, in: segment)
            loadOffsetIndex(key, by: search, respond)
        }
        if segment.isSealed, segment.hasOffsetIndex {
            lookUp(segment, for: waiter)
        } else {
            build(segment, for: waiter)
        }
    }

    private func lookUp(_ segment: StoredSegment, for waiter: OffsetIndexWaiter) {
        context.metrics.indexLookUps += 1
        let partition = waiter.partition
        let job = { @Sendable (disk: any Disk) throws(DiskError) in
            try OffsetIndexJobs.lookUp(on: disk, segment: segment, partition: partition)
        }
        storage.lookUp(job, isForClient: true) { [unowned self] result in
            if result.failure?.lacksDescriptors == true { return waiter.respond(nil) }
            offsetIndexLookedUp(result: result.value ?? nil, in: segment, for: waiter)
        }
    }

    private func offsetIndexLookedUp(
        result: OffsetIndexSlices?, in segment: StoredSegment, for waiter: OffsetIndexWaiter
    ) {
        if let result {
            offsetIndex.cache.insert(result, .init(segment, waiter.partition))
            return waiter.respond(result)
        }
        guard let current = storedSegment(of: segment.first), current.isSealed, current.last == segment.last,
            current.chain == segment.chain
        else { return waiter.respond(nil) }
        if current.hasOffsetIndex {
            storage.log.onOffsetIndexDamaged(first: segment.first)
            entries.locator.reportDamagedIndex(first: segment.first)
        }
        build(current, for: waiter)
    }

    /// Makes index rows from the segment's entries, on a reader thread: consumers must not wait for background jobs.
    private func build(_ segment: StoredSegment, for waiter: OffsetIndexWaiter) {
        let range = OffsetIndexes.Range(segment)
        if !offsetIndex.hasWaiters(for: range), offsetIndex.isUnreadable(segment) { return waiter.respond(nil) }
        guard offsetIndex.add(waiter, for: range) else { return }
        let build = OffsetIndexBuilder(segment: segment)
        storage.lookUp(build.make, isForClient: true) { [unowned self] result in
            if let failure = result.failure { buildFailed(build, failure) }
            for waiter in offsetIndex.takeWaiters(for: range) {
                let found = build.offsetIndex.value?.slices(of: waiter.partition)
                if let found, segment.isSealed { offsetIndex.cache.insert(found, .init(segment, waiter.partition)) }
                waiter.respond(found)
            }
        }
    }
}
