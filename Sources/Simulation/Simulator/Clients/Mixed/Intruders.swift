import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Kafka client of the hostile user in `Tenants`. It uses the producer ids and transactional ids of others, and fills
/// her quotas. It reads the ids from the leader's state, because a real client can guess them.
final class ProducerIntruder: KafkaClient {
    /// Names of her transactional ids and groups. They are more than her quotas can hold.
    private static let ownNames: [ByteString] = (0..<64).map { "\(Tenants.intruder)-\($0)" }

    private unowned let workload: MixedWorkload

    init(_ workload: MixedWorkload, _ random: SimulationRandom) {
        self.workload = workload
        super.init(name: "intruder with Kafka", simulation: workload.simulation, random: random)
    }

    func begin() { createTopic(Tenants.intruder, partitions: 1) { [unowned self] in step() } }

    private func step() {
        guard !workload.isClosing else { return }
        simulation.after(random.between(50_000...300_000) * simulation.slowdown) { [unowned self] in step() }
        guard let leader = workload.leader, let broker = leader.node?.replica.broker else { return }
        // Followers and deposed leaders get some requests, too.
        let machine = random.chance(perMille: 800) ? leader.number : random.below(simulation.machines.count)
        fillQuotas(broker, at: machine)
        let transactions = broker.allTransactions.filter { $0.owner != .user(Tenants.intruder) }
        if !transactions.isEmpty { misuse(random.pick(transactions), at: machine) }
        let partitions = broker.topic(named: MixedStore.topic.name)?.partitions ?? []
        let producers =
            partitions.flatMap { $0.producers.states().map { ProducerIdentity(id: $0.id, epoch: $0.epoch) } }
            + transactions.map(\.producer)
        if !producers.isEmpty { misuse(random.pick(producers), at: machine) }
    }

    // MARK: Quotas

    private func fillQuotas(_ broker: Broker, at machine: Int) {
        for name in Self.ownNames.filter({ broker.transaction(named: $0) == nil }).prefix(4) {
            let request = InitProducerIdRequest(transactionalId: name, transactionTimeoutMs: 2_000)
            call(request, to: machine, as: InitProducerIdResponse.self) { [unowned self] in onFilled($0?.errorCode) }
        }
        let groups = Self.ownNames.filter { broker.configs[.group($0)].isEmpty }.prefix(3)
        let request = IncrementalAlterConfigsRequest(
            resources: groups.map {
                .init(
                    resourceType: 32, resourceName: $0,
                    configs: [.init(name: "share.auto.offset.reset", operation: 0, value: "earliest")])
            })
        call(request, to: machine, as: IncrementalAlterConfigsResponse.self) { [unowned self] in
            onFilled($0?.responses.last?.errorCode)
        }
    }

    private func onFilled(_ code: KafkaErrorCode?) {
        if code == .policyViolation { simulation.coverage[.quotaFilled] += 1 }
    }

    // MARK: Ids of others

    /// Checks U1 with a request that must fail.
    private func attempt<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, on target: String, at machine: Int,
        _ code: @escaping (Response) -> KafkaErrorCode?
    ) {
        call(request, to: machine, as: Response.self) { [unowned self] response in
            guard let code = response.flatMap(code) else { return }
            if !code.isError { return workload.check("U1: \(Response.apiKey) succeeds with \(target)", by: name) }
            if !code.isRetriable { simulation.coverage[.foreignIDRefused] += 1 }
        }
    }

    /// Writes to her own topic, and asks for the producer's next epoch. She must get another id instead.
    private func misuse(_ producer: ProducerIdentity, at machine: Int) {
        var builder = RecordBatchBuilder(producerId: producer.id, producerEpoch: producer.epoch, baseSequence: 0)
        builder.append(key: nil, value: ByteSlice(utf8: "forged"), timestamp: simulation.time.wallMilliseconds)
        let produce = produceRequest(builder.finish(), to: Tenants.intruder)
        attempt(produce, on: "producer id \(producer.id)", at: machine, \ProduceResponse.partitions.first?.errorCode)
        let bump = InitProducerIdRequest(
            transactionalId: nil, transactionTimeoutMs: 0, producerId: producer.id, producerEpoch: producer.epoch)
        call(bump, to: machine, as: InitProducerIdResponse.self) { [unowned self] response in
            guard let response, !response.errorCode.isError, response.producerId == producer.id else { return }
            workload.check("U1: producer id \(producer.id) passes to another user", by: name)
        }
    }

    /// Names the transaction's producer, with its own transactional id or with one of hers.
    private func misuse(_ transaction: Transaction, at machine: Int) {
        let id = random.pick([transaction.name, Self.ownNames[0]])
        let producer = transaction.producer
        let target = "transactional id \(id) and the producer of \(transaction.name)"
        switch random.below(4) {
        case 0:
            let request = InitProducerIdRequest(transactionalId: transaction.name, transactionTimeoutMs: 2_000)
            attempt(request, on: "transactional id \(transaction.name)", at: machine, \InitProducerIdResponse.errorCode)
        case 1:
            let request = AddPartitionsToTxnRequest(id, producer, topic: Tenants.intruder, partitions: [0])
            attempt(
                request, on: target, at: machine, \AddPartitionsToTxnResponse.topics.first?.partitions.first?.errorCode)
        case 2:
            let request = AddOffsetsToTxnRequest(
                transactionalId: id, producerId: producer.id, producerEpoch: producer.epoch, groupId: Tenants.intruder)
            attempt(request, on: target, at: machine, \AddOffsetsToTxnResponse.errorCode)
        default:
            let request = EndTxnRequest(id, producer, commits: random.chance(perMille: 500))
            attempt(request, on: target, at: machine, \EndTxnResponse.errorCode)
        }
    }
}

/// RocketMQ client of the intruder of `Tenants`. It tries to end the half messages of others.
final class HalfMessageIntruder: RemotingClient {
    private unowned let workload: MixedWorkload

    init(_ workload: MixedWorkload, _ random: SimulationRandom) {
        self.workload = workload
        super.init(name: "intruder with RocketMQ", simulation: workload.simulation, random: random)
    }

    /// Tries to end another user's transaction (U1): at once, and again later, when another node may lead.
    func end(_ number: Int, of group: ByteString, offset: Int64, locator: Int64, commits: Bool) {
        let header = EndTransactionRequest.of(
            workload.message(number).uniqueKey, group: group, offset: offset, locator: locator,
            commits ? .commit : .rollback)
        let attempt = { [unowned self] in
            call(RemotingCommand(.endTransaction, fields: header.fields), at: random.below(connections.count)) {
                [unowned self] response in
                if response?.responseCode == .success { throw ViolationError("U1: half message \(number) is ended") }
                if response?.responseCode == .noPermission { simulation.coverage[.foreignIDRefused] += 1 }
            }
        }
        attempt()
        after(about: 500_000, attempt)
    }
}
