import HoldfastAMQPWire
import HoldfastBytes
import HoldfastNode
import HoldfastRecords
import HoldfastSimulatedIO

/// Client that takes messages from one queue.
final class QueueConsumer: QueueWorkloadClient {
    enum Style {
        /// Consumes, and then acks, requeues, rejects or ignores each message.
        case worker
        /// Like `worker`, with `basic.get`.
        case getter
        /// Gets one message, and after `wake` another one.
        case sleeper
        /// Like `worker`, as an exclusive consumer with a prefetch of 1.
        case alone
        /// Acks each message and publishes a new one, in one transaction.
        case mover
        /// Takes one message, and never settles it.
        case holder
        /// Declares an exclusive or auto-delete queue, and consumes without acks.
        case listener
        /// Like `worker`, but first deletes the dead-letter queue if it is empty, and declares it again.
        case renewer
        /// Empties a queue at the end of the run.
        case collector
    }

    private struct UnackedDelivery {
        let tag: UInt64
        let copy: QueueHistory.Copy
    }

    let style: Style
    let queue: ByteString
    /// Index of the queue in the plan; nil for a dead-letter queue.
    private let position: Int?
    private var subscription: QueueHistory.Subscription?
    /// Unsettled deliveries of the current channel, in order.
    private var unacked: [UnackedDelivery] = []
    /// Copies that were acked on the current channel.
    private var acked: [QueueHistory.Copy] = []
    /// Copies whose delivery has failed on the current channel.
    private var failed: [QueueHistory.Copy] = []
    /// Copies that were rejected on the current channel.
    private var rejected: [QueueHistory.Copy] = []
    private var isInTransaction = false
    private var isDeleting = false
    private var isAsleep = false
    /// Whether the last `basic.get` went to a deposed leader: another node already led a higher term when it was sent.
    /// Reset when the session attaches again.
    private var asksDeposedLeader = false
    /// Time of the last ack, in microseconds.
    private var lastAck: UInt64 = 0
    /// Latest time at which new (not redelivered) messages arrived, and how many arrived at that time.
    private var deliveryBurst: (time: UInt64, count: Int) = (0, 0)

    init(queues: SimulatedQueues, random: SimulationRandom, style: Style, queue: String) {
        self.style = style
        self.queue = ByteString(queue)
        position = queues.plan.queues.firstIndex { $0.name == queue }
        super.init(name: "\(style) of \(queue)", queues: queues, random: random)
    }

    private var rules: QueueRules? { position.map { queues.plan.queues[$0] } }

    /// Oldest message that the client has not settled.
    var heldMessage: Int? { unacked.first?.copy.message }

    override var keepsChannel: Bool { style == .holder || style == .sleeper }

    /// Whether a channel error is expected. For example, an earlier connection of this client may still have exclusive
    /// use of the queue, or the queue may just have been deleted.
    override func tolerates(_ code: UInt16) -> Bool {
        switch ReplyCode(rawValue: code) {
        case .accessRefused: style == .alone || style == .collector
        case .notFound: rules?.isLossless != true && (rules?.isExclusive != true || style == .collector)
        case .resourceLocked: rules?.isExclusive == true
        case .preconditionFailed: isDeleting
        default: false
        }
    }

    // MARK: Subscribing

    override func channelOpened() {
        unacked = []
        acked = []
        failed = []
        rejected = []
        isInTransaction = false
        isDeleting = false
        switch style {
        case .getter, .sleeper: get()
        case .holder: consume(prefetch: 1)
        case .worker: consume(prefetch: random.pick([1, 3, 0]))
        case .collector: consume(prefetch: 100)
        case .renewer: renew()
        case .alone: consume(prefetch: 1, .exclusive)
        case .mover:
            call(.txSelect)
            consume(prefetch: 3)
        case .listener:
            send(.queueDeclare(name: queue, options: [rules?.isExclusive == true ? .exclusive : .autoDelete, .noWait]))
            send(.queueBind(queue: queue, exchange: "amq.fanout", key: "", noWait: true))
            consume(prefetch: 0, .noAck)
        }
    }

