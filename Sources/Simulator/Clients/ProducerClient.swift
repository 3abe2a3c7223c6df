import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO

/// Producer of the workload. An *idempotent* one numbers its batches, and repeats them until they are acknowledged. A
/// *plain* one repeats them, too, and may store a batch twice. A *careless* one asks for no acknowledgement (`acks=0`).
/// A *renumbering* one is idempotent, and sends some invalid batches. Like Kafka's Java client, it then begins a new
/// epoch and gives new numbers to the waiting batches, also to those that are under way.
final class ProducerClient: KafkaClient {
    enum Style {
        case idempotent, renumbering, plain, careless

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
    private struct Lane {
        let place: History.Partition
        var batches: [Batch] = []
        /// Number of batches under way. These are the first ones in `batches`.
        var inFlight = 0
        var nextSequence: Int32 = 0
        var epoch: Int16 = 0
        /// True after a failed request. All batches are sent again when no request is under way any more.
        var mustRepeat = false
    }

    private let style: Style
    private var lanes: [Lane] = []
    private var producerId: Int64?
    /// Producer number in `History`; a new one for each process.
    private var author: Int
    /// Number of the current process. Answers to earlier ones are ignored.
    private var life = 0
    private var isPumping = false
    private var stalledUntil: UInt64 = 0
    private(set) var lastAcknowledgement: UInt64 = 0
    /// Number of batches to add in each step; more than 1 during an overload.
    var burst = 1

    init(name: String, simulation: Simulation, random: SimulationRandom, style: Style) {
        self.style = style
        author = simulation.history.addProducer(isIdempotent: style.isIdempotent)
        super.init(name: name, simulation: simulation, random: random)
    }

    func begin() {
        if style.isIdempotent { identify() }
        scheduleStep()
    }

    var isAcknowledged: Bool { style != .careless }
    var isIdle: Bool { lanes.allSatisfy(\.batches.isEmpty) }

    func pendingBatches(in stream: Int) -> Int {
        lanes.reduce(0) { $1.place.stream == stream ? $0 + $1.batches.count : $0 }
    }

    // MARK: Faults

    /// Kills the process, and starts another one with a new producer id.
    func kill() {
        closeAll()
        life += 1
        lanes = []
        producerId = nil
        author = simulation.history.addProducer(isIdempotent: style.isIdempotent)
        if style.isIdempotent { identify() }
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
        if !simulation.workload.isClosing, let stream = simulation.workload.current {
            for _ in 0..<burst { addBatch(to: stream) }
        }
        pump()
    }

    private func addBatch(to stream: Int) {
        addBatch(to: History.Partition(stream: stream, partition: random.below(simulation.plan.partitions)))
    }

    private func addBatch(to place: History.Partition) {
        let position = lanes.firstIndex { $0.place == place } ?? lanes.count
        if position == lanes.count { lanes.append(Lane(place: place)) }
        // The buffer of a producer is limited.
        guard lanes[position].batches.count < 50 else { return }
        let values = (0..<(1 + random.below(3))).map { _ in simulation.history.invoke(producer: author, to: place) }
        let (sequence, epoch) = (lanes[position].nextSequence, lanes[position].epoch)
        let isInvalid = style == .renumbering && random.chance(perMille: sequence == 0 && epoch == 0 ? 500 : 10)
        lanes[position].batches.append(Batch(values: values, sequence: sequence, epoch: epoch, isInvalid: isInvalid))
        lanes[position].nextSequence += Int32(values.count)
        if isInvalid { addBatch(to: place) }
    }

    /// Begins a new epoch, in which the first waiting batch has the sequence number 0.
    private func renumber(_ position: Int) {
        lanes[position].epoch += 1
        lanes[position].nextSequence = 0
        for number in lanes[position].batches.indices {
            lanes[position].batches[number].epoch = lanes[position].epoch
            lanes[position].batches[number].sequence = lanes[position].nextSequence
            lanes[position].nextSequence += Int32(lanes[position].batches[number].values.count)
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
            writer.uint64(value.word)
            writer.zeros(random.skewed(below: simulation.plan.maximumValueBytes))
            builder.append(key: nil, value: writer.finish(), timestamp: timestamp)
        }
        return builder.finish()
    }

    // MARK: Sending

    private func identify() {
        let life = life
        call(
            InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: 0),
            to: random.below(simulation.machines.count), as: InitProducerIdResponse.self
        ) { [unowned self] response in
            guard life == self.life else { return }
            guard let response, response.errorCode == .none else {
                if let code = response?.errorCode, !code.isRetriable { self.simulation.fail("InitProducerId: \(code)") }
                return self.simulation.after(self.random.between(50_000...150_000)) { [unowned self] in
                    if life == self.life { self.identify() }
                }
            }
            self.producerId = response.producerId
            self.pump()
        }
    }

