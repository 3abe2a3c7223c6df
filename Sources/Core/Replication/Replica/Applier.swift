import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Applies committed entries to the state machine, from memory or from the disk.
final class Applier {
    /// Reason why committed entries are not applied at once.
    enum State {
        case idle
        /// The work budget for this turn of the event loop is used up. `resume` continues in the next turn.
        case paused
        /// Entries are read back from the disk, because memory no longer holds them.
        case reading
        /// A read from disk has found damage. Its entries are being read again one by one, to find the damaged entry.
        case rechecking
    }

    var state = State.idle
    /// Called after each applied entry.
    var onEntry: (LogEntry) -> Void = { _ in }
    /// Called once after a series of entries was applied.
    var onProgress: () -> Void = {}
    /// Whether this node is a leader that serves requests. Every node pauses after a budget, so that it can reply to
    /// its peers. A leader's budget is larger, so it pauses only when the entries of many turns are committed at once.
    var isLeading = false
    /// Cost of the entries that were applied since the last call of `resume`.
    private var stepsOfTurn = 0

    /// Entries from the disk that wait for the next turn to be applied.
    private var pausedRead: (entries: [LogEntry], run: EntryRun)?
    /// Whether an entry that was just applied is urgent. The leader then sends the new commit index at once.
    private var hasAppliedUrgent = false

    private let context: ReplicaContext
    private let storage: Storage
    private let consensus: Consensus
    private let machine: any StateMachine
    private let locator: EntryLocator

    init(
        context: ReplicaContext, storage: Storage, consensus: Consensus, machine: any StateMachine,
        locator: EntryLocator
    ) {
        self.context = context
        self.storage = storage
        self.consensus = consensus
        self.machine = machine
        self.locator = locator
    }

    /// Whether entries wait for the next turn of the event loop.
    var isPaused: Bool { state == .paused && !storage.processRestart.hasReplacedLog }

    func applyCommitted() {
        guard state == .idle, !consensus.raft.lacksState, !storage.processRestart.isInProgress else { return }
        let before = machine.appliedIndex
        var steps = 0
        while machine.appliedIndex < consensus.raft.commitIndex, !pause(after: steps) {
            guard let entry = storage.cache.entry(machine.appliedIndex + 1) else {
                readFromDisk()
                break
            }
            guard apply(entry, steps: &steps) else { return }
        }
        if machine.appliedIndex > before || consensus.raft.appliedIndex < committedAndApplied { didApply() }
    }

    /// Applies the next entries, if an earlier turn of the event loop has left some.
    func resume() {
        stepsOfTurn = 0
        guard isPaused, context.fault == nil else { return }
        state = .idle
        if let (entries, run) = pausedRead.take() { apply(entries, of: run) } else { applyCommitted() }
        consensus.drain()
    }

    /// Called when all entries that were suspected of damage have been read again.
    func onRechecked() {
        guard state == .rechecking else { return }
        state = .idle
        applyCommitted()
    }

    private var committedAndApplied: UInt64 { min(machine.appliedIndex, consensus.raft.commitIndex) }

    private func pause(after steps: Int) -> Bool {
        guard isLeading ? stepsOfTurn >= context.settings.leaderApplySteps : steps >= context.settings.stepsPerTurn
        else { return false }
        state = .paused
        return true
    }

    private func readFromDisk() {
        let first = machine.appliedIndex + 1
        let limit = context.settings.coldReadBytes
        guard let run = storage.coldRun(from: first, through: consensus.raft.commitIndex, maximumBytes: limit) else {
            // A damaged entry is applied after its repair.
            if storage.log.damagedRange(at: first) != nil { return }
            let reason = "committed, but not readable in the log from \(storage.log.firstIndex)"
            return context.stop(.unreadableEntry(index: first, reason))
        }
        state = .reading
        context.metrics.coldReads += 1
        storage.readEntries(run) { [unowned self] in apply($0, of: run) }
    }

    private func apply(_ entries: [LogEntry]?, of run: EntryRun) {
        if let entries, storage.log.holds(entries) {
            state = .idle
            var steps = 0
            for entry in entries where entry.index == machine.appliedIndex + 1 {
                if pause(after: steps) {
                    pausedRead = (entries, run)
                    break
                }
                guard apply(entry, steps: &steps) else { return }
            }
            didApply()
            applyCommitted()
        } else if storage.log.location(of: run.start.index) == run.start {
            locator.suspect(run)
            state = .rechecking
        } else {
            // The log was replaced during the read.
            state = .idle
            applyCommitted()
        }
    }

    /// Applies one entry, and adds its cost to `steps`. Returns false if the node has to stop.
    private func apply(_ entry: LogEntry, steps: inout Int) -> Bool {
        machine.appliedIndex = entry.index
        context.metrics.appliedEntries += 1
        let effect: ApplyEffect
        do {
            effect = try machine.apply(entry)
        } catch {
            context.stop(error)
            return false
        }
        if effect.isUrgent || entry.kind == .configuration { hasAppliedUrgent = true }
        steps += effect.steps
        stepsOfTurn += effect.steps
        onEntry(entry)
        return true
    }

    private func didApply() {
        consensus.raft.onApplied(committedAndApplied)
        if hasAppliedUrgent { consensus.raft.announceCommit() }
        hasAppliedUrgent = false
        let releasable = min(machine.appliedIndex, consensus.raft.flushedIndex)
        let limit = storage.cache.share(of: context.settings.cacheBytes)
        storage.cache.evict(through: releasable == 0 ? 0 : releasable - 1, downTo: limit)
        onProgress()
    }
}
