import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastSimulatedIO

/// A consumer of a `SubscribedGroup`.
protocol Subscriber: AnyObject {
    func begin()
    /// Ends the consumer's process.
    func stop()
    /// Sends an acknowledgement. `delay` is the wanted time until the next delivery, in microseconds.
    func acknowledge(_ delivery: SubscriptionHistory.Delivery, _ type: AckType, delay: UInt64)
}

/// The consumers of one group. It decides what they do with their messages, and keeps their history.
final class SubscribedGroup {
    typealias Take = SubscriptionHistory.Take
    typealias Delivery = SubscriptionHistory.Delivery

    unowned let workload: SubscriptionWorkload
    let plan: SubscriptionPlan.Group
    var history: SubscriptionHistory
    private var random: SimulationRandom
    /// All consumers so far, including those that have stopped.
    private var consumers: [any Subscriber] = []
    private var lastNumber = 0
    /// Decisions of stalled consumers with receipts of an ordered group. Each acts only once.
    private var stalled: [() -> Void] = []

    init(_ workload: SubscriptionWorkload, _ plan: SubscriptionPlan.Group, _ random: SimulationRandom) {
        self.workload = workload
        self.plan = plan
        self.random = random
        history = SubscriptionHistory(group: plan)
    }

    var simulation: Simulation { workload.simulation }
    var hasConsumers: Bool { !consumers.isEmpty }
    /// Id of the newest subscription; 0 before the first.
    var subscription: UInt64 { history.subscriptions.last?.id ?? 0 }

    /// Returns a new number for a token or a session.
    func nextNumber() -> Int {
        lastNumber += 1
        return lastNumber
    }

    /// Starts a consumer. After a while it dies, and a new one takes its place.
    func addConsumer() {
        let name = "\(plan.name)-\(consumers.count)"
        let lifetime = workload.plan.consumerLifetime
        let available: [Feature] =
            plan.kind == .kafka ? [.shareGroup] : [.pop, .grpc].filter { workload.mixed.plan.has($0) }
        let consumer: any Subscriber =
            switch plan.isOrderedByRequests ? .pop : random.pick(available) {
            case .pop: PopConsumer(name, self, random.fork())
            case .grpc: GRPCConsumer(name, self, random.fork())
            default: ShareConsumer(name, self, random.fork())
            }
        consumers.append(consumer)
        consumer.begin()
        simulation.after(random.between(lifetime / 2...lifetime * 3 / 2)) { [unowned self] in
            guard !workload.isClosing else { return }
            simulation.logEvent(name, "dies")
            consumer.stop()
            addConsumer()
        }
    }

    func stop() { for consumer in consumers { consumer.stop() } }

    // MARK: Messages

    func beginTake(token: Int, holdTime: UInt64) -> Take {
        Take(
            token: token, sent: simulation.now, holdTime: holdTime, subscription: subscription,
            elections: (simulation.observer.elections, 0))
    }

    /// Records a message of the answer to `take`. `features` are those of the consumer. `property` finds a property
    /// of the message; a redriven copy names its original in them.
    func receive(
        _ found: SubscriptionHistory.Place, body: ByteSlice?, count: Int, _ take: Take, by name: String,
        meeting features: [Feature], property: (ByteString) -> ByteSlice? = { _ in nil }
    ) -> Delivery {
        let numbers = [DeadLetterHeader.partition, DeadLetterHeader.offset].map {
            property($0).flatMap { Int64(ByteString($0)) }
        }
        var place = found
        var copyOffset = Int64?.none
        if let partition = numbers[0], let offset = numbers[1] {
            place = .init(partition: Int32(partition), offset: offset)
            copyOffset = found.offset
        }
        let value = body.flatMap(workload.mixed.number)
        if let value {
            let isRedriven = history.isRedriven(place)
            workload.mixed.history.meet(value, features + (isRedriven ? [.redrive] : []))
        }
        var take = take
        take.isUncertain = take.subscription != subscription && history.subscriptions.count > 1
        take.received = simulation.now
        take.elections.received = simulation.observer.elections
        take.subscription = subscription
        simulation.logEvent(name, "takes", "\(place), count \(count), token \(take.token), asked at \(take.sent)")
        if count > 1 { simulation.coverage[plan.kind == .kafka ? .shareRedelivered : .popRedelivered] += 1 }
        if copyOffset == nil, workload.isRemote(place) {
            simulation.coverage[plan.kind == .kafka ? .remoteSegmentShared : .remoteSegmentPopped] += 1
        }
        simulation.nemesis.onCrashPoint(.flooded, in: simulation)
        let delivery = Delivery(take: take, place: place, value: value ?? -1, count: count, copyOffset: copyOffset)
        history.deliveries.append(delivery)
        return delivery
    }

    /// Lets a consumer work on an answer. Sometimes it stalls until its time has run out.
    func process(_ answer: [Delivery], by consumer: any Subscriber, mayForget: Bool) {
        // A late acknowledgement is most harmful just when another consumer has got an earlier message.
        while answer.first?.count ?? 0 > 1, let resume = stalled.popLast() { resume() }
        let stalls = !workload.isClosing && random.chance(perMille: 200)
        for delivery in answer {
            let time = stalls ? delivery.take.holdTime + random.between(0...300_000) : random.between(0...10_000)
            var undecided = Optional(delivery)
            let resume = { [unowned self] in
                if let delivery = undecided.take() { decide(delivery, consumer, mayForget: mayForget) }
            }
            if stalls, plan.isOrdered, plan.kind == .rocketMQ { stalled.append(resume) }
            simulation.after(time, resume)
        }
    }

    /// All consumers fail on the multiples of 11, and reject those of 13.
    private func decide(_ delivery: Delivery, _ consumer: any Subscriber, mayForget: Bool) {
        let draw = workload.isClosing ? .max : random.below(25)
        if draw == 0, mayForget { return }
        if draw == 1 {
            consumer.acknowledge(delivery, .renew, delay: plan.holdTime)
            return simulation.after(random.between(0...plan.holdTime)) { [unowned self] in
                decide(delivery, consumer, mayForget: mayForget)
            }
        }
        let fails = draw < 4 || delivery.value % 11 == 0
        let delay: UInt64 = workload.isClosing || !fails ? 0 : random.pick([0, 50_000, 300_000, 2_000_000])
        consumer.acknowledge(delivery, fails ? .release : delivery.value % 13 == 0 ? .reject : .accept, delay: delay)
    }

    /// Records that a consumer sends an acknowledgement. The result records whether its receipt was valid.
    func send(_ type: AckType, of delivery: Delivery, delay: UInt64, by name: String) -> (Bool) -> Void {
        let number = history.acknowledgements.count
        history.acknowledgements.append(.init(delivery: delivery, type: type, delay: delay, sent: simulation.now))
        simulation.logEvent(name, "sends", "\(type) of \(delivery.place), token \(delivery.take.token), for \(delay)")
        if type == .reject || type == .release && delay == 0 && delivery.count == plan.limit {
            simulation.nemesis.onCrashPoint(.storing, in: simulation)
            workload.admin.onLastFailure(in: plan)
        }
        return { [unowned self] isValid in
            simulation.logEvent(name, isValid ? "is confirmed" : "is refused", "\(type) of \(delivery.place)")
            history.acknowledgements[number].answer = (isValid, simulation.now)
            guard isValid else {
                simulation.coverage[.receiptRefused] += 1
                return
            }
            if delivery.take.elections.received < simulation.observer.elections {
                simulation.coverage[.receiptOutlivedLeader] += 1
            }
            simulation.nemesis.onCrashPoint(.acksCommitted, in: simulation)
        }
    }
}