    override func channelClosed() {
        check(history.committed(acked))
        history.committed(failures: failed)
        if let position { history.onClosed(channel, of: position) }
        if lastAck + 10_000 > simulation.now || !failed.isEmpty { notifyNemesis(.acksCommitted) }
    }

    override func onResumed() {
        history.resumed(channel, failed: failed, rejected: rejected)
        failed = []
        rejected = []
        asksDeposedLeader = false
    }

    private func consume(prefetch: UInt16, _ options: ConsumeOptions = []) {
        subscription = history.subscribe(on: channel, to: position, isSoleConsumer: style == .alone)
        call(.qos(size: 0, count: prefetch, isGlobal: random.chance(perMille: 300)))
        call(.consume(queue: queue, consumer: "", options: options))
    }

    /// Deletes the queue if it is empty and unused, and declares it again. No message is lost, because a client with an
    /// unacked message is a consumer and so prevents the deletion.
    private func renew() {
        isDeleting = random.chance(perMille: 700)
        if isDeleting {
            call(.queueDelete(name: queue, ifUnused: true, ifEmpty: true)) { [unowned self] _ in
                self.isDeleting = false
            }
        }
        declareDeadQueue()
        consume(prefetch: 0)
    }

    /// Sends another `basic.get`, unless the first one has no reply yet.
    func wake() {
        schedule(0) { [unowned self] in
            guard self.isAsleep else { return }
            let terms = self.simulation.machines.map { $0.isLeader ? $0.node?.replica.term : nil }
            self.asksDeposedLeader = terms.contains { $0 ?? 0 > terms[self.machine] ?? .max }
            self.get()
        }
    }

    private func get() {
        subscription = history.subscribe(on: channel, to: position)
        call(.get(queue: queue, noAck: false)) { [unowned self] _ in
            if self.asksDeposedLeader { self.check("Q2: a leader answers a basic.get that was sent after its term") }
            guard self.style == .getter else {
                self.isAsleep = true
                return
            }
            self.schedule(self.random.between(0...self.queues.plan.publishInterval)) { [unowned self] in self.get() }
        }
    }

    override func onNotification(_ method: AMQPMethod) {
        guard case .cancel = method, tolerates(ReplyCode.notFound.rawValue) else { return super.onNotification(method) }
        disconnect()
    }

    // MARK: Deliveries

    override func received(_ method: AMQPMethod, _ properties: MessageProperties, _ body: ByteSlice) {
        switch method {
        case .deliver(_, let tag, let isRedelivered, _, _), .getOk(let tag, let isRedelivered, _, _, _):
            guard let subscription, let message = queues.message(in: body),
                let copy = identify(message, properties.headers ?? [:])
            else { return check("Q1: nobody has sent the message with tag \(tag)") }
            simulation.logEvent(name, "gets", "message \(message), tag \(tag)\(isRedelivered ? ", redelivered" : "")")
            if isRedelivered { simulation.coverage[.redelivered] += 1 } else { recordFirstDelivery() }
            check(history.delivered(copy, to: subscription, isRedelivered: isRedelivered))
            if isOpen { process(UnackedDelivery(tag: tag, copy: copy)) }
        default: super.received(method, properties, body)
        }
    }

    private func recordFirstDelivery() {
        deliveryBurst = (simulation.now, deliveryBurst.time == simulation.now ? deliveryBurst.count + 1 : 1)
        if deliveryBurst.count == 9 { notifyNemesis(.flooded) }
    }

    /// Returns the copy that a delivery refers to. For a dead letter, reads the source queue and the reason from the
    /// `x-death` header. Returns nil if that header is invalid.
    private func identify(_ message: Int, _ headers: FieldTable) -> QueueHistory.Copy? {
        if let position { return QueueHistory.Copy(message: message, queue: position) }
        guard let deaths = headers["x-death"]?.array, deaths.count == 1, let death = deaths[0].table,
            death["count"]?.integer == 1, let reason = death["reason"]?.text?.description,
            let origin = queues.plan.queues.firstIndex(where: { ByteString($0.name) == death["queue"]?.text })
        else { return nil }
        if let event = FaultClass(rawValue: "dead-" + reason.map { $0 == "_" ? "-" : $0 }) {
            simulation.coverage[event] += 1
        }
        check(
            history.recordDeadLetter(
                QueueHistory.Copy(message: message, queue: origin), reason: reason, at: simulation.now))
        return QueueHistory.Copy(message: message, queue: origin, isDead: true)
    }

