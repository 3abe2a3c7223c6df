import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO

/// Process of a transactional producer. Each transaction writes records to some partitions, and commits an offset for
/// the producer's own group. If another process takes over the transactional id, this process continues until it is
/// fenced. Half of the processes use transaction version 2 (KIP-890), if the cluster supports it.
final class TransactionClient: KafkaClient {
    let producer: Int
    /// Separate client for batches that the producer does not wait for.
    private let backgroundClient: KafkaClient
    private var identity: ProducerIdentity?
    /// Next sequence number, by partition.
    private var sequences: [Int32] = []
    private(set) var isEnded = false
    private(set) var isIdle = false
    private var transaction = 0
    private var partitions: [Int] = []
    private var usesVersion2 = false

    static let topic: ByteString = "transactions"
    static let partitionCount = 3
    static func group(_ producer: Int) -> ByteString { "group-of-\(producer)" }

    private var transactionalId: ByteString { "author-\(producer)" }
    private var log: TransactionHistory { simulation.transactionHistory }

    init(name: String, simulation: Simulation, random: SimulationRandom, producer: Int) {
        self.producer = producer
        var random = random
        backgroundClient = KafkaClient(name: "\(name)'s courier", simulation: simulation, random: random.fork())
        super.init(name: name, simulation: simulation, random: random)
    }

    func begin() {
        guard random.chance(perMille: 500) else { return initialize(expected: nil) }
        callLeader(ApiVersionsRequest(), code: \ApiVersionsResponse.errorCode) { [unowned self] response, _ in
            let feature = response.finalizedFeatures.first { $0.name == "transaction.version" }
            self.usesVersion2 = feature?.maxVersionLevel == 2
            self.initialize(expected: nil)
        }
    }

    /// Returns `second` as the request version if the producer uses transaction version 2; otherwise nil (the default).
    private func version(_ second: Int16) -> Int16? { usesVersion2 ? second : nil }

    // MARK: Identity

    /// Handles an error code. Returns true if the transaction cannot continue, because another process or a timeout has
    /// fenced this producer.
    private func isFenced(_ code: KafkaErrorCode, _ request: ApiKey) -> Bool {
        if code == .none || code == .duplicateSequenceNumber { return false }
        if !KafkaErrorCheck.survivableCodes(of: request, usesVersion2: usesVersion2).contains(code) {
            simulation.fail("\(name): \(request) was refused with \(code.name)")
        } else if usesVersion2, code == .illegalGeneration || code == .invalidProducerEpoch {
            // The timeout may have aborted the transaction. The producer then aborts it, too, and continues.
            end(commits: false) { [unowned self] in self.next() }
        } else {
            simulation.logEvent(name, "is fenced", "\(request): \(code.name)")
            reinitialize()
        }
        return true
    }

    private func reinitialize() {
        identity = nil
        if !simulation.workload.isNewest(self) {
            isEnded = true
            isIdle = true
            return
        }
        initialize(expected: nil)
    }

    private func initialize(expected: ProducerIdentity?) {
        let request = InitProducerIdRequest(
            transactionalId: transactionalId, transactionTimeoutMs: Int32(random.between(1000...4000)),
            producerId: expected?.id ?? -1, producerEpoch: expected?.epoch ?? -1)
        callLeader(request, code: \InitProducerIdResponse.errorCode) { [unowned self] response, code in
            if self.isFenced(code, .initProducerId) { return }
            let identity = response.identity
            if let wrong = self.log.initialized(self.producer, as: identity, at: self.simulation.now) {
                return self.simulation.fail("\(self.name): \(wrong)")
            }
            self.identity = identity
            self.sequences = Array(repeating: 0, count: Self.partitionCount)
            self.next()
        }
    }

    // MARK: One transaction

    private func next() {
        if simulation.workload.isClosing {
            isIdle = true
            return
        }
        let interval = simulation.plan.produceInterval * simulation.slowdown
        simulation.after(random.between(5_000...interval * 2 + 5_000)) { [unowned self] in
            if self.random.chance(perMille: 40) { self.simulation.workload.addIncarnation(of: self.producer) }
            self.beginTransaction()
        }
    }

    private func beginTransaction() {
        guard let identity else { return }
        transaction = log.begin(producer, identity)
        partitions = (0..<Self.partitionCount).filter { _ in random.chance(perMille: 600) }
        if partitions.isEmpty { partitions = [random.below(Self.partitionCount)] }
        if usesVersion2 { return random.chance(perMille: 200) ? abandon() : produce(0) }
        let request = AddPartitionsToTxnRequest(
            transactionalId, identity, topic: Self.topic, partitions: partitions.map(Int32.init))
        let code = { (response: AddPartitionsToTxnResponse) in
            let codes = response.topics.flatMap { $0.partitions.map(\.errorCode) }
            return codes.first { $0.isRetriable } ?? codes.first { $0.isError } ?? .none
        }
        callLeader(request, code: code) { [unowned self] _, code in
            if self.isFenced(code, .addPartitionsToTxn) { return }
            if self.random.chance(perMille: 200) { return self.abandon() }
            self.produce(0)
        }
    }

