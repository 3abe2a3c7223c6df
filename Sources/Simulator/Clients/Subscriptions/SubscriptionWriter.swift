import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO

/// Kafka producer of the `SubscriptionWorkload`. It ignores errors, because the checks use what the topic has.
final class SubscriptionWriter: KafkaClient {
    private unowned let workload: SubscriptionWorkload
    private let isTransactional: Bool
    private var producer: (id: Int64, epoch: Int16) = (-1, -1)
    private(set) var isIdle = false

    init(_ workload: SubscriptionWorkload, _ random: SimulationRandom, isTransactional: Bool) {
        (self.workload, self.isTransactional) = (workload, isTransactional)
        let name = isTransactional ? "job-transactor" : "job-writer"
        super.init(name: name, simulation: workload.simulation, random: random)
    }

    /// Writes one batch after a pause. A new epoch aborts the last transaction, if that is still open.
    func begin() {
        let partition = Int32(random.below(workload.plan.partitions))
        let pause = random.between(0...(isTransactional ? 4 : 2) * workload.plan.sendInterval) * simulation.slowdown
        guard isTransactional else { return after(pause) { [unowned self] in produce(to: partition) } }
        let request = InitProducerIdRequest(transactionalId: name, transactionTimeoutMs: 2_000)
        callLeader(request, as: InitProducerIdResponse.self, code: \.errorCode) { [unowned self] response, _ in
            producer = (response.producerId, response.producerEpoch)
            let request = AddPartitionsToTxnRequest(
                transactionalId: name, producerId: producer.id, producerEpoch: producer.epoch,
                topics: [.init(name: SubscriptionPlan.topic, partitions: [partition])])
            after(pause) { [unowned self] in
                send(request, \AddPartitionsToTxnResponse.topics.first?.partitions.first?.errorCode) { [unowned self] in
                    produce(to: partition)
                }
            }
        }
    }

    private func after(_ pause: UInt64, _ body: @escaping () -> Void) {
        isIdle = true
        simulation.after(pause) { [unowned self] in
            isIdle = !workload.maySend
            if !isIdle { body() }
        }
    }

    private func send<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, _ code: @escaping (Response) -> KafkaErrorCode?, then: @escaping () -> Void
    ) {
        callLeader(request, as: Response.self, code: { code($0) ?? .unknownServerError }, then: { _, _ in then() })
    }

    private func produce(to partition: Int32) {
        var builder = RecordBatchBuilder(
            producerId: producer.id, producerEpoch: producer.epoch, baseSequence: isTransactional ? 0 : -1,
            attributes: isTransactional ? RecordBatch.transactionalBit : 0)
        for _ in 0...random.below(5) {
            let (value, time) = (workload.nextValue(), simulation.time.wallMilliseconds)
            let headers = [("TAGS", "t\(value % 4)"), ("rest", "\(value % 4)")].map {
                RecordHeader(name: $0, value: ByteSlice(utf8: $1))
            }
            builder.append(key: nil, value: ByteSlice(utf8: "\(value)"), headers: headers, timestamp: time)
        }
        let batch = compressed(builder.finish(), random.pick([.none, .none, .snappy]))
        var request = ProduceRequest(transactionalId: isTransactional ? name : nil, acks: -1, timeoutMs: timeoutMs)
        let topic = ByteSlice(utf8: SubscriptionPlan.topic)
        request.append(topic: topic, partitions: [.init(index: partition, records: batch)])
        send(request, \ProduceResponse.partitions.first?.errorCode) { [unowned self] in
            guard isTransactional else { return begin() }
            let end = EndTxnRequest(
                transactionalId: name, producerId: producer.id, producerEpoch: producer.epoch,
                committed: random.chance(perMille: 600))
            simulation.after(random.between(0...300_000)) { [unowned self] in
                send(end, \EndTxnResponse.errorCode) { [unowned self] in begin() }
            }
        }
    }
}
