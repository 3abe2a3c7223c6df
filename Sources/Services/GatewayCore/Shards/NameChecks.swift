import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// Asks the other shards about the names of topics that this leader wants to create or change. Statuses are too late
/// for that: another shard may have created the topic since its last one.
///
/// The leader reserves a name before it asks, and keeps it until it proposes the command. An answer covers reservations
/// and proposals. So if two shards want one name, at least one sees the other. The lower shard then goes first:
///
/// 1. Shards 0 and 1 reserve T, and each hears that the other has reserved it.
/// 2. Shard 1 gives up its reservation. Both ask again.
/// 3. Shard 0 hears that T is free, and creates it.
/// 4. Shard 1 hears that the reservation has ended. It reserves T again, asks all shards, and finds the topic.
///
/// Reservations are in memory, and end with the term. A leader answers only after a read barrier, so no earlier leader
/// can still add a topic.
package final class NameChecks {
    /// Uses of each name, by the numbers of the shards that have answered.
    typealias Uses = [ByteString: [Int: NameUse]]
    typealias Completion = (Result<Uses, OperationError>) -> Void

    /// The names of one batch of commands. They are reserved and given up together, or two shards could each hold a
    /// name for which the other waits.
    private final class Request {
        let names: [ByteString]
        let term: UInt64
        let deadline: Instant
        let completion: Completion
        var uses = Uses()
        /// The lower shard that goes first, with the name that it has reserved. `names` are reserved while this is nil.
        private(set) var yieldsTo: (shard: Int, name: ByteString)?
        /// Number of times that `yieldsTo` has changed. An answer counts only in the round of its query.
        private(set) var round = 0

        init(_ names: [ByteString], term: UInt64, deadline: Instant, completion: @escaping Completion) {
            self.names = names
            self.term = term
            self.deadline = deadline
            self.completion = completion
        }

        func awaitedNames(of shard: Int) -> [ByteString] {
            guard let yieldsTo else { return names.filter { uses[$0]?[shard] == nil } }
            return yieldsTo.shard == shard ? [yieldsTo.name] : []
        }

        func restart(yieldingTo other: (shard: Int, name: ByteString)?) {
            yieldsTo = other
            uses = [:]
            round += 1
        }
    }

    /// One name of a query.
    private struct Question {
        let name: ByteString
        let request: Request
        let round: Int
    }

    /// State of the queries to one other shard. All its nodes are asked at once, so a node that hangs delays nothing.
    private struct Peer {
        /// Earliest time of the next query to each address; nil while one is under way.
        var nextQuery: [Instant?]
        /// Time for which the leader has waited for any answer; nil if it waits for none. It asks until it gets one.
        var waited: Duration?
        var failure: String?
        /// Number of answers so far.
        var answerCount = 0
        /// The names that the shard has reserved, each with `answerCount` at the last answer that said so.
        var reserved: [ByteString: Int] = [:]
    }

    /// Time without an answer after which commands no longer wait for a shard. It is shorter than a send's timeout.
    private static let patience = Duration.milliseconds(1500)
    /// Minimum time that a request has. A Kafka client with a timeout of 0 still wants its topics.
    private static let minimumTime = Duration.seconds(5)
    /// Maximum time that one tick adds to a wait. After a pause of this process, the answer may wait in a socket.
    private static let maximumTickTime = Duration.milliseconds(250)
    /// Pause after a query that has failed, or has met only reservations.
    private static let retryPause = Duration.milliseconds(100)

    private var requests: [Request] = []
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

    /// The names that this leader has reserved.
    var reserved: Set<ByteString> { Set(requests.filter { $0.yieldsTo == nil }.flatMap(\.names)) }

    /// The shards that send statuses, but have answered no query for `ShardWatch.silence`. Each has its last failure.
    package var unanswering: [(shard: Int, failure: String?)] {
        zip(shards.others, peers).filter { $1.waited ?? .zero >= ShardWatch.silence }.map { ($0.shard, $1.failure) }
    }

    /// Reserves `names`, and calls `completion` when each other shard has answered, is silent, or has taken too long.
    /// The caller must propose its commands during that call. The error is `notLeader` if the term has ended, and
    /// `timedOut` if other shards have kept a name reserved beyond `deadline`.
    func check(_ names: [ByteString], deadline: Instant, _ completion: @escaping Completion) {
        guard let term = replica.leader?.term else { return completion(.failure(.notLeader)) }
        let deadline = max(deadline, clock.now + Self.minimumTime)
        requests.append(Request(names, term: term, deadline: deadline, completion: completion))
        proceed()
    }

    func tick(now: Instant) {
        let elapsed = min(now - lastTick, Self.maximumTickTime)
        lastTick = now
        for position in peers.indices { peers[position].waited = peers[position].waited.map { $0 + elapsed } }
        proceed()
    }

    func abandon() { requests = [] }

    private func proceed() {
        let now = clock.now
        // Each request stays reserved until just before its own completion, which may add another request.
        for request in requests {
            guard let result = result(of: request, now: now),
                let position = requests.firstIndex(where: { $0 === request })
            else { continue }
            requests.remove(at: position).completion(result)
        }
        for position in peers.indices { ask(position, now: now) }
    }

    /// Nil while the request waits.
    private func result(of request: Request, now: Instant) -> Result<Uses, OperationError>? {
        guard request.term == replica.leader?.term else { return .failure(.notLeader) }
        let waits = zip(shards.others, peers).contains { watch, peer in
            watch.works(now: now) && peer.waited ?? .zero < Self.patience
                && !request.awaitedNames(of: watch.shard).isEmpty
        }
        return !waits ? .success(request.uses) : now >= request.deadline ? .failure(.timedOut) : nil
    }

    private func ask(_ position: Int, now: Instant) {
        let watch = shards.others[position]
        if requests.isEmpty { peers[position].reserved = [:] }
        guard watch.works(now: now), replica.leader != nil else {
            peers[position].waited = nil
            return
        }
        guard peers[position].waited != nil || requests.contains(where: { !$0.awaitedNames(of: watch.shard).isEmpty })
        else { return }
        peers[position].waited = peers[position].waited ?? .zero
        let due = watch.addresses.indices.filter { peers[position].nextQuery[$0] ?? .distantFuture <= now }
        if due.isEmpty { return }
        let (query, questions) = nextQuery(for: position)
        for target in due {
            peers[position].nextQuery[target] = nil
            calls.ask(watch.addresses[target], ofShard: watch.shard, .names(query)) { [weak self] in
                self?.onAnswer($0, to: query, questions, from: target, of: position)
            }
        }
    }

    /// Chooses as many waiting names as fit a query. New names come first, and reserved ones take turns. If these
    /// filled each query, a later request would never learn that it must give up its reservation.
    private func nextQuery(for position: Int) -> (NameQuery, [Question]) {
        let shard = shards.others[position].shard
        let waiting = requests.flatMap { request in
            request.awaitedNames(of: shard).map { Question(name: $0, request: request, round: request.round) }
        }
        let all = Set(waiting.map(\.name))
        let reserved = peers[position].reserved.filter { all.contains($0.key) }
        peers[position].reserved = reserved
        let turns = reserved.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.map(\.key)
        var chosen: Set<ByteString> = []
        var bytes = 0
        for name in waiting.map(\.name).filter({ reserved[$0] == nil }) + turns where !chosen.contains(name) {
            bytes += name.count + 1
            if bytes > NameQuery.maximumBytes { break }
            chosen.insert(name)
        }
        return (NameQuery(chosen.sorted()), waiting.filter { chosen.contains($0.name) })
    }

    private func onAnswer(
        _ result: Result<ByteSlice, ShardCallError>, to query: NameQuery, _ questions: [Question], from target: Int,
        of position: Int
    ) {
        let watch = shards.others[position]
        peers[position].nextQuery[target] = clock.now + Self.retryPause
        let uses: [ByteString: NameUse]
        do throws(ShardCallError) {
            let listed = try NameAnswer.uses(in: try result.get(), count: query.names.count, of: watch.status)
            uses = Dictionary(uniqueKeysWithValues: zip(query.names, listed))
        } catch {
            peers[position].failure = "\(watch.addresses[target]): \(error.reason)"
            return
        }
        var peer = peers[position]
        peer.waited = nil
        peer.failure = nil
        peer.answerCount += 1
        let hasNews = uses.isEmpty || uses.contains { $1 != .reserved || peer.reserved[$0] == nil }
        if hasNews { peer.nextQuery[target] = .zero }
        for (name, use) in uses { peer.reserved[name] = use == .reserved ? peer.answerCount : nil }
        peers[position] = peer
        for question in questions where question.round == question.request.round {
            let request = question.request
            if uses[question.name] == .reserved {
                guard request.yieldsTo == nil, watch.shard < shards.settings.own else { continue }
                request.restart(yieldingTo: (watch.shard, question.name))
            } else if request.yieldsTo != nil {
                request.restart(yieldingTo: nil)
            } else {
                request.uses[question.name, default: [:]][watch.shard] = uses[question.name]
            }
        }
        proceed()
    }
}
