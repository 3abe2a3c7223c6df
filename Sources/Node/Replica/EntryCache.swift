import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore

/// The newest log entries, in memory without gaps: all that are not flushed, and older ones if they fit.
package struct EntryCache {
    private var entries = Deque<LogEntry>()
    /// Index of the first entry held; undefined while the cache is empty.
    package private(set) var firstIndex: UInt64 = 1
    package private(set) var bytes = 0
    /// Part of `bytes` that belongs to entries of queues.
    private var queueBytes = 0

    package init() {}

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
        guard entry.kind.isCommand, let start = entry.payload.first, QueueUpdate.isKind(of: start) else { return }
        queueBytes += sign * entry.payloadLength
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
        (bytes, queueBytes) = (0, 0)
    }

    /// Part of `limit` that applied entries may fill now. Entries of queues count four times, so they get at most a
    /// quarter. A queue message is consumed either at once, or too late for any cache.
    package func share(of limit: Int) -> Int { max(limit - 3 * queueBytes, limit / 4) }

    /// Drops the oldest entries while more than `limit` bytes are held, but none after entry `index`.
    package mutating func evict(through index: UInt64, downTo limit: Int) {
        // A small entry takes about a kilobyte with its buffers, far more than its payload.
        let maximumEntries = max(limit / 1024, 1024)
        while bytes > limit || entries.count > maximumEntries, !isEmpty, firstIndex <= index {
            count(entries.removeFirst(), sign: -1)
            firstIndex += 1
        }
    }
}
