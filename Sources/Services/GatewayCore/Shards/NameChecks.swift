import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// Asks the other shards about the names of topics that this leader wants to create or change. The cached `ShardStatus`
/// is not enough for that: the other shard may have created the topic since it sent that status.
///
/// The leader batches requests into *rounds*. A round reserves the names of all requests that are queued at its start,
/// until the leader has proposed their commands. Each round has a *ticket*, a logical timestamp. If shard 1 reserves
/// `orders` with ticket 4 and shard 2 with ticket 5, shard 2 waits until shard 1 has finished its round. Each query
/// carries its ticket, and the receiver gives its own later rounds higher ones. So a round waits for at most one round
/// of each shard, however busy that shard is. This is the mutual exclusion of Ricart and Agrawala (CACM 24(1), 1981),
/// for each name. `PartBudget` limits the size of a round, and shares it between the users.
///
/// Tickets and reservations are only in memory. After a failover, shard 1 may use ticket 1 for `orders`, although its
/// old leader has told shard 2's round 5 that the name is free. So when a query with an earlier ticket arrives, shard 2
/// discards shard 1's responses about those names, and asks again. With that rule, no two shards hold one name,
/// whatever their tickets are. A leader responds only after a read barrier, so no earlier leader can still add a topic.
package final class NameChecks {
    /// Uses of the names, by the number of the shard that has answered.
    typealias Uses = [Int: [ByteString: NameUse]]
    typealias Completion = (Result<Uses, OperationError>) -> Void

    /// The names of one batch of commands.
    private struct Request {
        let names: [ByteString]
        let term: UInt64
        let deadline: Instant
        let completion: Completion
    }

    /// Requests that reserve their names together.
    private final class Round {
        let ticket: UInt64
        let reserved: Set<ByteString>
        /// The reserved names, ascending.
        private let names: [ByteString]
        /// The requests that are not completed yet, in the order of arrival.
        var requests: [Request]
        var uses = Uses()

        init(_ requests: [Request], ticket: UInt64) {
            self.requests = requests
            self.ticket = ticket
            reserved = Set(requests.flatMap(\.names))
            names = reserved.sorted()
        }

        func awaits(_ shard: Int) -> Bool { uses[shard]?.count ?? 0 < names.count }

        /// As many names without an answer from `shard` as fit a query.
        func namesToAsk(of shard: Int) -> [ByteString] {
            var chosen: [ByteString] = []
            var bytes = 0
            for name in names where uses[shard]?[name] == nil {
                bytes += name.count + 1
                if bytes > NameQuery.maximumBytes { break }
                chosen.append(name)
            }
            return chosen
        }
    }

    /// State of the queries to one other shard. All its nodes are asked at once, so a node that hangs delays nothing.
    private struct Peer {
        /// Earliest time of the next query to each address; nil while one is under way.
        var nextQuery: [Instant?]
        /// Time for which the leader has waited for any answer; nil if it waits for none. It asks until it gets one.
        var waited: Duration?
        var failure: String?
        /// Incremented to invalidate the queries in flight. A response is used only if `epoch` is the same as when its
        /// query was sent.
        var epoch = 0
    }

    /// Time without an answer after which commands no longer wait for a shard. It is shorter than a send's timeout.
    private static let patience = Duration.milliseconds(1500)
    /// Minimum time that a request has. A Kafka client with a timeout of 0 still wants its topics.
    private static let minimumTime = Duration.seconds(5)
    /// Maximum time that one tick adds to `Peer.waited`. After a pause of this process, the response may already be in
    /// the socket, so the pause must not count as the other shard's silence.
    private static let maximumTickTime = Duration.milliseconds(250)
    /// Delay before the next query if one has failed, or if earlier rounds had reserved all its names.
    private static let retryPause = Duration.milliseconds(40)
    /// Maximum number of requests that one answer or tick completes. Each proposes commands in that turn of the loop.
    private static let maximumCompletions = 100

    /// Nil if no request waits.
    private var round: Round?
    /// Requests for the next round, in the order of arrival.
    private var queued: [Request] = []
    /// Ticket of the next round. It is above all that the queries of other shards have carried.
    private var nextTicket: UInt64 = 1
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

    /// The shards that send statuses, but have answered no query for `ShardWatch.timeout`. Each has its last failure.
    package var unanswering: [(shard: Int, failure: String?)] {
        zip(shards.others, peers).filter { $1.waited ?? .zero >= ShardWatch.timeout }.map { ($0.shard, $1.failure) }
    }

    /// Reserves `names`. Calls `completion` when each other shard has answered, is unreachable, or has taken too long.
    /// The caller must propose its commands during that call. The error is `notLeader` if the term has ended, and
    /// `timedOut` if other shards have kept a name reserved beyond `deadline`.
    func check(_ names: [ByteString], deadline: Instant, _ completion: @escaping Completion) {
        guard let term = replica.leader?.term else { return completion(.failure(.notLeader)) }
        let deadline = max(deadline, clock.now + Self.minimumTime)
        queued.append(Request(names: names, term: term, deadline: deadline, completion: completion))
        // Thousands of requests can arrive in one turn, so only the first one visits those that wait.
        if round == nil { proceed() }
    }

    /// Takes note of another leader's query. Returns the ticket of each of its names that this leader has reserved.
    func onQuery(_ query: NameQuery) -> [ByteString: UInt64] {
        // Real tickets grow far more slowly than this limit. It keeps a wrong query from using up the tickets for ever.
        let limit = UInt64(clamping: clock.wallMilliseconds) << 10
        nextTicket = max(nextTicket, min(query.ticket, limit) + 1)
        let tickets = tickets(of: query.names)
        if let round, !tickets.isEmpty, !precedes(round, query.ticket, of: query.shard),
            let position = shards.others.firstIndex(where: { $0.shard == query.shard })
        {
            peers[position].epoch += 1
            for name in query.names { round.uses[query.shard]?[name] = nil }
        }
        return tickets
    }

    /// The ticket of each of `names` that this leader has reserved.
    func tickets(of names: [ByteString]) -> [ByteString: UInt64] {
        var tickets: [ByteString: UInt64] = [:]
        for name in names where round?.reserved.contains(name) == true { tickets[name] = round?.ticket }
        return tickets
    }

    func tick(now: Instant) {
        let elapsed = min(now - lastTick, Self.maximumTickTime)
        lastTick = now
        for position in peers.indices { peers[position].waited = peers[position].waited.map { $0 + elapsed } }
        proceed()
    }

    func abandon() {
        round = nil
        queued = []
    }

    private func proceed() {
        let now = clock.now
        startRound()
        var finished: [(completion: Completion, result: Result<Uses, OperationError>)] = []
        let term = replica.leader?.term
        let takeFinished = { (requests: inout [Request], uses: Uses?) in
            requests.removeAll { request in
                guard finished.count < Self.maximumCompletions,
                    let result = Self.result(of: request, uses: uses, term: term, now: now)
                else { return false }
                finished.append((request.completion, result))
                return true
            }
        }
        if let round { takeFinished(&round.requests, waits(round, now: now) ? nil : round.uses) }
        takeFinished(&queued, nil)
        if round?.requests.isEmpty == true { round = nil }
        startRound()
        for position in peers.indices { ask(position, now: now) }
        // A completion may begin another check, so the state is updated first.
        for (completion, result) in finished { completion(result) }
    }

    private func startRound() {
        guard round == nil, !queued.isEmpty else { return }
        round = Round(queued, ticket: nextTicket)
        queued = []
    }

    /// Whether the round needs an answer from a shard that may still give it.
    private func waits(_ round: Round, now: Instant) -> Bool {
        zip(shards.others, peers).contains { watch, peer in
            watch.works(now: now) && peer.waited ?? .zero < Self.patience && round.awaits(watch.shard)
        }
    }

    /// Nil while the request waits. `uses` is nil until its round has all answers that it can get.
    private static func result(
        of request: Request, uses: Uses?, term: UInt64?, now: Instant
    ) -> Result<Uses, OperationError>? {
        guard request.term == term else { return .failure(.notLeader) }
        return uses.map { .success($0) } ?? (now >= request.deadline ? .failure(.timedOut) : nil)
    }

    private func ask(_ position: Int, now: Instant) {
        let watch = shards.others[position]
        guard watch.works(now: now), replica.leader != nil else {
            peers[position].waited = nil
            return
        }
        guard peers[position].waited != nil || round?.awaits(watch.shard) == true else { return }
        peers[position].waited = peers[position].waited ?? .zero
        let due = watch.addresses.indices.filter { peers[position].nextQuery[$0] ?? .distantFuture <= now }
        if due.isEmpty { return }
        let query = NameQuery(
            shard: shards.settings.own, ticket: round?.ticket ?? 0, names: round?.namesToAsk(of: watch.shard) ?? [])
        let epoch = peers[position].epoch
        for target in due {
            peers[position].nextQuery[target] = nil
            calls.ask(watch.addresses[target], ofShard: watch.shard, .names(query)) { [weak self, weak round] in
                guard let self else { return }
                onAnswer($0, to: query, for: epoch == peers[position].epoch ? round : nil, from: target, of: position)
            }
        }
    }

    /// `asker` is the round that has sent the query; nil if the answer is of no use.
    private func onAnswer(
        _ result: Result<ByteSlice, ShardCallError>, to query: NameQuery, for asker: Round?, from target: Int,
        of position: Int
    ) {
        let watch = shards.others[position]
        peers[position].nextQuery[target] = clock.now + Self.retryPause
        let states: [NameState]
        do throws(ShardCallError) {
            states = try NameAnswer.states(in: try result.get(), count: query.names.count, of: watch.status)
        } catch {
            peers[position].failure = "\(watch.addresses[target]): \(error.reason)"
            return
        }
        peers[position].waited = nil
        peers[position].failure = nil
        var blocked = 0
        if let asker {
            for (name, state) in zip(query.names, states) where asker.uses[watch.shard]?[name] == nil {
                if let other = state.ticket, !precedes(asker, other, of: watch.shard) {
                    blocked += 1
                } else {
                    asker.uses[watch.shard, default: [:]][name] = state.use
                }
            }
        }
        if blocked == 0 || blocked < states.count { peers[position].nextQuery[target] = .zero }
        proceed()
    }

    /// Whether this leader's round is earlier than the one with `ticket`. Of equal tickets, the lower shard's is.
    private func precedes(_ round: Round, _ ticket: UInt64, of shard: Int) -> Bool {
        (round.ticket, shards.settings.own) < (ticket, shard)
    }
}
