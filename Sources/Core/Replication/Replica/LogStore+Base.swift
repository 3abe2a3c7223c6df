import HoldfastLogStore
import HoldfastRaft

extension LogStore {
    /// The entry just before the log's first one.
    var base: LogPoint {
        guard let base = knownBase else {
            fatalError("the log does not know what precedes its first entry, \(firstIndex)")
        }
        return base
    }

    private var knownBase: LogPoint? {
        let index = firstIndex - 1
        guard let term = term(at: index), let chain = chain(at: index) else { return nil }
        return LogPoint(index: index, term: term, chain: chain)
    }

    /// `base` as it is sent to peers; `.zero` if its term or chain checksum is unknown.
    var sharedBase: LogPoint { knownBase.flatMap { $0.chain == 0 ? nil : $0 } ?? .zero }

    /// A committed entry after which no record before the start of this log is live.
    var deletionCommit: Position {
        let snapshot = newestSnapshot.map { Position(index: $0.index, term: $0.term) }
        return max(appliedAtDeletion.position, snapshot ?? .zero, awaitedEntry?.position ?? .zero)
    }

    /// Whether this log ends before `entry`, or is known to have another entry in its place.
    func lacks(_ entry: Position) -> Bool {
        entry.index > lastIndex || knownTerm(at: entry.index) ?? entry.term != entry.term
    }

    /// Like `term(at:)`, but nil if the term is only guessed, because the entry's header is damaged.
    func knownTerm(at index: UInt64) -> UInt64? {
        damagedRange(at: index)?.indexesWithoutTerm?.contains(index) == true ? nil : term(at: index)
    }
}
