// The follower's side of replication (paper §5.3, Figure 2 "AppendEntries RPC: receiver implementation").

extension Raft {
    mutating func stepAppend(_ request: AppendRequest, from sender: MemberID) {
        // The snapshot being fetched will replace the log. Entries accepted now would be lost.
        guard receiving == nil else { return }
        let compared = lastCertainIndex(atOrBelow: min(protectedIndex, request.last))
        if let theirs = request.lastPosition(atOrBelow: compared), reportsConflict(with: theirs, of: sender) { return }
        let committed = applyCursors.committed
        let isPreviousKnown = log.contains(request.previous) && !isGuess(request.previous.index)
        // Both logs are equal up to the commit index, even if the terms seem to differ: if the disk has lost an entry's
        // term, this log has only a guess, which can be wrong.
        let isPreviousCommitted =
            request.previous.index < committed
            || request.previous.index == committed && isGuess(committed)
        guard isPreviousCommitted || isPreviousKnown else {
            let hint = hint(for: request.previous)
            // A guessed term does not show whether both logs have the same entry. So this member does not reply until
            // the damage is repaired, or until the leader's log is known to lack the damaged entries.
            if isGuess(request.previous.index) && !isDamageReplaceable || isGuess(hint.index) { return }
            return reject(request, hint: hint, to: sender)
        }
        // The leader has every committed entry (paper §5.4.3), so entries up to the commit index are not compared.
        guard request.last > committed else {
            verified = max(verified, committed)
            return acknowledge()
        }
        let start = max(request.previous.index, committed) + 1
        if let first = firstPossibleDifference(from: start, request) {
            guard first > verified else { return }
            guard mayReplace(from: first) else {
                verified = max(verified, first - 1)
                commit(through: min(request.commit, verified))
                return acknowledge()
            }
            accept(request, from: first)
        }
        verified = max(verified, request.last)
        commit(through: min(request.commit, verified))
        if request.last <= log.written { acknowledge() }
    }

    /// Whether `theirs`, an entry of the leader, contradicts an intact entry that is known here to be committed. That
    /// happens only beyond the fault model. This log may then have the last copy of acknowledged records, so it must
    /// not change.
    mutating func reportsConflict(with theirs: Position, of leader: MemberID) -> Bool {
        guard theirs.index <= protectedIndex else { return false }
        // An entry whose term is unknown here cannot have had a higher term than the later ones.
        let differs = isGuess(theirs.index) ? nil : log.term(at: theirs.index).map { $0 != theirs.term }
        guard differs ?? (theirs.index <= knownCommit.index && theirs.term > knownCommit.term) else { return false }
        outbox.put(.conflict(index: theirs.index, leader: leader))
        return true
    }

    /// The last intact entry that is known to be committed, even if damaged entries precede it.
    package var protectedPosition: Position {
        log.lastPosition(atOrBelow: protectedIndex, termAtMost: .max) ?? .zero
    }

    var protectedIndex: LogIndex {
        let known = log.lastPosition(atOrBelow: knownCommit.index, termAtMost: knownCommit.term)?.index ?? 0
        return damagedRanges.lastExcluded(atOrBelow: max(applyCursors.committed, known))
    }

    private mutating func accept(_ request: AppendRequest, from first: LogIndex) {
        guard first > applyCursors.committed else {
            fatalError("truncation below commit refused: \(request) on \(description)")
        }
        ledLastTerm = false
        if first <= log.last {
            log.truncate(after: first - 1)
            memberships.truncate(after: first - 1)
            outbox.put(.truncateSuffix(after: first - 1))
        }
        log.append(request.runs, through: request.last)
        memberships.append(request.memberships, from: first)
        outbox.put(.acceptEntries(first: first, last: request.last))
    }

    private func hint(for previous: Position) -> Position {
        let hint = log.lastPosition(atOrBelow: previous.index, termAtMost: previous.term) ?? .zero
        guard isDamageReplaceable, isGuess(hint.index) else { return hint }
        return log.lastPosition(atOrBelow: lastCertainIndex(atOrBelow: hint.index), termAtMost: previous.term) ?? .zero
    }

    mutating func reject(_ request: AppendRequest, hint: Position, to sender: MemberID) {
        let outcome = AppendReply.Outcome.mismatch(rejected: request.previous.index, hint: hint, lastIndex: log.last)
        send(.appendReply(AppendReply(term: term, outcome: outcome, lossCount: lossCount)), to: sender)
    }

    /// Tells the leader up to which index this member has the leader's entries on disk. One reply may acknowledge
    /// several appends.
    mutating func acknowledge() {
        guard role == .follower, let leader else { return }
        let index = min(verified, intactIndex)
        let written = max(index, min(verified, readable(log.written)))
        let reply = AppendReply(
            term: term, outcome: .flushed(index), written: written, arrived: min(verified, log.written),
            lossCount: lossCount)
        send(.appendReply(reply), to: leader)
    }

    /// Handles a heartbeat. Its commit index is adopted only if this log provably has the leader's entry at that index.
    /// After a loss of entries, the log may be shorter than the leader believes. A log restored from an older copy may
    /// even have different entries.
    mutating func stepHeartbeat(_ beat: Heartbeat, from sender: MemberID) {
        let isLeadersEntry = beat.commit <= verified || log.term(at: beat.commit) == term && !isGuess(beat.commit)
        if beat.commit <= log.written, isLeadersEntry { commit(through: beat.commit) }
        if let goal = beat.rejoin { setRejoinGoal(at: goal) }
        isConfirmedInSync = beat.inSyncAfter == roleChanges
        let reply = HeartbeatReply(term: term, round: beat.round, roleChanges: roleChanges, isImpaired: isImpaired)
        send(.heartbeatReply(reply), to: sender)
    }

    /// Reports that all entries through `position` are on disk. `epoch` is the value of `logEpoch` when the
    /// write began. If the log was truncated since, the report is ignored: these indexes may belong to new entries now.
    package mutating func onFlushed(_ position: Position, epoch: UInt64) {
        defer { finishInput() }
        guard epoch == log.epoch, position.index <= log.submitted, log.contains(position) else { return }
        raiseFlushed(to: position.index)
    }

    /// Reports that the operating system has all entries through `position`, on disk or not. Only for entries that may
    /// be committed before they are on disk; see `RelaxedCommit.md`.
    package mutating func onWritten(_ position: Position, epoch: UInt64) {
        defer { finishInput() }
        guard epoch == log.epoch, position.index <= log.submitted, log.contains(position) else { return }
        let before = log.written
        guard log.write(through: position.index) else { return }
        if role == .leader {
            advanceCommit()
        } else if verified > before {
            acknowledge()
        }
    }

    mutating func raiseFlushed(to index: LogIndex) {
        let before = log.flushed
        guard log.flush(through: index) else { return }
        raiseKnownCommit()
        finishRejoining()
        if role == .leader {
            advanceCommit()
        } else if verified > before {
            acknowledge()
        }
    }
}

extension AppendRequest {
    /// The last position up to `index` that this request shows of the leader's log; nil if it begins later.
    fileprivate func lastPosition(atOrBelow index: LogIndex) -> Position? {
        guard previous.index <= index else { return nil }
        return Position(index: min(index, last), term: runs.last { $0.first <= index }?.term ?? previous.term)
    }
}
