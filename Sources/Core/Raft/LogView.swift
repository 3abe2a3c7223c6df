/// Raft's view of the log: the terms of the entries, and how far they are written and flushed, but no payloads. The log
/// has the entries `base.index + 1 ... last`; `base` is the entry just before them.
package struct LogView: Hashable, Sendable {
    package private(set) var base: Position
    /// Terms of the entries, ascending. Each run is a series of consecutive entries with the same term.
    package private(set) var runs: [TermRun]
    /// Last entry that this member has accepted into its log, on disk or not.
    package private(set) var last: LogIndex
    /// Last entry that was handed to the caller of `Raft` for writing.
    package private(set) var submitted: LogIndex
    /// Last entry that was written to the page cache. It survives a crash of the process, but not of the machine.
    package private(set) var written: LogIndex
    package private(set) var flushed: LogIndex
    /// Number of times that entries were removed from the end of the log. Shows whether the report of a finished write
    /// is outdated; see `Raft.onFlushed(_:epoch:)`.
    package private(set) var epoch: UInt64 = 0

    /// Creates the view of a log that was read from disk, so all entries are flushed.
    package init(base: Position, runs: [TermRun], last: LogIndex) {
        self.base = base
        self.runs = runs
        self.last = max(base.index, last)
        submitted = self.last
        written = self.last
        flushed = self.last
        dropRuns(through: base.index)
    }
}

extension LogView {
    package var lastPosition: Position {
        Position(index: last, term: runs.last?.term ?? base.term)
    }

    /// Term of the entry at `index`; nil if the log does not have this entry. The term of `base` is known, too.
    package func term(at index: LogIndex) -> Term? {
        if index == base.index { return base.term }
        guard let run = runIndex(at: index) else { return nil }
        return runs[run].term
    }

    package func contains(_ position: Position) -> Bool {
        return term(at: position.index) == position.term
    }

    /// Terms of the entries `first ... end`, as runs; empty if the log does not have all these entries.
    package func runs(from first: LogIndex, through end: LogIndex) -> [TermRun] {
        guard first <= end, let from = runIndex(at: first), let to = runIndex(at: end) else { return [] }
        var slice = Array(runs[from...to])
        slice[0].first = first
        return slice
    }

    /// Position of the last entry with an index of at most `index` and a term of at most `term`. `base` if there is
    /// none; nil if `index` is below `base`. Leader and follower exchange such positions to find the last entry that
    /// both logs have. Each exchange rules out a whole term (end of paper §5.3).
    package func lastPosition(atOrBelow index: LogIndex, termAtMost term: Term) -> Position? {
        var index = min(index, last)
        while let number = runIndex(at: index) {
            if runs[number].term <= term { return Position(index: index, term: runs[number].term) }
            index = runs[number].first - 1
        }
        return index == base.index ? base : nil
    }

    /// First index in `start ... end` at which this log has no entry, or a different term than the runs `other`. Nil if
    /// the log matches throughout.
    package func firstDifference(from start: LogIndex, through end: LogIndex, _ other: [TermRun]) -> LogIndex? {
        var index = start
        for (number, run) in other.enumerated() {
            let runEnd = number + 1 < other.count ? other[number + 1].first - 1 : end
            while index <= runEnd {
                guard let mine = runIndex(at: index), runs[mine].term == run.term else { return index }
                index = min(runEnd, endOfRun(mine)) + 1
            }
        }
        return nil
    }

    private func runIndex(at index: LogIndex) -> Int? {
        guard index > base.index, index <= last else { return nil }
        var low = 0
        var high = runs.count
        while high - low > 1 {
            let middle = (low + high) / 2
            if runs[middle].first <= index { low = middle } else { high = middle }
        }
        return low
    }

    private func endOfRun(_ number: Int) -> LogIndex {
        number + 1 < runs.count ? runs[number + 1].first - 1 : last
    }
}

extension LogView {
    mutating func append(count: UInt64, term: Term) {
        if lastPosition.term != term || runs.isEmpty { runs.append(TermRun(term: term, first: last + 1)) }
        last += count
    }

    /// Appends the entries `last + 1 ... end`, whose terms are in `other`. `other` may also have earlier entries.
    mutating func append(_ other: [TermRun], through end: LogIndex) {
        for (number, run) in other.enumerated() {
            let runEnd = number + 1 < other.count ? other[number + 1].first - 1 : end
            if runEnd > last { append(count: runEnd - last, term: run.term) }
        }
    }

    mutating func truncate(after index: LogIndex) {
        while let run = runs.last, run.first > index { runs.removeLast() }
        last = index
        submitted = min(submitted, index)
        written = min(written, index)
        flushed = min(flushed, index)
        epoch += 1
    }

    mutating func submit() { submitted = last }

    /// Records that the entries through `index` are on disk. Returns false if this was known already.
    mutating func flush(through index: LogIndex) -> Bool {
        guard index > flushed else { return false }
        flushed = index
        written = max(written, index)
        return true
    }

    /// Records that the operating system has the entries through `index`. Returns false if this was known already.
    mutating func write(through index: LogIndex) -> Bool {
        guard index > written else { return false }
        written = index
        return true
    }

    /// Removes all entries up to `index` from the beginning of the log.
    mutating func compact(through index: LogIndex) {
        guard index > base.index, let term = term(at: index) else { return }
        base = Position(index: index, term: term)
        dropRuns(through: index)
    }

    /// Empties the log. The next entry follows `position`.
    mutating func reset(to position: Position) {
        let epoch = epoch + 1
        self = LogView(base: position, runs: [], last: position.index)
        self.epoch = epoch
    }

    private mutating func dropRuns(through index: LogIndex) {
        while runs.count > 1, runs[1].first <= index + 1 { runs.removeFirst() }
        if last <= index { runs.removeAll() } else if !runs.isEmpty { runs[0].first = max(runs[0].first, index + 1) }
    }
}

extension LogView {
    var violation: String? {
        if runs.isEmpty != (last == base.index) { return "runs do not cover the log" }
        if let first = runs.first, first.first != base.index + 1 { return "first run is not after the base" }
        if let first = runs.first, first.term < base.term { return "first run is older than the base" }
        if let end = runs.last, end.first > last { return "last run starts above the log" }
        for (earlier, later) in zip(runs, runs.dropFirst())
        where earlier.first >= later.first || earlier.term >= later.term {
            return "runs are not ascending"
        }
        return nil
    }
}
