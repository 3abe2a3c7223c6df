import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Repair of the first damaged range of the log. In each attempt, this node asks all members for copies, and collects
/// replies for a second. Attempts are repeated until no copy is missing. Copies may come in several replies, in order.
struct Repair {
    private static let attemptTimeout = Duration.seconds(1)
    /// Number of attempts with the result `.lost` (no copy is left) after which the node stops. `.safe` resets the
    /// count.
    private static let lossLimit = 3

    enum Reply: Equatable {
        /// The member has sent copies, but they are not the entries that this node has lost.
        case mismatch
        /// The member never had the entries, or has deleted them. Its log begins after `base` (zero if unknown).
        case absent(base: LogPoint)
        case damaged(first: UInt64, last: UInt64)

        /// Whether the member's log lacks the entries that are damaged here. If that member is the leader, its own
        /// entries may overwrite the damaged entries.
        var lacksEntries: Bool { if case .damaged = self { false } else { true } }

        /// Whether the member has no intact copy of entry `index`, and has not just deleted it as obsolete.
        func neverSupplies(_ index: UInt64) -> Bool {
            switch self {
            case .mismatch: true
            case .absent(let base): base.index < index
            case .damaged(let first, _): first <= index
            }
        }
    }

    struct Request {
        let range: DamagedRange
        fileprivate(set) var copies: [LogEntry] = []
        fileprivate(set) var replies: [NodeID: Reply] = [:]
        fileprivate var ticks = 0
        fileprivate var lostAttempts = 0

        init(_ range: DamagedRange) { self.range = range }

        /// The first entry of the range whose copy is still missing.
        var next: UInt64 { range.first + UInt64(copies.count) }
    }

    private enum State {
        /// Nothing is damaged, or nobody was asked yet.
        case idle
        case requesting(Request)
        /// Copies of all damaged entries have arrived. They are compared with this log's checksums, and then written.
        case writing(Request)
    }

    enum Step: Equatable {
        case wait
        case sendRequests
        /// The timeout has passed: evaluate the replies, then ask all members again.
        case evaluate
    }

    private var state = State.idle

    var request: Request? {
        switch state {
        case .idle: nil
        case .requesting(let request), .writing(let request): request
        }
    }

    var isWriting: Bool { if case .writing = state { true } else { false } }

    func reply(of member: NodeID) -> Reply? { request?.replies[member] }
    func isAbsent(at member: NodeID) -> Bool { if case .absent = reply(of: member) { true } else { false } }

    /// Forgets the copies and replies if the damaged range has changed, because it was repaired, truncated or deleted.
    mutating func follow(_ log: LogStore) {
        guard let range = request?.range, log.damagedRange(at: range.first) != range else { return }
        state = isWriting ? .writing(Request(range)) : .idle
    }

    /// Returns what to do in this tick. `range` is the first damaged range of the log now.
    mutating func tick(_ range: DamagedRange, milliseconds: Int) -> Step {
        switch state {
        case .writing: return .wait
        case .requesting(var request) where request.range == range:
            request.ticks += 1
            state = .requesting(request)
            return .milliseconds(request.ticks * milliseconds) >= Self.attemptTimeout ? .evaluate : .wait
        case .idle, .requesting:
            state = .requesting(Request(range))
            return .sendRequests
        }
    }

    /// Resets the replies and the timeout for a new attempt. Keeps the copies received so far, unless every member has
    /// replied without sending the rest (`hasAllReplies`).
    mutating func beginAttempt(hasAllReplies: Bool) {
        update { request in
            if hasAllReplies { request.copies = [] }
            request.replies = [:]
            request.ticks = 0
        }
    }

    /// Restarts the timeout of the current attempt.
    mutating func extendAttempt() { update { $0.ticks = 0 } }

    /// Counts the attempts with the result `.lost`. Returns true if the node must stop (see `lossLimit`).
    mutating func isLossConfirmed(_ status: DataLossStatus) -> Bool {
        update { request in
            switch status {
            case .open: break
            case .safe: request.lostAttempts = 0
            case .lost: request.lostAttempts += 1
            }
        }
        if case .lost = status { return request?.lostAttempts ?? 0 >= Self.lossLimit }
        return false
    }

    /// The pending request whose next missing entry is `first`; nil if there is no such request.
    func request(from first: UInt64) -> Request? {
        guard case .requesting(let request) = state, request.next == first else { return nil }
        return request
    }

    mutating func record(_ reply: Reply, of member: NodeID) { update { $0.replies[member] = reply } }

    /// Adds copies, which follow the earlier ones. Returns the first entry that is still missing.
    mutating func add(_ copies: [LogEntry]) -> UInt64? {
        update { request in
            request.copies += copies
            request.ticks = 0
        }
        return request?.next
    }

    /// Returns all copies, which the caller compares with this log's checksums and writes.
    mutating func beginWriting() -> [LogEntry] {
        guard case .requesting(var request) = state else { return [] }
        let copies = request.copies
        request.copies = []
        state = .writing(request)
        return copies
    }

    /// Called when the copies are written, or could not be used.
    mutating func endWriting() {
        if case .writing(let request) = state { state = .requesting(request) }
    }

    private mutating func update(_ change: (inout Request) -> Void) {
        guard case .requesting(var request) = state else { return }
        change(&request)
        state = .requesting(request)
    }
}

extension PeerFrame {
    enum RepairReply {
        case entries([LogEntry])
        /// See `Repair.Reply.absent`.
        case absent(base: LogPoint)
        /// Some wanted entries are damaged on the replying member, too: its damaged range is `first ... last`.
        case damaged(first: UInt64, last: UInt64)
    }
}
