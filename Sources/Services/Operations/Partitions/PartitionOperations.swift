import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Appends to and reads from one partition. Each operation checks its `Grant`, and again after each wait.
///
/// A protocol that writes many partitions in one request uses `Write` and `WriteTracker` directly.
package final class PartitionOperations {
    let replica: Replica
    let clock: any Clock
    private let acknowledgements: Acknowledgements
    private let proposer: Proposer
    let longPolls: LongPolls
    private let protocols: ProtocolRegistry

    package init(
        replica: Replica, clock: any Clock, acknowledgements: Acknowledgements, proposer: Proposer,
        longPolls: LongPolls, protocols: ProtocolRegistry
    ) {
        self.replica = replica
        self.clock = clock
        self.acknowledgements = acknowledgements
        self.proposer = proposer
        self.longPolls = longPolls
        self.protocols = protocols
    }

    /// Appends record batches on the leader, and charges them to the rate quota of `grant`, which is a grant to write.
    /// Calls `completion` when they may be acknowledged at `level`.
    package func append(
        _ batches: ByteSlice, to key: PartitionKey, with grant: Grant, level: AcknowledgementLevel,
        deadline: Instant? = nil, completion: @escaping (Result<AppendedRecords, OperationError>) -> Void
    ) {
        do throws(OperationError) {
            if let error = Write.error(on: replica) { throw error }
            guard let name = replica.broker.name(ofTopic: key.topic) else { throw .unknownTopic }
            try protocols.checkNotReserved(name)
            if let error = grant.refusal(.write, onTopic: key.topic) { throw .refused(error) }
        } catch {
            return completion(.failure(error))
        }
        grant.charge(bytes: batches.count)
        let write = SingleWrite(
            acknowledgements, key, grant, deadline: deadline ?? proposer.defaultDeadline, completion)
        guard let rules = RecordRules(for: batches, topic: key.topic, replica) else {
            return write.start(batches, level: level, check: nil)
        }
        replica.compute(in: .messages, RecordCheck.job([.init(position: 0, rules: rules)], [batches], replica)) {
            [unowned replica] in
            // The ids are useless if the topic's settings or the leader have changed meanwhile.
            guard rules.hasher == replica.leader?.idHasher(ofTopic: key.topic) else {
                return completion(.failure(.notLeader))
            }
            write.start(batches, level: level, check: $0)
        }
    }

    /// Finds the offset of the first record that is not older than `timestamp`, in milliseconds since 1970. The result
    /// is nil if there is no such record. Leadership is confirmed first, because a deposed leader may lack records.
    /// `grant` is a grant to read.
    package func findOffset(
        in key: PartitionKey, at timestamp: Int64, with grant: Grant,
        completion: @escaping (Result<Int64?, OperationError>) -> Void
    ) {
        replica.readBarrier { [unowned replica] isCurrent in
            guard isCurrent else { return completion(.failure(.notLeader)) }
            guard replica.broker.partition(key) != nil else { return completion(.failure(.refused(.unknownPartition))) }
            if let error = grant.refusal(.read, onTopic: key.topic) { return completion(.failure(.refused(error))) }
            TimestampLookup(replica, key, reaching: timestamp) { outcome in
                if let error = grant.refusal(.read, onTopic: key.topic) { return completion(.failure(.refused(error))) }
                switch outcome {
                case .found(let record): completion(.success(record.offset))
                case .none: completion(.success(nil))
                case .unreadable: completion(.failure(.unreadable))
                }
            }.run()
        }
    }
}

/// One call of `PartitionOperations.append`, until its completion.
private final class SingleWrite: WriteTrackerDelegate {
    private let acknowledgements: Acknowledgements
    private let key: PartitionKey
    private let grant: Grant
    private let deadline: Instant
    private let completion: (Result<AppendedRecords, OperationError>) -> Void
    private let tracker: WriteTracker
    /// Records in the log that wait for their acknowledgement; nil before the append and after the completion.
    private var pending: (records: AppendedRecords, condition: AcknowledgementCondition)?

    init(
        _ acknowledgements: Acknowledgements, _ key: PartitionKey, _ grant: Grant, deadline: Instant,
        _ completion: @escaping (Result<AppendedRecords, OperationError>) -> Void
    ) {
        self.acknowledgements = acknowledgements
        self.key = key
        self.grant = grant
        self.deadline = deadline
        self.completion = completion
        tracker = WriteTracker(acknowledgements)
    }

    func start(_ batches: ByteSlice, level: AcknowledgementLevel, check: RecordCheck?) {
        if let error = grant.refusal(.write, onTopic: key.topic) { return completion(.failure(.refused(error))) }
        if let job = check?.compressionJob(acknowledgements.replica) {
            return acknowledgements.replica.compute(in: .messages, job) { [self] in
                start(batches, level: level, check: $0)
            }
        }
        var write = Write(level, acknowledgements)
        let result = write.appendUnchecked(batches, to: key, rejection: check?.error(at: 0), ids: check?.ids(at: 0))
        guard case .success(let records) = result, let condition = write.condition(deadline: deadline) else {
            return completion(result)
        }
        pending = (records, condition)
        tracker.open(delegate: self)
        tracker.wait(for: condition)
        sendReady()
    }

    private func finish(_ result: Result<AppendedRecords, OperationError>) {
        pending = nil
        tracker.close()
        completion(result)
    }

    var hasPendingWrites: Bool { pending != nil }
    var hasWritesAwaitingFlush: Bool { pending?.condition.awaitsFlush ?? false }
    var nextWriteDeadline: Instant? { pending?.condition.deadline }

    func sendReady() {
        if let pending, tracker.state(of: pending.condition) != .pending { finish(.success(pending.records)) }
    }

    func onWriteProgress() { sendReady() }

    func failWrites(_ error: (AcknowledgementCondition) -> OperationError?) {
        if let pending, let error = error(pending.condition) { finish(.failure(error)) }
    }

    func onRejected(_ items: [RejectedItem], at index: UInt64) {
        guard pending != nil, let item = items.first(where: { $0.key == key }) else { return }
        finish(.failure(.refused(item.error)))
    }
}
