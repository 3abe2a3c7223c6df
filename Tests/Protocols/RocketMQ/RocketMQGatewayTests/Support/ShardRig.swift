import HoldfastBytes
import HoldfastGatewayCore
import HoldfastPorts
import HoldfastTestGateways

/// Clusters as the shards 0, 1 and so on. All have the topic "t" before they hear of each other. Running one runs all.
final class ShardRig {
    /// Carries the calls between the shards. An address is a node's id.
    private final class Links: ShardCalls {
        weak var owner: ShardRig?

        func ask(
            _ address: String, ofShard shard: Int, _ request: ShardRequest,
            done: @escaping (Result<ByteSlice, ShardCallError>) -> Void
        ) {
            owner?.send(request, to: UInt32(address) ?? 1, of: shard, done: done)
        }
    }

    /// Time after which a call fails if its node has not answered, in milliseconds.
    private static let timeout = 3000

    private let clusters: [RocketMQCluster]
    private let links = Links()
    /// Shards that take no calls from the others.
    var unreachable: Set<Int>
    /// Id of a node that never answers, in each shard.
    var hangingNode: UInt32?
    /// Time in milliseconds that a call to a shard takes in each direction; nil loses the call.
    var delay: (ShardRequest, _ shard: Int) -> Int? = { _, _ in 0 }
    /// If set, queries about names are not sent. Their callbacks are added here, and the test answers them.
    var heldQueries: [(Result<ByteSlice, ShardCallError>) -> Void]?
    /// Milliseconds since the start.
    private var now = 0
    private var events: [(time: Int, happen: () -> Void)] = []

    init(count: Int = 2, unreachable: Set<Int> = [], clients: (inout GatewaySettings) -> Void = { _ in }) throws {
        clusters = try (0..<count).map { _ in try RocketMQCluster(clients: clients) }
        self.unreachable = unreachable
        links.owner = self
        for (own, cluster) in clusters.enumerated() {
            cluster.runAllShards = { [unowned self] in run(milliseconds: $0) }
            for member in cluster.nodes.members { join(member, to: own) }
        }
        run(milliseconds: 1500)
    }

    subscript(shard: Int) -> RocketMQCluster { clusters[shard] }

    /// Runs all shards. The default is enough for them to hear of a change.
    func run(milliseconds: Int = 300) {
        for _ in 0..<milliseconds / 10 {
            now += 10
            for cluster in clusters { cluster.nodes.run(milliseconds: 10) }
            while let next = events.firstIndex(where: { $0.time <= now }) { events.remove(at: next).happen() }
        }
    }

    /// Gives each node of the shard the knowledge that it has after a restart.
    func forgetStatuses(in shard: Int) {
        for member in clusters[shard].nodes.members { join(member, to: shard) }
    }

    private func join(_ member: Machine, to shard: Int) {
        let others = clusters.indices.filter { $0 != shard }.map {
            ShardSettings.Other(shard: $0, addresses: ["1", "2", "3"])
        }
        member.gateways?.joinShards(ShardSettings(own: shard, others: others), calls: links)
    }

    private func send(
        _ request: ShardRequest, to node: UInt32, of shard: Int,
        done: @escaping (Result<ByteSlice, ShardCallError>) -> Void
    ) {
        if case .names = request, let held = heldQueries {
            heldQueries = held + [done]
            return
        }
        var pending: ((Result<ByteSlice, ShardCallError>) -> Void)? = done
        let finish: (Result<ByteSlice, ShardCallError>) -> Void = { pending.take()?($0) }
        let travel = { [unowned self] (arrive: @escaping () -> Void) in
            if unreachable.contains(shard) { return events.append((now, { finish(.failure(.unreachable("reset"))) })) }
            if let time = delay(request, shard) { events.append((now + time, arrive)) }
        }
        events.append((now + Self.timeout, { finish(.failure(.unreachable("no answer"))) }))
        if node == hangingNode { return }
        travel { [unowned self] in
            guard let shards = clusters[shard].nodes.member(node).gateways?.shards else {
                return finish(.failure(.unreachable("no connection")))
            }
            shards.answer(request) { result in travel { finish(result) } }
        }
    }
}
