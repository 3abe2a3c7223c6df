import HoldfastBroker
import HoldfastBytes

/// The queue manager's log entries on their way to the commit, and the clients that wait for them.
///
/// A *round* proves that this node still led at some time after the round began. A read barrier is a round, and so is
/// each entry that this leader commits. Without a round, a deposed leader could confirm a message as unroutable that
/// its successor has a binding for, or deliver a message that was acknowledged there.
struct CommitOrder {
    enum Proposal {
        case delivery(PendingQueueUpdate, [QueueBatch], [QueueUpdate.Step])
        /// The closure gets the result; nil if leadership has ended.
        case command(Command, (ApplyResult?) -> Void)
    }

    private struct Wait {
        let entries: UInt64
        let round: UInt64
        let done: (Bool) -> Void
    }

    /// Entries that Raft has not taken yet, because this node is handing over its leadership.
    private(set) var unproposed = Deque<Proposal>()
    private(set) var unproposedBytes = 0
    private var proposed = Deque<(proposal: Proposal, round: UInt64)>()
    /// Applied commands whose closures are not called yet.
    private var results = Deque<(done: (ApplyResult?) -> Void, result: ApplyResult)>()
    private var waits = Deque<Wait>()

    /// Numbers of entries that were added and applied.
    private var added: UInt64 = 0
    private var applied: UInt64 = 0
    /// Numbers of the last round that has begun, and of the newest one that has succeeded.
    private var lastRound: UInt64 = 0
    private var provenRound: UInt64 = 0
    private var isConfirmed = false
    private var isAskingMajority = false
    /// False after a read barrier has failed, until the next tick.
    var mayAskMajority = true

    var isIdle: Bool { applied == added }
    var hasNews: Bool { isConfirmed || !results.isEmpty }
    /// Whether a client waits for the entry that is still open.
    var awaitsOpenEntry: Bool { waits.last?.entries ?? 0 > added }

    // MARK: Entries

    mutating func add(_ proposal: Proposal) {
        added += 1
        if case .delivery(let delivery, _, _) = proposal { unproposedBytes += delivery.byteCount }
        unproposed.append(proposal)
    }

    /// Takes the next entry, which the caller must propose now.
    mutating func takeUnproposed() -> Proposal {
        let proposal = unproposed.removeFirst()
        if case .delivery(let delivery, _, _) = proposal { unproposedBytes -= delivery.byteCount }
        lastRound += 1
        proposed.append((proposal, lastRound))
        return proposal
    }

    /// Notes that the oldest proposed entry is applied, and returns it.
    mutating func onApplied(_ result: ApplyResult) -> Proposal {
        let (proposal, round) = proposed.removeFirst()
        applied += 1
        prove(round)
        if case .command(_, let done) = proposal { results.append((done, result)) }
        return proposal
    }

    // MARK: Rounds

    /// Begins a read barrier if deliveries or waiting clients need one, and none is under way. Returns its round.
    mutating func beginBarrier(forDeliveries: Bool) -> UInt64? {
        guard mayAskMajority, !isAskingMajority, forDeliveries || waits.last?.round ?? 0 > lastRound else { return nil }
        isAskingMajority = true
        lastRound += 1
        return lastRound
    }

    mutating func endBarrier(_ round: UInt64, hasSucceeded: Bool) {
        isAskingMajority = false
        guard !hasSucceeded else { return prove(round) }
        mayAskMajority = false
        // The clients of the failed round need another one. Its number can be used again if no later round has begun.
        if lastRound == round { lastRound -= 1 }
    }

    private mutating func prove(_ round: UInt64) {
        provenRound = max(provenRound, round)
        isConfirmed = true
    }

    /// Whether a round has succeeded since the last call.
    mutating func takeConfirmation() -> Bool {
        defer { isConfirmed = false }
        return isConfirmed
    }

    // MARK: Waiting clients

    mutating func wait(includingOpenEntry: Bool, _ done: @escaping (Bool) -> Void) {
        waits.append(Wait(entries: added + (includingOpenEntry ? 1 : 0), round: lastRound + 1, done: done))
    }

    /// Takes the next answer that is due, in order.
    mutating func takeAnswer() -> (() -> Void)? {
        if !results.isEmpty {
            let (done, result) = results.removeFirst()
            return { done(result) }
        }
        guard let wait = waits.first, wait.entries <= applied, wait.round <= provenRound else { return nil }
        waits.removeFirst()
        return { wait.done(true) }
    }

    /// Answers all clients, because leadership has ended.
    mutating func end() {
        while let answer = takeAnswer() { answer() }
        for case .command(_, let done) in proposed.takeAll().map(\.proposal) + unproposed.takeAll() { done(nil) }
        for wait in waits.takeAll() { wait.done(false) }
    }
}
