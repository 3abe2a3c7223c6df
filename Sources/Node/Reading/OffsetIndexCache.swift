import HoldfastBroker
import HoldfastLogStore

/// Cache of index rows, which tell where a partition's batches are. Applied entries do not change, nor do their rows.
struct OffsetIndexCache {
    struct Key: Hashable {
        let first: UInt64
        let last: UInt64
        let partition: PartitionKey

        init(_ segment: StoredSegment, _ partition: PartitionKey) {
            (first, last, self.partition) = (segment.first, segment.last, partition)
        }
    }

    private let limit: Int
    /// When `recent` has grown to half the limit, it becomes `older`, and the former `older` is dropped.
    private var recent: [Key: OffsetIndexSlices] = [:]
    private var older: [Key: OffsetIndexSlices] = [:]
    private var recentBytes = 0

    init(limit: Int) { self.limit = limit }

    mutating func offsetIndex(_ key: Key) -> OffsetIndexSlices? {
        if let offsetIndex = recent[key] { return offsetIndex }
        guard let offsetIndex = older.removeValue(forKey: key) else { return nil }
        insert(offsetIndex, key)
        return offsetIndex
    }

    mutating func insert(_ offsetIndex: OffsetIndexSlices, _ key: Key) {
        if recentBytes > limit / 2 {
            older = recent
            recent = [:]
            recentBytes = 0
        }
        if recent.updateValue(offsetIndex, forKey: key) == nil { recentBytes += offsetIndex.memoryBytes }
    }
}
