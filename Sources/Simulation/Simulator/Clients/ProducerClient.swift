import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO

/// Kafka producer of the workload, in one of four styles:
/// - *idempotent*: uses sequence numbers, and retries each batch until it is acknowledged.
/// - *plain*: retries without sequence numbers, so a batch may be stored twice.
/// - *fire-and-forget*: uses `acks=0`.
/// - *renumbering*: is idempotent, but sends some invalid batches. After each one it bumps its epoch and renumbers
///   all pending batches, as Kafka's Java client does.
final class ProducerClient: KafkaClient {
    enum Style {
        case idempotent, renumbering, plain, fireAndForget

        var isIdempotent: Bool { self == .idempotent || self == .renumbering }
    }

    private struct Batch {
        let values: [History.Value]
        var sequence: Int32
        var epoch: Int16
        let isInvalid: Bool
        var attempts = 0
    }

    /// Batches for one partition that are not acknowledged yet, in order.
    private struct PartitionQueue {
        let target: History.Partition
        var batches: [Batch] = []
        /// Number of batches in flight. These are the first ones in `batches`.
        var inFlight = 0
        var nextSequence: Int32 = 0
        var epoch: Int16 = 0
        /// True after a failed request. All batches are sent again when no request is in flight any more.
        var needsRetry = false
    }

    private let style: Style
    private var queues: [PartitionQueue] = []
    private var producerId: Int64?
    /// Index of this producer in `History`. Each restart of the process gets a new index.
    private var producer: Int
    /// Counter of restarts. Responses to requests of an earlier process are ignored.
    private var incarnation = 0
    private var isPumping = false
    private var stalledUntil: UInt64 = 0
    private(set) var lastAcknowledgement: UInt64 = 0
    /// Number of batches to add in each step; more than 1 during an overload.
    var burst = 1

    init(name: String, simulation: Simulation, random: SimulationRandom, style: Style) {
        self.style = style
        producer = simulation.history.addProducer(isIdempotent: style.isIdempotent)
        super.init(name: name, simulation: simulation, random: random)
    }

    func begin() {
        if style.isIdempotent { initProducerId() }
        scheduleStep()
    }

    var isAcknowledged: Bool { style != .fireAndForget }
    var isIdle: Bool { queues.allSatisfy(\.batches.isEmpty) }

    func pendingBatches(in topic: Int) -> Int {
        queues.reduce(0) { $1.target.topic == topic ? $0 + $1.batches.count : $0 }
    }

    // MARK: Faults

    /// Kills the process, and starts another one with a new producer id.
    func kill() {
        closeAll()
        incarnation += 1
        queues = []
        producerId = nil
        producer = simulation.history.addProducer(isIdempotent: style.isIdempotent)
        if style.isIdempotent { initProducerId() }
    }

    func stall(until time: UInt64) { stalledUntil = max(stalledUntil, time) }

    // MARK: Values

    private func scheduleStep() {
        let interval = simulation.plan.produceInterval * simulation.slowdown
        simulation.after(random.between(interval / 2...interval * 3 / 2)) { [unowned self] in self.step() }
    }

    private func step() {
        scheduleStep()
        guard simulation.now >= stalledUntil else { return }
        if !simulation.workload.isClosing, let topic = simulation.workload.current {
            for _ in 0..<burst { addBatch(to: topic) }
        }
        pump()
    }

    private func addBatch(to topic: Int) {
        addBatch(to: History.Partition(topic: topic, partition: random.below(simulation.plan.partitions)))
    }

    private func addBatch(to target: History.Partition) {
        let position = queues.firstIndex { $0.target == target } ?? queues.count
        if position == queues.count { queues.append(PartitionQueue(target: target)) }
        // The buffer of a producer is limited.
        guard queues[position].batches.count < 50 else { return }
        let values = (0..<(1 + random.below(3))).map { _ in simulation.history.invoke(producer: producer, to: target) }
        let sequence = queues[position].nextSequence
        let epoch = queues[position].epoch
        let isInvalid = style == .renumbering && random.chance(perMille: sequence == 0 && epoch == 0 ? 500 : 10)
        queues[position].batches.append(Batch(values: values, sequence: sequence, epoch: epoch, isInvalid: isInvalid))
        queues[position].nextSequence += Int32(values.count)
        if isInvalid { addBatch(to: target) }
    }

    /// Begins a new epoch, in which the first pending batch has the sequence number 0.
    private func renumber(_ position: Int) {
        queues[position].epoch += 1
        queues[position].nextSequence = 0
        for number in queues[position].batches.indices {
            queues[position].batches[number].epoch = queues[position].epoch
            queues[position].batches[number].sequence = queues[position].nextSequence
            queues[position].nextSequence += Int32(queues[position].batches[number].values.count)
        }
    }

    private func encode(_ batch: Batch) -> ByteSlice {
        let timestamp = 1_700_000_000_000 + Duration.microseconds(simulation.now).wholeMilliseconds
        var builder = RecordBatchBuilder(
            producerId: producerId ?? -1, producerEpoch: producerId == nil ? -1 : batch.epoch,
            baseSequence: producerId == nil ? -1 : batch.sequence,
            attributes: batch.isInvalid ? RecordBatch.controlBit : 0)
        for value in batch.values {
            var writer = ByteWriter(capacity: 64)
            writer.uint64(value.encoded)
            writer.zeros(random.skewed(below: simulation.plan.maximumValueBytes))
            builder.append(key: nil, value: writer.finish(), timestamp: timestamp)
        }
        return builder.finish()
    }

    // MARK: Sending

