import HoldfastBroker

package enum SearchOutcome {
    /// The first range of batches that may have a record with the wanted timestamp. The caller reads it to find out.
    case found(StoredRange)
    case none
    /// An index file or a remote segment that the search needs cannot be read now.
    case unreadable
}

/// Searches for records by timestamp. Index files are read only if they may list a record that is late enough.
extension PartitionReader {
    /// Finds the first range from `offset` on with a record at or after `timestamp`, in milliseconds since 1970.
    package func search(
        _ key: PartitionKey, reaching timestamp: Int64, from offset: Int64,
        _ respond: @escaping (SearchOutcome) -> Void
    ) {
        search(key, reaching: timestamp, from: offset, latest: nil) { outcome, _ in respond(outcome) }
    }

    /// Finds the first range from `offset` on that has the largest timestamp.
    package func searchMaximumTimestamp(
        _ key: PartitionKey, from offset: Int64, _ respond: @escaping (SearchOutcome) -> Void
    ) {
        guard let timestamp = machine.broker.partition(key)?.maxTimestamp() else { return respond(.none) }
        search(key, maximum: timestamp, from: offset, respond)
    }

    /// Finds the first range of batches from `offset` on that may have a record with `timestamp`. The first call passes
    /// the partition's largest timestamp. If no range has it, for example because that record was deleted, the function
    /// calls itself with the next smaller timestamp.
    private func search(
        _ key: PartitionKey, maximum timestamp: Int64, from offset: Int64,
        _ respond: @escaping (SearchOutcome) -> Void
    ) {
        search(key, reaching: timestamp, from: offset, latest: nil) { [unowned self] outcome, latest in
            guard case .none = outcome else { return respond(outcome) }
            let candidates = [latest, machine.broker.partition(key)?.maxTimestamp(below: timestamp)]
            guard let next = candidates.compactMap({ $0 }).max(), next < timestamp else { return respond(.none) }
            search(key, maximum: next, from: offset, respond)
        }
    }

    /// Searches for `timestamp` from offset `start` on. `held` is the part of the offset index that was just loaded.
    /// `latest` is the largest timestamp in the index files searched so far; `respond` gets its final value.
    private func search(
        _ key: PartitionKey, reaching timestamp: Int64, from start: Int64, latest: Int64?, held: OffsetIndex? = nil,
        _ respond: @escaping (SearchOutcome, Int64?) -> Void
    ) {
        var offset = start
        var latest = latest
        while let partition = machine.broker.partition(key) {
            switch partition.search(reaching: timestamp, from: offset) {
            case .found(let range): return respond(.found(range), latest)
            case .none: return respond(.none, latest)
            case .remote(let segment, let from):
                guard let index = remoteSegments.index(of: segment) else {
                    return remoteSegments.whenIndexed(segment, key) { [unowned self] isLoaded in
                        guard isLoaded else { return respond(.unreadable, latest) }
                        search(key, reaching: timestamp, from: from, latest: latest, respond)
                    }
                }
                if let row = index.row(reaching: timestamp, from: from) {
                    return respond(.found(StoredRange(row, of: key)), latest)
                }
                latest = index.rows(from: from).reduce(latest) { max($0 ?? $1.maxTimestamp, $1.maxTimestamp) }
                offset = segment.endOffset
            case .sealed(let place):
                let held = held.flatMap { $0.holds(place.offset) ? $0 : nil }
                guard let offsetIndex = held ?? recentOffsetIndexes(of: key, at: place) else {
                    return loadOffsetIndex(key, at: place) { [unowned self] offsetIndex in
                        // Missing rows are no error if their records were deleted or moved to tiered storage meanwhile.
                        let start = machine.broker.partition(key)?.localStartOffset
                        if offsetIndex == nil, let start, start <= place.offset {
                            return respond(.unreadable, latest)
                        }
                        search(key, reaching: timestamp, from: place.offset, latest: latest, held: offsetIndex, respond)
                    }
                }
                if let range = offsetIndex.range(reaching: timestamp, from: place.offset) {
                    return respond(.found(range), latest)
                }
                let newest = offsetIndex.maxTimestamp(from: place.offset)
                latest = max(latest ?? newest, newest)
                offset = offsetIndex.endOffset
            }
        }
        respond(.none, latest)
    }
}
