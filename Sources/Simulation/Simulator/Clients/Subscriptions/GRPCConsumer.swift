import HoldfastBytes
import HoldfastQueues
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// RocketMQ's simple or push consumer. It changes its node after each failure.
final class GRPCConsumer: GRPCClient, Subscriber {
    private static let wait: UInt64 = 300_000

    private unowned let group: SubscribedGroup
    /// Whether the consumer's node renews its messages.
    private let isPush: Bool
    private lazy var machine = anyMachine()
    private let receipts = Receipts()

    init(_ name: String, _ group: SubscribedGroup, _ random: SimulationRandom) {
        var random = random
        self.group = group
        isPush = random.chance(perMille: 400)
        super.init(name: name + (isPush ? "-push" : ""), simulation: group.simulation, random: random)
    }

    func begin() { receive(token: group.nextNumber(), isRepeated: false) }

    private func receive(token: Int, isRepeated: Bool) {
        var take = group.beginTake(token: token, holdTime: isPush ? SubscriptionPlan.renewalTime : group.plan.holdTime)
        take.isRepeated = isRepeated
        let hasAttemptID = isPush || token % 3 != 0
        var request = ProtobufWriter()
        request.message(1) { $0.text(2, group.plan.name) }
        request.message(2) { $0.message(1) { $0.text(2, SubscriptionPlan.topic) } }
        request.message(3) { [filter = group.plan.filter] in
            $0.integer(1, filter == .sql ? 2 : 1)
            $0.text(2, filter.expression)
        }
        request.integer(4, [1, 2, 4, 32][token % 4])
        if isPush { request.integer(6, 1) } else { request.duration(5, .microseconds(take.holdTime)) }
        request.duration(7, .microseconds(Self.wait))
        if hasAttemptID { request.text(8, "\(token)") }
        let stream = lastStream + 1
        call(.receiveMessage, request.finish(), at: machine) { [unowned self] code, responses in
            let answer = try responses.filter { $0.has(2) }.map { try record(try $0.message(2), take) }
            if isRepeated, !answer.isEmpty { simulation.coverage[.takeRepeated] += 1 }
            // Some responses count as lost. They are dropped only here, after the history has recorded their messages.
            let isLost = !answer.isEmpty && !group.workload.isClosing && random.chance(perMille: 100)
            if !isLost, code == .ok || code == .messageNotFound {
                group.process(answer, by: self, mayForget: !isPush)
                return pause(0...20_000) { [unowned self] in begin() }
            }
            if isLost, isPush, random.chance(perMille: 500) {
                cancel(stream, at: machine)
                return pause(0...20_000) { [unowned self] in begin() }
            }
            close(machine)
            machine = anyMachine()
            pause(10_000...100_000) { [unowned self] in
                if hasAttemptID { receive(token: token, isRepeated: true) } else { begin() }
            }
        }
    }

    private func record(_ message: ProtobufMessage, _ take: SubscribedGroup.Take) throws -> SubscribedGroup.Delivery {
        let system = try message.message(3)
        let place = SubscriptionHistory.Place(partition: Int32(system.integer(13)), offset: system.integer(14))
        let properties = try message.messages(2).map { (name: try $0.text(1), value: $0.bytes(2)) }
        let count = Int(system.integer(16))
        let delivery = group.receive(place, body: message.bytes(4), count: count, take, by: name, meeting: [.grpc]) {
            wanted in properties.first { $0.name == wanted }?.value
        }
        receipts.add(try system.text(12), of: delivery)
        return delivery
    }

    /// A simple consumer renews a message by changing its invisible time.
    func acknowledge(_ delivery: SubscriptionHistory.Delivery, _ type: AckType, delay: UInt64) {
        guard !isStopped, !isPush || type != .renew else { return }
        receipts.use(of: delivery) { [unowned self] in send(type, of: delivery, $0, delay: delay) }
    }

    /// Sends an acknowledgement until it has an answer, often through another node than the message came from.
    private func send(_ type: AckType, of delivery: SubscribedGroup.Delivery, _ receipt: ByteString, delay: UInt64) {
        let method: GRPCMethod =
            type == .accept
            ? .ackMessage : type == .reject ? .forwardMessageToDeadLetterQueue : .changeInvisibleDuration
        var request = ProtobufWriter()
        request.message(1) { $0.text(2, group.plan.name) }
        request.message(2) { $0.text(2, SubscriptionPlan.topic) }
        if type == .accept { request.message(3) { $0.text(2, receipt) } } else { request.text(3, receipt) }
        if method == .changeInvisibleDuration { request.duration(4, .microseconds(delay)) }
        let record = group.send(type, of: delivery, delay: delay, by: name)
        let node = random.chance(perMille: 300) ? anyMachine() : machine
        call(method, request.finish(), at: node) { [unowned self] code, _ in
            guard code == .ok || code == .invalidReceipt else {
                return pause(20_000...200_000) { [unowned self] in send(type, of: delivery, receipt, delay: delay) }
            }
            record(code == .ok)
            receipts.onAnswer(for: receipt)
        }
    }
}
