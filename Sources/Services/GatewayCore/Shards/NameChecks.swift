import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// Asks the other shards about the names of topics that this leader wants to create or change. Statuses are too late
/// for that: another shard may have created the topic since its last one.
///
/// A request reserves its names until the leader proposes its commands. Each request has a ticket, and waits while
/// another shard has reserved one of its names with an earlier ticket. Of equal tickets, the lower shard's is earlier.
/// A query carries the leader's newest ticket, and the other leader then gives out only later ones. So no two shards
/// hold one name, and a stream of new requests cannot starve an old one. This is the mutual exclusion of Ricart and
/// Agrawala (CACM 24(1), 1981), for each name.
///
/// Reservations are in memory, and end with the term. A leader answers only after a read barrier, so no earlier leader
/// can still add a topic. A new leader does not know which tickets its predecessor has let pass. So its first query
/// voids the answers that the other leader has from its shard.
package final class NameChecks {
    /// Uses of the names, by the number of the shard that has answered.
    typealias Uses = [Int: [ByteString: NameUse]]
    typealias Completion = (Result<Uses, OperationError>) -> Void

    /// The names of one batch of commands.
    private final class Request {
        let names: [ByteString]
        let ticket: UInt64
        let term: UInt64
        let deadline: Instant
        /// Nil once it was called. The names are reserved until then.
        var completion: Completion?
        var uses = Uses()

        init(_ names: [ByteString], ticket: UInt64, term: UInt64, deadline: Instant, completion: @escaping Completion) {
            self.names = names
            self.ticket = ticket
            self.term = term
            self.deadline = deadline
            self.completion = completion
        }

        func awaits(_ shard: Int) -> Bool { completion != nil && uses[shard]?.count ?? 0 < names.count }
    }

    /// State of the queries to one other shard. All its nodes are asked at once, so a node that hangs delays nothing.
    private struct Peer {
        /// Earliest time of the next query to each address; nil while one is under way.
        var nextQuery: [Instant?]
        /// Time for which the leader has waited for any answer; nil if it waits for none. It asks until it gets one.
        var waited: Duration?
        var failure: String?
        /// Term in the last query from that shard.
        var term: UInt64?
        /// Number of times that `term` has changed. An answer counts only in the epoch of its query.
        var epoch = 0
    }

    /// Time without an answer after which commands no longer wait for a shard. It is shorter than a send's timeout.
    private static let patience = Duration.milliseconds(1500)
    /// Minimum time that a request has. A Kafka client with a timeout of 0 still wants its topics.
    private static let minimumTime = Duration.seconds(5)
    /// Maximum time that one tick adds to a wait. After a pause of this process, the answer may wait in a socket.
    private static let maximumTickTime = Duration.milliseconds(250)
    /// Pause after a query that has failed, or has brought no request further.
    private static let retryPause = Duration.milliseconds(40)
    /// Maximum number of requests that one answer or tick completes. Each proposes commands in that turn of the loop.
    private static let maximumCompletions = 100

    /// In the order of arrival, and so of their tickets.
    private var requests: [Request] = []
    /// Ticket of a new request. It is above all that the queries of other shards have carried.
    private var ticket: UInt64 = 1
    /// One for each of `Shards.others`.
    private var peers: [Peer]
    private var lastTick: Instant
    private unowned let shards: Shards
    private let calls: any ShardCalls
    private let replica: Replica
    private let clock: any Clock

    init(_ shards: Shards, calls: any ShardCalls, replica: Replica, clock: any Clock) {
        self.shards = shards
        self.calls = calls
        self.replica = replica
        self.clock = clock
        lastTick = clock.now
        peers = shards.others.map { Peer(nextQuery: $0.addresses.map { _ in .zero }) }
    }

    /// The shards that send statuses, but have answered no query for `ShardWatch.silence`. Each has its last failure.
    package var unanswering: [(shard: Int, failure: String?)] {
        zip(shards.others, peers).filter { $1.waited ?? .zero >= ShardWatch.silence }.map { ($0.shard, $1.failure) }
    }

    /// Reserves `names`, which must be distinct. Calls `completion` when each other shard has answered, is silent, or
    /// has taken too long. The caller must propose its commands during that call. The error is `notLeader` if the term
    /// has ended, and `timedOut` if other shards have kept a name reserved beyond `deadline`.
    func check(_ names: [ByteString], deadline: Instant, _ completion: @escaping Completion) {
        guard let term = replica.leader?.term else { return completion(.failure(.notLeader)) }
        let now = clock.now
        let deadline = max(deadline, now + Self.minimumTime)
        let request = Request(names, ticket: ticket, term: term, deadline: deadline, completion: completion)
        // Thousands of requests can arrive in one turn, so this does not visit those that wait.
        if let result = result(of: request, now: now) { return completion(result) }
        requests.append(request)
        for position in peers.indices { ask(position, now: now) }
    }

    /// Raises the ticket of new requests above the query's. Returns the earliest ticket of each name that is reserved.
    func onQuery(_ query: NameQuery) -> [ByteString: UInt64] {
        ticket = max(ticket, min(query.ticket, .max - 1) + 1)
        if let position = shards.others.firstIndex(where: { $0.shard == query.shard }),
            peers[position].term != query.term
        {
            peers[position].term = query.term
            peers[position].epoch += 1
            for request in requests { request.uses[query.shard] = nil }
        }
        return tickets(of: Set(query.names))
    }

    /// The earliest ticket of each of `names` that this leader has reserved.
    func tickets(of names: Set<ByteString>) -> [ByteString: UInt64] {
        var tickets: [ByteString: UInt64] = [:]
        for request in requests.reversed() where request.completion != nil {
            for name in request.names where names.contains(name) { tickets[name] = request.ticket }
        }
        return tickets
    }

    func tick(now: Instant) {
        let elapsed = min(now - lastTick, Self.maximumTickTime)
        lastTick = now
        for position in peers.indices { peers[position].waited = peers[position].waited.map { $0 + elapsed } }
        proceed()
    }

    func abandon() {
        for request in requests { request.completion = nil }
        requests = []
    }

    private func proceed() {
        let now = clock.now
        var completions = 0
        for request in requests where completions < Self.maximumCompletions {
            guard let result = result(of: request, now: now) else { continue }
            completions += 1
            request.completion.take()?(result)
        }
        requests.removeAll { $0.completion == nil }
        for position in peers.indices { ask(position, now: now) }
    }

    /// Nil while the request waits.
    private func result(of request: Request, now: Instant) -> Result<Uses, OperationError>? {
        guard request.term == replica.leader?.term else { return .failure(.notLeader) }
        let waits = zip(shards.others, peers).contains { watch, peer in
            watch.works(now: now) && peer.waited ?? .zero < Self.patience && request.awaits(watch.shard)
        }
        return !waits ? .success(request.uses) : now >= request.deadline ? .failure(.timedOut) : nil
    }

    private func ask(_ position: Int, now: Instant) {
        let watch = shards.others[position]
        guard watch.works(now: now), let term = replica.leader?.term else {
            peers[position].waited = nil
            return
        }
        guard peers[position].waited != nil || requests.reversed().contains(where: { $0.awaits(watch.shard) })
        else { return }
        peers[position].waited = peers[position].waited ?? .zero
        let due = watch.addresses.indices.filter { peers[position].nextQuery[$0] ?? .distantFuture <= now }
        if due.isEmpty { return }
        let askers = requests.filter { $0.awaits(watch.shard) }
        let query = NameQuery(
            shard: shards.settings.own, term: term, ticket: askers.last?.ticket ?? 0,
            names: Self.namesToAsk(of: watch.shard, for: askers))
        let epoch = peers[position].epoch
        for target in due {
            peers[position].nextQuery[target] = nil
            calls.ask(watch.addresses[target], ofShard: watch.shard, .names(query)) { [weak self] in
                guard let self else { return }
                onAnswer($0, to: query, for: epoch == peers[position].epoch ? askers : [], from: target, of: position)
            }
        }
    }

    /// As many unanswered names as fit a query, from the oldest request on. Nothing holds up the oldest of all shards.
    private static func namesToAsk(of shard: Int, for askers: [Request]) -> [ByteString] {
        var chosen: Set<ByteString> = []
        var bytes = 0
        for request in askers {
            for name in request.names where request.uses[shard]?[name] == nil && !chosen.contains(name) {
                bytes += name.count + 1
                if bytes > NameQuery.maximumBytes { return chosen.sorted() }
                chosen.insert(name)
            }
        }
        return chosen.sorted()
    }

    private func onAnswer(
        _ result: Result<ByteSlice, ShardCallError>, to query: NameQuery, for askers: [Request], from target: Int,
        of position: Int
    ) {
        let watch = shards.others[position]
        peers[position].nextQuery[target] = clock.now + Self.retryPause
        let states: [ByteString: NameState]
        do throws(ShardCallError) {
            let listed = try NameAnswer.states(in: try result.get(), count: query.names.count, of: watch.status)
            states = Dictionary(uniqueKeysWithValues: zip(query.names, listed))
        } catch {
            peers[position].failure = "\(watch.addresses[target]): \(error.reason)"
            return
        }
        peers[position].waited = nil
        peers[position].failure = nil
        var isBlocked = false
        var hasProgress = false
        for request in askers where request.awaits(watch.shard) {
            for name in request.names {
                guard let state = states[name], request.uses[watch.shard]?[name] == nil else { continue }
                if let other = state.ticket, !precedes(request, other, of: watch.shard) {
                    isBlocked = true
                } else {
                    request.uses[watch.shard, default: [:]][name] = state.use
                    hasProgress = true
                }
            }
        }
        if hasProgress || !isBlocked { peers[position].nextQuery[target] = .zero }
        proceed()
    }

    /// The highest ticket precedes none, because no later one can follow it.
    private func precedes(_ request: Request, _ ticket: UInt64, of shard: Int) -> Bool {
        request.ticket < .max && (request.ticket, shards.settings.own) < (ticket, shard)
    }
}
