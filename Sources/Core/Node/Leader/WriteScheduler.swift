import HoldfastBytes
import HoldfastReplication

/// One client's state in the `WriteScheduler`.
package final class WriteFlow {
    /// Called when a write that had to wait should be tried again. Nil if the client retries in every turn of the event
    /// loop anyway.
    package var onTurn: (() -> Void)?

    fileprivate struct Round {
        var term: UInt64 = 0
        /// The round ends when this entry is applied.
        var index: UInt64 = 0
        /// Number of bytes that the client may still write in this round, even if the window is full.
        var allowance = 0
        /// Number of bytes that the client has written in this round.
        var written = 0
        var isBulk = false
        var isWaiting = false
    }

    fileprivate var round = Round()
    /// Time until which the client counts as a bulk producer.
    fileprivate var isBulkUntil = Instant.zero

    package init() {}
}

/// Detects *small clients*: those that make only small writes, or send commands. While there are any, the scheduler
/// uses its shorter window. It samples one client's round (see `WriteScheduler`) at a time.
private struct SmallClients {
    /// Time for which a bulk write marks its client as a bulk producer.
    static let bulkTime = Duration.seconds(1)
    private static let commandTime = Duration.seconds(1)
    private static let holdTimes = Duration.milliseconds(250)...Duration.seconds(10)

    /// A client whose current round began with a small write. That may be the first of a burst.
    var candidate: WriteFlow?
    /// The small client that was seen last, and when. `otherSeenAt` is when a different one was last seen.
    private var last: (flow: WriteFlow, at: Instant)?
    private var otherSeenAt: Instant?
    /// Time until which the last command counts as a small client. This uses the fixed `commandTime`: with the adaptive
    /// `holdTime`, a consumer's periodic offset commits would keep the window short forever.
    private var hasCommandUntil = Instant.zero
    /// Time for which small clients count as present after a write. It adapts to at least three times the last interval
    /// between their writes, within `holdTimes`.
    private var holdTime = holdTimes.lowerBound

    /// A bulk producer's first batch is often small, so the latest client counts only until it makes a bulk write.
    func arePresent(at now: Instant) -> Bool {
        if now < hasCommandUntil { return true }
        guard let last, let seenAt = last.at < last.flow.isBulkUntil ? otherSeenAt : last.at else { return false }
        return now - seenAt < holdTime
    }

    mutating func onCommand(at now: Instant) { hasCommandUntil = now + Self.commandTime }

    mutating func onApplied(_ index: UInt64, at now: Instant) {
        guard let flow = candidate, flow.round.index <= index else { return }
        candidate = nil
        guard now >= flow.isBulkUntil else { return }
        if let last, case let pause = now - last.at, pause < Self.holdTimes.upperBound, last.at >= last.flow.isBulkUntil
        {
            holdTime = min(max(pause * 3, holdTime - pause / 2, Self.holdTimes.lowerBound), Self.holdTimes.upperBound)
            if last.flow !== flow { otherSeenAt = last.at }
        }
        last = (flow, now)
    }
}

