import HoldfastBroker
import HoldfastBytes

/// Caches verified blocks and indexes of remote segments. They never become stale, because the objects are immutable.
///
/// With more readers than blocks, a plain LRU cache would evict each block before its reader returns. So a block is
/// *kept* for a while, and further downloads wait for memory:
/// - A new block is kept for 5 × `keepTime`, or until its first read.
/// - Each read keeps it for `keepTime`, but not beyond 10 × `keepTime` after the download. So all readers get a turn.
/// - A read of its last bytes releases it almost at once.
///
/// Eviction begins with the blocks that are no longer kept and were read to their end.
final class RemoteSegmentCache {
    private final class Block {
        let piece: RemoteSegmentPiece
        let index: CachedRemoteSegmentIndex
        /// Position in the object after the last whole row. The bytes from there on are not verified.
        let end: Int
        private let head: ByteSlice
        /// The body is not held as a slice, so that `isLent` can count the references to its memory.
        private var storage: ByteStorage
        private let body: Range<Int>
        let loadedAt: Instant
        var keptUntil: Instant
        var servedBytes = 0
        var isReadToEnd = false

        init(
            _ piece: RemoteSegmentPiece, _ index: CachedRemoteSegmentIndex, _ bytes: BlockBytes, now: Instant,
            keptFor time: Duration
        ) {
            self.piece = piece
            self.index = index
            end = index.rows(of: piece).last?.end ?? piece.extent.lowerBound
            head = bytes.head
            storage = bytes.body.storage
            body = bytes.body.lower..<bytes.body.lower + bytes.body.count
            loadedAt = now
            keptUntil = now + time
        }

        var bytes: BlockBytes {
            BlockBytes(head: head, body: ByteSlice(storage: storage, lower: body.lowerBound, count: body.count))
        }

        /// Whether a reader still has a slice of the block.
        var isLent: Bool { !isKnownUniquelyReferenced(&storage) }
    }

    /// Time after which an unused block is freed, although nobody needs its memory.
    private static let lifetime = Duration.seconds(60)
    /// Once this many blocks are cached, unused ones are evicted, however small they are.
    private static let maximumBlocks = 4_096
    /// Number of indexes that fit, however large they are.
    private static let minimumIndexes = 8
    /// Maximum number of blocks of which readers have slices. A slow client keeps such a block beyond its eviction.
    private static let maximumLoans = 2
    /// Size from which a read may get a slice instead of a copy, in bytes.
    private static let minimumLoanBytes = 256 << 10

    private let settings: RemoteReadSettings
    private var blocks: [RemoteSegmentPiece: Block] = [:]
    /// The values of `blocks`, in the order of their arrival.
    private var blockOrder: [Block] = []
    private var indexes: [RemoteSegmentID: CachedRemoteSegmentIndex] = [:]
    private var indexOrder = Deque<CachedRemoteSegmentIndex>()
    private var reservedIndexes = 0
    private var loans: [Block] = []
    /// Sizes of the blocks and of the indexes that are cached or reserved, in bytes.
    private(set) var blockBytes = 0
    private(set) var indexBytes = 0

    /// Number of indexes that are cached or reserved.
    var indexCount: Int { indexOrder.count + reservedIndexes }
    var isEmpty: Bool { blockOrder.isEmpty && loans.isEmpty }

    init(_ settings: RemoteReadSettings) { self.settings = settings }

    // MARK: Indexes

    func index(of segment: RemoteSegment) -> CachedRemoteSegmentIndex? { indexes.isEmpty ? nil : indexes[segment.id] }

    /// Reserves the memory for an index. Evicts the oldest ones without blocks, and then those whose blocks are no
    /// longer kept. Returns false if readers need all the others.
    func reserveIndex(_ piece: RemoteSegmentPiece, now: Instant) -> Bool {
        let size = Self.reservation(forIndex: piece)
        evictIndexes(for: size)
        if !hasRoom(forIndexOf: size) {
            removeBlocks { isIdle($0, now: now) }
            evictIndexes(for: size)
        }
        guard hasRoom(forIndexOf: size) else { return false }
        indexBytes += size
        reservedIndexes += 1
        return true
    }

    /// An index in memory has at most twice its stored size.
    private static func reservation(forIndex piece: RemoteSegmentPiece) -> Int { 2 * piece.extent.count }

    private func hasRoom(forIndexOf size: Int) -> Bool {
        indexBytes + size <= settings.cacheBytes / 8 || indexCount < Self.minimumIndexes
    }

    private func evictIndexes(for size: Int) {
        for _ in 0..<indexOrder.count {
            if hasRoom(forIndexOf: size) { return }
            let oldest = indexOrder.removeFirst()
            if oldest.blockCount > 0 {
                indexOrder.append(oldest)
            } else {
                indexes[oldest.piece.segment.id] = nil
                indexBytes -= oldest.index.memoryBytes
            }
        }
    }

    /// Adds an index whose memory is reserved.
    func insert(_ index: RemoteSegmentIndex, as piece: RemoteSegmentPiece) {
        cancelReservation(of: piece)
        guard indexes[piece.segment.id] == nil else { return }
        indexBytes += index.memoryBytes
        let cached = CachedRemoteSegmentIndex(piece, index, blockBytes: settings.blockBytes)
        indexes[piece.segment.id] = cached
        indexOrder.append(cached)
    }

