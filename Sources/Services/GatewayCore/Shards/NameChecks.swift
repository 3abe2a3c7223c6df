import HoldfastBytes
import HoldfastNode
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

    /// The names of one batch of commands. They are reserved and given up together, or two shards could each hold a
    /// name for which the other waits.
    private final class Request {
        let names: [ByteString]
        let term: UInt64
        let deadline: Instant
        let completion: (Uses?) -> Void
        var uses = Uses()
        /// The lower shard that goes first, with the name that it has reserved. `names` are reserved while this is nil.
        private(set) var yieldsTo: (shard: Int, name: ByteString)?
        /// Number of times that `yieldsTo` has changed. An answer counts only in the round of its query.
        private(set) var round = 0

        init(_ names: [ByteString], term: UInt64, deadline: Instant, completion: @escaping (Uses?) -> Void) {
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
        /// Time since which the leader has waited for any answer. It goes on asking until it gets one.
        var waitingSince: Instant?
        var failure: String?
    }

    /// Time without an answer after which commands no longer wait for a shard.
    private static let patience = ShardWatch.patience
    /// Pause after a query that has failed, or has met a reservation.
    private static let retryPause = Duration.milliseconds(100)

    private var requests: [Request] = []
    /// One for each of `Shards.others`.
    private var peers: [Peer]
    private unowned let shards: Shards
    private let calls: any ShardCalls
    private let replica: Replica
    private let clock: any Clock

    init(_ shards: Shards, calls: any ShardCalls, replica: Replica, clock: any Clock) {
        self.shards = shards
        self.calls = calls
        self.replica = replica
        self.clock = clock
        peers = shards.others.map { Peer(nextQuery: $0.addresses.map { _ in .zero }) }
    }

    /// The names that this leader has reserved.
    var reserved: Set<ByteString> { Set(requests.filter { $0.yieldsTo == nil }.flatMap(\.names)) }

    /// The shards that send statuses, but have answered no query for `ShardWatch.silence`. Each has its last failure.
    package var unanswering: [(shard: Int, failure: String?)] {
        zip(shards.others, peers).compactMap { watch, peer in
            peer.waitingSince.flatMap { clock.now - $0 >= ShardWatch.silence ? (watch.shard, peer.failure) : nil }
        }
    }

    /// Reserves `names`, and calls `completion` when each other shard has answered, is silent, or has taken too long.
    /// The caller must propose its commands during that call. It gets nil if the term has ended. At `deadline`, the
    /// reservation ends without a call.
    func check(_ names: [ByteString], deadline: Instant, _ completion: @escaping (Uses?) -> Void) {
        guard let term = replica.leader?.term else { return completion(nil) }
        requests.append(Request(names, term: term, deadline: deadline, completion: completion))
        proceed()
    }

    func tick(now: Instant) {
        requests.removeAll { $0.deadline <= now }
        proceed()
    }

    func abandon() { requests = [] }

    private func proceed() {
        let now = clock.now
        // A completion may add a request, so each one is removed only just before its own call.
        while let position = requests.firstIndex(where: { isOver($0, now: now) }) {
            let request = requests.remove(at: position)
            request.completion(request.term == replica.leader?.term ? request.uses : nil)
        }
        for position in peers.indices { ask(position, now: now) }
    }

    private func isOver(_ request: Request, now: Instant) -> Bool {
        guard request.term == replica.leader?.term else { return true }
        return zip(shards.others, peers).allSatisfy { watch, peer in
            !watch.works(now: now) || now - (peer.waitingSince ?? now) >= Self.patience
                || request.awaitedNames(of: watch.shard).isEmpty
        }
    }

    private func ask(_ position: Int, now: Instant) {
        let watch = shards.others[position]
        guard watch.works(now: now), replica.leader != nil else {
            peers[position].waitingSince = nil
            return
        }
        let asked = nextQuestions(for: watch.shard)
        if asked.isEmpty, peers[position].waitingSince == nil { return }
        peers[position].waitingSince = peers[position].waitingSince ?? now
        let query = NameQuery(asked.map(\.name))
        for (target, address) in watch.addresses.enumerated() {
            guard let due = peers[position].nextQuery[target], due <= now else { continue }
            peers[position].nextQuery[target] = nil
            calls.ask(address, ofShard: watch.shard, .names(query)) { [weak self] in
                self?.onAnswer($0, to: asked, from: target, of: position)
            }
        }
    }

    /// The oldest names that wait for the shard, as many as fit a query.
    private func nextQuestions(for shard: Int) -> [Question] {
        var questions: [Question] = []
        var bytes = 0
        for request in requests {
            for name in request.awaitedNames(of: shard) {
                bytes += name.count + 1
                if bytes > NameQuery.maximumBytes { return questions }
                questions.append(Question(name: name, request: request, round: request.round))
            }
        }
        return questions
    }

    private func onAnswer(
        _ result: Result<ByteSlice, ShardCallError>, to asked: [Question], from target: Int, of position: Int
    ) {
        let watch = shards.others[position]
        peers[position].nextQuery[target] = clock.now + Self.retryPause
        let uses: [NameUse]
        do throws(ShardCallError) {
            uses = try NameAnswer.uses(in: try result.get(), count: asked.count, of: watch.status)
        } catch {
            peers[position].failure = "\(watch.addresses[target]): \(error.reason)"
            return
        }
        peers[position].waitingSince = nil
        peers[position].failure = nil
        if !uses.contains(.reserved) { peers[position].nextQuery[target] = .zero }
        for (question, use) in zip(asked, uses) where question.round == question.request.round {
            let request = question.request
            if request.yieldsTo != nil {
                if use != .reserved { request.restart(yieldingTo: nil) }
            } else if use != .reserved {
                request.uses[question.name, default: [:]][watch.shard] = use
            } else if watch.shard < shards.settings.own {
                request.restart(yieldingTo: (watch.shard, question.name))
            }
        }
        proceed()
    }
}
