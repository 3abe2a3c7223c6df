import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO

/// Publishes to an exchange whose binding comes and goes, and rejects all that it gets, while an operator redrives and
/// moves the messages. Nobody acks, so rule M10 holds at the end: each confirmed message is in exactly one queue,
/// unless the broker has counted its drop.
final class SpareClient: AMQPClient {
    private static let exchange: ByteString = "spared-exchange"
    private static let queues: [ByteString] = ["spared-work", "spared-parking"]
    private static let allQueues = queues + queues.map { "dlq.\($0)" } + ["holdfast.unroutable.\(exchange)"]
    private static let maximumMessages = 300

    static func owns(_ queue: ByteString) -> Bool { allQueues.contains(queue) }

    private unowned let workload: MixedWorkload
    private var sentCount = 0
    private var confirmed: Set<Int> = []
    private var unconfirmed: [UInt64: Int] = [:]
    private var lastTag: UInt64 = 0
    private var isAuditing = false
    /// Messages that the current channel has found in the audit, and whether it has looked at all queues.
    private var found: Set<Int> = []
    private var isComplete = false

    init(_ workload: MixedWorkload, _ random: SimulationRandom) {
        self.workload = workload
        super.init(name: "spare client", simulation: workload.simulation, random: random)
    }

    override var keepsChannel: Bool { isAuditing }

    override func channelOpened() {
        unconfirmed = [:]
        lastTag = 0
        found = []
        isComplete = false
        if isAuditing { return collect(from: existingQueues[...]) }
        call(.confirmSelect(noWait: false))
        call(.exchangeDeclare(name: Self.exchange, type: "direct", options: .durable, arguments: [:]))
        call(.queueDeclare(name: Self.queues[0], options: .durable, arguments: [:]))
        let limit: FieldTable = ["x-max-length": .int32(20), "x-overflow": .text("reject-publish")]
        call(.queueDeclare(name: Self.queues[1], options: .durable, arguments: limit)) { [unowned self] _ in step() }
    }

    private func step() {
        schedule(workload.pause() / 4) { [unowned self] in
            guard !workload.isClosing else { return }
            switch random.below(10) {
            case 0:
                return call(.queueBind(queue: Self.queues[0], exchange: Self.exchange, key: "key")) {
                    [unowned self] _ in step()
                }
            case 1:
                return call(.queueUnbind(queue: Self.queues[0], exchange: Self.exchange, key: "key")) {
                    [unowned self] _ in step()
                }
            case 2...4: return call(.get(queue: random.pick(Self.queues), noAck: false)) { [unowned self] _ in step() }
            case 5, 6: transfer()
            default:
                // A cluster keeps nothing before its upgrade.
                if sentCount < Self.maximumMessages, replica?.broker.rules.keepsSpareMessages == true { publish() }
            }
            step()
        }
    }

    private func publish() {
        var properties = MessageProperties()
        properties.deliveryMode = 2
        send(.publish(exchange: Self.exchange, key: "key", isMandatory: false))
        send(properties, body: ByteSlice(utf8: "\(sentCount)"))
        lastTag += 1
        unconfirmed[lastTag] = sentCount
        sentCount += 1
        notifyNemesis(.storing)
    }

    /// Calls the leader as the admin API does.
    private func transfer() {
        guard let machine = workload.leader, let manager = machine.node?.replica.leader?.queues else { return }
        let source = random.pick(Self.allQueues)
        let target = QueueName(host: "/", name: random.pick(Self.queues.filter { $0 != source }))
        let request = Transfer(
            to: random.chance(perMille: 500) ? .origin : .queue(target), limit: random.pick([1, 100]))
        simulation.logEvent(name, "moves messages", "\(source) to \(request.destination)")
        manager.transfer(from: target.sibling(source), request) { [weak self] in
            if case .success(let result) = $0 { self?.simulation.coverage[.queueMoved] += result.moved }
        }
        simulation.finishTurn(machine)
        notifyNemesis(.storing)
    }

    override func onNotification(_ method: AMQPMethod) {
        switch method {
        case .ack(let tag, let multiple), .nack(let tag, let multiple, _):
            let answered = unconfirmed.filter { $0.key == tag || multiple && $0.key < tag }
            for tag in answered.keys { unconfirmed[tag] = nil }
            if case .ack = method { confirmed.formUnion(answered.values) }
        default: super.onNotification(method)
        }
    }

    override func received(_ method: AMQPMethod, _ properties: MessageProperties, _ body: ByteSlice) {
        guard case .getOk(let tag, _, _, _, _) = method, let number = Int(body.text), number < sentCount else {
            return super.received(method, properties, body)
        }
        if properties.headers?["x-dlq-reason"] != nil { simulation.coverage[.spareKept] += 1 }
        guard isOpen else { return }
        guard isAuditing else { return send(.reject(tag: tag, requeue: false)) }
        if !found.insert(number).inserted { check("M10: spared message \(number) is in two places") }
    }

    // MARK: End of the run

    private var replica: Replica? { workload.leader?.node?.replica }
    private var existingQueues: [ByteString] {
        Self.allQueues.filter { replica?.broker.number(ofQueue: QueueName(host: "/", name: $0)) != nil }
    }

    /// Gets all messages without settling them.
    private func collect(from queues: ArraySlice<ByteString>) {
        guard isOpen else { return }
        guard let queue = queues.first else {
            isComplete = true
            return
        }
        call(.get(queue: queue, noAck: false)) { [unowned self] reply in
            if case .getOk = reply { collect(from: queues) } else { collect(from: queues.dropFirst()) }
        }
    }

    /// Describes what is still missing; nil once M10 holds. Call it repeatedly.
    func audit() -> String? {
        guard let replica, let manager = replica.leader?.queues else { return "I17: the spare client is not served" }
        let reports = existingQueues.compactMap { manager.report(of: QueueName(host: "/", name: $0), reads: false) }
        let isAtRest = isAuditing || reports.allSatisfy { $0.deadLettersPending == 0 }
        guard isOpen, isAtRest else { return "M10: the spared messages do not come to rest" }
        let stored = reports.reduce(0) { $0 + $1.ready + $1.unacked }
        guard isAuditing, !isComplete || found.count == stored else {
            isAuditing = true
            schedule(0) { [unowned self] in closeChannel() }
            return "M10: the spared messages are not counted"
        }
        // Drops outside of queues are counted only for the whole cluster.
        let drops = reports.reduce(replica.broker.losses.queues.dropped[.unroutable] ?? 0) {
            $0 + $1.losses.droppedCount
        }
        let hasRoom = simulation.plan.settings.minimumFreeBytes == 0 && simulation.plan.settings.maximumLogBytes == 0
        let missing = confirmed.subtracting(found)
        guard isComplete else { return "M10: the spared messages are not counted" }
        return missing.count > (hasRoom ? 0 : drops)
            ? "M10: the confirmed messages \(missing.sorted()) are nowhere" : nil
    }
}
