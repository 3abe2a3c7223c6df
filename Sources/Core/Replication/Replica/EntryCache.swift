import HoldfastBytes
import HoldfastLogStore

/// Cache of the newest log entries, without gaps. It holds all unflushed entries, and as many older entries as fit.
package struct EntryCache {
    private var entries = Deque<LogEntry>()
    /// Index of the first entry held; undefined while the cache is empty.
    package private(set) var firstIndex: UInt64 = 1
    package private(set) var bytes = 0
    /// Part of `bytes` that belongs to short-lived commands.
    private var shortLivedBytes = 0
    private let isShortLived: (ByteSlice) -> Bool

    /// `isShortLived` tells from the start of a command whether it is read either at once or much later.
    package init(isShortLived: @escaping (ByteSlice) -> Bool = { _ in false }) { self.isShortLived = isShortLived }

    package var isEmpty: Bool { entries.isEmpty }
    package var lastIndex: UInt64? { isEmpty ? nil : firstIndex + UInt64(entries.count) - 1 }

    package mutating func append(_ entry: LogEntry) {
        if let last = lastIndex {
            guard entry.index == last + 1 else { fatalError("EntryCache: \(entry.index) after \(last)") }
        } else {
            firstIndex = entry.index
        }
        entries.append(entry)
        count(entry, sign: 1)
    }

    private mutating func count(_ entry: LogEntry, sign: Int) {
        bytes += sign * entry.payloadLength
        guard entry.kind.isCommand, let start = entry.payload.first, isShortLived(start) else { return }
        shortLivedBytes += sign * entry.payloadLength
    }

    package func entry(_ index: UInt64) -> LogEntry? {
        guard !isEmpty, index >= firstIndex else { return nil }
        let offset = index - firstIndex
        guard offset < UInt64(entries.count) else { return nil }
        return entries[Int(offset)]
    }

    package mutating func truncate(after index: UInt64) {
        while let last = lastIndex, last > index, let entry = entries.popLast() { count(entry, sign: -1) }
    }

    package mutating func removeAll() {
        entries.removeAll()
        bytes = 0
        shortLivedBytes = 0
    }

    /// Cache size in bytes that applied entries may use now, out of `limit`. Short-lived commands count four times,
    /// so they fill at most a quarter of `limit`.
    package func share(of limit: Int) -> Int { max(limit - 3 * shortLivedBytes, limit / 4) }

    /// Drops the oldest entries while more than `limit` bytes are held, but none after entry `index`.
    package mutating func evict(through index: UInt64, downTo limit: Int) {
        // Limit the number of entries, too: even a tiny entry takes about a kilobyte of memory with its buffers.
        let maximumEntries = max(limit / 1024, 1024)
        while bytes > limit || entries.count > maximumEntries, !isEmpty, firstIndex <= index {
            count(entries.removeFirst(), sign: -1)
            firstIndex += 1
        }
    }
}
