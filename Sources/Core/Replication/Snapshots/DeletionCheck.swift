import HoldfastLogStore
import HoldfastRaft

/// Decides whether a leader can go on although its log lacks `LogStore.awaitedEntry`. It can if the log has the earlier
/// entries that free the records which this node has deleted.
///
/// Those entries may not be committed yet, and a commit may need a peer that first needs this leader's snapshot. So
/// they are applied to a copy of the state machine.
final class DeletionCheck {
    /// Last term in which this node has found the deletion in its log. A leader never truncates its log.
    private var confirmedTerm: Term?
    private var isReading = false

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

    /// Whether this leader's log is known to have the deletion before the lost entry `awaited`. If that is not known
    /// yet, starts a check, which stops the node if the deletion is lost, too. Call again until the result is true.
    func hasDeletion(before awaited: Position) -> Bool {
        let term = consensus.raft.term
        if confirmedTerm != term, !isReading { check(machine.makeCopy(), before: awaited, in: term) }
        return confirmedTerm == term
    }

    /// Gives up if the next entry cannot be read now. The next call of `hasDeletion` then begins again.
    private func check(_ copy: any StateMachine, before awaited: Position, in term: Term) {
        guard consensus.raft.role == .leader, consensus.raft.term == term else { return }
        if copy.state.lowestLiveIndex ?? .max >= storage.log.firstIndex {
            confirmedTerm = term
            return
        }
        let next = copy.appliedIndex + 1
        guard next <= storage.log.flushedIndex, storage.log.damagedRange(at: next) == nil,
            let nextTerm = consensus.raft.term(at: next)
        else { return }
        // `Snapshotter.checkAwaitedEntry` does not wait for later entries either.
        guard next <= awaited.index, nextTerm <= awaited.term else {
            return context.stop(.deletionLost(index: awaited.index))
        }
        isReading = true
        read(from: next, through: awaited.index) { [unowned self] entries in
            isReading = false
            guard let entries, consensus.raft.term == term else { return }
            if apply(entries.prefix { $0.term <= awaited.term }, to: copy) { check(copy, before: awaited, in: term) }
        }
    }

    /// Reads some entries from `first` on. The result is nil if that fails.
    private func read(from first: UInt64, through last: UInt64, then completed: @escaping ([LogEntry]?) -> Void) {
        let limit = context.settings.coldReadBytes
        locator.withPositions(of: [first], followingBytes: limit) { [unowned self] isFound in
            let end = min(last, storage.log.flushedIndex)
            guard isFound, let run = storage.log.readableRun(from: first, through: end, maximumBytes: limit) else {
                return completed(nil)
            }
            storage.readEntries(run) { [unowned self] entries in
                if let entries, storage.log.holds(entries) { return completed(entries) }
                locator.suspect(run)
                completed(nil)
            }
        }
    }

    /// Returns false if the node has to stop, as it would once the entry is committed.
    private func apply(_ entries: ArraySlice<LogEntry>, to copy: any StateMachine) -> Bool {
        for entry in entries {
            copy.appliedIndex = entry.index
            do {
                _ = try copy.apply(entry)
            } catch {
                context.stop(error)
                return false
            }
            guard entry.kind == .configuration else { continue }
            copy.level = consensus.members.configurations.entry(at: entry.index).configuration.level ?? copy.level
        }
        return !entries.isEmpty
    }
}
