import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords

extension Queue {
    /// Runs `handler` for up to `concurrency` messages at a time, until a shutdown or the task's cancellation.
    ///
    /// A return acknowledges the message, unless the task is cancelled by then. An error goes to the observer. The
    /// message keeps its place among the `concurrency` for the pause of `backoff`, and is then requeued as a failed
    /// delivery. Work that a cancellation or a shutdown interrupts does not count as a failed delivery.
    ///
    /// A crash of the process counts as a failed delivery for all messages that it holds. So the call prefetches none.
    /// A message that has failed runs alone, unless this call's handler has thrown for it. If `declareQueue` has given
    /// a delivery limit of 2 or more, a busy call runs a message with only one failure beside others.
    /// - Throws: `invalidArgument` if `concurrency` is out of range, and the `HoldfastError`s of `consume`.
    public func process(
        concurrency: Int = 1, backoff: Backoff = Backoff(),
        @_inheritActorContext _ handler: @escaping @Sendable (Delivery) async throws -> Void
    ) async throws {
        let processor = try Processor(queues.runtime, concurrency: concurrency, backoff, handler)
        let thrown = ThrownMessages()
        _ = try await receive(prefetch: UInt16(concurrency), startsWithOne: concurrency > 1) { deliveries in
            try await withThrowingDiscardingTaskGroup { group in
                for _ in 0..<concurrency { group.addTask { try await work(on: deliveries.buffer, processor, thrown) } }
            }
        }
    }

    /// Number of failed deliveries with which a message may still run beside others, and so fail by their crash. It is
    /// 0 if the delivery limit is unknown.
    private var toleratedFailures: Int {
        guard case .queueDeclare(_, _, let arguments)? = declaration else { return 0 }
        return arguments["x-delivery-limit"]?.integer == 1 ? 0 : 1
    }

    /// A lost delivery is no error here, because the queue delivers its message again.
    private func work(on buffer: DeliveryBuffer, _ processor: Processor<Delivery>, _ thrown: ThrownMessages)
        async throws
    {
        // Errors in a row lengthen the pause, also if each message fails only once.
        var errors = 0
        while let delivery = try await buffer.next() {
            let isSuspect = delivery.failures > 0 && !thrown.contains(delivery)
            let isAlone = delivery.tag.company == .alone
            if isSuspect, delivery.failures > toleratedFailures, delivery.tag.company == .shared {
                // The message comes again when all others are settled.
                buffer.setLimitedToOne(true)
                buffer.settle(delivery.tag, .release)
                continue
            }
            if isAlone, !isSuspect { buffer.setLimitedToOne(false) }
            let failures = max(errors, delivery.failures)
            let outcome = await processor.attempt(delivery, failures: failures, fields: ["queue": name]) {
                thrown.insert(delivery)
                if isAlone, isSuspect { buffer.setLimitedToOne(false) }
            }
            switch outcome {
            case .done:
                errors = 0
                buffer.settle(delivery.tag, .ack)
            case .failed:
                errors += 1
                buffer.settle(delivery.tag, .reject(requeue: true))
            case .interrupted: buffer.settle(delivery.tag, .release)
            }
        }
    }
}

/// Recent messages for which a handler has thrown, known by their bodies. Errors explain their failed deliveries.
private final class ThrownMessages: Sendable {
    private static let generationSize = 1 << 16

    private let hashes = Locked((new: Set<Int>(), old: Set<Int>()))

    func insert(_ delivery: Delivery) {
        let hash = delivery.body.hashValue
        hashes.withLock { hashes in
            if hashes.new.count == Self.generationSize { hashes = ([], hashes.new) }
            hashes.new.insert(hash)
        }
    }

    func contains(_ delivery: Delivery) -> Bool {
        let hash = delivery.body.hashValue
        return hashes.withLock { $0.new.contains(hash) || $0.old.contains(hash) }
    }
}
