import HoldfastBroker
import HoldfastBytes

/// Tracks the queues' log entries until they are applied, and the clients that wait for them.
///
/// A read barrier proves that this node was still the leader at some time after the barrier began. Each entry that this
/// leader commits proves the same, so it counts as a barrier, too. Without a barrier, a deposed leader could act on
/// stale state. For example, it could deliver a message that was already acknowledged at the new leader.
struct CommitOrder {
    enum Proposal {
        case update(PendingQueueUpdate, [QueueBatch], [QueueUpdate.Step])
        /// A command, its author, and the closure that gets its result. The result is nil if leadership has ended.
        case command(Command, Principal, (ApplyResult?) -> Void)
    }

    private struct Wait {
        let entries: UInt64
        let barrier: UInt64
        let done: (Bool) -> Void
    }

    /// Entries that are not proposed yet. Raft refuses proposals while this node transfers its leadership.
    private(set) var unproposed = Deque<Proposal>()
    private(set) var unproposedBytes = 0
    private var proposed = Deque<(proposal: Proposal, barrier: UInt64)>()
    /// Applied commands whose closures are not called yet.
    private var results = Deque<(done: (ApplyResult?) -> Void, result: ApplyResult)>()
    private var waits = Deque<Wait>()
    /// Clients that wait for a read barrier, but for no entry.
    private var barrierWaits = Deque<Wait>()

    /// Number of entries that were added in this term.
    private var added: UInt64 = 0
    /// Number of those entries that are applied.
    private var applied: UInt64 = 0
    /// Id of the last read barrier that has begun. Ids grow by one with each barrier or proposed entry.
    private var lastBarrier: UInt64 = 0
    /// Id of the last read barrier that is no entry, and so takes no sync; 0 if it has failed.
    private var lastOwnBarrier: UInt64 = 0
    /// Id of the newest read barrier that has succeeded.
    private var confirmedBarrier: UInt64 = 0
    private var isConfirmed = false
    private var isBarrierPending = false
    /// False from the failure of a read barrier until the next tick, so that retries do not spin.
    private var mayBeginBarrier = true

    var isIdle: Bool { applied == added }
    var hasResults: Bool { isConfirmed || !results.isEmpty }
    var hasWork: Bool { hasResults || !unproposed.isEmpty || !waits.isEmpty || !barrierWaits.isEmpty }
    /// Whether a client waits for the entry that is still being filled.
    var awaitsPendingEntry: Bool { waits.last?.entries ?? 0 > added }

    /// The updates that are not applied yet.
    var updates: [PendingQueueUpdate] {
        (proposed.map(\.proposal) + unproposed).compactMap {
            if case .update(let update, _, _) = $0 { update } else { nil }
        }
    }

    /// Whether an update that is not applied yet changes the session of `client`.
    func hasChanges(of client: QueueClient) -> Bool {
        func changes(_ proposal: Proposal) -> Bool {
            if case .update(let update, _, _) = proposal { update.changesSession(of: client) } else { false }
        }
        return unproposed.contains(where: changes) || proposed.contains { changes($0.proposal) }
    }

    // MARK: Entries

    mutating func add(_ proposal: Proposal) {
        added += 1
        if case .update(let update, _, _) = proposal { unproposedBytes += update.byteCount }
        unproposed.append(proposal)
    }

    /// Takes the next entry, which the caller must propose now.
    mutating func takeUnproposed() -> Proposal {
        let proposal = unproposed.removeFirst()
        if case .update(let update, _, _) = proposal { unproposedBytes -= update.byteCount }
        lastBarrier += 1
        proposed.append((proposal, lastBarrier))
        return proposal
    }

    /// Records that the oldest proposed entry is applied, and returns it.
    mutating func onApplied(_ result: ApplyResult) -> Proposal {
        let (proposal, barrier) = proposed.removeFirst()
        applied += 1
        confirm(barrier)
        if case .command(_, _, let done) = proposal { results.append((done, result)) }
        return proposal
    }

    // MARK: Read barriers

    mutating func allowBarrier() { mayBeginBarrier = true }

    /// Begins a read barrier if deliveries or waiting clients need one, and none is under way. Returns its id, or nil.
    mutating func beginBarrier(forDeliveries: Bool) -> UInt64? {
        guard mayBeginBarrier, !isBarrierPending,
            forDeliveries || waits.last?.barrier ?? 0 > lastBarrier
                || barrierWaits.last?.barrier ?? 0 > max(lastOwnBarrier, confirmedBarrier)
        else { return nil }
        isBarrierPending = true
        lastBarrier += 1
        lastOwnBarrier = lastBarrier
        return lastBarrier
    }

    mutating func endBarrier(_ barrier: UInt64, hasSucceeded: Bool) {
        isBarrierPending = false
        guard !hasSucceeded else { return confirm(barrier) }
        mayBeginBarrier = false
        lastOwnBarrier = 0
        // The clients of the failed barrier need a new barrier. The id can be reused if no later barrier has begun.
        if lastBarrier == barrier { lastBarrier -= 1 }
    }

    private mutating func confirm(_ barrier: UInt64) {
        confirmedBarrier = max(confirmedBarrier, barrier)
        isConfirmed = true
    }

    /// Whether a barrier has succeeded since the last call.
    mutating func takeConfirmation() -> Bool {
        defer { isConfirmed = false }
        return isConfirmed
    }

    // MARK: Waiting clients

    mutating func wait(includingPendingEntry: Bool, _ done: @escaping (Bool) -> Void) {
        waits.append(Wait(entries: added + (includingPendingEntry ? 1 : 0), barrier: lastBarrier + 1, done: done))
    }

    mutating func waitForBarrier(_ done: @escaping (Bool) -> Void) {
        barrierWaits.append(Wait(entries: 0, barrier: lastBarrier + 1, done: done))
    }

    /// Removes and returns the next client callback that is due; nil if none is. Callbacks keep their order, but those
    /// of `waitForBarrier` pass the ones whose entries are not applied. Call the result with true.
    mutating func takeReply() -> ((_ isStored: Bool) -> Void)? {
        if !results.isEmpty {
            let (done, result) = results.removeFirst()
            return { _ in done(result) }
        }
        if let wait = waits.first, wait.entries <= applied, wait.barrier <= confirmedBarrier {
            return waits.removeFirst().done
        }
        return barrierWaits.first?.barrier ?? .max <= confirmedBarrier ? barrierWaits.removeFirst().done : nil
    }

    /// Calls all remaining client callbacks, because leadership has ended. Unfinished requests fail.
    mutating func end() {
        while let reply = takeReply() { reply(true) }
        for case .command(_, _, let done) in proposed.takeAll().map(\.proposal) + unproposed.takeAll() { done(nil) }
        for wait in Array(waits.takeAll()) + barrierWaits.takeAll() { wait.done(false) }
    }
}
