import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// State of one queue, for operators.
package struct QueueReport: Sendable {
    /// Number of the queue's topic.
    package let number: UInt32
    package let counts: MessageCounts
    package let losses: QueueLosses
    package let isStream: Bool
    package let declaration: QueueDeclaration
    package let isExclusive: Bool
    package let ready: Int
    /// Number of unacked messages, including those that wait to become dead letters.
    package let unacked: Int
    package let deadLettersPending: Int
    /// Number of messages in the pending list, or postponed for this queue. They are neither ready nor unacked.
    package let pending: Int
    /// Part of the ready and unacked messages that is spare.
    package let spare: Int
    package let alarm: QueueAlarm?
    package let consumers: Int
    package let counters: QueueCounters
    package let publishedPerSecond: Int
    package let deliveredPerSecond: Int
    /// Age of the oldest message that is ready or unacked; nil if there is none.
    package let oldestMilliseconds: Int64?
    /// The policy that applies; nil if there is none, or if this node does not lead.
    package let policy: Policy?
    package let isMuted: Bool
    /// Whether the queue was restored from a backup under another name (`RestoredMessages.isCopy`).
    package let isRestoredCopy: Bool
    /// Whether failed messages of other queues end here, as far as this leader has seen.
    package var collectsFailures = false
}

extension Replica {
    /// State of a queue; nil if it does not exist. On a node that is not the leader, all unsettled messages count as
    /// ready. `counts`, `losses` and `pending` then come from the replicated state, and the other statistics are 0.
    package func report(ofQueue name: QueueName) -> QueueReport? {
        if let manager = leader?.queues { return manager.report(of: name) }
        guard let number = broker.number(ofQueue: name), let queue = broker.queue(ofTopic: number) else { return nil }
        return QueueReport(
            number: number, counts: broker.messageCounts(ofQueue: number), losses: queue.losses,
            isStream: QueueSettings(queue.declaration.arguments).isStream,
            declaration: queue.declaration, isExclusive: queue.session != nil,
            ready: Int(broker.size(ofTopic: number).records), unacked: 0, deadLettersPending: 0,
            pending: Int(broker.pendingCount(for: number)), spare: Int(queue.spare.offsets.count), alarm: nil,
            consumers: 0, counters: QueueCounters(), publishedPerSecond: 0, deliveredPerSecond: 0,
            oldestMilliseconds: nil, policy: nil, isMuted: broker.isMuted(name), isRestoredCopy: queue.restored.isCopy)
    }
}

/// Sums over all queues. The counters include deleted queues.
package struct QueueTotals: Sendable {
    package internal(set) var queues = 0
    package internal(set) var ready = 0
    package internal(set) var unacked = 0
    /// The part of `unacked` that is in streams, where a message stays ready, too.
    package internal(set) var unackedInStreams = 0
    package internal(set) var deadLettersPending = 0
    package internal(set) var pending = 0
    package internal(set) var spare = 0
    /// Number of the queues that `Broker.isUnclaimed`, and of the ready messages in them.
    package internal(set) var unclaimed = (queues: 0, ready: 0)
    package internal(set) var consumers = 0
    package internal(set) var counters = QueueCounters()
    package internal(set) var losses = QueueLosses()
    package internal(set) var publishedPerSecond = 0
    package internal(set) var deliveredPerSecond = 0
    package internal(set) var oldestMilliseconds: Int64?
}

/// One page of the bindings of a queue or an exchange.
package struct BindingPage: Sendable {
    package fileprivate(set) var rows: [BindingRequest] = []
    /// Number of bindings on all pages.
    package fileprivate(set) var total = 0

    package init() {}
}

package struct ExchangeReport: Sendable {
    package let declaration: ExchangeDeclaration
    package let bindings: BindingPage
}

/// Reports for operators.
extension QueueManager {
    /// With `reads`, the oldest message may be read from the disk, to learn its exact age.
    package func report(of name: QueueName, reads: Bool = true) -> QueueReport? {
        guard let queue = registry.queue(named: name) else { return nil }
        registry.updatePolicy(of: queue)
        return report(of: queue, reads: reads)
    }

    /// Reports on at most `limit` queues, sorted by `QueueName.topicName`, from `first` on. A nil `host` selects all
    /// virtual hosts.
    package func reports(
        host: ByteString?, from first: ByteString, limit: Int, withExclusive: Bool = true
    ) -> [QueueReport] {
        guard isOpen else { return [] }
        // The topic names of a virtual host have a common prefix, which is empty for the default virtual host.
        let prefix = host.map { QueueName(host: $0, name: "").topicName } ?? ""
        var found: [(name: ByteString, queue: LeaderQueue)] = []
        let exclusive = context.broker.exclusiveQueues.byName
        for (name, number) in exclusive[exclusive.lowerBound { $0.topic < max(first, prefix) }...] {
            if !withExclusive || found.count == limit || !name.hasPrefix(prefix) { break }
            guard let queue = registry.queue(QueueID(number)) else { continue }
            if queue.name.host == host ?? queue.name.host { found.append((name, queue)) }
        }
        var stored = 0
        for number in context.broker.topicNumbers(from: max(first, prefix)) {
            if stored == limit { break }
            if !prefix.isEmpty, context.broker.name(ofTopic: number)?.hasPrefix(prefix) != true { break }
            guard let name = context.broker.queue(ofTopic: number)?.declaration.name, name.host == host ?? name.host,
                let queue = registry.queue(QueueID(number))
            else { continue }
            found.append((name.topicName, queue))
            stored += 1
        }
        return found.sorted { $0.name < $1.name }.prefix(limit).map { report(of: $0.queue, reads: true) }
    }

