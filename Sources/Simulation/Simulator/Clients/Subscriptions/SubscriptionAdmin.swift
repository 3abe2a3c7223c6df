import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQGateway
import HoldfastSimulatedIO

/// Operator of the `SubscriptionWorkload`. It reads the topic and the dead letters, and deletes only what it has read.
/// It proposes its commands at the leader, because it must know their place in the log.
final class SubscriptionAdmin: KafkaClient, CommitWaiter {
    private unowned let workload: SubscriptionWorkload
    private var positions: [PartitionKey: Int64] = [:]
    private var isReading = false
    /// Term of the running reset. The workload must observe each subscription, so two resets never overlap.
    private var runningReset: UInt64?
    private var resetCount = 0
    /// Process that runs a redrive; nil if none is under way.
    private var runningRedrive: (machine: Machine, incarnation: Int)?

    init(_ workload: SubscriptionWorkload, _ random: SimulationRandom) {
        self.workload = workload
        super.init(name: "job operator", simulation: workload.simulation, random: random)
    }

    private var topics: [ByteString] { workload.plan.groups.map(\.deadLetterTopic) + [SubscriptionPlan.topic] }

    var isRedriving: Bool {
        runningRedrive.map { $0.machine.isUp && $0.machine.incarnation == $0.incarnation } ?? false
    }

    /// Whether a reset is under way. One that searches by time may wait for the bucket.
    var isResetting: Bool { runningReset != nil && runningReset == workload.leader?.node?.replica.leader?.term }

    func begin() { step() }

    private func step() {
        simulation.after(random.between(50_000...200_000)) { [unowned self] in step() }
        guard let machine = workload.leader, let broker = machine.node?.replica.broker else { return }
        if workload.isAudited {
            let retries = workload.plan.settings.compactMap { Broker.retryTopicName(ofGroup: $0.name) }
            let all = topics + retries + (workload.isCheckingFairness ? [] : [BacklogConsumer.topic])
            return propose(all.compactMap { broker.topicNumber(named: $0) }.map { .topics(.delete($0)) })
        }
        let new = workload.plan.settings.filter { broker.configs[.group($0.name)].isEmpty }
        guard new.isEmpty, let topic = broker.topicNumber(named: SubscriptionPlan.topic) else {
            return propose(new.map { .configuration(.set(.group($0.name), changes: $0.configs, replacesAll: true)) })
        }
        workload.startClients()
        if !isReading { read(unread(broker), at: machine) }
        if wants(.recordsDeleted, perMille: 20) {
            deleteRecords(PartitionKey(topic: topic, partition: UInt32(random.below(workload.mixed.plan.partitions))))
        } else if wants(.subscriptionReset, perMille: 40) {
            reset(random.pick(workload.groups), topic: topic, at: machine)
        } else if workload.mixed.plan.has(.redrive), !workload.isClosing, random.chance(perMille: 150) {
            redrive(random.pick(workload.groups), at: machine, broker)
        }
    }

    // MARK: Changes

    private func wants(_ action: FaultClass, perMille: Int) -> Bool {
        !workload.isClosing && workload.plan.actions.contains(action) && random.chance(perMille: perMille)
    }

    private func propose(_ commands: [Command]) {
        guard !commands.isEmpty, let machine = workload.leader else { return }
        simulation.logEvent(name, "proposes", "\(commands)")
        for command in commands { _ = machine.node?.replica.leader?.propose(command, waiter: self, ticket: 0) }
        simulation.finishTurn(machine)
    }

    /// The operator looks at the replicated state instead.
    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {}

    private func reset(_ group: SubscribedGroup, topic: UInt32, at machine: Machine) {
        guard let leader = machine.node?.replica.leader, runningReset != leader.term, resetCount < 2,
            group.subscription > 0
        else { return }
        runningReset = leader.term
        resetCount = resetCount + 1
        simulation.logEvent(name, "resets", group.plan.name.description)
        let start = random.pick([SubscriptionStart.earliest, .timestamp(0)])
        leader.queues?.subscriptions.reset(group: group.plan.name, topic: topic, group.plan.kind, to: start) {
            [weak self] _ in self?.runningReset = nil
        }
        simulation.finishTurn(machine)
    }

    /// Returns dead letters to a group. The operator must have read all of them, because the redrive deletes them.
    private func redrive(_ group: SubscribedGroup, at machine: Machine, _ broker: Broker) {
        guard !isRedriving, let topic = broker.topicNumber(named: group.plan.deadLetterTopic),
            case let key = PartitionKey(topic: topic, partition: 0), let state = broker.partition(key),
            state.endOffset > state.logStartOffset, positions[key] == state.endOffset
        else { return }
        simulation.logEvent(name, "redrives", group.plan.name.description)
        runningRedrive = (machine, machine.incarnation)
        group.history.onRedrive()
        guard let hub = machine.rocketMQ?.hub else { return }
        let permissions = hub.authorizer.nodePermissions
        hub.redrives.redrive(group: group.plan.name, limit: random.pick([1, 100]), for: permissions) {
            [weak self] result in
            self?.runningRedrive = nil
            if case .success(let counts) = result { self?.simulation.coverage[.groupRedriven] += counts.moved }
        }
        simulation.finishTurn(machine)
    }

