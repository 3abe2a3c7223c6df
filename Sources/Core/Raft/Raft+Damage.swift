// Damaged entries: once durable, now unreadable (Alagappan et al., Protocol-Aware Recovery, FAST 2018).

extension Raft {
    /// Highest index up to which all entries are on disk and readable.
    package var intactIndex: LogIndex { readable(log.flushed) }

    /// Returns `index`, but at most the index before the first damaged entry.
    func readable(_ index: LogIndex) -> LogIndex { min(index, damagedFrom.map { $0 - 1 } ?? .max) }

    func mayReplace(from index: LogIndex) -> Bool {
        guard let damagedFrom, index <= log.last, index >= damagedFrom else { return true }
        return isDamageReplaceable
    }

    /// Reports that the entry at `index`, and perhaps later ones, cannot be read; nil if all are readable again.
    ///
    /// A member with damage:
    ///
    /// - does not campaign, because it could not send its log to others;
    /// - stays a follower or leader, and accepts new entries;
    /// - acknowledges only the entries before the damage. A leader does not count its own copies of later entries;
    /// - votes only for a candidate whose log is as new as its own, damaged entries included: it has acknowledged them.
    ///   If the term of its last entry is a guess, it votes only while it rejoins;
    /// - removes entries from its log only if a leader replaces them, because a leader has every committed entry.
    ///
    /// `guessed` has the indexes whose terms were lost on disk, so that this member has guessed them. After a wrong
    /// guess, the leader seems to have another entry there. Truncating the log at that index could drop intact,
    /// acknowledged entries. So the log is truncated only if the leader is known to lack the damaged entries
    /// (`isReplaceable`).
    package mutating func onDamage(
        from index: LogIndex?, isReplaceable: Bool = false, guessed: ClosedRange<LogIndex>? = nil
    ) {
        defer { finishInput() }
        isDamageReplaceable = index != nil && isReplaceable
        guessedTerms = index == nil ? nil : guessed
        guard index != damagedFrom else { return }
        guard index.map({ $0 > 0 && $0 <= log.last }) ?? true else {
            fatalError("damage at \(index ?? 0): \(description)")
        }
        let before = intactIndex
        damagedFrom = index
        switch role {
        case .preCandidate, .candidate: if index != nil { becomeFollower(term: term, leader: nil) }
        case .leader: advanceCommit()
        case .follower: if intactIndex > before, verified > before { acknowledge() }
        }
        raiseKnownCommit()
        finishRejoining()
    }

    func isGuess(_ index: LogIndex) -> Bool { guessedTerms?.contains(index) ?? false }

    /// First index from `start` on at which the entries of `request` differ from this log; nil if none. An entry whose
    /// term this log only guesses counts as different, unless a later entry proves that the logs are equal.
    func firstPossibleDifference(from start: LogIndex, _ request: AppendRequest) -> LogIndex? {
        let difference = log.firstDifference(from: start, through: request.last, request.runs)
        guard let guessedTerms, start <= guessedTerms.upperBound, request.last >= guessedTerms.lowerBound else {
            return difference
        }
        let firstUnequal = difference ?? request.last + 1
        if firstUnequal > guessedTerms.upperBound + 1 { return difference }
        return min(firstUnequal, max(start, guessedTerms.lowerBound))
    }
}