    private func batch(_ partition: Int) -> (request: ProduceRequest, count: Int32) {
        let count = 1 + random.below(3)
        var builder = RecordBatchBuilder(
            producerId: identity?.id ?? -1, producerEpoch: identity?.epoch ?? -1, baseSequence: sequences[partition],
            attributes: RecordBatch.transactionalBit)
        for _ in 0..<count {
            var writer = ByteWriter(capacity: 8)
            writer.uint64(log.add(to: transaction, in: partition).encoded)
            writer.zeros(random.skewed(below: simulation.plan.maximumValueBytes))
            builder.append(key: nil, value: writer.finish(), timestamp: 1_700_000_000_000)
        }
        let request = produceRequest(
            builder.finish(), to: Self.topic, Int32(partition), transactionalID: transactionalId)
        return (request, Int32(count))
    }

    private func produce(_ position: Int) {
        guard position < partitions.count else { return usesVersion2 ? commitOffsets() : addOffsets() }
        let partition = partitions[position]
        let (request, count) = batch(partition)
        let code = { (response: ProduceResponse) in response.partitions.first?.errorCode }
        callLeader(request, version: version(ProduceRequest.firstJoining), code: code) { [unowned self] _, code in
            if self.isFenced(code, .produce) { return }
            self.sequences[partition] += count
            self.produce(position + 1)
        }
    }

    private func addOffsets() {
        guard let identity else { return }
        let request = AddOffsetsToTxnRequest(
            transactionalId: transactionalId, producerId: identity.id, producerEpoch: identity.epoch,
            groupId: Self.group(producer))
        callLeader(request, code: \AddOffsetsToTxnResponse.errorCode) { [unowned self] _, code in
            if self.isFenced(code, .addOffsetsToTxn) { return }
            self.commitOffsets()
        }
    }

    private func commitOffsets() {
        guard let identity else { return }
        let request = TxnOffsetCommitRequest.with {
            $0.transactionalId = transactionalId
            $0.groupId = Self.group(producer)
            $0.producerId = identity.id
            $0.producerEpoch = identity.epoch
            $0.topics = [
                .init(name: Self.topic, partitions: [.init(partitionIndex: 0, committedOffset: Int64(transaction))])
            ]
        }
        let code = { (response: TxnOffsetCommitResponse) in
            response.topics.first?.partitions.first?.errorCode ?? .unknownServerError
        }
        let version = version(TxnOffsetCommitRequest.firstJoining)
        callLeader(request, version: version, code: code) { [unowned self] _, code in
            if self.isFenced(code, .txnOffsetCommit) { return }
            self.end(commits: self.random.chance(perMille: 700)) { [unowned self] in self.next() }
        }
    }

    private func end(commits: Bool, then: @escaping () -> Void) {
        guard let identity else { return }
        let number = transaction
        if commits { log.willCommit(number, at: simulation.now) }
        let request = EndTxnRequest(transactionalId, identity, commits: commits)
        let version = version(EndTxnRequest.firstBumping)
        callLeader(request, version: version, code: \EndTxnResponse.errorCode) { [unowned self] response, code in
            if self.isFenced(code, .endTxn) { return }
            if self.usesVersion2 {
                self.identity = .init(id: response.producerId, epoch: response.producerEpoch)
                self.sequences = Array(repeating: 0, count: Self.partitionCount)
            }
            if let wrong = self.log.ended(number, commits: commits) { return self.simulation.fail(wrong) }
            then()
        }
    }

    /// Sends a batch and aborts the transaction concurrently, so the batch may arrive before or after the abort. If the
    /// batch's outcome is unknown, the producer continues with a new epoch (KIP-360). With transaction version 2 the
    /// producer does not wait for the batch, which may then arrive during the next transaction.
    private func abandon() {
        guard let leader else { return end(commits: false) { [unowned self] in self.next() } }
        let partition = partitions[0]
        let (request, count) = batch(partition)
        var code: KafkaErrorCode?
        var isAborted = false
        let proceed = { [unowned self] in
            guard isAborted, let code, !self.usesVersion2 else { return }
            switch code {
            case .none: self.sequences[partition] += count
            case .invalidTxnState: break
            default: return self.initialize(expected: self.identity)
            }
            self.next()
        }
        // Most batches arrive after the abort, and some of them much later.
        let delay = random.pick([0, random.between(0...4_000), random.between(0...40_000)])
        simulation.after(delay) { [unowned self] in
            let version = self.version(ProduceRequest.firstJoining)
            self.backgroundClient.call(request, to: leader, version: version, as: ProduceResponse.self) { response in
                code = response?.partitions.first?.errorCode ?? .networkException
                proceed()
            }
        }
        simulation.after(random.between(0...1_000)) { [unowned self] in
            self.end(commits: false) {
                isAborted = true
                if self.usesVersion2 { self.next() } else { proceed() }
            }
        }
    }
}
