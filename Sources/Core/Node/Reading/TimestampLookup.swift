import HoldfastBroker

/// Finds the first record that is not older than a given time (KIP-79), or the one with the largest timestamp
/// (KIP-734). The index gives a range of batches that may have the record, and another thread searches them. If the
/// record was deleted, the search goes on in the next range.
package final class TimestampLookup {
    /// Runs a job now or later. The job calls `done` when it has finished.
    package typealias Scheduler = (_ job: @escaping (_ done: @escaping () -> Void) -> Void) -> Void

    package enum Outcome {
        case found(TimestampedOffset)
        case none
        /// The log, its index or a remote segment cannot be read now.
        case unreadable
    }

    private let replica: Replica
    private let schedule: Scheduler
    private let key: PartitionKey
    /// Earliest timestamp to find, in milliseconds since 1970; nil to find the record with the largest timestamp.
    private let timestamp: Int64?
    private let respond: (Outcome) -> Void
    /// Record with the largest timestamp so far, if that is what the client asks for.
    private var latest: TimestampedOffset?

    /// Creates a lookup. `schedule` limits how many ranges are read at the same time, because each range may decompress
    /// much data.
    package init(
        _ replica: Replica, _ key: PartitionKey, reaching timestamp: Int64?, schedule: @escaping Scheduler = { $0 {} },
        _ respond: @escaping (Outcome) -> Void
    ) {
        self.replica = replica
        self.schedule = schedule
        self.key = key
        self.timestamp = timestamp
        self.respond = respond
    }

    /// Starts the lookup. `respond` is not called if `schedule` drops a job.
    package func run() { search(from: 0) }

    private func search(from offset: Int64) {
        let onFound = { [self] (outcome: SearchOutcome) in
            switch outcome {
            case .found(let range):
                replica.reader.whenLoaded(range, isOneRow: true) { [self] isLoaded in
                    isLoaded ? schedule { self.read(range, $0) } : respond(.unreadable)
                }
            case .none: respond(latest.map { .found($0) } ?? .none)
            case .unreadable: respond(.unreadable)
            }
        }
        if let timestamp {
            replica.reader.search(key, reaching: timestamp, from: offset, onFound)
        } else {
            replica.reader.searchMaximumTimestamp(key, from: offset, onFound)
        }
    }

    private func read(_ range: StoredRange, _ done: @escaping () -> Void) {
        replica.reader.read(range) { [self] bytes in
            guard let bytes, let start = replica.broker.partition(key)?.logStartOffset else {
                done()
                return respond(.unreadable)
            }
            let search: @Sendable () -> TimestampedOffset? = { [timestamp] in
                guard let timestamp else { return RecordSearch.latest(from: start, in: bytes) }
                return RecordSearch.first(reaching: timestamp, from: start, in: bytes)
            }
            replica.compute(search) { [self] found in
                done()
                take(found, in: range)
            }
        }
    }

    private func take(_ found: TimestampedOffset?, in range: StoredRange) {
        if let found, timestamp != nil { return respond(.found(found)) }
        if let found, found.timestamp > latest?.timestamp ?? .min { latest = found }
        // If the record with `range.maxTimestamp` was deleted, a later range may have a newer record than `latest`.
        if let latest, latest.timestamp >= range.maxTimestamp { return respond(.found(latest)) }
        search(from: range.nextOffset)
    }
}
