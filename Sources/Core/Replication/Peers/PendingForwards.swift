import HoldfastBytes
import HoldfastPorts

/// Requests that this node has forwarded to other nodes and that still await a reply, oldest first.
struct PendingForwards {
    private struct Pending {
        let id: UInt64
        let peer: NodeID
        let deadline: Instant
        let respond: (ByteSlice?) -> Void
    }

    private var pending: [Pending] = []
    private var nextID: UInt64

    /// Creates an empty list whose request ids begin at `first`. Choose a random value, so that a late reply from
    /// before a restart cannot match a new request.
    init(first: UInt64) { nextID = first }

    mutating func add(peer: NodeID, deadline: Instant, _ respond: @escaping (ByteSlice?) -> Void) -> UInt64 {
        defer { nextID &+= 1 }
        pending.append(Pending(id: nextID, peer: peer, deadline: deadline, respond: respond))
        return nextID
    }

    /// Removes request `id` and returns its handler, which the caller must run. Nil if there is no such request.
    mutating func take(id: UInt64, from peer: NodeID) -> ((ByteSlice?) -> Void)? {
        guard let position = pending.firstIndex(where: { $0.id == id && $0.peer == peer }) else { return nil }
        return pending.remove(at: position).respond
    }

    mutating func takeAll(of peer: NodeID) -> [(ByteSlice?) -> Void] { take { $0.peer == peer } }

    mutating func takeExpired(now: Instant) -> [(ByteSlice?) -> Void] { take { $0.deadline <= now } }

    private mutating func take(_ isOver: (Pending) -> Bool) -> [(ByteSlice?) -> Void] {
        let ended = pending.filter(isOver)
        if !ended.isEmpty { pending.removeAll(where: isOver) }
        return ended.map(\.respond)
    }
}
