import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Deletes the queues and exchanges of deleted virtual hosts, a few in each turn of the event loop, and then the
/// virtual hosts themselves. A new leader continues this work.
final class VirtualHostRemover {
    private let context: QueueContext
    private let scheduler: QueueScheduler
    private let registry: QueueRegistry
    private let log: QueueLog
    private let lifecycle: QueueLifecycle

    /// Value of `VirtualHostTable.deletedAt` when the last pass began.
    private var deletedAt: UInt64 = 0
    /// Work of the current pass, in this order.
    private var topics: [UInt32] = []
    private var exchanges: [QueueName] = []
    private var hosts: [ByteString] = []
    /// Virtual hosts whose `endDeletion` is proposed, and not applied yet.
    private var ending: Set<ByteString> = []
    private var waiters: [(host: ByteString, reply: QueueReply<Void>)] = []

    init(
        context: QueueContext, scheduler: QueueScheduler, registry: QueueRegistry, log: QueueLog,
        lifecycle: QueueLifecycle
    ) {
        self.context = context
        self.scheduler = scheduler
        self.registry = registry
        self.log = log
        self.lifecycle = lifecycle
    }

    var hasWork: Bool {
        (!hosts.isEmpty || deletedAt != context.broker.hostDeletedAt && ending.isEmpty)
            && scheduler.hasLogCapacity
    }

    private func isDeleting(_ host: ByteString) -> Bool { context.broker.virtualHosts[host]?.isDeleting == true }

    func whenRemoved(_ host: ByteString, _ reply: @escaping QueueReply<Void>) {
        if isDeleting(host) { waiters.append((host, reply)) } else { reply(.success(())) }
    }

    /// Returns the pending requests, which the caller must fail.
    func close() -> [QueueReply<Void>] { exchange(&waiters, with: []).map(\.reply) }

    /// Does about `steps` of work.
    func serve(steps: Int) {
        let limit = context.budget.steps(of: .queues) + steps
        while hasWork, !context.budget.isInDebt, context.budget.steps(of: .queues) <= limit {
            context.charge(2)
            if let number = topics.popLast() {
                guard let name = context.broker.queue(ofTopic: number)?.declaration.name, isDeleting(name.host),
                    !log.changing.contains(name), let queue = registry.queue(QueueID(number))
                else { continue }
                registry.refresh(queue)
                lifecycle.delete(queue, for: [], beginCommand())
            } else if let name = exchanges.popLast() {
                lifecycle.redeclaredExchanges[name] = nil
                log.propose(.routing(.delete(name, ifUnused: false)), beginCommand())
            } else if let host = hosts.popLast() {
                end(host)
            } else {
                beginPass()
            }
        }
    }

    private func beginCommand() -> QueueReply<Void> {
        scheduler.beginOwnCommand()
        return { [scheduler] _ in scheduler.endOwnCommand() }
    }

    private func beginPass() {
        let broker = context.broker
        deletedAt = broker.hostDeletedAt
        hosts = broker.virtualHosts.all.filter(\.isDeleting).map(\.name)
        topics = hosts.contains { broker.queueCount(in: $0) > 0 } ? broker.queueCandidates : []
        exchanges = hosts.flatMap { broker.routing.exchanges(in: $0).map(\.name) }
        context.charge(broker.virtualHosts.all.count + exchanges.count)
    }

    private func end(_ host: ByteString) {
        let done = beginCommand()
        ending.insert(host)
        log.propose(.virtualHosts(.endDeletion(host))) { [self] result in
            done(result)
            ending.remove(host)
            // The pass has skipped a queue that was just being created. Another pass takes it.
            if isDeleting(host) {
                deletedAt = 0
                return
            }
            let ready = waiters.filter { $0.host == host }
            waiters.removeAll { $0.host == host }
            for waiter in ready { waiter.reply(result) }
        }
    }
}
