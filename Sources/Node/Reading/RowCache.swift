import HoldfastBroker
import HoldfastLogStore

/// Cache of index rows, which tell where a partition's batches are. Applied entries do not change, nor do their rows.
struct RowCache {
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
    private var recent: [Key: PartitionSlices] = [:]
    private var older: [Key: PartitionSlices] = [:]
    private var recentBytes = 0

    init(limit: Int) { self.limit = limit }

    mutating func rows(_ key: Key) -> PartitionSlices? {
        if let rows = recent[key] { return rows }
        guard let rows = older.removeValue(forKey: key) else { return nil }
        insert(rows, key)
        return rows
    }

    mutating func insert(_ rows: PartitionSlices, _ key: Key) {
        if recentBytes > limit / 2 {
            older = recent
            recent = [:]
            recentBytes = 0
        }
        if recent.updateValue(rows, forKey: key) == nil { recentBytes += rows.memoryBytes }
    }
}
