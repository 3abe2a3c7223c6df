import HoldfastBroker
import HoldfastBytes

/// The part of a pack that one GET downloads: its index, or a block of its rows.
struct PackPiece: Hashable, Sendable {
    let key: PartitionKey
    let pack: Pack
    /// Positions in the object, in bytes.
    let extent: Range<Int>

    var isIndex: Bool { extent.lowerBound == pack.byteCount }
}

extension PackPiece {
    init(indexOf pack: Pack, _ key: PartitionKey) {
        self.init(key: key, pack: pack, extent: pack.byteCount..<pack.objectByteCount)
    }
}

/// The index of a pack in memory. It divides the pack into blocks.
final class CachedPackIndex {
    let piece: PackPiece
    let index: PackIndex
    /// A block has the rows that begin between two multiples of this size, in bytes.
    var blockBytes: Int
    /// Number of its blocks that are cached or wanted. They are useless without the index, so it stays for them.
    var blockCount = 0

    init(_ piece: PackPiece, _ index: PackIndex, blockBytes: Int) {
        self.piece = piece
        self.index = index
        self.blockBytes = max(blockBytes, 1)
    }

    /// The block with `offset`, which must be in the pack.
    func block(holding offset: Int64) -> (piece: PackPiece, rows: ArraySlice<PackIndex.Row>) {
        let all = index.rows
        let number = all[index.rows(from: offset).startIndex].position / blockBytes
        let first = all.lowerBound { $0.position / blockBytes < number }
        let end = all.lowerBound { $0.position / blockBytes <= number }
        let extent = all[first].position..<all[end - 1].end
        return (PackPiece(key: piece.key, pack: piece.pack, extent: extent), all[first..<end])
    }
}

/// Verified blocks and indexes of packs. They never become stale, because a name never gets other bytes.
///
/// With more readers than blocks, a plain LRU cache would evict each block before its reader returns. So a block is
/// *kept* for a while, and further downloads wait for memory:
/// - A new block is kept for 5 × `keepTime`, or until its first read.
/// - Each read keeps it for `keepTime`, but not beyond 10 × `keepTime` after the download. So all readers get a turn.
/// - A read of its last bytes releases it almost at once.
final class PackCache {
    private final class Block {
        let piece: PackPiece
        let index: CachedPackIndex
        let bytes: ByteSlice
        let loadedAt: Instant
        var keptUntil: Instant
        var servedBytes = 0

        init(_ piece: PackPiece, _ index: CachedPackIndex, _ bytes: ByteSlice, now: Instant, keptFor time: Duration) {
            self.piece = piece
            self.index = index
            self.bytes = bytes
            loadedAt = now
            keptUntil = now + time
        }
    }

    /// Time after which an unused block is freed, although nobody needs its memory.
    private static let lifetime = Duration.seconds(60)

    private let settings: PackReadSettings
    private var blocks: [PackPiece: Block] = [:]
    /// The values of `blocks`, in the order of their arrival.
    private var blockOrder: [Block] = []
    private var indexes: [PackID: CachedPackIndex] = [:]
    private var indexOrder = Deque<CachedPackIndex>()
    /// Size of the cached and the reserved blocks, in bytes.
    private(set) var blockBytes = 0
    private(set) var indexBytes = 0

    init(_ settings: PackReadSettings) { self.settings = settings }

    // MARK: Indexes

    func index(of pack: Pack) -> CachedPackIndex? { indexes.isEmpty ? nil : indexes[pack.id] }

    /// Adds an index. Evicts the oldest ones that have no blocks.
    func insert(_ index: PackIndex, as piece: PackPiece) {
        guard indexes[piece.pack.id] == nil else { return }
        indexBytes += index.memoryBytes
        for _ in 0..<indexOrder.count where indexBytes > settings.cacheBytes / 8 {
            let oldest = indexOrder.removeFirst()
            if oldest.blockCount > 0 {
                indexOrder.append(oldest)
            } else {
                indexes[oldest.piece.pack.id] = nil
                indexBytes -= oldest.index.memoryBytes
            }
        }
        let cached = CachedPackIndex(piece, index, blockBytes: settings.blockBytes)
        indexes[piece.pack.id] = cached
        indexOrder.append(cached)
    }

    // MARK: Blocks

    func has(_ piece: PackPiece) -> Bool { piece.isIndex ? indexes[piece.pack.id] != nil : blocks[piece] != nil }

    /// Makes a block the last one to be evicted, because a read follows. Returns false if it is not cached.
    func touch(_ piece: PackPiece, now: Instant) -> Bool {
        guard let block = blocks[piece] else { return false }
        block.keptUntil = max(block.keptUntil, now)
        return true
    }

    /// Reserves the memory for a block. Returns false if too many blocks are kept. A block that no reader wants yet
    /// leaves a quarter of the memory to others.
    func reserve(_ piece: PackPiece, isAhead: Bool, now: Instant) -> Bool {
        let size = piece.extent.count
        let keptBytes = blockOrder.reduce(blockBytes) { $1.keptUntil > now ? $0 : $0 - $1.bytes.count }
        let limit = isAhead ? settings.cacheBytes / 4 * 3 : settings.cacheBytes
        // A block that is larger than the cache must be readable, too.
        guard keptBytes + size <= limit || keptBytes == 0 && !isAhead else { return false }
        while blockBytes + size > settings.cacheBytes,
            let oldest = blockOrder.indices.min(by: { blockOrder[$0].keptUntil < blockOrder[$1].keptUntil })
        {
            forget(blockOrder.remove(at: oldest))
        }
        blockBytes += size
        return true
    }

    func cancelReservation(of piece: PackPiece) { blockBytes -= piece.extent.count }

    /// Adds a block whose memory is reserved.
    func insert(_ bytes: ByteSlice, as piece: PackPiece, of index: CachedPackIndex, now: Instant) {
        let block = Block(piece, index, bytes, now: now, keptFor: settings.keepTime * 5)
        index.blockCount += 1
        blocks[piece] = block
        blockOrder.append(block)
    }

    /// Copies bytes of a block; nil if it is not cached. A slice would keep the whole block in memory for as long as a
    /// slow client takes. `isStreamed` tells that so much was read that the next blocks will be wanted, too.
    func read(_ extent: Range<Int>, in piece: PackPiece, now: Instant) -> (bytes: ByteSlice, isStreamed: Bool)? {
        guard let block = blocks[piece], extent.clamped(to: piece.extent) == extent else { return nil }
        let time = extent.upperBound == piece.extent.upperBound ? settings.keepTime / 20 : settings.keepTime
        block.keptUntil = max(min(now + time, block.loadedAt + settings.keepTime * 10), now)
        block.servedBytes += extent.count
        let bytes = block.bytes.slice(extent.lowerBound - piece.extent.lowerBound, extent.count).detached()
        return (bytes, block.servedBytes > piece.extent.count / 4)
    }

    func removeUnused(now: Instant) {
        blockOrder.removeAll { block in
            let isUnused = block.keptUntil + Self.lifetime <= now
            if isUnused { forget(block) }
            return isUnused
        }
    }

    private func forget(_ block: Block) {
        blocks[block.piece] = nil
        block.index.blockCount -= 1
        blockBytes -= block.bytes.count
    }
}
