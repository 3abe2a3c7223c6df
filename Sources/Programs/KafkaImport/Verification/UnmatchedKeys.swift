import HoldfastBytes
import HoldfastRecords

/// The keys whose newest record so far only one side has.
///
/// Compaction removes records from the source after they were copied. And after a failover, the new leader may still
/// have records that the old one had removed. Both are harmless if the key has a later record on both sides.
///
/// Memory is bounded: above `limit` keys, half of the range of hashes is left to a later scan.
struct UnmatchedKeys {
    private struct Entry {
        let offset: Int64
        let side: Side
        let isTombstone: Bool
    }

    /// Hashes of the keys that this scan covers.
    private(set) var hashes = 0...UInt64.max
    /// Whether the source may have records that the copy lacks.
    var isCompacted = false
    /// Whether a key was added since this was last cleared.
    var hasGrown = false
    private let secret: SipHash
    private let limit: Int
    private var open: [UInt64: Entry] = [:]
    /// Tombstones that only one side has. The scan looks for the newest earlier value on the other side, and
    /// `liveOffset` is -1 while there is none.
    private var watched: [UInt64: (tombstone: Entry, liveOffset: Int64)] = [:]

    init(secret: SipHash, limit: Int) {
        self.secret = secret
        self.limit = limit
    }

    var count: Int { open.count + watched.count }
    var isEmpty: Bool { count == 0 }
    var isWatching: Bool { !watched.isEmpty }
    var coversAllKeys: Bool { hashes == 0...UInt64.max }

    /// `side` is nil if both sides have the record.
    mutating func note(_ record: Record, onlyIn side: Side?) throws(Difference) {
        if side == .source, !isCompacted { throw .otherRecord(offset: record.offset) }
        // Compaction removes all records without a key.
        guard side != nil || !isEmpty, let hash = record.key?.withUnsafeBytes({ secret.hash($0).low }),
            hashes.contains(hash)
        else { return }
        if let tombstone = watched[hash]?.tombstone {
            if record.offset > tombstone.offset || record.offset == tombstone.offset && side == nil {
                watched[hash] = nil
            } else if side != tombstone.side {
                watched[hash]?.liveOffset = record.value == nil ? -1 : record.offset
            }
        }
        open[hash] = side.map { Entry(offset: record.offset, side: $0, isTombstone: record.value == nil) }
        hasGrown = hasGrown || side != nil
        while count > limit, hashes.lowerBound < hashes.upperBound {
            hashes = hashes.lowerBound...hashes.lowerBound + (hashes.upperBound - hashes.lowerBound) / 2
            open = open.filter { hashes.contains($0.key) }
            watched = watched.filter { hashes.contains($0.key) }
        }
    }

    /// Judges the keys that are left when no later record can match them, and forgets them. Only tombstones from
    /// `trustedEnd` on remain, to be watched in the next scan. Records before `start` are deleted on both sides.
    mutating func judge(start: Int64, trustedEnd: Int64) -> Difference? {
        let left = exchange(&open, with: [:]).filter { $0.value.offset >= start }
        let values = left.values.filter { !$0.isTombstone }.map { (offset: $0.offset, side: $0.side) }
        let survivors = watched.values.filter { $0.liveOffset >= start }.map {
            (offset: $0.liveOffset, side: $0.tombstone.side == .copy ? Side.source : .copy)
        }
        watched = left.filter { $0.value.isTombstone && $0.value.offset >= trustedEnd }.mapValues { ($0, -1) }
        let alive = values + survivors
        if let offset = alive.filter({ $0.side == .source }).map(\.offset).min() { return .otherRecord(offset: offset) }
        return alive.map(\.offset).min().map { .deletedKeys(count: alive.count, firstOffset: $0) }
    }

    /// Prepares for a scan from the start of the partition.
    mutating func rewind() {
        open = [:]
        watched = watched.mapValues { ($0.tombstone, -1) }
    }

    /// Goes on to the keys that the last scan has left out. Returns false, and covers all keys again, if it left none.
    mutating func takeNextKeys() -> Bool {
        let hasMore = hashes.upperBound < .max
        hashes = (hasMore ? hashes.upperBound + 1 : 0)...UInt64.max
        return hasMore
    }

    mutating func reset() { self = Self(secret: secret, limit: limit) }
}
