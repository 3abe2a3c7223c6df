import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// A node's knowledge of the other shards. Each query is answered from memory, so no client waits for another shard.
package final class Shards {
    /// Time within which other shards normally hear of a change: a heartbeat, a tick and a call, with a margin.
    private static let announcementTime = Duration.milliseconds(500)

    package let settings: ShardSettings
    /// The other shards, by ascending number.
    package private(set) var others: [ShardWatch]
    package let reporter: ShardReporter
    package private(set) lazy var spreadTopics = SpreadTopics(self, replica: node.replica, proposer: proposer)
    private let node: Node
    private let proposer: Proposer
    private let calls: any ShardCalls
    private var timeWithoutLeader = Duration.zero
    private var announcements = Deque<(due: Instant, completion: () -> Void)>()

    init(_ settings: ShardSettings, calls: any ShardCalls, node: Node, proposer: Proposer, protocols: ProtocolRegistry)
    {
        self.settings = settings
        self.calls = calls
        self.node = node
        self.proposer = proposer
        others = settings.others.map { ShardWatch($0, first: Int(node.replica.node.rawValue), now: node.clock.now) }
        reporter = ShardReporter(settings, node: node, protocols: protocols)
    }

    /// The first shard without a current status. It may have any topic, because it may only be cut off.
    package var unheard: Int? { others.first { !$0.works(now: node.clock.now) }?.shard }

    /// Whether this node's shard is silent. A node without a leader may only be cut off, so the other shards decide.
    package var isOwnSilent: Bool {
        timeWithoutLeader >= ShardWatch.silence
            && !others.contains { $0.works(now: node.clock.now) && $0.status?.heard.contains(settings.own) == true }
    }

    /// The other shards that have the topic with this stored name, by their last statuses.
    package func holders(of name: ByteString) -> [(watch: ShardWatch, topic: ShardTopic)] {
        others.compactMap { watch in watch.topics[name].map { (watch, $0) } }
    }

    /// The first other shard that has a queue with this stored name, by the last statuses.
    package func holder(ofQueue name: ByteString) -> ShardWatch? { others.first { $0.topics.queues.contains(name) } }

    /// Calls `completion` when the other shards have had time to hear of the changes so far.
    package func afterAnnouncing(_ completion: @escaping () -> Void) {
        announcements.append((node.clock.now + Self.announcementTime, completion))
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
        reporter.heard = others.filter { $0.works(now: now) }.map(\.shard)
        reporter.tick(now: now)
        spreadTopics.tick(now: now)
        while let first = announcements.first, first.due <= now { announcements.removeFirst().completion() }
    }

    private func start(_ call: ShardWatch.Call, at position: Int) {
        let watch = others[position]
        calls.ask(watch.addresses[call.target], ofShard: watch.shard, call.query) { [weak self] result in
            guard let self else { return }
            others[position].onAnswer(result, from: call.target, now: node.clock.now)
        }
    }

    func abandon() {
        announcements = []
        reporter.abandon()
        proposer.rules = nil
    }
}