    private func process(_ delivery: UnackedDelivery) {
        sessions.history.take(.message(delivery.copy), on: channel, of: connection)
        if style == .alone || style != .getter && rules?.hasSingleActiveConsumer == true {
            sessions.history.take(.consumer(queue: delivery.copy.queue), on: channel, of: connection)
        }
        unacked.append(delivery)
        switch style {
        case .holder: break
        case .listener: sessions.history.settle(delivery.copy, on: channel, isAck: true)
        case .mover: move()
        case .sleeper: settle(delivery, .requeue)
        case .collector: settle(delivery, isPoison(delivery.copy) ? .fail : .ack)
        case .worker, .getter, .alone, .renewer:
            if random.chance(perMille: 10) { return }
            schedule(random.between(0...queues.plan.processingTime)) { [unowned self] in
                self.chooseDisposition(delivery)
            }
        }
    }

    /// Whether this is a poison message: every consumer fails it, until it reaches the delivery limit.
    private func isPoison(_ copy: QueueHistory.Copy) -> Bool {
        copy.message % 17 == 0 && rules?.deliveryLimit != nil
    }

    private func chooseDisposition(_ delivery: UnackedDelivery) {
        guard unacked.contains(where: { $0.tag == delivery.tag }) else { return }
        if isPoison(delivery.copy) {
            settle(delivery, .fail)
            // Close the channel, so that the next leader must know of the failure.
            if random.chance(perMille: 300) { closeChannel() }
            return
        }
        if random.chance(perMille: queues.plan.refusalPerMille) {
            return settle(delivery, random.pick(delivery.copy.isDead ? [.requeue] : [.requeue, .fail, .reject]))
        }
        settle(delivery, .ack, multiple: random.chance(perMille: 200))
        // Close the channel, so that the node must commit the ack at once.
        if random.chance(perMille: 30) { closeChannel() }
    }

    private func settle(_ delivery: UnackedDelivery, _ disposition: QueueHistory.Disposition, multiple: Bool = false) {
        switch disposition {
        case .ack: send(.ack(tag: delivery.tag, multiple: multiple))
        case .requeue: send(.nack(tag: delivery.tag, multiple: multiple, requeue: true))
        case .reject, .fail: send(.reject(tag: delivery.tag, requeue: disposition == .fail))
        }
        let isMeant = { (other: UnackedDelivery) in other.tag == delivery.tag || multiple && other.tag < delivery.tag }
        for other in unacked where isMeant(other) {
            simulation.logEvent(name, "says \(disposition)", "message \(other.copy.message)")
            history.settled(other.copy, disposition, on: channel)
            sessions.history.settle(other.copy, on: channel, isAck: disposition == .ack)
            if disposition == .reject { rejected.append(other.copy) }
            if disposition == .ack { acked.append(other.copy) }
            if disposition == .fail { failed.append(other.copy) }
        }
        if disposition == .ack { lastAck = simulation.now }
        unacked.removeAll(where: isMeant)
    }

    /// Acks all unacked deliveries and publishes one message for each, in a transaction. After a rollback the
    /// deliveries stay unacked, so the next transaction tries again.
    private func move() {
        guard isOpen, !isInTransaction, !unacked.isEmpty else { return }
        isInTransaction = true
        let transaction = history.begin()
        let count = unacked.count
        for delivery in unacked {
            simulation.logEvent(name, "moves", "message \(delivery.copy.message)")
            send(.ack(tag: delivery.tag, multiple: false))
            history.ack(delivery.copy, in: transaction)
            publish(key: ByteString(queues.plan[.more].name), to: [.more], in: transaction)
        }
        end(transaction) { [unowned self] isCommitted in
            for delivery in self.unacked.prefix(count) where isCommitted {
                self.sessions.history.settle(delivery.copy, on: self.channel, isAck: true)
            }
            if isCommitted { self.unacked.removeFirst(count) }
            self.isInTransaction = false
            self.move()
        }
    }
}