    // MARK: Blocks

    func has(_ piece: RemoteSegmentPiece) -> Bool {
        piece.isIndex ? indexes[piece.segment.id] != nil : blocks[piece] != nil
    }

    /// Makes a block the last one to be evicted, because a read follows. Returns false if it is not cached.
    func touch(_ piece: RemoteSegmentPiece, now: Instant) -> Bool {
        guard let block = blocks[piece] else { return false }
        block.keptUntil = max(block.keptUntil, now)
        block.isReadToEnd = false
        return true
    }

    /// Reserves the memory for a block. Returns false if too many blocks are kept. A read-ahead (`isAhead`) must leave
    /// a quarter of the memory for blocks that readers are waiting for.
    func reserve(_ piece: RemoteSegmentPiece, isAhead: Bool, now: Instant) -> Bool {
        let size = piece.extent.count
        // Reading ahead must not evict the unread bytes of a slow reader.
        let grace = isAhead ? settings.keepTime * 10 : .zero
        let keptBytes = blockOrder.reduce(blockBytes) {
            $1.keptUntil + ($1.isReadToEnd ? .zero : grace) > now ? $0 : $0 - $1.piece.extent.count
        }
        let limit = isAhead ? settings.cacheBytes / 4 * 3 : settings.cacheBytes
        // A block that is larger than the cache must be readable, too.
        guard keptBytes + size <= limit || keptBytes == 0 && !isAhead else { return false }
        // Free fully read blocks early, so that a sequential reader reuses their memory. Page faults in fresh memory
        // cost as much as the download.
        if isAhead {
            removeBlocks { $0.isReadToEnd && $0.keptUntil < now && blockBytes + size > settings.cacheBytes / 2 }
        }
        if blockOrder.count >= Self.maximumBlocks { removeBlocks { isIdle($0, now: now) } }
        removeBlocks { $0.isReadToEnd && $0.keptUntil < now && blockBytes + size > settings.cacheBytes }
        while blockBytes + size > settings.cacheBytes,
            let oldest = blockOrder.indices.min(by: { blockOrder[$0].keptUntil < blockOrder[$1].keptUntil })
        {
            forget(blockOrder.remove(at: oldest))
        }
        blockBytes += size
        return true
    }

    func cancelReservation(of piece: RemoteSegmentPiece) {
        if piece.isIndex {
            indexBytes -= Self.reservation(forIndex: piece)
            reservedIndexes -= 1
        } else {
            blockBytes -= piece.extent.count
        }
    }

    /// Adds a block whose memory is reserved.
    func insert(_ bytes: BlockBytes, as piece: RemoteSegmentPiece, of index: CachedRemoteSegmentIndex, now: Instant) {
        let block = Block(piece, index, bytes, now: now, keptFor: settings.keepTime * 5)
        index.blockCount += 1
        blocks[piece] = block
        blockOrder.append(block)
    }

    /// The body of a block, with the unverified bytes at its end; nil if it is not cached.
    func body(of piece: RemoteSegmentPiece) -> ByteSlice? { blocks[piece]?.bytes.body }

    /// Verified bytes of a block; nil if it is not cached. `isStreamed` is true once more than a quarter of the block's
    /// size has been served, so that it is worth reading ahead.
    func read(_ extent: Range<Int>, in piece: RemoteSegmentPiece, now: Instant) -> (bytes: ByteSlice, isStreamed: Bool)?
    {
        let start = piece.extent.lowerBound
        guard let block = blocks[piece], extent.lowerBound >= start, extent.upperBound <= block.end else { return nil }
        block.isReadToEnd = extent.upperBound == block.end
        let time = block.isReadToEnd ? settings.keepTime / 20 : settings.keepTime
        block.keptUntil = max(min(now + time, block.loadedAt + settings.keepTime * 10), now)
        block.servedBytes += extent.count
        let mayShare = extent.count >= Self.minimumLoanBytes && lend(block)
        let stored = block.bytes
        let bytes = stored.slice(extent.lowerBound - start..<extent.upperBound - start)
        let needsCopy = !mayShare && bytes.storage === stored.body.storage
        return (needsCopy ? bytes.detached() : bytes, block.servedBytes > (block.end - start) / 4)
    }

    /// Whether a reader may have a slice of `block`.
    private func lend(_ block: Block) -> Bool {
        if loans.contains(where: { $0 === block }) { return true }
        loans.removeAll { !$0.isLent }
        guard loans.count < Self.maximumLoans else { return false }
        loans.append(block)
        return true
    }

    func removeUnused(now: Instant) {
        removeBlocks { $0.keptUntil + Self.lifetime <= now }
        loans.removeAll { !$0.isLent }
    }

    /// Whether a block is no longer kept, after a short grace period for the read that follows a `touch`.
    private func isIdle(_ block: Block, now: Instant) -> Bool {
        min(block.keptUntil + settings.keepTime / 20, block.loadedAt + settings.keepTime * 10) < now
    }

    /// Evicts blocks, oldest first.
    private func removeBlocks(where isUnused: (Block) -> Bool) {
        blockOrder.removeAll { block in
            guard isUnused(block) else { return false }
            forget(block)
            return true
        }
    }

    private func forget(_ block: Block) {
        blocks[block.piece] = nil
        block.index.blockCount -= 1
        blockBytes -= block.piece.extent.count
    }
}
