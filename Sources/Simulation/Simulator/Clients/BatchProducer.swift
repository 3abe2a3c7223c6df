import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO

/// Workload that gives a `BatchProducer` its records, and learns their outcome. Each record has a number.
protocol BatchSource: AnyObject {
    var simulation: Simulation { get }
    var maySend: Bool { get }
    /// Returns the time until the producer's next step, in microseconds.
    func pause() -> UInt64
    func chooseTarget() -> (topic: ByteString, partition: Int32)
    /// Adds a new record to a batch, and returns its number.
    func add(to builder: inout RecordBatchBuilder, topic: ByteString, partition: Int32, by producer: BatchProducer)
        -> Int
    func willCommit(_ numbers: [Int])
    func onAcknowledged(_ numbers: [Int])
}

/// Kafka producer that sends one batch at a time. Some of its batches are compressed.
final class BatchProducer: KafkaClient {
    enum Style { case plain, idempotent, transactional }

    let style: Style
    private unowned let source: any BatchSource
    private var producer = ProducerIdentity(id: -1, epoch: -1)
    /// Next sequence number, by topic and partition.
    private var sequences: [String: Int32] = [:]
    /// Number of times that the producer has given up a request. Such a request may still take effect.
    private(set) var restarts = 0
    private(set) var isIdle = false

    init(name: String, source: any BatchSource, style: Style, random: SimulationRandom) {
        self.source = source
        self.style = style
        super.init(name: name, simulation: source.simulation, random: random)
    }

    /// Each transaction has its own epoch.
    var epoch: Int16 { producer.epoch }
    private var transactionalID: ByteString? { style == .transactional ? ByteString(name) : nil }

    func begin() {
        guard style != .plain else { return next(after: []) }
        let request = InitProducerIdRequest(transactionalId: transactionalID, transactionTimeoutMs: 2_000)
        send(request, \InitProducerIdResponse.errorCode) { [unowned self] response in
            producer = response.identity
            sequences = [:]
            next(after: [])
        }
    }

    /// Retries a request until it succeeds. Begins again if the leader has aborted the transaction.
    private func send<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, _ code: @escaping (Response) -> KafkaErrorCode?,
        then: @escaping (Response) -> Void
    ) {
        callLeader(request, code: code) { [unowned self] in
            if $1 == .none || $1 == .duplicateSequenceNumber { return then($0) }
            // A deposed leader may lack the previous batch.
            let mayRestart = $1 == .outOfOrderSequenceNumber || KeyWriter.fencingErrors.contains($1)
            forgetLeader()
            restarts += 1
            if mayRestart { begin() } else { simulation.fail("\(name): \(Response.apiKey) gets \($1.name)") }
        }
    }

    /// Takes the next step after a pause. `open` has the records of the open transaction.
    private func next(after open: [Int]) {
        simulation.after(source.pause()) { [unowned self] in
            if !open.isEmpty, !source.maySend || random.chance(perMille: 600) { return end(open) }
            guard source.maySend else {
                isIdle = true
                return
            }
            let (topic, partition) = source.chooseTarget()
            guard style == .transactional else { return produce(to: topic, partition, after: []) }
            let request = AddPartitionsToTxnRequest(ByteString(name), producer, topic: topic, partitions: [partition])
            send(request, \AddPartitionsToTxnResponse.topics.first?.partitions.first?.errorCode) { [unowned self] _ in
                produce(to: topic, partition, after: open)
            }
        }
    }

    private func produce(to topic: ByteString, _ partition: Int32, after open: [Int]) {
        let place = "\(topic) \(partition)"
        let isTransactional = style == .transactional
        var builder = RecordBatchBuilder(
            producerId: producer.id, producerEpoch: producer.epoch,
            baseSequence: style == .plain ? -1 : sequences[place] ?? 0,
            attributes: isTransactional ? RecordBatch.transactionalBit : 0)
        let records = (0...random.below(4)).map { _ in
            source.add(to: &builder, topic: topic, partition: partition, by: self)
        }
        let batch = compressed(builder.finish(), random.pick([.none, .none, .snappy]))
        let request = produceRequest(batch, to: topic, partition, transactionalID: transactionalID)
        send(request, \ProduceResponse.partitions.first?.errorCode) { [unowned self] _ in
            sequences[place, default: 0] += Int32(records.count)
            if !isTransactional { source.onAcknowledged(records) }
            next(after: isTransactional ? open + records : [])
        }
    }

    /// Ends the transaction. The next one gets a new epoch, so that no late request of this one can end it.
    private func end(_ records: [Int]) {
        let commits = random.chance(perMille: 600)
        if commits { source.willCommit(records) }
        let request = EndTxnRequest(ByteString(name), producer, commits: commits)
        send(request, \EndTxnResponse.errorCode) { [unowned self] _ in
            if commits { source.onAcknowledged(records) }
            begin()
        }
    }
}