    private func deleteRecords(_ key: PartitionKey) {
        guard let read = positions[key] else { return }
        let end = min(read, workload.mixed.reader.position(in: .topic, partition: Int32(key.partition)))
        for group in workload.groups { group.history.logStarts[Int32(key.partition)] = end }
        simulation.coverage[.recordsDeleted] += 1
        propose([.records(.delete(key, before: end))])
    }

    /// Sometimes deletes the dead-letter topic just before the leader appends to it.
    func onLastFailure(in group: SubscriptionPlan.Group) {
        guard wants(.deadLettersDeleted, perMille: 600) else { return }
        simulation.after(random.between(0...simulation.plan.latency.upperBound)) { [unowned self] in
            guard let replica = workload.leader?.node?.replica,
                let topic = replica.broker.topicNumber(named: group.deadLetterTopic),
                case let key = PartitionKey(topic: topic, partition: 0),
                replica.leader?.admission.endOffset(of: key, replica.broker) == positions[key] ?? 0
            else { return }
            simulation.coverage[.deadLettersDeleted] += 1
            propose([.topics(.delete(topic))])
        }
    }

    // MARK: Reading

    func unread(_ broker: Broker) -> [(topic: ByteString, key: PartitionKey)] {
        topics.flatMap { name -> [(topic: ByteString, key: PartitionKey)] in
            guard let topic = broker.topicNumber(named: name) else { return [] }
            let numbers = 0..<UInt32(broker.partitionCount(ofTopic: topic) ?? 0)
            return numbers.map { (name, PartitionKey(topic: topic, partition: $0)) }
        }.filter { positions[$0.key] ?? 0 != broker.partition($0.key)?.endOffset }
    }

    private func read(_ partitions: [(topic: ByteString, key: PartitionKey)], at machine: Machine) {
        if partitions.isEmpty { return }
        var request = FetchRequest(maxWaitMs: 0, minBytes: 1, maxBytes: 1 << 18, isolationLevel: 1)
        for (topic, key) in partitions {
            let wanted = FetchRequest.Partition(
                index: Int32(key.partition), fetchOffset: positions[key] ?? 0, maxBytes: 1 << 16)
            request.append(topic: ByteSlice(topic), partitions: [wanted])
        }
        isReading = true
        call(request, to: machine.number, as: FetchResponse.self) { [unowned self] response in
            isReading = false
            // The name may belong to a new topic by now.
            for ((topic, key), fetched) in zip(partitions, response?.partitions ?? [])
            where machine.node?.replica.broker.topicNumber(named: topic) == key.topic {
                do {
                    try fetched.forEachCommittedBatch { header, batch, isVisible in
                        // A response may begin before the wanted offset.
                        if header.lastOffset < positions[key] ?? 0 { return }
                        for record in header.isControl ? [] : try RecordBatch.decompressed(batch, header) {
                            add(record, of: topic, key, isAborted: !isVisible)
                        }
                        positions[key] = header.lastOffset + 1
                    }
                } catch {
                    simulation.fail("\(error) (\(name))")
                }
            }
        }
    }

    private func add(_ record: Record, of topic: ByteString, _ key: PartitionKey, isAborted: Bool) {
        func text(_ name: ByteString) -> ByteString { record.header(name) ?? "" }
        func number(_ name: ByteString) -> Int { Int(text(name)) ?? -1 }
        let value = record.value.flatMap(workload.mixed.number) ?? -1
        for group in workload.groups where topic == SubscriptionPlan.topic {
            let place = SubscriptionHistory.Place(partition: Int32(key.partition), offset: record.offset)
            let sent = value < 0 ? 0 : workload.mixed.history.sendTimes[value]
            let mayBeHidden =
                isAborted && value >= 0 && workload.mixed.history.messages[value].features.contains(.spool)
            group.history.messages.append(
                .init(place: place, value: value, isAborted: isAborted, mayBeHidden: mayBeHidden, sent: sent))
        }
        for group in workload.groups where topic == group.plan.deadLetterTopic {
            let place = SubscriptionHistory.Place(
                partition: Int32(number(DeadLetterHeader.partition)), offset: Int64(number(DeadLetterHeader.offset)))
            let isRejected = text(DeadLetterHeader.reason) == "rejected"
            simulation.logEvent(name, "reads dead letter", "\(place) at offset \(record.offset) of \(topic)")
            simulation.coverage[isRejected ? .subscriberRejected : .subscriberAtLimit] += 1
            group.history.deadLetters.append(
                .init(
                    place: place, value: value, count: number(DeadLetterHeader.deliveryCount), isRejected: isRejected,
                    read: simulation.now, position: (key.topic, record.offset)))
        }
    }
}
