// How a leader commits entries (paper §5.3, §5.4.2).

extension Raft {
    /// Highest index up to which a majority of the voters has written the entries. Normally an entry counts as written
    /// only after its sync. See `onWritten` for the exception.
    private var quorumWritten: LogIndex {
        return Quorum.reached(by: membership.voters) { voter in
            voter == id ? localWrittenIndex : progress(of: voter)?.written ?? 0
        }
    }

    private func flushed(by voter: MemberID) -> LogIndex {
        voter == id ? intactIndex : progress(of: voter)?.matched ?? 0
    }

    /// Highest index up to which at least `copies` voters have all entries on disk; 0 if this member does not lead.
    package func flushedIndex(copies: Int) -> LogIndex {
        role == .leader ? Quorum.reached(by: copies, of: membership.voters) { flushed(by: $0) } : 0
    }

    private var localWrittenIndex: LogIndex {
        return readable(log.written)
    }

    /// Commits all entries that a majority has, if the last of them is of this leader's term (paper §5.4.2, Figure 8).
    mutating func advanceCommit() {
        guard role == .leader, applyCursors.committed < log.last else { return }
        let index = quorumWritten
        guard index > applyCursors.committed, isOfCurrentTerm(index) else { return }
        let isFirst = applyCursors.committed < noop
        commit(through: index)
        if isFirst { startPendingReads() }
        // Followers learn the commit index from their next append, or from a heartbeat (`RaftSettings.commitUpdate`).
        replicateToAll()
        leaveIfRemoved()
    }

    private func isOfCurrentTerm(_ index: LogIndex) -> Bool {
        return log.term(at: index) == term
    }

    mutating func commit(through index: LogIndex) {
        guard index > applyCursors.committed else { return }
        guard index <= log.last else { fatalError("commit \(index) above the log: \(description)") }
        applyCursors.commit(through: index)
        outbox.put(.commit(index))
        raiseKnownCommit()
        finishRejoining()
    }
}
