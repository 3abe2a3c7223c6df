import HoldfastBroker
import HoldfastBytes
import HoldfastPorts
import HoldfastReplication

/// Whether the batch at an offset can be read without the bucket.
package enum RemoteSegmentState: Sendable {
    case ready
    case loading
    /// The last download has failed. Another one may be under way.
    case failed
}

/// Downloads and verifies the pieces of remote segments for a `PartitionReader`, on any node. Readers of the same piece
/// share one GET. No download depends on its readers: it goes on after they have given up, and they find its result
/// later.
package final class RemoteSegmentReader {
    private final class Download {
        enum Phase {
            case queued
            case running
            /// The download has failed, and is not retried before this time.
            case paused(until: Instant)
        }

        let piece: RemoteSegmentPiece
        /// Nil if the piece is the index itself.
        let index: CachedRemoteSegmentIndex?
        var phase = Phase.queued
        var hasFailed = false
        /// Time at which a reader has last asked for the piece.
        var wantedAt: Instant
        /// An offset whose block is wanted once this index has arrived.
        var nextOffset: Int64?
        /// Oldest first. Only the first deadline is checked, so a waiter that has already spent time waiting for the
        /// index may time out as late as the waiter before it.
        var waiters = Deque<(deadline: Instant, respond: (Bool) -> Void)>()
        /// The parts of a running download that have arrived; see `BlockBytes`.
        var head: Result<ByteSlice, ObjectStoreError>?
        var body: Result<ByteSlice, ObjectStoreError>?
        /// Running downloads whose head is the end of this one's body.
        var successors: [Download] = []

        init(_ piece: RemoteSegmentPiece, _ index: CachedRemoteSegmentIndex?, now: Instant) {
            self.piece = piece
            self.index = index
            wantedAt = now
        }

        var isQueued: Bool { if case .queued = phase { true } else { false } }
        var isRunning: Bool { if case .running = phase { true } else { false } }
    }

    /// Maximum number of unfinished and failed downloads. One topic may have a quarter of them.
    private static let maximumDownloads = 2_048
    /// Time after which a download is dropped if no reader has asked for it again.
    private static let forgetTime = Duration.seconds(30)

    package private(set) var metrics = RemoteReadMetrics()
    private var cache: RemoteSegmentCache
    private var streams: RemoteSegmentStreams
    private var downloads: [RemoteSegmentPiece: Download] = [:]
    /// The values of `downloads`, oldest first.
    private var order: [Download] = []
    /// For each topic with downloads: their number, and the topic's round-robin position. The lowest position is next.
    private var topics: [UInt32: (count: Int, place: UInt64)] = [:]
    private var lastPlace: UInt64 = 0
    /// The topic of each open GET.
    private var running: [UInt32] = []
    /// The failed download behind `failure`. It is retried without a reader, so that the alarm ends when the bucket
    /// is repaired, and only then.
    private var fault: (download: Download, error: ObjectStoreError, since: Instant)?

    private let store: (any ObjectStore)?
    private let context: NodeContext
    private let storage: Storage
    private let machine: BrokerMachine

    init(_ store: (any ObjectStore)?, _ context: NodeContext, _ storage: Storage, _ machine: BrokerMachine) {
        self.store = store
        self.context = context
        self.storage = storage
        self.machine = machine
        cache = RemoteSegmentCache(context.settings.remoteReading)
        streams = RemoteSegmentStreams(context.settings.remoteReading)
    }

    private var settings: RemoteReadSettings { context.settings.remoteReading }

    // MARK: Status

    /// Error of a failed download. Cleared when a retry succeeds, or when the remote segment's records are deleted.
    package var failure: ObjectStoreError? { fault?.error }

    /// An error that needs an operator: a refusal, a missing or damaged remote segment, or a failure that has lasted
    /// for `BackupSettings.alarmAge`.
    package var lastingFailure: ObjectStoreError? {
        guard let fault else { return nil }
        let isOld = context.clock.now - fault.since >= context.settings.backup.alarmAge
        return fault.error.kind != .unreachable || isOld ? fault.error : nil
    }

    /// Memory of the cache, in bytes.
    package var cachedBytes: Int { cache.blockBytes + cache.indexBytes }
    /// Number of indexes in memory, with those that are being downloaded.
    package var indexCount: Int { cache.indexCount }
    /// Number of downloads that are under way, or wait for their turn.
    package var pendingCount: Int { order.count { $0.isQueued || $0.isRunning } }

    // MARK: Reading from the cache

    func index(of segment: RemoteSegment) -> RemoteSegmentIndex? { cache.index(of: segment)?.index }

    /// Appends a range for each row from `offset` on, like `Broker.locate`, but only to the end of one block.
    func locate(
        _ segment: RemoteSegment, from offset: Int64, before limit: Int64, maximumBytes: Int,
        into ranges: inout [StoredRange]
    ) -> LocateOutcome {
        guard let index = cache.index(of: segment) else { return .remote(segment) }
        let (piece, rows) = index.block(holding: offset)
        var total = 0
        for row in rows.drop(while: { $0.nextOffset <= offset }) {
            if total > 0, total + row.length > maximumBytes || row.baseOffset >= limit { return .found(isCut: false) }
            total += row.length
            ranges.append(StoredRange(row, of: piece.key))
        }
        return .found(isCut: true)
    }

    /// The bytes of a range of the partition `key`; nil unless they are cached.
    func read(_ range: StoredRange, of key: PartitionKey) -> ByteSlice? {
        // The range may have only deleted records, if it was cut from a row that also has live ones.
        let offset = range.nextOffset - 1
        guard let segments = machine.broker.partition(key)?.remoteSegments,
            let segment = segments[segments.lowerBound { $0.endOffset <= offset }...].first,
            segment.baseOffset <= offset,
            let index = cache.index(of: segment)
        else { return nil }
        let (block, rows) = index.block(holding: offset)
        let piece = cache.has(block) ? block : index.row(holding: offset)
        guard let found = cache.read(range.position..<range.position + range.length, in: piece, now: context.clock.now)
        else { return nil }
        metrics.servedBytes += UInt64(range.length)
        if range.nextOffset >= segment.endOffset {
            let next = piece == block ? machine.broker.partition(key)?.remoteSegment(holding: segment.endOffset) : nil
            streams.onFinished(segment, next: next, now: context.clock.now)
        }
        if found.isStreamed, piece == block, let last = rows.last {
            readAhead(key, from: last.nextOffset, maximumBytes: streams.bytesPerStream - index.blockBytes)
        }
        return found.bytes
    }

    // MARK: Asking for downloads

    /// The next piece that a reader of `offset` needs, and the index if that piece is a block.
    private func nextPiece(
        of segment: RemoteSegment, _ key: PartitionKey, at offset: Int64, isOneRow: Bool = false
    ) -> (RemoteSegmentPiece, CachedRemoteSegmentIndex?) {
        guard let index = cache.index(of: segment) else { return (RemoteSegmentPiece(indexOf: segment, key), nil) }
        index.resizeBlocks(to: streams.blockBytes)
        let block = index.block(holding: offset).piece
        return (isOneRow && !cache.has(block) ? index.row(holding: offset) : block, index)
    }

    /// Begins to download the block with `offset`, unless it is cached. With `isOneRow`, its row is enough.
    @discardableResult func load(
        _ segment: RemoteSegment, _ key: PartitionKey, at offset: Int64, isOneRow: Bool = false
    ) -> RemoteSegmentState {
        if !isOneRow { streams.onRead(segment, now: context.clock.now) }
        let (piece, index) = nextPiece(of: segment, key, at: offset, isOneRow: isOneRow)
        if cache.touch(piece, now: context.clock.now) { return .ready }
        let download = want(piece, index)
        if index == nil, !isOneRow { download?.nextOffset = offset }
        return download?.hasFailed == true ? .failed : .loading
    }

    /// Calls `respond` with true when `load` has succeeded; with false after a failure or `deadline`.
    func whenLoaded(
        _ segment: RemoteSegment, _ key: PartitionKey, at offset: Int64, isOneRow: Bool = false,
        deadline: Instant? = nil,
        _ respond: @escaping (Bool) -> Void
    ) {
        if load(segment, key, at: offset, isOneRow: isOneRow) == .ready { return respond(true) }
        let deadline = deadline ?? context.clock.now + settings.waitTime
        let (piece, index) = nextPiece(of: segment, key, at: offset, isOneRow: isOneRow)
        guard index == nil else { return wait(for: downloads[piece], until: deadline, respond) }
        wait(for: downloads[piece], until: deadline) { [unowned self] isLoaded in
            guard isLoaded else { return respond(false) }
            whenLoaded(segment, key, at: offset, isOneRow: isOneRow, deadline: deadline, respond)
        }
    }

    /// Calls `respond` with true when the remote segment's index is cached; with false after a failure or `waitTime`.
    func whenIndexed(_ segment: RemoteSegment, _ key: PartitionKey, _ respond: @escaping (Bool) -> Void) {
        let piece = RemoteSegmentPiece(indexOf: segment, key)
        if cache.has(piece) { return respond(true) }
        wait(for: want(piece, nil), until: context.clock.now + settings.waitTime, respond)
    }

    private func wait(for download: Download?, until deadline: Instant, _ respond: @escaping (Bool) -> Void) {
        guard let download, download.isQueued || download.isRunning else { return respond(false) }
        download.waiters.append((deadline, respond))
    }

    /// Finds or adds the download of a piece that is not cached; nil if there are too many.
    private func want(_ piece: RemoteSegmentPiece, _ index: CachedRemoteSegmentIndex?) -> Download? {
        let now = context.clock.now
        guard let download = downloads[piece] else {
            let download = add(piece, index)
            if download != nil, running.count < settings.requests { startQueued() }
            return download
        }
        download.wantedAt = now
        if case .paused(let end) = download.phase, end <= now { download.phase = .queued }
        return download
    }

    private func hasRoom(for topic: UInt32) -> Bool {
        order.count < Self.maximumDownloads && topics[topic]?.count ?? 0 < Self.maximumDownloads / 4
    }

    private func add(_ piece: RemoteSegmentPiece, _ index: CachedRemoteSegmentIndex?) -> Download? {
        guard hasRoom(for: piece.key.topic) else { return nil }
        let download = Download(piece, index, now: context.clock.now)
        downloads[piece] = download
        order.append(download)
        lastPlace += 1
        topics[piece.key.topic, default: (0, lastPlace)].count += 1
        index?.blockCount += 1
        return download
    }

    private func remove(_ download: Download) {
        let topic = download.piece.key.topic
        downloads[download.piece] = nil
        order.removeAll { $0 === download }
        topics[topic]?.count -= 1
        if topics[topic]?.count == 0 { topics[topic] = nil }
        download.index?.blockCount -= 1
        if fault?.download === download { fault = nil }
    }

    /// Downloads the blocks from `start` on, with the requests and the memory that no waiting reader needs. Indexes are
    /// one step further ahead, so that no block waits for its index.
    private func readAhead(_ key: PartitionKey, from start: Int64, maximumBytes: Int) {
        guard settings.blocksAhead > 0 else { return }
        var offset = start
        var room = maximumBytes
        for step in 0...settings.blocksAhead {
            guard running.count < settings.requests - settings.requests / 4,
                let segment = machine.broker.partition(key)?.remoteSegment(holding: offset)
            else { return }
            let (piece, index) = nextPiece(of: segment, key, at: offset)
            if !piece.isIndex {
                room -= piece.extent.count
                if step == settings.blocksAhead || room < 0 { return }
            }
            if !cache.has(piece), downloads[piece] == nil {
                let now = context.clock.now
                guard hasRoom(for: key.topic), !order.contains(where: \.isQueued),
                    piece.isIndex ? cache.reserveIndex(piece, now: now) : cache.reserve(piece, isAhead: true, now: now),
                    let download = add(piece, index)
                else { return }
                send(download)
            }
            guard let last = index?.block(holding: offset).rows.last else { return }
            offset = last.nextOffset
        }
    }

    // MARK: Downloading

    /// Starts queued downloads: first those of the topics with the fewest GETs in flight, oldest first. Ties between
    /// topics go round-robin, because memory may allow only one GET at a time. Indexes and blocks have separate memory
    /// limits, so a block that waits for memory does not delay an index, or vice versa.
    private func startQueued() {
        var hasMemory = (forIndex: true, forBlock: true)
        while running.count < settings.requests {
            let queued = order.lazy.filter { [hasMemory] in
                $0.isQueued && ($0.piece.isIndex ? hasMemory.forIndex : hasMemory.forBlock)
            }
            guard let next = queued.min(by: { rank(of: $0) < rank(of: $1) }) else { return }
            if next.piece.isIndex {
                if reserveIndex(next.piece) { send(next) } else { hasMemory.forIndex = false }
            } else if cache.reserve(next.piece, isAhead: false, now: context.clock.now) {
                send(next)
            } else {
                hasMemory.forBlock = false
            }
        }
    }

    /// Reserves memory for an index. If there is none, drops failed block downloads, which pin their indexes in the
    /// cache. Otherwise the indexes of damaged remote segments could fill it.
    private func reserveIndex(_ piece: RemoteSegmentPiece) -> Bool {
        if cache.reserveIndex(piece, now: context.clock.now) { return true }
        let failed = order.filter { $0.index != nil && !$0.isQueued && !$0.isRunning && $0 !== fault?.download }
        for download in failed { remove(download) }
        return !failed.isEmpty && cache.reserveIndex(piece, now: context.clock.now)
    }

    private func rank(of download: Download) -> (openRequests: Int, place: UInt64) {
        let topic = download.piece.key.topic
        return (running.count { $0 == topic }, topics[topic]?.place ?? 0)
    }

    private func send(_ download: Download) {
        let piece = download.piece
        download.phase = .running
        running.append(piece.key.topic)
        lastPlace += 1
        topics[piece.key.topic]?.place = lastPlace
        guard let store else {
            let text = "this node has no bucket to read \(piece.segment.id.name) from; set object-store on all nodes"
            return storage.compute(in: .messages, {}) { [unowned self] in
                finish(download, ObjectStoreError(.refused, text))
            }
        }
        let start = findHead(of: download)
        let count = piece.extent.upperBound - start
        store.get(piece.segment.id.name, offset: UInt64(start), count: count) { [weak self] result in
            guard let self, context.replication.fault == nil, downloads[piece] === download else { return }
            metrics.downloadedBytes += UInt64(result.value?.count ?? 0)
            download.body = result
            let successors = download.successors
            download.successors = []
            for next in successors { next.head = Self.head(of: next.piece, from: piece, result) }
            for arrived in [download] + successors { verifyIfComplete(arrived) }
        }
    }

    /// Takes the first bytes of a block from the one before, if that is cached or under way. Returns the position in
    /// the object from which the block needs a GET.
    private func findHead(of download: Download) -> Int {
        let piece = download.piece
        download.head = .success(.empty)
        guard let before = download.index?.block(leadingInto: piece) else { return piece.extent.lowerBound }
        if let body = cache.body(of: before) {
            download.head = Self.head(of: piece, from: before, .success(body))
        } else if let other = downloads[before], other.isRunning {
            download.head = other.body.map { Self.head(of: piece, from: before, $0) }
            if download.head == nil { other.successors.append(download) }
        } else {
            return piece.extent.lowerBound
        }
        return before.extent.upperBound
    }

    /// Copies the head of `piece` from the end of a body. A body that is too short gives bytes that fail their check.
    private static func head(
        of piece: RemoteSegmentPiece, from before: RemoteSegmentPiece, _ body: Result<ByteSlice, ObjectStoreError>
    ) -> Result<ByteSlice, ObjectStoreError> {
        let count = before.extent.upperBound - piece.extent.lowerBound
        return body.map { $0.dropFirst(max($0.count - count, 0)).detached() }
    }

    private func verifyIfComplete(_ download: Download) {
        switch (download.head, download.body) {
        case (nil, _), (_, nil): break
        case (.success(let head)?, .success(let body)?): verify(BlockBytes(head: head, body: body), for: download)
        case (_, .failure(let error)?), (.failure(let error)?, _): finish(download, error)
        }
    }

    private func verify(_ bytes: BlockBytes, for download: Download) {
        let piece = download.piece
        guard let index = download.index else {
            let body = bytes.body
            let decode: @Sendable () -> RemoteSegmentIndex? = {
                Result { try RemoteSegmentIndex(decoding: body, of: piece.segment) }.value
            }
            return storage.compute(in: .messages, decode) { [unowned self] index in
                guard let index, index.key == piece.key else { return finish(download, Self.damage(of: piece)) }
                cache.insert(index, as: piece)
                finish(download, nil)
            }
        }
        let rows = index.rows(of: piece)
        storage.compute(in: .messages, { bytes.areIntact(rows, of: piece) }) { [unowned self] isIntact in
            // From now on each row is a block, so that a damaged row does not hide its neighbours.
            if !isIntact { index.blockBytes = 1 }
            if isIntact { cache.insert(bytes, as: piece, of: index, now: context.clock.now) }
            finish(download, isIntact ? nil : Self.damage(of: piece))
        }
    }

    private static func damage(of piece: RemoteSegmentPiece) -> ObjectStoreError {
        ObjectStoreError(
            .refused,
            "\(piece.segment.id.name) is damaged between bytes \(piece.extent.lowerBound) and "
                + "\(piece.extent.upperBound); restore an earlier version of this object")
    }

    private func finish(_ download: Download, _ error: ObjectStoreError?) {
        let piece = download.piece
        if let slot = running.firstIndex(of: piece.key.topic) { running.remove(at: slot) }
        metrics.requests += 1
        download.head = nil
        download.body = nil
        if let error {
            fail(download, error)
        } else {
            remove(download)
            if let offset = download.nextOffset { load(piece.segment, piece.key, at: offset) }
        }
        for waiter in download.waiters.takeAll() { waiter.respond(error == nil) }
        context.callbacks.onRemoteSegmentLoaded?(piece.key)
        startQueued()
    }

    private func fail(_ download: Download, _ error: ObjectStoreError) {
        let now = context.clock.now
        metrics.failures += 1
        cache.cancelReservation(of: download.piece)
        download.phase = .paused(until: now + settings.retryPause)
        download.hasFailed = true
        // A sweep may have deleted the remote segment after its records.
        guard isLive(download.piece) else { return }
        let isWorse = fault?.error.kind == .unreachable && error.kind != .unreachable
        guard fault == nil || fault?.download === download || isWorse else { return }
        if fault?.error.kind != error.kind { context.report(.backup(.failing(error))) }
        fault = (download, error, fault?.since ?? now)
    }

    private func isLive(_ piece: RemoteSegmentPiece) -> Bool {
        machine.broker.partition(piece.key)?.remoteSegment(holding: piece.segment.endOffset - 1)?.id == piece.segment.id
    }

    // MARK: Events

    func tick() {
        if context.replication.isDue(every: .seconds(1)) {
            if !cache.isEmpty { cache.removeUnused(now: context.clock.now) }
            streams.removeIdle(now: context.clock.now)
        }
        guard !order.isEmpty else { return }
        let now = context.clock.now
        if let piece = fault?.download.piece, !isLive(piece) { fault = nil }
        var late: [(Bool) -> Void] = []
        for download in order {
            while let waiter = download.waiters.first, waiter.deadline <= now {
                late.append(download.waiters.removeFirst().respond)
            }
            guard !download.isRunning, download.waiters.isEmpty, now - download.wantedAt >= Self.forgetTime else {
                continue
            }
            if fault?.download === download {
                download.phase = .queued
                download.wantedAt = now
            } else {
                remove(download)
            }
        }
        metrics.timeouts += UInt64(late.count)
        for respond in late { respond(false) }
        startQueued()
    }

    /// Forgets the readers that wait. Called when a simulated process has exited.
    func abandon() {
        for download in order { download.waiters = [] }
        downloads = [:]
        order = []
        fault = nil
        cache = RemoteSegmentCache(settings)
    }
}
