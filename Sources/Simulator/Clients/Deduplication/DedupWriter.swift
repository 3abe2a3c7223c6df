import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO

/// Kafka producer of the `DedupWorkload`. Some of its batches are compressed.
final class DedupWriter: KafkaClient {
    enum Style { case plain, idempotent, transactional }

    private unowned let workload: DedupWorkload
    private let style: Style
    private var producer: (id: Int64, epoch: Int16) = (-1, -1)
    /// Next sequence number, by topic and partition.
    private var sequences: [String: Int32] = [:]
    private(set) var isIdle = false

    init(_ workload: DedupWorkload, _ random: SimulationRandom, _ style: Style, number: Int) {
        (self.workload, self.style) = (workload, style)
        super.init(name: "dedup-\(style)-\(number)", simulation: workload.simulation, random: random)
    }

    private var transactionalID: String? { style == .transactional ? name : nil }

    func begin() {
        guard style != .plain else { return next(after: []) }
        let request = InitProducerIdRequest(transactionalId: transactionalID, transactionTimeoutMs: 2_000)
        send(request, \InitProducerIdResponse.errorCode) { [unowned self] response in
            (producer, sequences) = ((response.producerId, response.producerEpoch), [:])
            next(after: [])
        }
    }

    /// Repeats a request until it succeeds. Begins again if the leader has aborted the transaction.
    private func send<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, _ code: @escaping (Response) -> KafkaErrorCode?,
        then: @escaping (Response) -> Void
    ) {
        callLeader(request, as: Response.self, code: { code($0) ?? .unknownServerError }) { [unowned self] in
            if $1 == .none || $1 == .duplicateSequenceNumber { return then($0) }
            // A deposed leader may lack the previous batch.
            let mayRestart = $1 == .outOfOrderSequenceNumber || KeyWriter.fencingErrors.contains($1)
            forgetLeader()
            if mayRestart { begin() } else { simulation.fail("\(name): \(Response.apiKey) gets \($1.name)") }
        }
    }

    /// Takes the next step after a pause. `open` has the attempts of the open transaction.
    private func next(after open: [Int]) {
        simulation.after(workload.pause()) { [unowned self] in
            if !open.isEmpty, !workload.maySend || random.chance(perMille: 600) { return end(open) }
            guard workload.maySend else {
                isIdle = true
                return
            }
            let target = random.pick(workload.targets.filter { $0 != .small })
            let partition = target.isQueue ? 0 : Int32(random.below(2))
            guard style == .transactional else { return produce(to: target, partition, after: []) }
            let request = AddPartitionsToTxnRequest(
                transactionalId: name, producerId: producer.id, producerEpoch: producer.epoch,
                topics: [.init(name: target.rawValue, partitions: [partition])])
            send(request, \AddPartitionsToTxnResponse.topics.first?.partitions.first?.errorCode) { [unowned self] _ in
                produce(to: target, partition, after: open)
            }
        }
    }

    private func produce(to target: DedupWorkload.Target, _ partition: Int32, after open: [Int]) {
        let (place, isTransactional) = ("\(target) \(partition)", style == .transactional)
        let attempts = (0...random.below(4)).map { _ in
            workload.send(workload.message(to: target), by: name, isTransactional: isTransactional)
        }
        var builder = RecordBatchBuilder(
            producerId: producer.id, producerEpoch: producer.epoch,
            baseSequence: style == .plain ? -1 : sequences[place] ?? 0,
            attributes: isTransactional ? RecordBatch.transactionalBit : 0)
        for attempt in attempts { workload.append(attempt, to: &builder) }
        var request = ProduceRequest(transactionalId: transactionalID, acks: -1, timeoutMs: timeoutMs)
        let batch = compressed(builder.finish(), random.pick([.none, .none, .snappy]))
        request.append(topic: ByteSlice(utf8: target.rawValue), partitions: [.init(index: partition, records: batch)])
        send(request, \ProduceResponse.partitions.first?.errorCode) { [unowned self] _ in
            sequences[place, default: 0] += Int32(attempts.count)
            for attempt in attempts where !isTransactional { workload.acknowledge(attempt) }
            next(after: isTransactional ? open + attempts : [])
        }
    }

    /// Ends the transaction. The next one gets a new epoch, so that no late request of this one can end it.
    private func end(_ attempts: [Int]) {
        let commits = random.chance(perMille: 600)
        if commits { workload.history.willCommit(attempts) }
        let request = EndTxnRequest(
            transactionalId: name, producerId: producer.id, producerEpoch: producer.epoch, committed: commits)
        send(request, \EndTxnResponse.errorCode) { [unowned self] _ in
            for attempt in attempts where commits { workload.acknowledge(attempt) }
            begin()
        }
    }
}
