import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Finds out what a change of policies would do at once. The caller runs `advance` a little at a time, so that many
/// queues do not block the event loop.
package final class PolicyPreview {
    /// Numbers of the queues whose policy would change, and of the exchanges that would get another alternate.
    package private(set) var queues = 0
    package private(set) var exchanges = 0
    /// Number of messages that would be dropped: by a limit whose dead letters have no queue without limits, or with
    /// an unused queue that expires.
    package private(set) var dropped: Int64 = 0
    package private(set) var deadLettered: Int64 = 0
    /// Number of queues without consumers that would be deleted if they stay unused.
    package private(set) var expiringQueues = 0
    /// Whether the counts of messages are exact. Otherwise they are estimates, and even 0 may be too low.
    package private(set) var isExact = true
    /// Reason why the change must be refused; nil if there is none so far.
    package private(set) var error: QueueError?

    private static let negligibleSteps = 500
    private static let checkedBindings = 8

    private let manager: QueueManager
    private let host: ByteString
    private let old: PolicyMatcher.List
    let new: PolicyMatcher.List
    /// The old and new versions of the changed policies. Only a name that one of them matches can be affected.
    private let changed: PolicyMatcher.List
    private var topics: [UInt32]
    private var exchangeNames: [QueueName]

    /// Call `QueueManager.validate` for each change first.
    package init(_ changes: [PolicyChange], in host: ByteString, _ manager: QueueManager) {
        self.manager = manager
        self.host = host
        let matcher = manager.registry.policies
        let names = Set(changes.map(\.name))
        old = matcher.list(of: host)
        new = matcher.compile(changes.applied(to: old.map(\.policy)))
        changed = (new + old).filter { names.contains($0.policy.name) }
        topics = manager.context.broker.queueCount(in: host) == 0 ? [] : manager.context.broker.queueCandidates
        exchangeNames = manager.exchangeNames(host: host)
    }

    /// Examines one queue or exchange. Returns false when the preview is complete, or has an `error`.
    package func advance() -> Bool {
        if !manager.isOpen { error = .notLeading }
        guard error == nil else { return false }
        let matcher = manager.registry.policies
        if let name = exchangeNames.popLast() {
            let policies = compare(.exchange(name)) { matcher.match(name, nil, in: $0, steps: &$1) }
            if policies?.0?.alternateExchange != policies?.1?.alternateExchange { exchanges += 1 }
            return true
        }
        guard let number = topics.popLast() else { return false }
        guard let declaration = manager.context.broker.queue(ofTopic: number)?.declaration,
            declaration.name.host == host,
            let (old, new) = compare(.queue(declaration.name), { matcher.match(declaration, in: $0, steps: &$1) }),
            let queue = manager.registry.loaded[QueueID(number)] ?? manager.registry.restored(number)
        else { return true }
        queues += 1
        count(queue, from: declaration.settings(under: old), to: declaration.settings(under: new))
        return true
    }

    /// The old and the new policy of a queue or an exchange; nil if they are the same.
    private func compare(
        _ resource: QueueResource, _ match: (PolicyMatcher.List, _ steps: inout Int) -> PolicyMatcher.Match
    ) -> (Policy?, Policy?)? {
        var steps = 0
        // A costly pattern may use up the steps of the other policies, even if it does not match.
        if match(changed, &steps) == .none, steps < Self.negligibleSteps { return nil }
        let before = match(old, &steps)
        let after = match(new, &steps)
        if after == .tooCostly, before != .tooCostly { error = .costlyPolicies(resource) }
        return before == after ? nil : (before.policy, after.policy)
    }

    private func count(_ queue: LeaderQueue, from old: QueueSettings, to new: QueueSettings) {
        manager.registry.refresh(queue)
        let context = manager.context
        let ready = queue.messages.ready
        let isTighter = { (limit: KeyPath<QueueSettings, Int64?>) in
            new[keyPath: limit] ?? .max < old[keyPath: limit] ?? .max
        }
        if isTighter(\.unusedLifetime), queue.consumers.count == 0 {
            let held = Int64(queue.unacked.count) + queue.pendingDeadLetters + manager.pendingCount(for: queue)
            dropped = dropped + ready.count + held
            expiringQueues = expiringQueues + 1
            return
        }
        countPending(for: queue, from: old, to: new)
        if isTighter(\.retentionMilliseconds) || isTighter(\.retentionBytes) {
            let start = context.broker.retentionStart(ofStream: queue.key, new, at: context.agreedMilliseconds)
            dropped += ready.count(in: 0..<max(start, 0))
            return
        }
        // A shorter time to live holds only for later messages.
        guard isTighter(\.maximumLength) || isTighter(\.maximumBytes) || new.overflow != old.overflow else { return }
        let count = context.broker.countOverLimits(new, of: queue.key, ready: ready)
        if new.maximumBytes != nil, new.overflow == .dropHead, !ready.isEmpty { isExact = false }
        // Messages that consumers hold now meet the limits when they are requeued.
        if queue.unacked.count > 0 { isExact = false }
        guard count > 0, let exchange = new.deadLetterExchange.map(queue.name.sibling) else {
            dropped += count
            return
        }
        if keepsDeadLetters(exchange, key: new.deadLetterKey) {
            deadLettered += count
            return
        }
        dropped = dropped + count
        isExact = false
    }

    /// Counts the dead letters that wait in a queue, and the messages that wait for room in it.
    private func countPending(for queue: LeaderQueue, from old: QueueSettings, to new: QueueSettings) {
        let isRerouted = new.deadLetterExchange != old.deadLetterExchange || new.deadLetterKey != old.deadLetterKey
        if !new.isAtLeastOnce, old.isAtLeastOnce || isRerouted,
            let count = queue.backlogs.first(where: { $0.kind == .limits })?.count, count > 0
        {
            dropped = dropped + count
            isExact = false
        }
        let pending = manager.pendingCount(for: queue)
        guard pending > 0 else { return }
        // Each message that expires makes room for the next one.
        if new.messageLifetime ?? .max < old.messageLifetime ?? .max { isExact = false }
        guard new.overflow == .dropHead, new.hasLengthLimit else { return }
        let room = new.maximumBytes == nil ? max((new.maximumLength ?? 0) - queue.messages.ready.count, 0) : 0
        guard pending > room else { return }
        if new.maximumBytes != nil || queue.consumers.count > 0 { isExact = false }
        let exchange = new.deadLetterExchange.map(queue.name.sibling)
        if let exchange, keepsDeadLetters(exchange, key: new.deadLetterKey) {
            deadLettered += pending - room
        } else {
            dropped = dropped + pending - room
            isExact = isExact && exchange == nil
        }
    }

    /// Whether an exchange leads to queues, and none of them would have a limit. Only its first bindings are checked.
    private func keepsDeadLetters(_ exchange: QueueName, key: ByteString?) -> Bool {
        let bindings = manager.report(ofExchange: exchange, rows: 0..<Self.checkedBindings)?.bindings.rows
        let bound = bindings?.filter { $0.target == .queue }.map(\.destination)
        guard let names = exchange.name.isEmpty ? key.map({ [$0] }) : bound, !names.isEmpty else { return false }
        return names.allSatisfy { name in
            guard let target = manager.registry.queue(named: exchange.sibling(name))?.declaration else { return false }
            var steps = 0
            let policy = manager.registry.policies.match(target, in: new, steps: &steps).policy
            let settings = target.settings(under: policy)
            return !settings.hasLengthLimit && settings.messageLifetime == nil
        }
    }
}
