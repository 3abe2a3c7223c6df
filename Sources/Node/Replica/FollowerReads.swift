import HoldfastLogStore
import HoldfastRaft

/// Raft's request for entries to be sent to a follower.
struct EntryRequest {
    let first: UInt64
    let last: UInt64
    let maximumBytes: Int
}

/// Entries that followers need and that memory no longer holds. They are read from the disk.
struct FollowerReads {
    private var loaded: [MemberID: [LogEntry]] = [:]
    /// Requests that wait because their first entry is damaged. They continue after its repair.
    private var postponed: [MemberID: EntryRequest] = [:]

    mutating func add(_ entries: [LogEntry], for peer: MemberID) { loaded[peer] = entries }
    mutating func take(for peer: MemberID) -> [LogEntry]? { loaded.removeValue(forKey: peer) }
    mutating func postpone(_ request: EntryRequest, for peer: MemberID) { postponed[peer] = request }

    /// Removes and returns the requests whose first entry is readable again, in the order of the followers' ids.
    mutating func takeReadable(_ log: LogStore) -> [(peer: MemberID, request: EntryRequest)] {
        if postponed.isEmpty { return [] }
        let readable = postponed.filter { log.damagedRange(at: $0.value.first) == nil }.sorted { $0.key < $1.key }
        for (peer, _) in readable { postponed[peer] = nil }
        return readable.map { ($0.key, $0.value) }
    }
}
