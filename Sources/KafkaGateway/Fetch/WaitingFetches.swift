import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore

/// The node's waiting fetches, by partition and by deadline. A fetch costs nothing until one of its partitions changes
/// or its deadline comes. The order of the sets never decides the order of answers: simulations must be repeatable.
final class WaitingFetches {
    /// Time without a fetch after which a change of its partitions removes a watch.
    private static let unusedLifetime = Duration.seconds(1)
    /// Most partitions of a watch that is kept between two fetches. No other limit counts that memory.
    private static let maximumKeptPartitions = 2048
    /// Time that one turn of the event loop spends on waiting fetches. One record can wake thousands of them.
    private static let turnLimit = Duration.milliseconds(10)

    private unowned let hub: GatewayHub
    private var watches: Set<FetchWatch> = []
    private(set) var byPartition: [PartitionKey: Set<FetchWatch>] = [:]
    private var deadlines = FetchDeadlines()
    private var arrivals: UInt64 = 0
    /// Fetches that need a new search, in the order in which they get it.
    private var woken = Deque<FetchWait>()
    /// Time of the last tick.
    private var tickedAt = Instant.zero

    init(_ hub: GatewayHub) { self.hub = hub }

    /// Returns a watch for `question` on which no fetch waits. The caller must `add` a fetch for it.
    func watch(_ question: FetchQuestion, for session: KafkaSession) -> FetchWatch {
        if let spare = session.spareWatch, spare.question.hasPartitions(of: question) {
            spare.question = question
            return spare
        }
        let watch = FetchWatch(session, question)
        watches.insert(watch)
        session.watches.insert(watch)
        for position in question.positions { byPartition[position.key, default: []].insert(watch) }
        return watch
    }

    func add(_ fetch: FetchWait) {
        arrivals += 1
        fetch.number = arrivals
        fetch.watch.fetch = fetch
        if fetch.session.spareWatch === fetch.watch { fetch.session.spareWatch = nil }
        deadlines.insert(fetch)
    }

    func forget(_ session: KafkaSession) {
        for fetch in Self.inOrder(session.watches.compactMap(\.fetch)) { end(fetch) }
        if let spare = session.spareWatch { remove(spare) }
    }

    /// Wakes the fetches whose partitions have changed, and those whose topic is gone.
    func onApplied(_ changes: BrokerChanges) {
        guard !watches.isEmpty else { return }
        if changes.parts.contains(.access) { for watch in watches { watch.isQuiet = false } }
        var waiting: [FetchWait] = []
        for watch in concerned(by: changes) {
            watch.isQuiet = false
            if let fetch = watch.fetch {
                if !fetch.isWoken { waiting.append(fetch) }
                fetch.isWoken = true
            } else if watch.endedAt + Self.unusedLifetime < hub.now {
                remove(watch)
            }
        }
        woken.append(contentsOf: Self.inOrder(waiting))
    }

    func tick() { tickedAt = hub.now }

    /// Answers woken fetches that have enough bytes, and those that were due at the last tick. Of those due since, it
    /// answers one: a busy node so spreads idle consumers over its turns, and no producer waits for many of them.
    func endTurn() {
        if let fetch = due(at: hub.now) { answer(fetch) }
        guard !woken.isEmpty || due(at: tickedAt) != nil else { return }
        let limit = (hub.stopwatch?() ?? .zero) + Self.turnLimit
        repeat {
            if let fetch = woken.popFirst(), fetch.isWoken { search(fetch) }
            if let fetch = due(at: tickedAt) { answer(fetch) }
        } while (!woken.isEmpty || due(at: tickedAt) != nil) && (hub.stopwatch?() ?? .zero) < limit
    }

    func abandon() { woken = [] }

    private func due(at time: @autoclosure () -> Instant) -> FetchWait? {
        guard let fetch = deadlines.heap.first, fetch.deadline <= time() else { return nil }
        return fetch
    }

    private func search(_ fetch: FetchWait) {
        fetch.isWoken = false
        let found = fetch.searchAgain()
        guard found.isSatisfied(by: fetch.request) else { return }
        end(fetch)
        fetch.session.complete(fetch, found)
    }

    func answerAll() {
        for watch in watches { watch.isQuiet = false }
        while let fetch = deadlines.heap.first { answer(fetch) }
    }

    private static func inOrder(_ fetches: [FetchWait]) -> [FetchWait] { fetches.sorted { $0.number < $1.number } }

    private func concerned(by changes: BrokerChanges) -> Set<FetchWatch> {
        guard let keys = changes.changedPartitions else { return watches }
        var found: Set<FetchWatch> = []
        if changes.parts.contains(.topics) { found = watches.filter { !$0.topics.allSatisfy(hub.broker.hasTopic) } }
        for key in keys {
            guard let watching = byPartition[key] else { continue }
            if found.isEmpty { found = watching } else { found.formUnion(watching) }
        }
        return found
    }

    private func answer(_ fetch: FetchWait) {
        let watch = fetch.watch
        end(fetch)
        fetch.session.completeAtDeadline(fetch, watch)
    }

    /// Ends the wait. Its watch becomes the session's spare one, or is removed.
    private func end(_ fetch: FetchWait) {
        let watch = fetch.watch
        deadlines.remove(fetch)
        fetch.isWoken = false
        watch.fetch = nil
        watch.endedAt = hub.now
        guard watch.question.positions.count <= Self.maximumKeptPartitions else { return remove(watch) }
        if let spare = fetch.session.spareWatch { remove(spare) }
        fetch.session.spareWatch = watch
    }

    private func remove(_ watch: FetchWatch) {
        watches.remove(watch)
        watch.session.watches.remove(watch)
        if watch.session.spareWatch === watch { watch.session.spareWatch = nil }
        for key in watch.question.positions.lazy.map(\.key) {
            byPartition[key]?.remove(watch)
            if byPartition[key]?.isEmpty == true { byPartition[key] = nil }
        }
    }
}
