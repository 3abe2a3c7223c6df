import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Runs all subscriptions while this node leads. It checks no permissions, and only the rate quota for dead letters.
///
/// A *take* is a consumer's request for messages. Each reply waits for its log entry or for a read barrier, except the
/// reply to a take that gets no messages. `Handbook/Internals/Subscriptions.md` explains the design.
package final class SubscriptionManager {
    private static let sweepInterval = Duration.milliseconds(100)
    /// Number of subscriptions and partitions that one call of `sweep` visits.
    private static let sweepSize = 1_024
    /// Time after the last take for which a subscription follows the new records of its topic.
    private static let watchTime = Duration.seconds(10)

    let context: QueueContext
    let log: QueueLog
    let mover: Mover
    let agenda: SubscriptionAgenda
    let ledger: AttemptLedger
    let starter: SubscriptionStarter
    package private(set) var alarms = SubscriptionAlarms()
    private let cache: BatchCache
    private let dispatcher: TakeDispatcher
    private let deadLetters: SubscriptionDeadLetters
    /// Subscriptions with recent takes, by topic.
    private var watchers: [UInt32: [LeaderSubscription]] = [:]
    /// Partitions with new records, of which the watchers must learn. The partition `.max` stands for all.
    private var changed = Deque<PartitionKey>()
    private var isChanged: Set<PartitionKey> = []
    /// Watchers that have not learned of a change yet.
    private var wakeups = Deque<(watcher: LeaderSubscription, partition: UInt32)>()
    /// Tokens of ended sessions, whose locks are not released yet.
    private var endedSessions = Deque<UInt64>()
    /// Ids of the subscriptions that have had a redrive in this term, by topic.
    var redriven: [UInt32: Set<UInt64>] = [:]
    /// Redrives under way, by group. Two of one group would copy the same messages.
    var redrives: [ByteString: GroupRedrive] = [:]
    private var nextSweep = Instant.zero
    /// Id up to which `sweep` has loaded all subscriptions.
    private var sweptID: UInt64 = 0

    init(_ mover: Mover) {
        self.mover = mover
        context = mover.context
        log = mover.log
        agenda = SubscriptionAgenda(context)
        ledger = AttemptLedger(context: context, log: log, writer: mover.writer, agenda: agenda)
        starter = SubscriptionStarter(context: context, log: log, agenda: agenda)
        cache = BatchCache(context, agenda)
        dispatcher = TakeDispatcher(context: context, log: log, agenda: agenda, ledger: ledger, cache: cache)
        deadLetters = SubscriptionDeadLetters(mover, agenda: agenda, ledger: ledger, cache: cache)
    }

    package var topics: GroupTopics { GroupTopics(context: context, log: log) }

    // MARK: Takes

    /// Gives due messages first, then new ones. Waits if there are none; the answer is empty at the end of the wait.
    /// The take replaces a waiting one with the same group and token. `demand` must not call the manager.
    package func take(
        _ request: TakeRequest, demand: @escaping () -> Demand, _ reply: @escaping SubscriptionReply<[TakenMessages]>
    ) {
        dispatcher.cancel(group: request.group, token: request.token)
        guard context.isOpen else { return reply(.failure(.notLeading)) }
        let sources = request.sources
        let user = request.user
        if let error = context.quotas.refusal(sources.count, of: .pendingTakes, for: user) {
            return reply(.failure(.refused(error)))
        }
        context.charge(Steps.request + Steps.message * sources.count)
        let take = dispatcher.add(request, demand: demand, reply)
        let all = request.wantsRetries ? addingRetries(to: request) : sources
        // The first topic with messages answers, so the order varies.
        let first = Int((take.number &* 0x9e37_79b9_7f4a_7c15) >> 33) % max(all.count, 1)
        for source in all[first...] + all[..<first] where !attach(take, to: source) {
            // A group that has no room for the subscription to its retries must still get its other messages.
            let isNeeded = !request.wantsRetries || source.topic == sources[0].topic
            starter.start(group: request.group, topic: source.topic, request.kind, at: nil, resets: false, by: user) {
                [self] in
                if case .failure(let error) = $0 { return isNeeded ? dispatcher.end(take, error: error) : () }
                if context.isOpen, !take.hasEnded, !attach(take, to: source) { dispatcher.end(take) }
            }
        }
    }

    /// Sources of a take for one topic and the group's retries. A repeated take must get the messages of its token, so
    /// it waits only at the subscription that has them, or may have them.
    private func addingRetries(to request: TakeRequest) -> [TakeRequest.Source] {
        guard let topic = context.broker.retryTopic(ofGroup: request.group), topic != request.sources[0].topic,
            context.broker.size(ofTopic: topic).records > 0,
            find(group: request.group, topic: request.sources[0].topic)?.storedCount ?? 0 == 0
        else { return request.sources }
        let all = request.sources + [.init(topic: topic)]
        let owners = ledger.holdings(of: request.token).map(\.partition.owner)
        let held = all.first { source in owners.contains { $0.group == request.group && $0.topic == source.topic } }
        return held.map { [$0] } ?? all
    }

    /// Lets a take wait at a subscription. Returns false if there is no such subscription.
    private func attach(_ take: PendingTake, to source: TakeRequest.Source) -> Bool {
        guard let owner = find(group: take.request.group, topic: source.topic),
            let stored = context.broker.subscriptions[owner.id]
        else { return false }
        refresh(owner, stored)
        owner.prune()
        owner.takeCount += 1
        owner.lastUser = take.request.user
        noteConsumer(of: owner, stored, take.request.kind)
        owner.arrivals.append((take, source.partitions))
        take.subscriptions.append(owner)
        if owner.watchesUntil == nil {
            watchers[owner.topic, default: []].append(owner)
            wakeups.append((owner, .max))
        }
        owner.watchesUntil = take.deadline + Self.watchTime
        agenda.markDue(owner)
        let filter = owner.holdsRetries ? .all : take.request.filter ?? .all
        if let other = owner.filter, other != filter {
            let both = "'\(other.expression.prefix(200))' and '\(filter.expression.prefix(200))'"
            agenda.warn(owner, "members have the filters \(both), so each skips messages that the other wants")
        }
        owner.filter = filter
        return true
    }

    /// Updates the leader's view with changes that do not come from its own `SubscriptionStep`s: the subscription's
    /// kind, its settings, and the group's committed offsets.
    func refresh(_ owner: LeaderSubscription, _ stored: Subscription) {
        owner.kind = stored.kind
        owner.refreshSettings(context.broker)
        guard exchange(&owner.lastCommit, with: stored.lastCommit) != stored.lastCommit else { return }
        context.charge(stored.positions.count)
        for position in stored.positions {
            if let partition = owner.partitions[position.partition] {
                ledger.follow(commit: position.committed, in: partition)
            }
        }
    }

    /// Lets the log record the kind of the last take, and its user as a `GroupUser`. Another kind of consumer or
    /// another user may have made the subscription.
    private func noteConsumer(of owner: LeaderSubscription, _ stored: Subscription, _ kind: Subscription.Kind) {
        let group = owner.group
        let user = owner.lastUser
        let isNewKind = (!stored.isActive || stored.kind != kind) && context.now >= owner.nextActivation
        let isNewUser =
            context.quotas.limits.areRulesEnforced && context.broker.subscriptions.users(ofGroup: group).wouldAdd(user)
            && context.broker.name(ofTopic: owner.topic).map(TopicName.isOfGroup) == false
        guard isNewKind || isNewUser else { return }
        if isNewKind { owner.nextActivation = context.now + Self.watchTime }
        // After a failure, a later take tries again.
        starter.start(group: group, topic: owner.topic, kind, at: nil, resets: false, by: user) { _ in }
    }

    func find(group: ByteString, topic: UInt32) -> LeaderSubscription? {
        context.broker.subscriptions.id(group: group, topic: topic).flatMap(agenda.subscription)
    }

    /// Ends a pending take with an empty answer.
    package func cancel(group: ByteString, token: UInt64) { dispatcher.cancel(group: group, token: token) }

    /// Ends the pending take of a session, and releases its locks. The token must not be used again.
    package func endSession(group: ByteString, token: UInt64) {
        cancel(group: group, token: token)
        if context.isOpen { endedSessions.append(token) }
    }

    // MARK: Events

    var hasWork: Bool {
        !agenda.duePartitions.isEmpty || !agenda.dueSubscriptions.isEmpty && dispatcher.hasRoom || !changed.isEmpty
            || !wakeups.isEmpty || !endedSessions.isEmpty || starter.hasWork
    }

    func onApplied(_ changes: BrokerChanges) {
        if watchers.isEmpty { return }
        let keys = changes.changedPartitions ?? changes.changedTopics.map { PartitionKey(topic: $0, partition: .max) }
        for key in keys where watchers[key.topic] != nil && isChanged.insert(key).inserted { changed.append(key) }
    }

    func serve() {
        agenda.beginWork()
        starter.serve()
        while agenda.mayContinue, let token = endedSessions.popFirst() {
            for holding in ledger.holdings(of: token) {
                let locked = ledger.attempts(of: holding).filter { $0.phase == .locked }
                for attempt in locked { ledger.expire(attempt, in: holding.partition) }
            }
        }
        agenda.beginWork()
        while agenda.mayContinue, notifyWatcher() {}
        agenda.beginWork()
        while agenda.mayContinue, let partition = agenda.duePartitions.popFirst() { maintain(partition) }
        agenda.beginWork()
        while agenda.mayContinue, dispatcher.hasRoom, let owner = agenda.dueSubscriptions.popFirst() {
            owner.isDue = false
            dispatcher.serve(owner)
            context.charge(Steps.queue)
        }
    }

    /// Does one step of telling the watchers of new records. Returns false if nothing is left.
    private func notifyWatcher() -> Bool {
        if let (watcher, number) = wakeups.popFirst() {
            let count = UInt32(context.broker.partitionCount(ofTopic: watcher.topic) ?? 0)
            let numbers = number == .max ? 0..<count : number..<number + 1
            context.charge(2 + numbers.count)
            for number in numbers { agenda.partition(number, of: watcher).map(agenda.offer) }
            return true
        }
        guard let key = changed.popFirst() else { return false }
        isChanged.remove(key)
        for watcher in watchers[key.topic] ?? [] { wakeups.append((watcher, key.partition)) }
        context.charge(2 + wakeups.count)
        return true
    }

    private func maintain(_ partition: SubscribedPartition) {
        partition.isDue = false
        defer { context.charge(Steps.queue) }
        guard context.broker.subscriptions.has(partition.owner.id),
            let start = context.broker.partition(partition.key)?.logStartOffset
        else { return ledger.drain(partition) }
        guard ledger.dropDeleted(before: start, in: partition) else { return }
        ledger.expireDue(in: partition)
        ledger.giveUpExpiring(in: partition)
        // A redriven message becomes a dead letter again if consumers commit offsets, because they do not go back to
        // it. The same holds if compaction could remove it.
        if partition.redrivenEnd > 0, let stored = context.broker.subscriptions[partition.owner.id],
            !stored.isActive || stored[partition.key.partition].isCommitNewer
                || context.broker.isCompacted(topic: stored.topic)
        {
            ledger.giveUpRedriven(in: partition)
        }
        deadLetters.serve(partition)
        agenda.offer(partition)
    }

    func tick() {
        dispatcher.tick()
        guard context.isOpen else { return }
        agenda.tick()
        cache.tick()
        guard context.now >= nextSweep else { return }
        nextSweep = context.now + Self.sweepInterval
        sweep()
    }

    /// Visits some subscriptions. This finds the work that no client causes: attempts of an earlier leader, deleted
    /// records, and changes of clocks, settings and limits.
    private func sweep() {
        var visited = 0
        while visited < Self.sweepSize / 2 {
            let all = context.broker.subscriptions.all
            guard let stored = all.element(at: all.lowerBound { $0.id <= sweptID }) else { break }
            visited = visited + 1 + stored.positions.count
            sweptID = stored.id
            _ = agenda.subscription(stored.id)
        }
        var unwatched = Set<UInt32>()
        var ended = [PendingTake]()
        for _ in 0..<agenda.rotation.count {
            let owner = agenda.rotation.removeFirst()
            let stored = context.broker.subscriptions[owner.id]
            if let time = owner.watchesUntil, stored == nil || owner.takeCount == 0 && time <= context.now {
                owner.watchesUntil = nil
                unwatched.insert(owner.topic)
            }
            if let stored {
                agenda.rotation.append(owner)
                revisit(owner, stored)
                alarms.update(owner, limit: ledger.partitionLimit(for: owner.quotaUsage))
            } else {
                ended += [owner.arrivals, owner.waiters, owner.unmatched].joined().map(\.take)
                agenda.unload(owner)
                alarms.remove(owner.id)
            }
            visited += 1 + (stored?.positions.count ?? 16)
            if visited >= Self.sweepSize { break }
        }
        for topic in unwatched.sorted() {
            watchers[topic]?.removeAll { $0.watchesUntil == nil }
            if watchers[topic]?.isEmpty == true { watchers[topic] = nil }
        }
        for take in ended { dispatcher.end(take) }
    }

    private func revisit(_ owner: LeaderSubscription, _ stored: Subscription) {
        refresh(owner, stored)
        agenda.retryUnmatched(of: owner)
        if owner.lacksPositions, context.quotas.hasRoom(for: 1, of: .subscribedPartitions, for: stored.owner) {
            owner.lacksPositions = false
            wakeups.append((owner, .max))
        }
        owner.newPositions.removeAll { stored.hasPosition($0.partition) }
        for position in stored.positions {
            let key = PartitionKey(topic: owner.topic, partition: position.partition)
            if !position.attempts.isEmpty || position.next < context.broker.partition(key)?.logStartOffset ?? 0 {
                agenda.partition(key.partition, of: owner).map(agenda.markDue)
            }
        }
    }

    /// Forgets all state. The result tells the waiting clients that leadership has ended.
    func close() -> () -> Void {
        let takes = dispatcher.close().compactMap { $0.reply.take() }
        let starts = starter.close()
        let unfinished = exchange(&redrives, with: [:]).sorted { $0.key < $1.key }
        agenda.close()
        ledger.close()
        cache.close()
        watchers = [:]
        changed = []
        wakeups = []
        endedSessions = []
        return {
            for reply in takes { reply(.failure(.notLeading)) }
            for reply in starts { reply(.failure(.notLeading)) }
            for (_, redrive) in unfinished { redrive.reply(.failure(.notLeading)) }
        }
    }
}
