import HoldfastBytes
import HoldfastReplication

/// One client's state in the `WriteScheduler`.
package final class WriteFlow {
    /// Called when a write that had to wait should be tried again. Nil if the client tries in every turn anyway.
    package var onTurn: (() -> Void)?

    fileprivate struct Round {
        var term: UInt64 = 0
        /// The round ends when this entry is applied.
        var index: UInt64 = 0
        /// Number of bytes that the client may still write in this round, even if the window is full.
        var allowance = 0
        var isBulk = false
        var isWaiting = false
    }

    fileprivate var round = Round()

    package init() {}
}

/// Decides whose records enter the log next, so that a bulk producer does not delay other clients.
///
/// In each round of commits, a client may write a few bytes without waiting. Further writes are bulk writes, and need
/// room in the `CommitWindow`. Clients that find none take turns, with the same number of bytes for each turn.
struct WriteScheduler {
    /// State of the leader's log.
    struct Log {
        let appliedIndex: UInt64
        /// Index of the entry that is being filled.
        let openIndex: UInt64
        let uncommittedBytes: Int
        /// Size of the entries that wait for the leader's own disk, in bytes.
        let unflushedBytes: Int
    }

    private enum Probe: Equatable {
        case none
        /// The probe waits until all bulk writes are committed.
        case draining
        case appended(index: UInt64)
    }

    /// Number of windows by which the leader's disk may lag behind the commit.
    private static let maximumLagWindows = 4

    private var window: CommitWindow
    private let term: UInt64
    /// Allowance of each round, in bytes.
    private let smallBytes: Int
    private let quantumLimits: ClosedRange<Int>
    /// Allowance of a turn, in bytes. It follows the largest recent write, as in deficit round robin.
    private var quantum: Int
    private var waiting = Deque<(flow: WriteFlow, bytes: Int)>()
    /// Index of the last entry with bulk writes; `max` until that entry is appended.
    private var bulkIndex: UInt64 = 0
    private var probe = Probe.none

    init(_ settings: NodeSettings, term: UInt64) {
        self.term = term
        window = CommitWindow(settings)
        smallBytes = settings.minimumWindowBytes / 16
        quantum = settings.minimumWindowBytes / 4
        quantumLimits = quantum...max(quantum, settings.maximumEntryBytes)
    }

    var waitingCount: Int { waiting.count }

    /// Number of uncommitted bytes from which bulk writes wait. Two large writes always fit, so that the disks can
    /// write one while the network carries the other.
    var windowBytes: Int { max(window.bytes, quantum * 3 / 2) }

    /// Whether `flow` may write `bytes` now. If not, it is queued for a turn. Most calls do not evaluate `log`.
    mutating func admit(
        _ bytes: Int, of flow: WriteFlow, appliedIndex: UInt64, openIndex: UInt64, _ log: @autoclosure () -> Log
    ) -> Bool {
        var round = flow.round
        if round.isWaiting { return false }
        defer { flow.round = round }
        if round.term != term || round.index <= appliedIndex {
            round = WriteFlow.Round(term: term, index: openIndex, allowance: smallBytes)
        }
        if bytes > round.allowance {
            guard waiting.isEmpty, room(log()) > 0 else {
                round.isWaiting = true
                waiting.append((flow, bytes))
                return false
            }
            round.allowance = max(bytes, smallBytes)
            round.isBulk = true
        }
        round.allowance -= bytes
        if round.isBulk { bulkIndex = .max }
        return true
    }

    /// Free bytes in the window. One bulk write fits if no other is uncommitted, so small writes cannot starve it.
    private func room(_ log: Log) -> Int {
        // Two followers can commit without the leader. Its disk must keep up, or load would look like a slow disk.
        let lag = log.unflushedBytes - log.uncommittedBytes
        guard probe == .none, lag <= Self.maximumLagWindows * windowBytes else { return 0 }
        return max(windowBytes - log.uncommittedBytes, bulkIndex <= log.appliedIndex ? 1 : 0)
    }

    func hasTurns(_ log: Log) -> Bool { !waiting.isEmpty && room(log) > 0 }

    /// Gives turns to as many waiting clients as fit into the window, and returns these clients.
    mutating func takeTurns(_ log: Log) -> [WriteFlow] {
        var flows = [WriteFlow]()
        var room = room(log)
        while room > 0, let (flow, bytes) = waiting.popFirst() {
            quantum = min(max(quantum - quantum / 16, bytes, quantumLimits.lowerBound), quantumLimits.upperBound)
            flow.round = .init(term: term, index: log.openIndex, allowance: max(bytes, quantum), isBulk: true)
            room -= flow.round.allowance
            flows.append(flow)
        }
        return flows
    }

    /// Ends the wait of all clients, and returns them.
    mutating func takeAll() -> [WriteFlow] {
        let flows = waiting.takeAll().map(\.flow)
        for flow in flows { flow.round = WriteFlow.Round() }
        return flows
    }

    /// Call this when all admitted writes are appended. Returns whether the leader must append an empty entry now.
    /// Most calls do not evaluate `log`.
    mutating func endTurn(_ log: @autoclosure () -> Log, at now: Instant) -> Bool {
        if bulkIndex == .max { bulkIndex = log().openIndex - 1 }
        if probe == .none, !waiting.isEmpty, window.needsProbe(at: now) { probe = .draining }
        guard probe == .draining, bulkIndex <= log().appliedIndex else { return false }
        probe = .appended(index: log().openIndex)
        return true
    }

    mutating func onApplied(_ proposal: PendingProposals.Proposal, isSynced: Bool, at now: Instant) {
        let time = now - proposal.time
        let isProbe = probe == .appended(index: proposal.index)
        if isProbe { probe = .none }
        let wasIdle = isProbe || proposal.backlog <= smallBytes
        if isSynced { window.onSync(time: time, wasIdle: wasIdle, at: now) }
        if !wasIdle { window.onCommit(backlog: proposal.backlog, time: time) }
    }
}
