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

    /// Number of entries that were added in this term.
    private var added: UInt64 = 0
    /// Number of those entries that are applied.
    private var applied: UInt64 = 0
    /// Id of the last read barrier that has begun. Ids grow by one with each barrier or proposed entry.
    private var lastBarrier: UInt64 = 0
    /// Id of the newest read barrier that has succeeded.
    private var confirmedBarrier: UInt64 = 0
    private var isConfirmed = false
    private var isBarrierPending = false
    /// False from the failure of a read barrier until the next tick, so that retries do not spin.
    private var mayBeginBarrier = true

    var isIdle: Bool { applied == added }
    var hasResults: Bool { isConfirmed || !results.isEmpty }
    var hasWork: Bool { hasResults || !unproposed.isEmpty || !waits.isEmpty }
    /// Whether a client waits for the entry that is still being filled.
    var awaitsPendingEntry: Bool { waits.last?.entries ?? 0 > added }

    /// The updates that are not applied yet.
    var updates: [PendingQueueUpdate] {
        (proposed.map(\.proposal) + unproposed).compactMap {
            if case .update(let update, _, _) = $0 { update } else { nil }
        }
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
        guard mayBeginBarrier, !isBarrierPending, forDeliveries || waits.last?.barrier ?? 0 > lastBarrier else {
            return nil
        }
        isBarrierPending = true
        lastBarrier += 1
        return lastBarrier
    }

    mutating func endBarrier(_ barrier: UInt64, hasSucceeded: Bool) {
        isBarrierPending = false
        guard !hasSucceeded else { return confirm(barrier) }
        mayBeginBarrier = false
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

    /// Removes and returns the next client callback that is due; nil if none is. Callbacks keep their order.
    /// Call the result with true.
    mutating func takeReply() -> ((_ isStored: Bool) -> Void)? {
        if !results.isEmpty {
            let (done, result) = results.removeFirst()
            return { _ in done(result) }
        }
        guard let wait = waits.first, wait.entries <= applied, wait.barrier <= confirmedBarrier else { return nil }
        waits.removeFirst()
        return wait.done
    }

    /// Calls all remaining client callbacks, because leadership has ended. Unfinished requests fail.
    mutating func end() {
        while let reply = takeReply() { reply(true) }
        for case .command(_, _, let done) in proposed.takeAll().map(\.proposal) + unproposed.takeAll() { done(nil) }
        for wait in waits.takeAll() { wait.done(false) }
    }
}
