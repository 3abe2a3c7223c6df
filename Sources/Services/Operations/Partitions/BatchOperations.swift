import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Finds stored batches, for a protocol that sends them unread and from many partitions in one response. Bytes leave
/// only with a grant that is valid after the wait for the disk. The caller charges the whole response to the rate
/// quota, with `ClientLink.chargeFetch`.
package struct BatchOperations {
    private let replica: Replica

    package init(replica: Replica) { self.replica = replica }

    /// Appends the log positions of a partition's batches to `ranges`; see `PartitionReader.locate`.
    package func locate(
        _ key: PartitionKey, with grant: Grant, from offset: Int64, before limit: Int64, maximumBytes: Int,
        held: OffsetIndex?, into ranges: inout [StoredRange]
    ) -> Result<LocateOutcome, BrokerError> {
        if let error = grant.refusal(.read, onTopic: key.topic) { return .failure(error) }
        return .success(
            replica.reader.locate(
                key, from: offset, before: limit, maximumBytes: maximumBytes, held: held, into: &ranges))
    }

    /// Begins to download the batch at `offset` if only the bucket has it; see `PartitionReader.load`. The end of the
    /// download wakes the requests that wait for the partition.
    package func load(_ key: PartitionKey, at offset: Int64) -> RemoteSegmentState {
        replica.reader.load(key, at: offset)
    }

    /// Waits for the download that `load` begins. `completion` gets false if it fails or takes too long.
    package func whenLoaded(_ key: PartitionKey, at offset: Int64, _ completion: @escaping (Bool) -> Void) {
        replica.reader.whenLoaded(key, at: offset, completion)
    }

    /// Loads the part of an index that `locate` has reported as missing. `completion` gets nil if it is unreadable.
    package func loadIndex(
        of key: PartitionKey, at place: SealedIndexLocation, _ completion: @escaping (OffsetIndex?) -> Void
    ) {
        replica.reader.loadOffsetIndex(key, at: place, completion)
    }

    /// Reads a range of the grant's topic. `completion` gets nil if it is unreadable, or if the permission is gone.
    package func read(_ range: StoredRange, with grant: Grant, _ completion: @escaping (ByteSlice?) -> Void) {
        replica.reader.read(range) { completion(grant.readRefusal == nil ? $0 : nil) }
    }

    /// Finds the bytes of `ranges` in memory or in files. Those in files are compared with their checksums.
    package func open(_ ranges: [StoredRange], _ completion: @escaping (OpenedBatches) -> Void) {
        replica.reader.open(ranges) { completion(OpenedBatches(read: $0)) }
    }

    /// Finds the first record that is not older than `timestamp`, or for nil the one with the largest timestamp. The
    /// result is nil if there is none. It shows no content, so it needs a grant to describe the topic, as in Kafka.
    /// Each read of the log is a job for `schedule`. `completion` is not called if a job is dropped.
    package func findRecord(
        in key: PartitionKey, with grant: Grant, reaching timestamp: Int64?,
        schedule: @escaping (@escaping FairQueue.Work) -> Void,
        completion: @escaping (Result<TimestampedOffset?, OperationError>) -> Void
    ) {
        if let error = grant.refusal(.describe, onTopic: key.topic) { return completion(.failure(.refused(error))) }
        TimestampLookup(replica, key, reaching: timestamp, schedule: schedule) { outcome in
            if let error = grant.refusal(.describe, onTopic: key.topic) { return completion(.failure(.refused(error))) }
            switch outcome {
            case .found(let record): completion(.success(record))
            case .none: completion(.success(nil))
            case .unreadable: completion(.failure(.unreadable))
            }
        }.run()
    }

    /// Adds batches to the log on the leader, and waits for no commit. Returns whether they were accepted.
    package func appendUnacknowledged(_ batches: ByteSlice, to key: PartitionKey, with grant: Grant) -> Bool {
        guard grant.refusal(.write, onTopic: key.topic) == nil, case .accepted = replica.leader?.admit(batches, to: key)
        else { return false }
        grant.charge(bytes: batches.count)
        return true
    }
}

/// Result of `BatchOperations.open`.
package struct OpenedBatches {
    fileprivate let read: StoredRead

    /// Bytes of the opened ranges at `positions`, which belong to the grant's topic.
    package func pieces(of positions: Range<Int>, with grant: Grant) -> Result<[StoredBytes], OperationError> {
        if let error = grant.readRefusal { return .failure(.refused(error)) }
        return read.pieces(of: positions).map { .success($0) } ?? .failure(.unreadable)
    }
}

extension Grant {
    /// Error unless this is a valid grant to read `topic`.
    var readRefusal: BrokerError? {
        guard let topic else { return .unknownPartition }
        return refusal(.read, onTopic: topic)
    }
}