    private func initProducerId() {
        let incarnation = incarnation
        call(
            InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0),
            to: random.below(simulation.machines.count), as: InitProducerIdResponse.self
        ) { [unowned self] response in
            guard incarnation == self.incarnation else { return }
            guard let response, response.errorCode == .none else {
                if let code = response?.errorCode, !code.isRetriable { self.simulation.fail("InitProducerId: \(code)") }
                return self.simulation.after(self.random.between(50_000...150_000)) { [unowned self] in
                    if incarnation == self.incarnation { self.initProducerId() }
                }
            }
            self.producerId = response.producerId
            self.pump()
        }
    }

    /// Sends pending batches, up to the maximum number that may be in flight.
    private func pump() {
        guard !isPumping, simulation.now >= stalledUntil, !style.isIdempotent || producerId != nil else { return }
        guard queues.contains(where: { !$0.batches.isEmpty }) else { return }
        guard let leader else {
            isPumping = true
            return findLeader { [unowned self] in
                self.isPumping = false
                self.pump()
            }
        }
        let limit = style.isIdempotent ? 5 : 1
        for position in queues.indices {
            if queues[position].needsRetry {
                guard queues[position].inFlight == 0 else { continue }
                queues[position].needsRetry = false
            }
            while queues[position].inFlight < min(limit, queues[position].batches.count) { send(position, to: leader) }
        }
        queues.removeAll { $0.batches.isEmpty && simulation.workload.topics[$0.target.topic].phase > .open }
    }

    private func send(_ position: Int, to leader: Int) {
        let target = queues[position].target
        let number = queues[position].inFlight
        queues[position].inFlight += 1
        queues[position].batches[number].attempts += 1
        let batch = queues[position].batches[number]
        for value in batch.values { simulation.history.attempted(value) }
        let acks = acks(for: target)
        var request = ProduceRequest(acks: acks, timeoutMs: timeoutMs)
        request.append(
            topic: ByteSlice(simulation.workload.topics[target.topic].name),
            partitions: [.init(index: Int32(target.partition), records: encode(batch))])
        if style == .fireAndForget {
            sendOneWay(request, to: leader, version: 9)
            // With `acks=0` no error reveals a leader change, so refresh the metadata now and then.
            if random.chance(perMille: 50) { forgetLeader() }
            queues[position].batches.removeFirst()
            queues[position].inFlight -= 1
            return
        }
        let incarnation = incarnation
        call(request, to: leader, as: ProduceResponse.self) { [unowned self] response in
            guard incarnation == self.incarnation else { return }
            let isByLeader = acks == 1 && self.simulation.plan.allowsLeaderAcks(topic: target.topic)
            self.onResponse(target, batch, response?.partitions.first, isByLeader: isByLeader)
        }
    }

    private func acks(for target: History.Partition) -> Int16 {
        let isAllowed = simulation.plan.allowsLeaderAcks(topic: target.topic)
        if style == .plain, random.chance(perMille: isAllowed ? 700 : 200) { return 1 }
        return style == .fireAndForget ? 0 : -1
    }

    private func onResponse(
        _ target: History.Partition, _ batch: Batch, _ result: ProduceResponse.Partition?, isByLeader: Bool
    ) {
        guard let position = queues.firstIndex(where: { $0.target == target }) else { return }
        queues[position].inFlight -= 1
        let code = result?.errorCode ?? .networkException
        switch code {
        case .none where isByLeader:
            simulation.coverage[.acknowledgedByLeader] += 1
            for value in batch.values { simulation.history.acknowledgedByLeader(value) }
            queues[position].batches.removeAll { $0.values == batch.values }
        case .none, .duplicateSequenceNumber:
            acknowledged(batch, code == .none ? result?.baseOffset : nil)
            queues[position].batches.removeAll { $0.values == batch.values }
            // A partition that has forgotten the producer may accept a batch of the old epoch. That leaves a gap in the
            // new epoch's sequence numbers, so renumber again.
            if batch.epoch != queues[position].epoch { renumber(position) }
        case .invalidRecord where batch.isInvalid && queues[position].batches.first?.values == batch.values:
            queues[position].batches.removeFirst()
            renumber(position)
            // The application sends its next record at once, before the responses for the batches in flight arrive.
            if !simulation.workload.isClosing, simulation.workload.current == target.topic { addBatch(to: target) }
            return pump()
        default: refused(position, batch, code)
        }
        simulation.after(code == .none ? 0 : random.between(5_000...60_000)) { [unowned self] in self.pump() }
    }

    private func acknowledged(_ batch: Batch, _ offset: Int64?) {
        lastAcknowledgement = simulation.now
        for (number, value) in batch.values.enumerated() {
            let target = offset.map { $0 + Int64(number) }
            if let wrong = simulation.history.acknowledged(value, at: target) { return simulation.fail(wrong) }
        }
    }

    private func refused(_ position: Int, _ batch: Batch, _ code: KafkaErrorCode) {
        let isRenumbered = batch.epoch != queues[position].epoch
        let isGap = code == .outOfOrderSequenceNumber && style.isIdempotent
        // An invalid batch is given up only when all batches before it are acknowledged.
        let isExpected = batch.isInvalid ? code == .invalidRecord : code == .invalidProducerEpoch && isRenumbered
        guard code.isRetriable || isGap || isExpected else {
            return simulation.fail("\(name): a produce request was refused for good with \(code.name)")
        }
        forgetLeader()
        queues[position].needsRetry = true
        // A plain producer may abandon a batch, which may still be stored.
        if style == .plain, batch.attempts > 3, random.chance(perMille: 300) { queues[position].batches.removeFirst() }
    }
}
