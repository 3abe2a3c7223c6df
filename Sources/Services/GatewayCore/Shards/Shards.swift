import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// A node's knowledge of the other shards. Routes come from memory. Only changes of topics wait for another shard.
package final class Shards {
    package let settings: ShardSettings
    /// The other shards, by ascending number.
    package private(set) var others: [ShardWatch]
    package let reporter: ShardReporter
    package private(set) lazy var spreadTopics = SpreadTopics(self, replica: node.replica, proposer: proposer)
    package private(set) lazy var nameChecks = NameChecks(self, calls: calls, replica: node.replica, clock: node.clock)
    private let node: Node
    private let proposer: Proposer
    private let proxy: LeaderProxy
    private let calls: any ShardCalls
    private var timeWithoutLeader = Duration.zero

    init(
        _ settings: ShardSettings, calls: any ShardCalls, node: Node, proposer: Proposer, proxy: LeaderProxy,
        protocols: ProtocolRegistry, authorizer: Authorizer
    ) {
        self.settings = settings
        self.calls = calls
        self.node = node
        self.proposer = proposer
        self.proxy = proxy
        others = settings.others.map { ShardWatch($0, first: Int(node.replica.node.rawValue), now: node.clock.now) }
        reporter = ShardReporter(settings, node: node, protocols: protocols, authorizer: authorizer)
        proxy.serve(NameQuery.self) { [unowned self] query, _, respond in answerOnLeader(query, respond) }
    }

    /// The first shard without a current status. It may have any topic, because it may only be cut off.
    package var firstUnreachable: Int? { others.first { !$0.works(now: node.clock.now) }?.shard }

    /// Whether this node's shard is unreachable. A node without a leader may only be cut off, so the other shards
    /// decide.
    package var isOwnUnreachable: Bool {
        timeWithoutLeader >= ShardWatch.timeout
            && !others.contains { $0.works(now: node.clock.now) && $0.status?.reachable.contains(settings.own) == true }
    }

    /// The other shards that have the topic with this stored name, by their last statuses.
    package func holders(of name: ByteString) -> [(watch: ShardWatch, topic: ShardTopic)] {
        others.compactMap { watch in watch.topics[name].map { (watch, $0) } }
    }

    /// The other shards that have a queue with this stored name, by the last statuses.
    package func holders(ofQueue name: ByteString) -> [ShardWatch] { others.filter { $0.topics.queues.contains(name) } }

    /// Answers another shard. `respond` runs once.
    package func answer(_ request: ShardRequest, _ respond: @escaping (Result<ByteSlice, ShardCallError>) -> Void) {
        switch request {
        case .status(let query): reporter.answer(query) { respond(.success($0)) }
        case .names(let query):
            proxy.call(query, deadline: node.clock.now + ShardWatch.patience) { result in
                guard case .success(let answer) = result else {
                    return respond(.failure(.unreachable("no leader is responding")))
                }
                var writer = ByteWriter()
                writer.write(answer)
                respond(.success(writer.finish()))
            }
        }
    }

    private func answerOnLeader(_ query: NameQuery, _ respond: @escaping (Result<NameAnswer, OperationError>) -> Void) {
        // The reservations come first. One that ends during the wait may leave a proposal that the wait does not cover.
        let tickets = nameChecks.onQuery(query)
        proposer.confirmLeadership(awaitsProposals: true, deadline: node.clock.now + ShardWatch.patience) {
            [weak self] error in
            guard let self, error == nil else { return respond(.failure(error ?? .notLeader)) }
            let states = query.names.map { NameState(use: self.reporter.use(of: $0), ticket: tickets[$0]) }
            respond(.success(NameAnswer(shard: settings.own, cluster: node.identity.cluster, states: states)))
        }
    }

    func onTopicsChanged() {
        reporter.onTopicsChanged()
        spreadTopics.onTopicsChanged()
    }

    func tick(now: Instant, timeWithoutLeader: Duration) {
        self.timeWithoutLeader = timeWithoutLeader
        for position in others.indices {
            let due = others[position].takeCalls(now: now)
            for call in due { start(call, at: position) }
        }
        reporter.reachable = others.filter { $0.works(now: now) }.map(\.shard)
        reporter.tick(now: now)
        spreadTopics.tick(now: now)
        nameChecks.tick(now: now)
    }

    private func start(_ call: ShardWatch.Call, at position: Int) {
        let watch = others[position]
        calls.ask(watch.addresses[call.target], ofShard: watch.shard, .status(call.query)) { [weak self] result in
            guard let self else { return }
            others[position].onAnswer(result, from: call.target, now: node.clock.now)
        }
    }

    func abandon() {
        nameChecks.abandon()
        reporter.abandon()
        proposer.rules = nil
    }
}