/// Decides whose records enter the log next, so that a bulk producer does not delay other clients.
///
/// A client's *round* starts with a write, and ends when the entry with that write is applied. In each round, the
/// client may write `smallBytes` without waiting. Further writes are bulk writes, and need room in the `CommitWindow`,
/// which limits the uncommitted bytes. Clients that find no room queue up and take turns, with `quantum` bytes for each
/// turn.
///
/// If the log is never idle, a *probe* measures the commit latency without load: bulk writes pause, and the leader
/// commits an empty entry.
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
    private var smallClients = SmallClients()
    /// Whether small clients were present at the last call of `endTurn` or `onApplied`, and the time of that call.
    private var isShared = false
    private var now = Instant.zero

    init(_ settings: NodeSettings, term: UInt64) {
        self.term = term
        window = CommitWindow(settings)
        smallBytes = settings.minimumWindowBytes / 16
        quantum = settings.minimumWindowBytes / 4
        quantumLimits = quantum...max(quantum, settings.maximumEntryBytes)
    }

    /// Number of bytes in one round above which a client is a bulk producer.
    private var producerBytes: Int { quantumLimits.lowerBound }

    /// Call this for a client's command, such as an offset commit. It counts only if it waits behind bulk writes, so
    /// that the creation of a topic does not slow the burst that follows.
    mutating func onCommand(appliedIndex: UInt64, at now: Instant) {
        if bulkIndex > appliedIndex { smallClients.onCommand(at: now) }
    }

    var waitingCount: Int { waiting.count }

    /// Number of uncommitted bytes from which bulk writes wait. Without small clients, two large writes always fit, so
    /// that the disks can write one while the network carries the other.
    var windowBytes: Int { isShared ? window.shared : max(window.bulk, quantum * 3 / 2) }

    /// Whether `flow` may write `bytes` now. If not, it is queued for a turn. Most calls do not evaluate `log`.
    mutating func admit(
        _ bytes: Int, of flow: WriteFlow, appliedIndex: UInt64, openIndex: UInt64, _ log: @autoclosure () -> Log
    ) -> Bool {
        var round = flow.round
        if round.isWaiting { return false }
        defer { flow.round = round }
        if round.term != term || round.index <= appliedIndex {
            round = WriteFlow.Round(term: term, index: openIndex, allowance: smallBytes)
            if smallClients.candidate == nil, now >= flow.isBulkUntil { smallClients.candidate = flow }
        }
        if round.written + bytes > producerBytes { flow.isBulkUntil = now + SmallClients.bulkTime }
        if bytes > round.allowance {
            guard waiting.isEmpty, fits(bytes, into: room(log())) else {
                round.isWaiting = true
                waiting.append((flow, bytes))
                return false
            }
            round.allowance = max(bytes, smallBytes)
            round.isBulk = true
        }
        round.allowance -= bytes
        round.written += bytes
        if round.isBulk { bulkIndex = .max }
        return true
    }

    /// Free bytes in the window, and whether no bulk write is uncommitted.
    private typealias Room = (bytes: Int, isEmpty: Bool)

    private func room(_ log: Log) -> Room {
        // Two followers can commit without the leader. Its disk must keep up, or load would look like a slow disk.
        let lag = log.unflushedBytes - log.uncommittedBytes
        guard probe == .none, lag <= Self.maximumLagWindows * max(windowBytes, quantum) else { return (0, false) }
        return (windowBytes - log.uncommittedBytes, bulkIndex <= log.appliedIndex)
    }

    /// Whether a bulk write may start. If no other one is uncommitted, it always may, so small writes cannot starve it.
    /// Otherwise it needs one free byte or, while small clients are present, room for half of its size. If it needed
    /// room for all of it, the window would never learn that two such writes fit.
    private func fits(_ bytes: Int, into room: Room) -> Bool {
        room.isEmpty || room.bytes >= (isShared ? bytes / 2 : 1)
    }

    func hasTurns(_ log: Log) -> Bool { waiting.first.map { fits($0.bytes, into: room(log)) } ?? false }

    /// Gives turns to as many waiting clients as fit into the window, and returns these clients.
    mutating func takeTurns(_ log: Log) -> [WriteFlow] {
        var flows = [WriteFlow]()
        var room = room(log)
        while let (flow, bytes) = waiting.first, fits(bytes, into: room) {
            waiting.removeFirst()
            if bytes > producerBytes || now < flow.isBulkUntil { flow.isBulkUntil = now + SmallClients.bulkTime }
            quantum = min(max(quantum - quantum / 16, bytes, quantumLimits.lowerBound), quantumLimits.upperBound)
            flow.round = .init(term: term, index: log.openIndex, allowance: max(bytes, quantum), isBulk: true)
            room = (room.bytes - flow.round.allowance, false)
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
        advance(to: now)
        if bulkIndex == .max { bulkIndex = log().openIndex - 1 }
        if probe == .none, !waiting.isEmpty, window.needsProbe(at: now) { probe = .draining }
        guard probe == .draining, bulkIndex <= log().appliedIndex else { return false }
        probe = .appended(index: log().openIndex)
        return true
    }

    private mutating func advance(to now: Instant) {
        self.now = now
        isShared = smallClients.arePresent(at: now)
    }

    mutating func onApplied(_ proposal: PendingProposals.Proposal, isSynced: Bool, at now: Instant) {
        smallClients.onApplied(proposal.index, at: now)
        advance(to: now)
        let time = now - proposal.time
        let isProbe = probe == .appended(index: proposal.index)
        if isProbe { probe = .none }
        let wasIdle = isProbe || proposal.backlog <= smallBytes
        if isSynced { window.onSync(time: time, wasIdle: wasIdle, at: now) }
        if !wasIdle { window.onCommit(backlog: proposal.backlog, time: time) }
    }
}
