import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Push consumer. It finds its share of the partitions from the broker's list of the group's members.
final class RocketMQConsumer: RocketMQClient {
    let group: RocketMQPlan.Group
    let groupHistory: RocketMQGroupHistory
    private var pullers: [PartitionPuller] = []
    private var isRebalancing = false
    /// The partitions that the last rebalance has given to this consumer.
    private var share: [RocketMQPartition] = []
    /// Time until which an orderly consumer trusts each of its locks, in microseconds.
    private var trusted: [RocketMQPartition: UInt64] = [:]
    /// Number of unlock requests so far.
    private var unlocks = 0
    /// Whether an orderly consumer wants all partitions, like one with an outdated list of the members.
    private lazy var isGreedy = group.isOrderly && random.chance(perMille: 400)
    /// Whether the consumer's heartbeats reach only the node that it reads from.
    private lazy var reachesOneNode = random.chance(perMille: 500)

    init(name: String, workload: SimulatedRocketMQ, random: SimulationRandom, group: Int) {
        self.group = workload.plan.groups[group]
        groupHistory = workload.groupHistories[group]
        super.init(name: name, workload: workload, random: random)
    }

    /// Machine of the broker name that consumers read from; nil before the first route.
    var broker: Int? { brokerName.flatMap { addresses[$0] } }
    var brokerName: ByteString? { routes[RocketMQPlan.topic]?.first { $0.permission.contains(.read) }?.name }

    override var topics: [ByteString] { group.topics }

    override func sendsHeartbeats(to machine: Int) -> Bool {
        reachesOneNode ? machine == broker : super.sendsHeartbeats(to: machine)
    }

    override var heartbeat: Heartbeat {
        let subscriptions = topics.map {
            Subscription(topic: $0, expression: $0 == RocketMQPlan.topic ? group.tag ?? "*" : "*")
        }
        return Heartbeat(
            clientID: ByteString(name), consumers: [.init(group: group.name, subscriptions: subscriptions)])
    }

    override func begin() {
        super.begin()
        every(min(plan.routeInterval, 1_000_000)) { [unowned self] in rebalance() }
        every(400_000) { [unowned self] in for puller in pullers { puller.commit() } }
        if group.isOrderly { every(RocketMQPlan.lockLifetime / 4) { [unowned self] in lock(share, at: broker) } }
    }

    override func onRequest(_ request: RemotingCommand, from machine: Int) throws {
        guard request.requestCode == .notifyConsumerIDsChanged else {
            return try super.onRequest(request, from: machine)
        }
        rebalance()
    }

    /// Commits the offsets, leaves the group, and exits.
    func shutDown() {
        assign([])
        if let broker {
            let header = UnregisterRequest.with {
                $0.clientID = ByteString(name)
                $0.consumerGroup = group.name
            }
            call(RemotingCommand(.unregisterClient, fields: header.fields), at: broker)
        }
        stop()
    }

    private func rebalance() {
        guard let broker, !isRebalancing else { return }
        isRebalancing = true
        let expected = workload.steadyMembers(of: group)
        let start = simulation.now
        // A node knows who is asking only after a heartbeat on the same connection.
        let asker = connect(to: broker).registeredAt == nil ? [] : [ByteString(name)]
        let request = RemotingCommand(.getConsumerListByGroup, fields: GroupRequest(group: group.name).fields)
        call(request, at: broker) { [unowned self] response in
            isRebalancing = false
            guard let response, response.responseCode == .success else { return }
            let members = try ConsumerList(body: response.body).clientIDs.sorted()
            let required = workload.steadyMembers(of: group, at: start).filter(expected.contains) + asker
            if let missing = required.first(where: { !members.contains($0) }) {
                return check("T8: the members of \(group.name) are listed without \(missing)")
            }
            guard !members.isEmpty else { throw ViolationError("T8: the list of the members is empty") }
            let partitions = topics.flatMap { topic in
                let count = routes[topic]?.first { $0.permission.contains(.read) }?.partitionCount ?? 0
                return (0..<count).map { RocketMQPartition(topic: topic, index: $0) }
            }
            assign(partitions.filter { isGreedy || members[Int($0.index) % members.count] == ByteString(name) })
        }
    }

    private func assign(_ partitions: [RocketMQPartition]) {
        let lost = share.filter { !partitions.contains($0) }
        simulation.coverage[.partitionHandedOver] += lost.count
        share = partitions
        updatePullers()
        if group.isOrderly, !lost.isEmpty { unlock(lost) }
    }

    private func updatePullers() {
        let owned = share.filter { !group.isOrderly || trusted[$0] ?? 0 > simulation.now }
        for puller in pullers where !owned.contains(puller.partition) { puller.drop() }
        pullers.removeAll(where: \.isDropped)
        for partition in owned where !pullers.contains(where: { $0.partition == partition }) {
            pullers.append(PartitionPuller(partition, of: self))
            pullers.last?.begin()
        }
    }

    // MARK: Locks

    private func lockBody(_ partitions: [RocketMQPartition]) -> ByteSlice {
        let queues = partitions.map { MessageQueue(topic: $0.topic, brokerName: brokerName ?? "", partition: $0.index) }
        return LockRequest(group: group.name, clientID: ByteString(name), queues: queues).body
    }

    /// Makes the consumer fall silent if it holds locks. The result wakes it, and it renews them at `machine` first.
    func suspendIfLocking(renewingAt machine: Int) -> (() -> Void)? {
        let held = share.filter { trusted[$0] ?? 0 > simulation.now }
        if held.isEmpty || isAway || isStopped { return nil }
        isAway = true
        closeAll()
        return { [unowned self] in
            isAway = false
            if !isStopped { lock(held.filter(share.contains), at: machine) }
        }
    }

    /// Takes and renews locks. Like a real client, the consumer trusts a lock for half of its lifetime.
    private func lock(_ wanted: [RocketMQPartition], at broker: Int?) {
        guard let broker, !wanted.isEmpty else { return }
        let before = unlocks
        let lifetime = RocketMQPlan.lockLifetime
        call(
            RemotingCommand(.lockBatch, body: lockBody(wanted)), at: broker, timeout: lifetime / 4,
            completion: { [unowned self] response in
                defer { updatePullers() }
                guard let response, response.responseCode == .success, unlocks == before else { return }
                let granted = try LockResponse(body: response.body).queues.map(\.partition)
                let span = simulation.now..<simulation.now + lifetime / 2
                for partition in wanted {
                    guard granted.contains(partition.index) else {
                        simulation.coverage[.lockRefused] += 1
                        continue
                    }
                    if groupHistory.holder(of: partition) ?? name != name { simulation.coverage[.lockHandedOver] += 1 }
                    trusted[partition] = span.upperBound
                    check(groupHistory.locked(partition, by: name, during: span))
                }
            })
    }

    private func unlock(_ partitions: [RocketMQPartition]) {
        guard let broker else { return }
        unlocks += 1
        for partition in partitions {
            trusted[partition] = nil
            groupHistory.unlocked(partition, by: name)
        }
        call(RemotingCommand(.unlockBatch, isOneway: language == .java, body: lockBody(partitions)), at: broker)
    }
}
