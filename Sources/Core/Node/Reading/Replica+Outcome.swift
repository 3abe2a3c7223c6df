import HoldfastBroker
import HoldfastBytes

extension Replica {
    /// Tells whether a record is committed. The result is linearizable: the leader confirms its leadership first. If
    /// the broker's state does not tell, up to `searchBytes` of the partition are searched, from the newest batch on.
    package func outcome(
        topic: ByteString, partition: UInt32, producer: ProducerIdentity, sequence: Int32, searchBytes: Int,
        _ respond: @escaping (OutcomeResponse) -> Void
    ) {
        context.metrics.outcomeQueries += 1
        readBarrier { [unowned self] isCurrent in
            guard isCurrent, let leader else { return respond(.notLeading) }
            guard let number = broker.topicNumber(named: topic) else { return respond(.unknownPartition) }
            let name = RecordIdentity(
                key: PartitionKey(topic: number, partition: partition), producer: producer, sequence: sequence)
            guard let trace = leader.trace(name) else { return respond(.unknownPartition) }
            let commit = appliedIndex
            let done = { respond(.known($0, commit: commit)) }
            switch trace {
            case .stored(let offset):
                OutcomeSearch(reader, name, below: offset + 1, bytes: searchBytes, known: offset) {
                    done(.stored($0, at: offset))
                }.run()
            case .storedBefore(let offset):
                OutcomeSearch(reader, name, below: offset, bytes: searchBytes) { done(.stored($0, at: nil)) }.run()
            case .inFlight(let index): done(.pending(entry: index ?? leader.openEntryIndex))
            case .absent(let isExcluded): done(.absent(isExcluded))
            case .forgotten(let offset, let isExcluded):
                OutcomeSearch(reader, name, below: offset, bytes: searchBytes) {
                    done(.forgotten($0, isExcluded))
                }.run()
            }
        }
    }
}

extension RecordOutcome {
    fileprivate static func stored(_ result: OutcomeSearch.Result, at offset: Int64?) -> RecordOutcome {
        switch result {
        case .found(let offset, let entry): .committed(offset: offset, entry: entry)
        case .remote(let offset): .committedSomewhere(offset: offset, .bound(offset: offset))
        case .absent(let end): .committedSomewhere(offset: offset, .bound(offset: end))
        case .open(let end): .committedSomewhere(offset: offset, end)
        }
    }

    fileprivate static func absent(_ isExcluded: Bool) -> RecordOutcome { isExcluded ? .never : .pending(entry: nil) }

    fileprivate static func forgotten(_ result: OutcomeSearch.Result, _ isExcluded: Bool) -> RecordOutcome {
        switch result {
        case .found(let offset, let entry): .committed(offset: offset, entry: entry)
        case .remote: .stored(result, at: nil)
        case .absent: .absent(isExcluded)
        case .open(let end): .unknown(end)
        }
    }
}
