import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Push consumer. It finds its share of the partitions from the broker's list of the group's members.
final class RocketMQConsumer: RocketMQClient {
    let group: RocketMQPlan.Group
    let groupHistory: RocketMQGroupHistory
    private var pullers: [PartitionPuller] = []
    private var isRebalancing = false

    init(name: String, workload: SimulatedRocketMQ, random: SimulationRandom, group: Int) {
        (self.group, groupHistory) = (workload.plan.groups[group], workload.groupHistories[group])
        super.init(name: name, workload: workload, random: random)
    }

    /// Machine of the broker name that consumers read from; nil before the first route.
    var broker: Int? { brokerName.flatMap { addresses[$0] } }
    var brokerName: String? { routes[RocketMQPlan.topic]?.first { $0.permission.contains(.read) }?.name }

    override var heartbeat: Heartbeat {
        let subscriptions = topics.map {
            Subscription(topic: $0, expression: $0 == RocketMQPlan.topic ? group.tag ?? "*" : "*")
        }
        return Heartbeat(clientID: name, consumers: [.init(group: group.name, subscriptions: subscriptions)])
    }

    override func begin() {
        super.begin()
        every(min(plan.routeInterval, 1_000_000)) { [unowned self] in rebalance() }
        every(400_000) { [unowned self] in for puller in pullers { puller.commit() } }
    }

    override func onRequest(_ request: RemotingCommand, from machine: Int) throws {
        guard request.requestCode == .notifyConsumerIDsChanged else {
            return try super.onRequest(request, from: machine)
        }
        rebalance()
    }

    /// Commits the offsets, leaves the group, and ends the process.
    func shutDown() {
        assign([])
        if let broker {
            let header = UnregisterRequest.with { ($0.clientID, $0.consumerGroup) = (name, group.name) }
            call(RemotingCommand(.unregisterClient, fields: header.fields), at: broker)
        }
        stop()
    }

    private func rebalance() {
        guard let broker, !isRebalancing else { return }
        isRebalancing = true
        let (expected, start) = (workload.steadyMembers(of: group), simulation.now)
        // A node knows who is asking only after a heartbeat on the same connection.
        let asker = connect(to: broker).registeredAt == nil ? [] : [name]
        let request = RemotingCommand(.getConsumerListByGroup, fields: GroupRequest(group: group.name).fields)
        call(request, at: broker) { [unowned self] response in
            isRebalancing = false
            guard let response, response.responseCode == .success else { return }
            let members = try ConsumerList(body: response.body).clientIDs.sorted()
            let required = workload.steadyMembers(of: group, at: start).filter(expected.contains) + asker
            if let missing = required.first(where: { !members.contains($0) }) {
                return check("T8: the members of \(group.name) are listed without \(missing)")
            }
            let partitions = topics.flatMap { topic in
                let count = routes[topic]?.first { $0.permission.contains(.read) }?.partitionCount ?? 0
                return (0..<count).map { RocketMQPartition(topic: topic, index: $0) }
            }
            assign(partitions.filter { members[Int($0.index) % members.count] == name })
        }
    }

    private func assign(_ partitions: [RocketMQPartition]) {
        for puller in pullers where !partitions.contains(puller.partition) {
            simulation.coverage[.partitionHandedOver] += 1
            puller.drop()
        }
        pullers.removeAll(where: \.isDropped)
        for partition in partitions where !pullers.contains(where: { $0.partition == partition }) {
            pullers.append(PartitionPuller(partition, of: self))
            pullers.last?.begin()
        }
    }
}
