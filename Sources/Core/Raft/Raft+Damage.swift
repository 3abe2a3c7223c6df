// Damaged entries: once durable, now unreadable (Alagappan et al., Protocol-Aware Recovery, FAST 2018).

extension Raft {
    var damagedFrom: LogIndex? { damagedRanges.first?.lowerBound }

    /// Highest index up to which all entries are on disk and readable.
    package var intactIndex: LogIndex { readable(log.flushed) }

    /// Returns `index`, but at most the index before the first damaged entry.
    func readable(_ index: LogIndex) -> LogIndex { min(index, damagedFrom.map { $0 - 1 } ?? .max) }

    /// Whether the log has damage that is not just its tail: intact entries follow it, or a snapshot covers it.
    var hasInnerDamage: Bool {
        guard let first = damagedFrom else { return false }
        let count = damagedRanges.reduce(0) { $0 + min($1.upperBound, log.last) + 1 - min($1.lowerBound, log.last + 1) }
        return first + count <= log.last || first <= applyCursors.committed
    }

    func mayReplace(from index: LogIndex) -> Bool {
        guard let damagedFrom, index <= log.last else { return true }
        return index > protectedIndex && (index < damagedFrom || isDamageReplaceable)
    }

    /// Reports the entries that cannot be read, ascending. `ranges` is empty if all are readable again.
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
    /// (`isReplaceable`), and no intact entry after them is known to be committed.
    package mutating func onDamage(
        in ranges: [ClosedRange<LogIndex>], isReplaceable: Bool = false, guessed: [ClosedRange<LogIndex>] = []
    ) {
        defer { finishInput() }
        let former = damagedFrom
        let before = intactIndex
        damagedRanges = ranges
        let index = damagedFrom
        isDamageReplaceable = index != nil && isReplaceable
        guessedTerms = index == nil ? [] : guessed
        guard index != former else { return }
        guard index.map({ $0 > 0 && $0 <= log.last }) ?? true else {
            fatalError("damage at \(index ?? 0): \(description)")
        }
        switch role {
        case .preCandidate, .candidate: if index != nil { becomeFollower(term: term, leader: nil) }
        case .leader: advanceCommit()
        case .follower: if intactIndex > before, verified > before { acknowledge() }
        }
        raiseKnownCommit()
        finishRejoining()
    }

    func isGuess(_ index: LogIndex) -> Bool { guessedTerms.contains { $0.contains(index) } }

    /// Last index up to `index` whose term is not a guess.
    func lastCertainIndex(atOrBelow index: LogIndex) -> LogIndex { guessedTerms.lastExcluded(atOrBelow: index) }

    /// First index from `start` on at which the entries of `request` differ from this log; nil if none. An entry whose
    /// term this log only guesses counts as different, unless a later entry proves that the logs are equal.
    func firstPossibleDifference(from start: LogIndex, _ request: AppendRequest) -> LogIndex? {
        let difference = log.firstDifference(from: start, through: request.last, request.runs)
        let firstUnequal = difference ?? request.last + 1
        let firstUnproven = max(start, lastCertainIndex(atOrBelow: firstUnequal - 1) + 1)
        return firstUnproven < firstUnequal ? firstUnproven : difference
    }
}

extension [ClosedRange<LogIndex>] {
    /// Highest index up to `index` that is in none of these ranges, which must be ascending.
    func lastExcluded(atOrBelow index: LogIndex) -> LogIndex {
        reversed().reduce(index) { $1.contains($0) ? $1.lowerBound - 1 : $0 }
    }
}