    /// Sends waiting batches, up to the largest number that may be under way.
    private func pump() {
        guard !isPumping, simulation.now >= stalledUntil, !style.isIdempotent || producerId != nil else { return }
        guard lanes.contains(where: { !$0.batches.isEmpty }) else { return }
        guard let leader else {
            isPumping = true
            return findLeader { [unowned self] in
                self.isPumping = false
                self.pump()
            }
        }
        let limit = style.isIdempotent ? 5 : 1
        for position in lanes.indices {
            if lanes[position].mustRepeat {
                guard lanes[position].inFlight == 0 else { continue }
                lanes[position].mustRepeat = false
            }
            while lanes[position].inFlight < min(limit, lanes[position].batches.count) { send(position, to: leader) }
        }
        lanes.removeAll { $0.batches.isEmpty && simulation.workload.streams[$0.place.stream].phase > .open }
    }

    private func send(_ position: Int, to leader: Int) {
        let place = lanes[position].place
        let number = lanes[position].inFlight
        lanes[position].inFlight += 1
        lanes[position].batches[number].attempts += 1
        let batch = lanes[position].batches[number]
        for value in batch.values { simulation.history.attempted(value) }
        let acks = acks(for: place)
        var request = ProduceRequest(acks: acks, timeoutMs: timeoutMs)
        request.append(
            topic: ByteSlice(utf8: simulation.workload.streams[place.stream].name),
            partitions: [.init(index: Int32(place.partition), records: encode(batch))])
        if style == .careless {
            tell(request, to: leader, version: 9)
            // Without responses there are no errors, so this producer looks for the leader again now and then.
            if random.chance(perMille: 50) { forgetLeader() }
            lanes[position].batches.removeFirst()
            lanes[position].inFlight -= 1
            return
        }
        let life = life
        call(request, to: leader, as: ProduceResponse.self) { [unowned self] response in
            guard life == self.life else { return }
            let isByLeader = acks == 1 && self.simulation.plan.allowsLeaderAcks(stream: place.stream)
            self.answered(place, batch, response?.partitions.first, isByLeader: isByLeader)
        }
    }

    private func acks(for place: History.Partition) -> Int16 {
        let isAllowed = simulation.plan.allowsLeaderAcks(stream: place.stream)
        if style == .plain, random.chance(perMille: isAllowed ? 700 : 200) { return 1 }
        return style == .careless ? 0 : -1
    }

    private func answered(
        _ place: History.Partition, _ batch: Batch, _ answer: ProduceResponse.Partition?, isByLeader: Bool
    ) {
        guard let position = lanes.firstIndex(where: { $0.place == place }) else { return }
        lanes[position].inFlight -= 1
        let code = answer?.errorCode ?? .networkException
        switch code {
        case .none where isByLeader:
            simulation.coverage[.acknowledgedByLeader] += 1
            for value in batch.values { simulation.history.acknowledgedByLeader(value) }
            lanes[position].batches.removeAll { $0.values == batch.values }
        case .none, .duplicateSequenceNumber:
            acknowledged(batch, code == .none ? answer?.baseOffset : nil)
            lanes[position].batches.removeAll { $0.values == batch.values }
            // A partition that may have forgotten the producer accepts any number. The new numbers then have a gap.
            if batch.epoch != lanes[position].epoch { renumber(position) }
        case .invalidRecord where batch.isInvalid && lanes[position].batches.first?.values == batch.values:
            lanes[position].batches.removeFirst()
            renumber(position)
            // The application sends its next record at once, before the batches under way are answered.
            if !simulation.workload.isClosing, simulation.workload.current == place.stream { addBatch(to: place) }
            return pump()
        default: refused(position, batch, code)
        }
        simulation.after(code == .none ? 0 : random.between(5_000...60_000)) { [unowned self] in self.pump() }
    }

    private func acknowledged(_ batch: Batch, _ offset: Int64?) {
        lastAcknowledgement = simulation.now
        for (number, value) in batch.values.enumerated() {
            let place = offset.map { $0 + Int64(number) }
            if let wrong = simulation.history.acknowledged(value, at: place) { return simulation.fail(wrong) }
        }
    }

    private func refused(_ position: Int, _ batch: Batch, _ code: KafkaErrorCode) {
        let isRenumbered = batch.epoch != lanes[position].epoch
        let isGap = code == .outOfOrderSequenceNumber && style.isIdempotent
        // An invalid batch is given up only when all batches before it are acknowledged.
        let isExpected = batch.isInvalid ? code == .invalidRecord : code == .invalidProducerEpoch && isRenumbered
        guard code.isRetriable || isGap || isExpected else {
            return simulation.fail("\(name): a produce request was refused for good with \(code.name)")
        }
        forgetLeader()
        lanes[position].mustRepeat = true
        // A plain producer may give up a batch. The batch may be stored all the same.
        if style == .plain, batch.attempts > 3, random.chance(perMille: 300) { lanes[position].batches.removeFirst() }
    }
}
