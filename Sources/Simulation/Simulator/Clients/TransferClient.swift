import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// A producer of a `BucketRun` that writes a debit and a credit in each transaction. It keeps running when its cluster
/// is restored, and continues its open transaction until it is fenced. Each client has a topic of its own.
final class TransferClient: CommitWaiter {
    enum Step { case initialize, begin, debit, credit, commit }

    /// Number of transactions that a leader was asked to commit.
    private(set) var commits = 0
    /// Step before which the client waits; nil if it never waits.
    var pause: Step?
    private let name: ByteString
    private var next = Step.initialize
    private var producer: ProducerIdentity?
    private var sequence: Int32 = 0

    init(name: ByteString) { self.name = name }

    var isPaused: Bool { pause == next }

    /// Takes one step. The leader must have applied the previous step.
    func step(at replica: Replica) throws(ViolationError) {
        guard let leader = replica.leader, !isPaused else { return }
        func propose(_ command: Command) { _ = leader.propose(command, waiter: self, ticket: 0) }
        guard let topic = replica.broker.topicNumber(named: name) else {
            let id = TopicID(high: 2, low: UInt64(CRC32C.checksum(ByteSlice(name))))
            return propose(.topics(.create(name: name, id: id, partitionCount: 1, configs: [])))
        }
        let key = PartitionKey(topic: topic, partition: 0)
        guard let producer, replica.broker.transaction(named: name)?.producer == producer else {
            next = .initialize
            return propose(.transactions(.initialize(name: name, timeoutMilliseconds: 900_000, expected: nil)))
        }
        switch next {
        case .initialize, .begin:
            propose(.transactions(.add(name: name, producer: producer, partitions: [key], group: nil)))
            next = .debit
        case .debit, .credit:
            var builder = RecordBatchBuilder(
                producerId: producer.id, producerEpoch: producer.epoch, baseSequence: sequence,
                attributes: RecordBatch.transactionalBit)
            builder.append(key: nil, value: ByteSlice(name), headers: [], timestamp: replica.broker.clock)
            _ = leader.admit(builder.finish(), to: key)
            sequence += 1
            next = next == .debit ? .credit : .commit
        case .commit:
            let count = replica.broker.partition(key).map { $0.endOffset - $0.lastStableOffset } ?? 0
            guard count == 2 else { throw ViolationError("O1: '\(name)' may commit \(count) of its 2 records") }
            let end = TransactionEnd(name: name, producer: producer, commits: true, next: .keep)
            _ = leader.endTransaction(end, waiter: self, ticket: 0)
            commits += 1
            next = .begin
        }
    }

    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        guard next == .initialize, case .applied(.producer(let identity)) = outcome else { return }
        producer = identity
        sequence = 0
        next = .begin
    }
}
