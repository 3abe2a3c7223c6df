import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastReports

/// One shard, as this node sees it.
private struct ShardRow {
    enum State: String { case up, unreachable, waiting }

    let shard: Int
    let state: State
    let status: ShardStatus?
    let topicCount: Int
    /// Nil for this node's own shard.
    var watch: ShardWatch?

    var workingCount: Int? { status?.voters.count(where: \.works) }

    var document: Report<ShardFields> {
        let identity: Report<ShardFields> = [
            \.shard: shard, \.own: watch == nil, \.state: state.rawValue, \.cluster: status?.cluster.description,
            \.term: status?.term, \.leader: status?.leader,
        ]
        let rest: Report<ShardFields> = [
            \.nodes: status?.voters.count, \.working: workingCount, \.topics: status.map { _ in topicCount },
            \.admin: watch?.addresses ?? [], \.error: watch?.refusal ?? watch?.failure,
        ]
        return identity + rest
    }
}

/// Reports of the shards. All of them are empty without the setting `shards`.
extension AdminHandler {
    private var shardRows: [ShardRow] {
        guard let shards = hub.shards else { return [] }
        let now = hub.now
        var status = shards.reporter.status
        status.leader = replica.leaderID
        let own = ShardRow(
            shard: status.shard, state: status.leader != nil ? .up : shards.isOwnUnreachable ? .unreachable : .waiting,
            status: status, topicCount: shards.reporter.topics.all.count)
        let others = shards.others.map {
            ShardRow(
                shard: $0.shard, state: $0.works(now: now) ? .up : $0.isUnreachable(now: now) ? .unreachable : .waiting,
                status: $0.status, topicCount: $0.topics.all.count, watch: $0)
        }
        return (others + [own]).sorted { $0.shard < $1.shard }
    }

    package var shardDocuments: [Report<ShardFields>] { shardRows.map(\.document) }

    /// Numbers of the shards that have a topic of this shard, ascending.
    package func shards(with topic: Topic) -> [Int] {
        guard let shards = hub.shards else { return [] }
        let others = topic.queue == nil ? shards.holders(of: topic.name).map(\.watch.shard) : []
        return (others + [shards.settings.own]).sorted()
    }

    /// Alarms about this node's calls to the other shards. Each node makes routes from its own statuses.
    var shardAlarms: [Alarm] {
        guard let shards = hub.shards else { return [] }
        let names = context.configuration.access.listenersOfShards
        let ofStatuses = shards.others.flatMap {
            Alarm.ofShard($0, settings: shards.settings, listeners: names, on: localID, now: hub.now)
        }
        let ofNames = shards.nameChecks.unanswering.map { shard, failure in
            Alarm(
                code: .shardUnreachable, node: localID,
                text: "The leader of shard \(shard) is not telling node \(localID) which topic names it uses.",
                advice: Alarm.adviceForUnreachableShard(failure))
        }
        return ofStatuses + ofNames
    }

    var spreadTopicAlarms: [Alarm] {
        guard let shards = hub.shards else { return [] }
        let caveat = shards.firstUnreachable.map {
            " While shard \($0) is unreachable, sends continue only if you also set holdfast.spread=true."
        }
        return shards.spreadTopics.conflicts.map { name in
            let other = shards.holders(of: name).first.map { "shard \($0.watch.shard)" } ?? "another shard"
            return Alarm(
                code: .spreadTopicConflict, level: .red, subject: .init(kind: .topic, name: name),
                text: "RocketMQ sends to topic '\(name)' are being refused. It was found in \(other), too, "
                    + "but FIFO and deduplication require the topic to be in a single shard.",
                advice: "Drain the topic and delete it in all shards but one, which discards any unread messages. "
                    + "Or turn off FIFO and deduplication in each shard.\(caveat ?? "")")
        }
    }

    func addShardMetrics(to page: inout MetricsPage) {
        guard let shards = hub.shards else { return }
        let rows = shardRows
        func add(_ name: String, _ help: String, _ value: (ShardRow) -> Int) {
            for row in rows { page.gauge(name, help, value(row), labels: "shard=\"\(row.shard)\"") }
        }
        add("holdfast_shard_up", "1 if the shard is known to have a leader") {
            $0.state == .up ? 1 : 0
        }
        add("holdfast_shard_working_nodes", "working voters in the shard's last status") { $0.workingCount ?? 0 }
        add("holdfast_shard_topics", "topics in the shard's last status") { $0.topicCount }
        page.gauge("holdfast_spread_topics", "topics that also exist on another shard", shards.spreadTopics.count)
    }
}

extension Alarm {
    /// `listeners` has the names of this node's listeners for RocketMQ's clients.
    static func ofShard(
        _ watch: ShardWatch, settings: ShardSettings, listeners: [String] = [], on node: NodeID, now: Instant
    ) -> [Alarm] {
        var alarms: [Alarm] = []
        var mistake = watch.refusal
        if mistake == nil, let listed = watch.status?.listed, listed != settings.all {
            mistake = "it knows the shards \(listed), and this node knows \(settings.all)"
        }
        if mistake == nil, let status = watch.status, !status.voters.isEmpty {
            let missing = listeners.first { name in status.voters.allSatisfy { $0.endpoint(of: name) == nil } }
            mistake = missing.map { "it has no listener \($0), so those clients miss its messages" }
        }
        if let mistake {
            alarms.append(
                Alarm(
                    code: .shardMisconfigured, node: node,
                    text: "The settings of node \(node) and of shard \(watch.shard) do not match: \(mistake).",
                    advice: "Correct the settings, and restart the nodes that have changed. "
                        + "If the shard was restored, recovered or replaced, restart this node."))
        }
        if watch.isUnreachable(now: now) {
            alarms.append(
                Alarm(
                    code: .shardUnreachable, node: node,
                    text: "Shard \(watch.shard) is down, has no leader, or cannot be reached from node \(node).",
                    advice: adviceForUnreachableShard(watch.failure)))
        }
        return alarms
    }

    fileprivate static func adviceForUnreachableShard(_ failure: String?) -> String {
        "Run 'holdfast status' on that shard, and check the network to its admin ports."
            + (failure.map { " The last failure: \($0)." } ?? "")
    }
}
