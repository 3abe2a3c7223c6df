import HoldfastAMQPWire
import HoldfastBytes
import HoldfastClient
import HoldfastRecords
import HoldfastSimulatedIO

/// Publishes to the queue "jobs". Some messages name a queue or an exchange that does not exist.
final class Publisher: ClientProcess {
    override func start() {
        let machine = PublisherMachine(engine)
        engine.add(machine)
        publish(machine)
    }

    private func publish(_ machine: PublisherMachine) {
        guard run.isProducing else { return }
        for _ in 0..<run.random.pick([1, 1, 5]) {
            let number = record(for: "jobs", partitions: 1, isIdempotent: false).token.number
            let message = QueueMessage(
                exchange: chance(30) ? "missing" : "", routingKey: chance(50) ? "missing" : "jobs",
                properties: ByteSlice([0, 0]), body: ByteSlice(utf8: "\(number)"))
            let codes: [HoldfastError.Code] =
                !message.exchange.isEmpty ? [.notFound] : message.routingKey == "jobs" ? [] : [.unroutable]
            machine.publish(
                message, isMandatory: true,
                once("publishing message \(number)", allowing: codes) {
                    self.note($0.map { -1 }, of: number)
                })
        }
        within(400) { self.publish(machine) }
    }
}

/// Consumes the queue "jobs", or pulls from it.
final class Subscriber: ClientProcess {
    private var machine: SubscriptionMachine?

    override func start() {
        let prefetch: UInt16? = run.random.pick([nil, 1, 10])
        machine = SubscriptionMachine(AMQPClient(engine), queue: "jobs", prefetch: prefetch)
        machine?.onEvent = { [unowned self] event in
            switch event {
            case .delivery(let tag, let reply):
                let number = reply.body.messageNumber
                log("gets", "message \(number)")
                within(run.happens(.slowLoop) ? 1_500 : 10) { self.settle(tag, number) }
                if prefetch == nil { machine?.pull() }
            case .empty: within(300) { self.machine?.pull() }
            case .failed(let error): error.isRetriable ? within(1, stop) : fail("consuming", with: error)
            case .subscribed, .lost: break
            }
        }
        machine?.start()
        if prefetch == nil { machine?.pull() }
    }

    private func settle(_ tag: SubscriptionMachine.Tag, _ number: Int) {
        guard let machine else { return }
        if run.happens(.abort) { return machine.settle(tag, chance(500) ? .release : .reject(requeue: true)) }
        run.acked.insert(number)
        machine.settle(tag, .ack)
    }

    override func stop() {
        guard let machine = machine.take() else { return }
        let done: Completion<Bool> = once("closing") { _ in self.hasEnded = true }
        machine.close { done(.success($0)) }
    }

    override func abort() { stop() }
}
