import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode

/// All entries that one cluster has applied. It knows the cluster's state at each of them, and so checks restores (O1).
struct CommittedLog {
    /// Distance between the entries at which the cluster's own digest is kept. Hashing each state would be slow.
    private static let sampleDistance: UInt64 = 64

    private var records: [(entry: LogEntry, level: ClusterLevel, digest: UInt64?)] = []
    /// State after the first of the `records`, and the first entry that the log had then.
    private var start: (state: Broker, oldest: UInt64)?
    /// Result of the last replay, from which the next one may continue.
    private var cursor: (state: Broker, index: UInt64)?

    private var first: UInt64 { records.first?.entry.index ?? 1 }
    /// Last entry that any node has applied.
    var last: UInt64 { first + UInt64(records.count) - 1 }

    func entry(_ index: UInt64) -> LogEntry? {
        index >= first && index <= last ? records[Int(index - first)].entry : nil
    }

    /// Notes that a node has applied `entry`, with the result `state`. `oldest` is the first entry of the node's log.
    /// Returns false if another node was earlier.
    mutating func record(_ entry: LogEntry, state: Broker, oldest: UInt64) -> Bool {
        if start == nil { start = (state, oldest) }
        guard records.isEmpty || entry.index == last + 1 else { return false }
        records.append((entry, state.level, entry.index % Self.sampleDistance == 0 ? state.digest() : nil))
        return true
    }

    /// Compares a restore at the entry `index` with the cluster. `entries` are those that the new log gets.
    mutating func check(_ restored: Broker, entries: [LogEntry], at index: UInt64) throws(ViolationError) {
        let expected = try state(at: index)
        guard restored.digest() == expected.digest() else {
            throw ViolationError("O1: the restore at entry \(index) has another state than the cluster had")
        }
        // The replayed state has the whole offset index in memory, so it knows its first live entry exactly.
        let needed = max(expected.lowestLiveIndex ?? index + 1, start?.oldest ?? 1)
        var next = min(entries.first?.index ?? needed, needed)
        for found in entries {
            guard found.index == next else { break }
            next += 1
            guard let known = entry(found.index) else { continue }
            guard found.term == known.term, CRC32C.checksum(found.payload) == known.payloadChecksum else {
                throw ViolationError("O1: the restore at entry \(index) has another entry \(found.index)")
            }
        }
        guard next == index + 1 else {
            throw ViolationError("O1: the restore at entry \(index) has the entries before \(next), and not that one")
        }
    }

    /// Whether a restore for `target` may end at the entry `index`. The bucket has all entries through `end`.
    func isReached(_ target: RestorePoint.Target, at index: UInt64, storedThrough end: UInt64) -> Bool {
        switch target {
        case .newest: return index >= end
        case .entry(let wanted): return index == wanted
        case .time(let time):
            let command = records.last { $0.entry.index <= index && $0.entry.kind.isCommand }?.entry
            return command?.timestamp ?? time <= time && (index >= end || entry(index + 1)?.timestamp ?? time > time)
        }
    }

    /// Bytes of the log with the batches for `offsets`, as they were stored after the entry `index`. Returns nil if
    /// they are older than the first recorded entry.
    mutating func batches(of key: PartitionKey, _ offsets: Range<Int64>, at index: UInt64) throws(ViolationError)
        -> [ByteSlice]?
    {
        let state = try state(at: index)
        var ranges: [StoredRange] = []
        while case let next = ranges.last?.nextOffset ?? offsets.lowerBound, next < offsets.upperBound {
            switch state.locate(key, from: next, before: offsets.upperBound, maximumBytes: 1 << 30, into: &ranges) {
            case .found, .foundPart: continue
            case .sealed: return nil
            default: throw ViolationError("O3: after entry \(index), the log lacks offset \(next) of \(key)")
            }
        }
        var pieces: [ByteSlice] = []
        for range in ranges {
            guard let entry = entry(range.index) else { return nil }
            var payload = ByteWriter(capacity: entry.payloadLength)
            for slice in entry.payload { payload.bytes(slice) }
            pieces.append(range.batches(in: payload.finish().slice(range.position, range.length)))
        }
        return pieces
    }

    /// Applies the recorded entries through `index`.
    private mutating func state(at index: UInt64) throws(ViolationError) -> Broker {
        guard let start, entry(index) != nil else {
            throw ViolationError("O1: the restore is at entry \(index), which the cluster has not committed")
        }
        var (state, applied) = cursor.flatMap { $0.index <= index ? $0 : nil } ?? (start.state, first)
        while applied < index {
            applied += 1
            let (entry, level, digest) = records[Int(applied - first)]
            var changes = BrokerChanges()
            do {
                if entry.kind.isCommand {
                    _ = try state.apply(
                        index: applied, term: entry.term, timestamp: entry.timestamp, payload: entry.payload[0],
                        changes: &changes)
                }
            } catch {
                throw ViolationError("O1: entry \(applied) cannot be applied again: \(error)")
            }
            state.level = level
            if let digest, digest != state.digest() {
                throw ViolationError("O1: the entries through \(applied) give another state than the cluster had")
            }
        }
        cursor = (state, index)
        return state
    }
}
