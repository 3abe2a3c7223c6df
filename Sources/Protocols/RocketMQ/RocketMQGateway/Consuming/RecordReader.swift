import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords
import HoldfastRocketMQWire

/// Reads single records of partitions from this node's log. It leaves out open and aborted transactions. Few reads run
/// at a time, clients take turns, and one turn of the event loop does a limited amount of decoding.
final class RecordReader {
    typealias Completion = (Result<(step: RecordCursor.Step, nextOffset: Int64), OperationError>) -> Void

    /// Maximum `RecordCursor.Step.work` in one turn of the event loop.
    private static let workPerTurn = 4 << 20

    private let replica: Replica
    private let turns: Turns
    private let partitionOperations: PartitionOperations
    private let batches: BatchOperations
    private let jobs = FairQueue(concurrency: 8)
    private var cursors: CursorCache
    /// Reads here never wait for records, so this set stays empty.
    private let watches = WatchSet()
    private var work = 0
    /// Callbacks that free the places of finished jobs. They wait for the next turn, because this turn has done enough.
    private var deferred: [() -> Void] = []

    init(replica: Replica, turns: Turns, partitions: PartitionOperations, cacheBytes: Int) {
        self.replica = replica
        self.turns = turns
        self.partitionOperations = partitions
        batches = BatchOperations(replica: replica)
        cursors = CursorCache(limit: cacheBytes)
    }

    /// Runs `job` when it is the client's turn. The job calls `read` at most once, and then its argument. It is dropped
    /// if the client has disconnected by then, unless it `outlivesLink`.
    func schedule(for link: ClientLink, outlivesLink: Bool = false, _ job: @escaping FairQueue.Work) {
        jobs.add(link, outlivesLink: outlivesLink) { [unowned self] done in
            job { [unowned self] in
                if work < Self.workPerTurn { return done() }
                deferred.append(done)
                turns.request?()
            }
        }
    }

    /// Reads records from `offset` on. The result may have none although the partition has more: a step has limits.
    /// The next read of the same `connection` continues in the decoded batch. The grant must be valid when the read
    /// ends. The caller charges it for the messages that it sends. While the read waits for the bucket, other jobs run.
    func read(
        _ key: PartitionKey, from offset: Int64, _ limits: RecordCursor.Limits, with grant: Grant,
        connection: UInt64, completion: @escaping Completion
    ) {
        let cacheKey = CursorCache.Key(connection: connection, partition: key)
        if let cursor = cursors.take(cacheKey, at: offset) {
            return decode(cursor, limits, cacheKey, grant, completion)
        }
        if batches.load(key, at: offset) == .ready {
            return readBatches(from: offset, limits, cacheKey, grant, completion)
        }
        jobs.suspend(during: { batches.whenLoaded(key, at: offset, $0) }) { [self] (isLoaded: Bool) in
            guard isLoaded else { return completion(.failure(.unreadable)) }
            readBatches(from: offset, limits, cacheKey, grant, completion)
        }
    }

    private func readBatches(
        from offset: Int64, _ limits: RecordCursor.Limits, _ cacheKey: CursorCache.Key, _ grant: Grant,
        _ completion: @escaping Completion
    ) {
        let key = cacheKey.partition
        let bytes = limits.count == 1 && limits.filter.matchesAll ? 0 : cursors.readBytes
        partitionOperations.read(
            key, from: offset, maximumBytes: bytes, isolation: .readCommitted, with: grant, isCharged: false,
            waitingUntil: .zero, in: watches
        ) { [self] result in
            switch result {
            case .success(let fetched):
                let cursor = RecordCursor(fetched, from: offset)
                // A read without visible batches has still walked over aborted ones.
                work += fetched.batches.isEmpty ? CursorCache.readSizes.upperBound : cursor.memoryBytes
                decode(cursor, limits, cacheKey, grant, completion)
            case .failure(let error): completion(.failure(error))
            }
        }
    }

    private func decode(
        _ start: RecordCursor, _ limits: RecordCursor.Limits, _ key: CursorCache.Key, _ grant: Grant,
        _ completion: @escaping Completion
    ) {
        let finish = { [self] (cursor: RecordCursor, step: RecordCursor.Step) in
            work += step.work
            if let error = grant.refusal(.read, onTopic: key.partition.topic) {
                return completion(.failure(.refused(error)))
            }
            cursors.put(cursor, key)
            completion(.success((step, cursor.offset)))
        }
        var cursor = start
        let step = cursor.step(limits, isOnEventLoop: true)
        guard step.needsOtherThread, step.records.isEmpty else { return finish(cursor, step) }
        work += step.work
        let job: @Sendable () -> (RecordCursor, RecordCursor.Step) = { [cursor] in
            var cursor = cursor
            let step = cursor.step(limits, isOnEventLoop: false)
            return (cursor, step)
        }
        replica.compute(in: .messages, job) { finish($0.0, $0.1) }
    }

    func tick(now: Instant) { cursors.tick(now: now) }

    func endTurn() {
        work = 0
        guard !deferred.isEmpty else { return }
        let callbacks = deferred
        deferred = []
        for done in callbacks { done() }
    }
}
