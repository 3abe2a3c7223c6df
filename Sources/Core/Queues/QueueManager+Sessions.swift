import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Sessions of clients: their replicated state, and the messages and consumers that they bring from an earlier leader.
extension QueueManager {
    /// Whether sessions of earlier terms may still report messages and consumers.
    package var awaitsSessions: Bool { registry.sessions.awaitsAny }

    /// Adds a change of a session to the pending entry. Use `whenStored` to wait for the commit.
    package func change(_ client: QueueClient, _ kind: SessionChange.Kind) {
        context.charge(Steps.message)
        log.add(SessionChange(client, kind))
    }

    /// Like `whenStored`, but waits for no commit if the log has no pending change of this session.
    package func whenStored(for client: QueueClient, _ done: @escaping (Bool) -> Void) {
        log.whenStored(for: client, or: { false }, done)
    }

    /// Records an operation in the pending entry. Call this directly after `commit`, or if nothing is stored.
    package func record(_ operation: OperationID, _ outcome: OperationOutcome.Kind?) {
        log.record(operation, outcome)
        log.ensureCapacity(for: 0)
    }

    /// Charges the work budget for `count` small items that a session has handled by itself.
    package func charge(items count: Int) { context.charge(count * Steps.message) }

    package func refusal(for error: QueueError) -> QueueRefusal {
        QueueRefusal(error.kind, context.environment.format.text(for: error))
    }

    /// Session to which the queue is exclusive; nil for other queues.
    package func owner(of name: QueueName) -> QueueClient? { registry.queue(named: name)?.owner }

    /// The queue's current consumer timeout, in milliseconds; nil if it has none.
    package func consumerTimeout(of id: QueueID) -> Int64? { registry.loaded[id]?.settings.consumerTimeout }

    /// Deletes the exclusive queues of a connection that has ended. For `absentSince`, see `cancel`.
    package func disconnect(_ client: QueueClient, _ cascade: Cascade = Cascade(), absentSince: Instant? = nil) {
        lifecycle.disconnect(client, cascade, absentSince: absentSince)
    }

    /// Removes a session from the replicated state. `release` must give up the session's messages and consumers. It
    /// is called after the commit, because until then the session could still claim them at the next leader.
    package func endSession(
        _ client: QueueClient, absentSince: Instant?, keepsFinalState: Bool = false, release: @escaping () -> Void
    ) {
        change(client, keepsFinalState ? .expire : .end)
        log.whenStored { [self] _ in
            guard isOpen else { return }
            release()
            disconnect(client, absentSince: absentSince)
            registry.sessions.disconnected.remove(client)
            registry.sessions.stopAwaiting(client)
        }
    }

    // MARK: Restoring

    /// Makes a ready message unacked, because a client has got it earlier. Returns false if the message is not ready:
    /// it is settled, deleted or about to become a dead letter.
    package func claim(_ receipt: Receipt) -> Bool {
        context.charge(Steps.message)
        guard let queue = registry.queue(receipt.queue) else { return false }
        if !queue.settings.isStream {
            guard queue.messages.ready.contains(receipt.offset) else { return false }
            queue.messages.take(receipt.message)
        }
        if !queue.assigned.offsets.isEmpty { queue.assigned.offsets.remove(receipt.offset) }
        if receipt.needsAck { queue.unacked.count += 1 }
        scheduler.markDue(queue)
        return true
    }

    /// Makes a message ready at once, so that its session can `claim` it again. This counts as no attempt.
    package func unclaim(_ receipt: Receipt) {
        guard let queue = registry.loaded[receipt.queue] else { return }
        dispatcher.endDelivery(receipt, from: queue)
        if !queue.settings.isStream { queue.messages.requeue(receipt.message, receipt.attempts) }
    }

    /// Adds a consumer that a leader has accepted earlier. Returns false if its queue is deleted.
    package func restore(_ consumer: any QueueConsumer, _ options: ConsumerOptions, of id: QueueID, wasActive: Bool)
        -> Bool
    {
        context.charge(Steps.message)
        guard let queue = registry.queue(id) else { return false }
        add(consumer, options, to: queue, wasActive: wasActive)
        return true
    }

    /// Removes a consumer that will probably be added again. Unlike `cancel`, this keeps an auto-delete queue.
    package func suspend(_ consumer: any QueueConsumer, of id: QueueID) {
        guard let queue = registry.loaded[id], remove(consumer, from: queue) else { return }
        context.charge(Steps.message)
        queue.usage = (context.now, context.now + QueueRegistry.gracePeriod)
        scheduler.markDue(queue)
    }

    /// Tells the manager that a session has claimed all its messages, and has restored all its consumers.
    package func onRestored(_ client: QueueClient) { registry.sessions.stopAwaiting(client) }
}
