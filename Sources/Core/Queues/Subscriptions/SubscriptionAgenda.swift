import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Items in the order of their times. Unlike a heap, the list can remove any item, so it keeps no stale ones.
package struct TimerList<Item: AnyObject> {
    private var entries = ChunkedArray<(time: Instant, number: UInt64, item: Item)>()

    package init() {}

    var items: [Item] { entries.map(\.item) }

    /// Adds an item. No other item may have the same `number`.
    package mutating func insert(_ item: Item, number: UInt64, at time: Instant) {
        entries.insert((time, number, item), at: entries.lowerBound { ($0.time, $0.number) < (time, number) })
    }

    /// Removes an item that is in the list.
    package mutating func remove(number: UInt64, at time: Instant) {
        entries.remove(at: entries.lowerBound { ($0.time, $0.number) < (time, number) })
    }

    package func first(by now: Instant) -> Item? { entries.first.flatMap { $0.time <= now ? $0.item : nil } }
}

/// Loads subscriptions, and keeps the lists of those that have work.
final class SubscriptionAgenda {
    private let context: QueueContext
    private(set) var loaded: [UInt64: LeaderSubscription] = [:]
    /// All loaded subscriptions, in the order of their next check.
    var rotation = Deque<LeaderSubscription>()
    var duePartitions = Deque<SubscribedPartition>()
    var dueSubscriptions = Deque<LeaderSubscription>()
    private var timers = TimerList<SubscribedPartition>()
    private var partitionCount: UInt64 = 0
    /// Value of the budget's counter at which the current piece of work must pause.
    private var stepLimit = 0
    private var nextWarning = Instant.zero

    init(_ context: QueueContext) { self.context = context }

    /// Begins a piece of work. It gets a part of the turn's budget, so that other work is done, too.
    func beginWork() {
        context.charge(1)
        stepLimit = context.budget.steps(of: .queues) + context.settings.replication.stepsPerTurn / 8 + 1
    }

    var mayContinue: Bool { context.isOpen && context.budget.steps(of: .queues) < stepLimit }

    /// Finds a subscription; nil if it was deleted or reset.
    func subscription(_ id: UInt64) -> LeaderSubscription? {
        guard let stored = context.broker.subscriptions[id] else { return nil }
        if let found = loaded[id] { return found }
        let new = LeaderSubscription(stored: stored, broker: context.broker, quotas: context.quotas)
        loaded[id] = new
        rotation.append(new)
        context.charge(Steps.queue + stored.positions.count)
        for position in stored.positions where !position.attempts.isEmpty {
            partition(position.partition, of: new).map(markDue)
        }
        return new
    }

    /// Finds a partition; nil if it has never had a record, if its position has no room, or without the subscription.
    func partition(_ number: UInt32, of owner: LeaderSubscription) -> SubscribedPartition? {
        if let found = owner.partitions[number] { return found }
        context.charge(Steps.message)
        guard context.broker.partition(PartitionKey(topic: owner.topic, partition: number))?.endOffset ?? 0 > 0,
            let stored = context.broker.subscriptions[owner.id]
        else { return nil }
        if !stored.hasPosition(number) {
            do {
                let reservation = try context.quotas.reserve(1, of: .subscribedPartitions, for: stored.owner)
                owner.newPositions.append((number, reservation))
            } catch {
                owner.lacksPositions = true
                warn(owner, "the messages of partition \(number) are blocked: \(error)")
                return nil
            }
        }
        partitionCount += 1
        owner.partitions[number] = SubscribedPartition(stored[number], of: owner, number: partitionCount)
        return owner.partitions[number]
    }

    func markDue(_ partition: SubscribedPartition) {
        if !partition.isDue { duePartitions.append(partition) }
        partition.isDue = true
    }

    func markDue(_ subscription: LeaderSubscription) {
        if subscription.isDue || subscription.takeCount == 0 { return }
        subscription.isDue = true
        dueSubscriptions.append(subscription)
    }

    /// Lets the takes look for messages in the partition.
    func offer(_ partition: SubscribedPartition) {
        markDue(partition.owner)
        if partition.isCandidate { return }
        partition.isCandidate = true
        let owner = partition.owner
        if partition.isOwedTurn { owner.candidates.prepend(partition) } else { owner.candidates.append(partition) }
        retryUnmatched(of: owner)
    }

    func retryUnmatched(of owner: LeaderSubscription) {
        if owner.unmatched.isEmpty { return }
        context.charge(owner.unmatched.count)
        while let waiter = owner.unmatched.popLast() { owner.waiters.prepend(waiter) }
        markDue(owner)
    }

    /// Serves the partition at `time` or earlier.
    func wake(_ partition: SubscribedPartition, at time: Instant) {
        guard time < partition.wakeTime ?? .distantFuture else { return }
        cancelTimer(of: partition)
        partition.wakeTime = time
        timers.insert(partition, number: partition.number, at: time)
    }

    private func cancelTimer(of partition: SubscribedPartition) {
        if let time = partition.wakeTime.take() { timers.remove(number: partition.number, at: time) }
    }

    func tick() {
        for _ in 0..<4_096 {
            guard let partition = timers.first(by: context.now) else { return }
            cancelTimer(of: partition)
            markDue(partition)
        }
    }

    /// Logs a warning, at most once a minute for each subscription.
    func warn(_ owner: LeaderSubscription, _ text: @autoclosure () -> String) {
        let now = context.now
        guard now >= max(nextWarning, owner.nextWarning) else { return }
        nextWarning = now + .seconds(1)
        owner.nextWarning = now + .seconds(60)
        let topic = context.broker.name(ofTopic: owner.topic) ?? ""
        context.environment.onSubscriptionWarning?("group \(owner.group), topic \(topic): \(text())")
    }

    /// Forgets a subscription that was deleted or reset. Its partitions are served once more, to drop their attempts.
    func unload(_ owner: LeaderSubscription) {
        loaded[owner.id] = nil
        for partition in owner.partitions.values.sorted(by: { $0.number < $1.number }) {
            cancelTimer(of: partition)
            markDue(partition)
        }
        owner.close()
    }

    func close() {
        for subscription in rotation.takeAll() { subscription.close() }
        loaded = [:]
        duePartitions = []
        dueSubscriptions = []
        timers = TimerList()
    }
}
