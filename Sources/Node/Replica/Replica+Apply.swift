import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Reason why committed entries are not applied at once.
enum ColdApply {
    case idle
    /// The budget of this turn of the event loop is spent. `continueApply` goes on.
    case paused
    /// Entries are read back from the disk, because memory no longer holds them.
    case reading
    /// The read has found damage, so each of its entries is read again, alone.
    case examining
}

extension Replica {
    func applyCommitted() {
        guard coldApply == .idle, !lacksState, !restart.isUnderWay else { return }
        let before = appliedIndex
        var steps = 0
        while appliedIndex < raft.commitIndex, !pauseApply(after: steps) {
            guard let entry = cache.entry(appliedIndex + 1) else {
                startColdApply()
                break
            }
            guard apply(entry, steps: &steps) else { return }
        }
        if appliedIndex > before || raft.appliedIndex < min(appliedIndex, raft.commitIndex) { didApply() }
    }

    /// A node that catches up must still answer its peers. A leader that takes requests need not pause: it has made
    /// its entries within the budgets of its turns.
    private func pauseApply(after steps: Int) -> Bool {
        guard admission == nil, steps >= settings.stepsPerTurn else { return false }
        coldApply = .paused
        return true
    }

    /// Applies the next entries, if an earlier turn of the event loop has left some.
    func continueApply() {
        guard coldApply == .paused, fault == nil, !restart.hasReplacedLog else { return }
        coldApply = .idle
        if let (entries, run) = pausedRead.take() { applyEntriesRead(entries, of: run) } else { applyCommitted() }
        drain()
    }

    private func startColdApply() {
        let first = appliedIndex + 1
        guard let run = coldRun(from: first, through: raft.commitIndex, maximumBytes: settings.coldReadBytes) else {
            // A damaged entry is applied after its repair.
            if log.damagedRange(at: first) != nil { return }
            return stop(.unreadableEntry(index: first, "committed, but not readable in the log from \(log.firstIndex)"))
        }
        coldApply = .reading
        metrics.coldReads += 1
        readEntries(run) { $0.applyEntriesRead($1, of: run) }
    }

    /// Finds consecutive entries from `first` on that can be read from the disk; nil if `first` is damaged or deleted.
    /// Only flushed entries are read: for others, the disk may still return older bytes.
    func coldRun(from first: UInt64, through last: UInt64, maximumBytes: Int) -> EntryRun? {
        guard first <= log.flushedIndex || first > log.lastIndex else {
            fatalError("entry \(first) is neither in memory nor flushed, the log is flushed to \(log.flushedIndex)")
        }
        return log.readableRun(from: first, through: min(last, log.flushedIndex), maximumBytes: maximumBytes)
    }

    private func applyEntriesRead(_ entries: [LogEntry]?, of run: EntryRun) {
        if let entries, log.holds(entries) {
            coldApply = .idle
            var steps = 0
            for entry in entries where entry.index == appliedIndex + 1 {
                if pauseApply(after: steps) {
                    pausedRead = (entries, run)
                    break
                }
                guard apply(entry, steps: &steps) else { return }
            }
            didApply()
            applyCommitted()
        } else if log.location(of: run.start.index) == run.start {
            suspect(run)
            coldApply = .examining
        } else {
            // The log was replaced during the read.
            coldApply = .idle
            applyCommitted()
        }
    }

    /// Applies one entry, and adds its cost to `steps`. Returns false if the node has to stop.
    private func apply(_ entry: LogEntry, steps: inout Int) -> Bool {
        appliedIndex = entry.index
        metrics.appliedEntries += 1
        if let proposed = proposals.takeTime(through: entry.index) {
            onOwnCommit?(clock.now - proposed)
        }
        if entry.term == raft.term { proposals.onApplied(bytes: entry.payloadLength) }
        snapshots.onApplied(payloadBytes: entry.payloadLength)
        var result: ApplyResult?
        if entry.kind.isCommand {
            do throws(BrokerFault) {
                let answer = try broker.apply(
                    index: entry.index, term: entry.term, timestamp: entry.timestamp, payload: entry.payload[0],
                    changes: &changes)
                switch answer {
                case .produced, .replaced: steps += Steps.message + entry.payloadLength / 16
                default:
                    hasAppliedMetadata = true
                    steps += Steps.command + entry.payloadLength
                }
                result = answer
            } catch {
                stop(.machine(error))
                return false
            }
        } else if entry.kind == .configuration {
            configurationApplied(at: entry.index)
            hasAppliedMetadata = true
        }
        while let waiter = waiters.next(through: entry.index) {
            waiter.target.proposalEnded(ticket: waiter.ticket, .applied(result ?? .produced(rejected: [])))
        }
        return true
    }

    private func didApply() {
        admission?.onApplied(through: appliedIndex)
        raft.onApplied(min(appliedIndex, raft.commitIndex))
        if hasAppliedMetadata { raft.announceCommit() }
        hasAppliedMetadata = false
        let releasable = min(appliedIndex, raft.flushedIndex)
        cache.evict(through: releasable == 0 ? 0 : releasable - 1, downTo: cache.share(of: settings.cacheBytes))
        desk?.onApplied(changes)
        onApplied?(changes)
        changes = BrokerChanges()
        sealRows()
        takeSnapshotIfDue()
    }
}