    package func consumers(of name: QueueName) -> [any QueueConsumer] {
        registry.queue(named: name)?.consumers.all ?? []
    }

    /// Whether the consumer does not wait for a single active consumer to leave.
    package func isActive(_ consumer: any QueueConsumer, of name: QueueName) -> Bool {
        registry.queue(named: name)?.consumers.isActive(consumer) == true
    }

    /// Returns the bindings to a queue that are at the positions `rows` of the full list.
    package func bindings(to name: QueueName, rows: Range<Int>) -> BindingPage {
        guard let queue = registry.queue(named: name) else { return BindingPage() }
        return page(of: context.broker.routing.bindings.bindings(to: queue.id, rows: rows))
    }

    /// Sums over all queues, computed in one call. With many queues this blocks the event loop: use `QueueTotalsScan`.
    package var totals: QueueTotals {
        var scan = QueueTotalsScan(self)
        return scan.proceed(limit: .max) ?? QueueTotals()
    }

    func report(of queue: LeaderQueue, reads: Bool) -> QueueReport {
        registry.refresh(queue)
        let deadPending = Int(queue.pendingDeadLetters)
        let isEmpty = queue.messages.ready.isEmpty && queue.unacked.count + deadPending == 0
        let counts = messageCounts(of: queue)
        return QueueReport(
            number: queue.key.topic, counts: counts,
            losses: context.broker.queue(ofTopic: queue.key.topic)?.losses ?? QueueLosses(),
            isStream: queue.settings.isStream,
            declaration: queue.declaration, isExclusive: queue.owner != nil, ready: queue.counts.ready,
            unacked: queue.unacked.count + deadPending, deadLettersPending: deadPending,
            pending: Int(counts.pending),
            spare: Int(context.broker.queue(ofTopic: queue.key.topic)?.spare.offsets.count ?? 0),
            alarm: queue.alarm.current,
            consumers: queue.consumers.count, counters: queue.traffic.counters,
            publishedPerSecond: queue.traffic.publishRate.perSecond(now: context.now),
            deliveredPerSecond: queue.traffic.deliveryRate.perSecond(now: context.now),
            oldestMilliseconds: (isEmpty ? nil : reader.oldestTimestamp(of: queue, reads: reads))
                .map { max(context.agreedMilliseconds - $0, 0) },
            policy: queue.policy.match.policy, isMuted: context.broker.isMuted(queue.name),
            isRestoredCopy: queue.restored.isCopy,
            collectsFailures: queue.alarm.hasGotFailures && queue.settings.deadLetterExchange == nil)
    }

    /// Completes the replicated message counts of a queue with what only the leader knows.
    private func messageCounts(of queue: LeaderQueue) -> MessageCounts {
        var counts = context.broker.messageCounts(ofQueue: queue.key.topic)
        counts.pending += pending.postponed[queue.id]
        let held = queue.settings.isStream ? 0 : Int64(queue.unacked.count)
        counts.hold(inFlight: held, deadPending: queue.pendingDeadLetters)
        if queue.unstable > 0, let partition = context.broker.partition(queue.key) {
            counts.blocker = context.broker.blocker(of: partition, now: context.agreedMilliseconds)
        }
        guard counts.blocker == nil else { return counts }
        if case .deadLettersWait(let reason) = queue.alarm.current {
            counts.blocker = .deadLetters(reason.text)
        } else if context.isBlocked(queue.key.topic) {
            counts.blocker = .diskQuota
        } else if queue.mayRefuse, counts.pending > 0 || queue.exceedsLimit(adding: 1, bytes: 1) {
            counts.blocker = .full
        } else if counts.backlog > 0, held == 0, queue.consumers.count == 0 {
            counts.blocker = .noConsumer
        }
        return counts
    }

    /// Queues with an alarm. `count` is their total number, and `some` lists at most `limit` of them.
    package func alarms(limit: Int) -> (count: Int, some: [(queue: QueueName, alarm: QueueAlarm)]) {
        let some = monitor.alarmed.values.prefix(limit).sorted { $0.id < $1.id }
        return (monitor.alarmed.count, some.compactMap { queue in queue.alarm.current.map { (queue.name, $0) } })
    }

    /// Names of the exchanges of a virtual host, sorted, without the default exchange.
    package func exchangeNames(host: ByteString) -> [QueueName] {
        var names = context.broker.routing.exchanges(in: host).map(\.name)
        for name in ExchangeDeclaration.standard.map({ QueueName(host: host, name: $0.name) }) {
            let index = names.lowerBound { $0 < name }
            if index == names.count || names[index] != name { names.insert(name, at: index) }
        }
        return names
    }

    /// An exchange with the bindings at the positions `rows`; nil if it does not exist.
    package func report(ofExchange name: QueueName, rows: Range<Int>) -> ExchangeReport? {
        guard !name.name.isEmpty, let exchange = context.broker.routing[name] else { return nil }
        let stored = context.broker.routing.bindings.bindings(from: name, rows: rows)
        return ExchangeReport(declaration: exchange, bindings: page(of: stored))
    }

    private func page(of found: BindingIndex.Page) -> BindingPage {
        var page = BindingPage()
        page.rows = found.rows.compactMap { request(for: $1, from: $0) }
        page.total = found.total
        return page
    }

    private func request(for binding: Binding, from source: QueueName) -> BindingRequest? {
        var request = BindingRequest(
            source: source, target: .exchange, destination: "", key: binding.key, arguments: binding.arguments)
        switch binding.destination {
        case .exchange(let name): request.destination = name
        case .queue(let id):
            guard let queue = registry.queue(id) else { return nil }
            request.target = .queue
            request.destination = queue.name.name
        }
        return request
    }
}
