import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Result of a read from one partition.
package struct FetchedRecords {
    /// Record batches as they are stored, including aborted ones and transaction markers. The first batch may begin
    /// before the requested offset. The array is empty if no records have arrived in time.
    package let batches: [ByteSlice]
    /// Offset for the next read.
    package let nextOffset: Int64
}

extension PartitionOperations {
    /// Reads about `maximumBytes` of committed batches from this node's own log, but at least one batch. If no batch is
    /// available yet, waits until `deadline` or a change of leader. `completion` is not called if `watches` is
    /// cancelled during the wait.
    package func read(
        _ key: PartitionKey, from offset: Int64, maximumBytes: Int, waitingUntil deadline: Instant,
        in watches: WatchSet,
        completion: @escaping (Result<FetchedRecords, OperationError>) -> Void
    ) {
        let read = SingleRead(hub.replica, key, from: offset, maximumBytes: maximumBytes, completion)
        guard read.isAtEnd, hub.now < deadline else { return read.answer() }
        let watch = hub.longPolls.watch(PollQuery([.init(key, offset: offset)]), for: watches)
        hub.longPolls.add(read, to: watch, deadline: deadline)
    }
}

/// One call of `PartitionOperations.read`, until its completion.
private final class SingleRead: LongPollRequest {
    private let replica: Replica
    private let key: PartitionKey
    private let offset: Int64
    private let maximumBytes: Int
    private let completion: (Result<FetchedRecords, OperationError>) -> Void

    init(
        _ replica: Replica, _ key: PartitionKey, from offset: Int64, maximumBytes: Int,
        _ completion: @escaping (Result<FetchedRecords, OperationError>) -> Void
    ) {
        self.replica = replica
        self.key = key
        self.offset = offset
        self.maximumBytes = maximumBytes
        self.completion = completion
    }

    /// Whether there are no records at `offset` yet. An offset beyond the end is not an error, because this node may
    /// not have applied the newest records.
    var isAtEnd: Bool { replica.broker.partition(key).map { offset >= $0.endOffset } ?? false }

    func onChange(endWait: () -> Void) {
        if isAtEnd { return }
        endWait()
        answer()
    }

    func onExpired(_ watch: PartitionWatch) { answer() }

    func answer() {
        guard let state = replica.broker.partition(key) else {
            return completion(.failure(.refused(.unknownPartition)))
        }
        if offset < state.logStartOffset {
            let error = BrokerError.offsetOutOfRange(logStart: state.logStartOffset, end: state.endOffset)
            return completion(.failure(.refused(error)))
        }
        if isAtEnd { return completion(.success(FetchedRecords(batches: [], nextOffset: offset))) }
        RangeReader(replica.reader, key, from: offset, to: state.endOffset).next(maximumBytes: maximumBytes) {
            [completion] stretch in
            var batches: [ByteSlice] = []
            guard let stretch, stretch.forEachBatch({ batch, _ in batches.append(batch) }) else {
                return completion(.failure(.unreadable))
            }
            completion(.success(FetchedRecords(batches: batches, nextOffset: stretch.nextOffset)))
        }
    }
}
