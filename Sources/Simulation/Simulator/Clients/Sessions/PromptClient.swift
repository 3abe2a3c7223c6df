import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords
import HoldfastSimulatedIO

/// Client that publishes steadily to a queue with a short time to live, and acks each message at once. The queue has a
/// single active consumer, so a new leader holds its messages back while it waits for other sessions.
final class PromptClient: SteppingClient {
    private var history = PromptHistory()
    private var elections = 0

    override func channelOpened() {
        history = PromptHistory()
        let rules = QueueRules(
            name: "", lifetimeMilliseconds: PromptHistory.lifetimeMilliseconds, hasSingleActiveConsumer: true)
        call(.queueDeclare(name: ownQueue, options: .durable, arguments: rules.arguments))
        call(.confirmSelect(noWait: false))
        call(.consume(queue: ownQueue, consumer: "", options: [])) { [unowned self] _ in if isOpen { step() } }
    }

    override func step() { publish(history.send(at: simulation.now), key: ownQueue) }

    /// Tells the history of faults that can delay a delivery or shorten a time to live, but need not delay a confirm.
    private func observeFaults() {
        let now = simulation.now
        let isNewLeader = exchange(&elections, with: simulation.observer.elections) != simulation.observer.elections
        let mayReadSlowly = simulation.machines.contains { machine in
            let isHurt = machine.health.mayFail || machine.health.isDamaged || machine.health.hasBadEntry
            return machine.isLeader && (isHurt || machine.stalledUntil > now || machine.diskDelay > 0)
        }
        if isNewLeader || mayReadSlowly || simulation.hasSlowLinks || simulation.hasClockFaults || !isOpen {
            history.onDisturbed(at: now)
        }
    }

    override func onNotification(_ method: AMQPMethod) {
        observeFaults()
        switch method {
        case .ack: history.onConfirmed(at: simulation.now)
        case .nack where mayLackLeader: history.onNacked()
        default: return super.onNotification(method)
        }
        finishStep(pause: 50_000...150_000, closesPerMille: 5)
    }

    override func received(_ method: AMQPMethod, _ properties: MessageProperties, _ body: ByteSlice) {
        guard case .deliver(_, let tag, _, _, _) = method else { return super.received(method, properties, body) }
        simulation.logEvent(name, "gets", "number \(body.text), tag \(tag)")
        observeFaults()
        check(history.receive(Int(body.text) ?? 0, at: simulation.now))
        if isOpen { send(.ack(tag: tag, multiple: false)) }
    }
}
