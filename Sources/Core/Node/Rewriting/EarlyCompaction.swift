import HoldfastBroker

/// Chooses the partitions whose active records are compacted before `segment.ms`, because space is short.
///
/// Consumers that lag miss the values that a compaction removes. So the active records of all partitions are compared
/// with the room that is left, and each step goes only as far as needed:
///
/// 1. When they take more than the room, records that every group has read are compacted.
/// 2. When they take three times the room, unread records follow, oldest first.
/// 3. When writes are blocked, all of them are compacted.
///
/// The largest partitions come first, and the smallest are spared while together they fill less than a segment. So a
/// small topic keeps its records when another topic fills the disk.
struct EarlyCompaction {
    struct Candidate {
        let key: PartitionKey
        /// Size of the partition's records that were never compacted, and are not due yet.
        let bytes: Int64
        /// Size of its compacted records, which each compaction writes again.
        var cleanBytes: Int64 = 0
    }

    /// Maximum number of partitions that are chosen at once.
    private static let maximumChoices = 1_000

    /// Size of a log segment, which is the least that can be freed.
    let segmentBytes: Int64
    let areWritesBlocked: Bool

    /// Partitions to compact, each with the scopes to try in order. `room` is the number of bytes that still fit.
    func choose(from candidates: [Candidate], room: Int64) -> [(key: PartitionKey, scopes: [Broker.CleaningScope])] {
        // A compaction writes the clean part again, and needs room for that until the old segments are deleted.
        let needed = candidates.lazy.filter { $0.bytes >= segmentBytes }.map { $0.cleanBytes / 2 }.max() ?? 0
        let room = areWritesBlocked ? 0 : max(room - needed, 0)
        // Once writes are blocked, the clean part counts, too: a few tombstones may have made all of it obsolete.
        let size = { (candidate: Candidate) in candidate.bytes + (areWritesBlocked ? candidate.cleanBytes : 0) }
        var rest = candidates.reduce(0) { $0 + size($1) }
        guard rest > room else { return [] }
        var choices: [(key: PartitionKey, scopes: [Broker.CleaningScope])] = []
        for candidate in candidates.sorted(by: { size($0) > size($1) }).prefix(Self.maximumChoices) {
            guard rest >= max(room / 4, segmentBytes) else { break }
            choices.append(
                (candidate.key, areWritesBlocked ? [.all] : rest / 3 > room ? [.read, .olderHalf] : [.read]))
            rest -= size(candidate)
        }
        return choices
    }
}
