import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Read request that waits for records.
package protocol LongPollRequest: AnyObject {
    /// Called after a watched partition has changed. The request must call `endWait` before it responds.
    func onChange(endWait: () -> Void)
    /// Called when the wait has ended, by its deadline or by a failover. The request must respond now.
    func onExpired(_ watch: PartitionWatch)
}

/// The node's pending read requests, by partition and by deadline. A request costs nothing until one of its partitions
/// changes or its deadline comes. Responses never depend on the iteration order of a `Set`, so simulations are
/// deterministic.
package final class LongPolls {
    /// Time after which a watch without a request counts as unused. The next change to its partitions removes the
    /// watch.
    private static let unusedLifetime = Duration.seconds(1)
    /// Maximum number of partitions in a watch that is kept between requests. Nothing else limits the memory of
    /// watches.
    private static let maximumKeptPartitions = 2048
    /// Maximum time that one turn of the event loop spends on pending requests. One record can wake thousands of them.
    private static let turnLimit = Duration.milliseconds(10)

    private let replica: Replica
    private let clock: any Clock
    private let turns: Turns
    private var watches: Set<PartitionWatch> = []
    package private(set) var byPartition: [PartitionKey: Set<PartitionWatch>] = [:]
    private var deadlines = PollDeadlines()
    private var arrivals: UInt64 = 0
    /// Woken requests that must look for records again, in order. An element is stale if the watch's `arrival` differs.
    private var woken = Deque<(watch: PartitionWatch, arrival: UInt64)>()
    private var lastTick = Instant.zero

    package init(replica: Replica, clock: any Clock, turns: Turns) {
        self.replica = replica
        self.clock = clock
        self.turns = turns
    }

    /// Returns a watch for `query` on which no request waits. The caller must `add` a request to it.
    package func watch(_ query: PollQuery, for owner: WatchSet) -> PartitionWatch {
        if let spare = owner.spare, spare.query.hasPartitions(of: query) {
            spare.query = query
            return spare
        }
        let watch = PartitionWatch(owner, query)
        watches.insert(watch)
        owner.watches.insert(watch)
        for position in query.positions { byPartition[position.key, default: []].insert(watch) }
        return watch
    }

    package func add(_ request: any LongPollRequest, to watch: PartitionWatch, deadline: Instant) {
        arrivals += 1
        watch.request = request
        watch.deadline = deadline
        watch.arrival = arrivals
        if watch.owner.spare === watch { watch.owner.spare = nil }
        deadlines.insert(watch)
    }

    /// Drops the pending requests of a connection without responding to them.
    package func cancel(_ owner: WatchSet) {
        for watch in Self.inOrder(owner.watches.filter { $0.request != nil }) { endWait(on: watch) }
        if let spare = owner.spare { remove(spare) }
    }

    /// Wakes the request that waits on `watch`, for a gateway that tracks changes by itself.
    package func notify(_ watch: PartitionWatch) {
        guard watch.request != nil, !watch.isWoken else { return }
        watch.isWoken = true
        woken.append((watch, watch.arrival))
    }

    // MARK: Events

    /// Wakes the requests whose partitions have changed, and those whose topic is deleted.
    package func onApplied(_ changes: BrokerChanges) {
        guard !watches.isEmpty else { return }
        if changes.parts.contains(.access) { for watch in watches { watch.isQuiet = false } }
        var waiting: [PartitionWatch] = []
        for watch in affected(by: changes) {
            watch.isQuiet = false
            if watch.request != nil {
                if !watch.isWoken { waiting.append(watch) }
                watch.isWoken = true
            } else if watch.endedAt + Self.unusedLifetime < clock.now {
                remove(watch)
            }
        }
        for watch in Self.inOrder(waiting) { woken.append((watch, watch.arrival)) }
    }

    /// Makes all waits due, so that consumers look for the new leader. `endTurn` ends them, within its time limit.
    package func onRoleChange() {
        for watch in watches { watch.isQuiet = false }
        // Equal deadlines keep the order of the heap valid.
        for watch in deadlines.heap { watch.deadline = .zero }
        if !deadlines.heap.isEmpty { turns.request?() }
    }

    package func tick() { lastTick = clock.now }

    /// Retries the woken requests, and expires the waits that were due at the last tick.
    ///
    /// Waits that have become due since that tick expire one per turn of the event loop. This spreads the responses to
    /// idle consumers over many turns, so that they do not delay producers.
    package func endTurn() {
        if let watch = due(at: clock.now) { expire(watch) }
        guard !woken.isEmpty || due(at: lastTick) != nil else { return }
        let limit = (turns.stopwatch?() ?? .zero) + Self.turnLimit
        repeat {
            if let (watch, arrival) = woken.popFirst(), watch.isWoken, watch.arrival == arrival { wake(watch) }
            if let watch = due(at: lastTick) { expire(watch) }
        } while (!woken.isEmpty || due(at: lastTick) != nil) && (turns.stopwatch?() ?? .zero) < limit
        if !woken.isEmpty || due(at: lastTick) != nil { turns.request?() }
    }

    package func abandon() { woken = [] }

    private func due(at time: @autoclosure () -> Instant) -> PartitionWatch? {
        guard let watch = deadlines.heap.first, watch.deadline <= time() else { return nil }
        return watch
    }

    private static func inOrder(_ watches: some Collection<PartitionWatch>) -> [PartitionWatch] {
        watches.sorted { $0.arrival < $1.arrival }
    }

    private func affected(by changes: BrokerChanges) -> Set<PartitionWatch> {
        guard let keys = changes.changedPartitions else { return watches }
        var found: Set<PartitionWatch> = []
        if changes.parts.contains(.topics) { found = watches.filter { !$0.topics.allSatisfy(replica.broker.hasTopic) } }
        for key in keys {
            guard let watching = byPartition[key] else { continue }
            if found.isEmpty { found = watching } else { found.formUnion(watching) }
        }
        return found
    }

    private func wake(_ watch: PartitionWatch) {
        watch.isWoken = false
        guard let request = watch.request else { return }
        request.onChange { endWait(on: watch) }
    }

    private func expire(_ watch: PartitionWatch) {
        let request = watch.request
        endWait(on: watch)
        request?.onExpired(watch)
    }

    /// Ends the wait on `watch`. The watch is kept for its connection's next request, unless it has too many
    /// partitions.
    private func endWait(on watch: PartitionWatch) {
        deadlines.remove(watch)
        watch.isWoken = false
        watch.request = nil
        watch.endedAt = clock.now
        guard watch.query.positions.count <= Self.maximumKeptPartitions else { return remove(watch) }
        if let spare = watch.owner.spare { remove(spare) }
        watch.owner.spare = watch
    }

    private func remove(_ watch: PartitionWatch) {
        watches.remove(watch)
        watch.owner.watches.remove(watch)
        if watch.owner.spare === watch { watch.owner.spare = nil }
        for key in watch.query.positions.lazy.map(\.key) {
            byPartition[key]?.remove(watch)
            if byPartition[key]?.isEmpty == true { byPartition[key] = nil }
        }
    }
}
