import HoldfastLogStore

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
}
