import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastSimulatedIO

/// Client that declares the queues, exchanges and bindings of the `MixedWorkload`.
/// After a lost connection it starts over.
final class MixedDeclarer: AMQPClient {
    private unowned let workload: MixedWorkload

    init(_ workload: MixedWorkload, _ random: SimulationRandom) {
        self.workload = workload
        super.init(name: "mixed declarer", simulation: workload.simulation, random: random)
    }

    override var keepsChannel: Bool { true }

    override func channelOpened() {
        let withCopies = !workload.plan.importsCopiesLate
        let methods = workload.plan.definitions(withCopies: withCopies).compactMap { step -> AMQPMethod? in
            switch step {
            case .exchange(let exchange):
                let type = ByteString(exchange.type.name)
                return .exchangeDeclare(
                    name: exchange.name.name, type: type, options: .durable, arguments: exchange.arguments)
            case .queue(let queue):
                return .queueDeclare(name: queue.name.name, options: .durable, arguments: queue.arguments)
            case .binding(let binding):
                return .queueBind(queue: binding.destination, exchange: binding.source.name, key: "")
            case .command, .settings: return nil
            }
        }
        for method in methods.dropLast() { call(method) }
        call(methods[methods.count - 1]) { [unowned self] _ in
            stop()
            workload.onDefined(withCopies: withCopies)
        }
    }
}

/// AMQP publisher of the `MixedWorkload`, with confirms or with transactions.
final class MixedPublisher: AMQPClient {
    private unowned let workload: MixedWorkload
    private let isTransactional: Bool
    /// Messages that wait for their confirm, in order.
    private var unconfirmed: [(tag: UInt64, number: Int)] = []
    /// Messages of the transaction whose commit has no reply yet.
    private var committing: [Int] = []
    private var lastTag: UInt64 = 0

    init(_ workload: MixedWorkload, _ random: SimulationRandom, isTransactional: Bool) {
        self.workload = workload
        self.isTransactional = isTransactional
        super.init(
            name: "mixed \(isTransactional ? "tx " : "")publisher", simulation: workload.simulation, random: random)
    }

    override func channelOpened() {
        unconfirmed = []
        committing = []
        lastTag = 0
        call(isTransactional ? .txSelect : .confirmSelect(noWait: false))
        publishLater(atOnce: workload.maySendEarly)
    }

    /// A full queue fails the commit of a transaction, and so do missing copies.
    override func tolerates(_ code: UInt16) -> Bool {
        isTransactional
            && ((workload.plan.has(.rejectPublish) || mayLackQuota) && code == ReplyCode.preconditionFailed.rawValue
                || workload.plan.has(.minimumCopies) && code == ReplyCode.connectionForced.rawValue)
    }

    override func onChannelError(_ reply: CloseReply) {
        if reply.code == ReplyCode.preconditionFailed.rawValue, !committing.isEmpty, !mayLackQuota {
            check(workload.history.refuse(together: committing))
        }
        super.onChannelError(reply)
    }

    private func publishLater(atOnce: Bool = false) {
        // A channel may end sooner than the usual pause.
        let pause = min(workload.pause(), 2 * sessions.plan.channelLifetime * simulation.slowdown)
        schedule(atOnce ? 0 : pause) { [unowned self] in
            guard workload.maySend || workload.maySendEarly else {
                // The other clients have not started yet.
                if !workload.hasStarted { schedule(100_000) { [unowned self] in publishLater() } }
                return
            }
            let transaction = isTransactional ? "\(name) \(channel) \(lastTag)" : nil
            let numbers = (0...random.below(3)).map { _ in publish(in: transaction) }
            notifyNemesis(.storing)
            guard isTransactional else {
                closeOnTimeout { [unowned self] in unconfirmed.contains { $0.number == numbers.last } }
                return publishLater()
            }
            guard random.chance(perMille: 750) else { return call(.txRollback) { [unowned self] _ in publishLater() } }
            workload.willCommit(numbers)
            committing = numbers
            call(.txCommit) { [unowned self] _ in
                committing = []
                workload.onAcknowledged(numbers)
                publishLater()
            }
        }
    }

    private func publish(in transaction: String?) -> Int {
        let publication = workload.publish(
            by: name, lane: "channel \(channel)", transaction: transaction,
            features: isTransactional ? [.amqp, .amqpTransaction] : [.amqp])
        let isMandatory = random.chance(perMille: 500) || !workload.hasStarted
        send(.publish(exchange: publication.exchange, key: publication.key, isMandatory: isMandatory))
        send(publication.properties, body: publication.message.body)
        lastTag += 1
        if !isTransactional { unconfirmed.append((lastTag, publication.message.number)) }
        return publication.message.number
    }

    /// Whether any queue may refuse a message for its owner's quota on a disk that is almost low.
    private var mayLackQuota: Bool { workload.plan.has(.tenants) && simulation.plan.settings.minimumFreeBytes > 0 }

    override func received(_ method: AMQPMethod, _ properties: MessageProperties, _ body: ByteSlice) {
        guard case .returned = method, workload.plan.awaitsImport else {
            return super.received(method, properties, body)
        }
        check("M9: a message has reached no queue, although the first import binds its exchange")
    }

    override func onNotification(_ method: AMQPMethod) {
        switch method {
        case .ack(let tag, let multiple): workload.onAcknowledged(take(tag, multiple))
        case .nack(let tag, let multiple, _):
            // Without a leader, or with too few copies, a nack means that the outcome is unknown.
            let isRefusal = !mayLackLeader && !workload.plan.has(.minimumCopies) && !mayLackQuota
            for number in take(tag, multiple) {
                if isRefusal { check(workload.history.refuse(number)) }
                if mayLackQuota { workload.history.allowMissingCopies(of: number) }
            }
        default: super.onNotification(method)
        }
    }

    private func take(_ tag: UInt64, _ multiple: Bool) -> [Int] {
        let tags = (multiple ? 0 : tag)...tag
        defer { unconfirmed.removeAll { tags.contains($0.tag) } }
        return unconfirmed.filter { tags.contains($0.tag) }.map(\.number)
    }
}
