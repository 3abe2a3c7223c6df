import HoldfastBytes
import HoldfastNode
import HoldfastPorts

@testable import HoldfastGatewayCore

extension FuzzTarget {
    private static var shardTopics: ShardTopics {
        ShardTopics(["t", "u"].map { ShardTopic(name: $0, partitionCount: 4) }, queues: ["q"])
    }

    private static var sampleStatus: ShardStatus {
        let listeners = [ListenerAddress("rocketmq", Endpoint(host: "a", port: 1))]
        return ShardStatus(
            shard: 1, cluster: ClusterID(high: 1, low: 2), term: 3, leader: NodeID(1),
            voters: [.init(id: NodeID(1), works: true, listeners: listeners)], listed: [0, 1], reachable: [0],
            topicsDigest: shardTopics.digest)
    }

    static let shardStatus = FuzzTarget(
        "shard-status", "the status of another shard, with its nodes and topics, and its answer about names",
        seeds: {
            let status = sampleStatus
            let uses: [NameUse] = [.free, .queue, .topic(isFIFO: true, deduplicates: false), .free]
            let states = zip(uses, [nil, nil, nil, 7]).map { NameState(use: $0, ticket: $1) }
            let names = ByteWriter.bytes { $0.write(NameAnswer(shard: 1, cluster: status.cluster, states: states)) }
            return [shardTopics, nil].map { ShardAnswer(status: status, index: 4, topics: $0).encoded } + [names]
        },
        run: { input in
            do throws(ShardCallError) {
                require(try NameAnswer.states(in: input, count: 4, of: sampleStatus).count == 4, "each name has one")
            } catch {
                require(!error.reason.isEmpty, "a refused answer has a reason")
            }
            var watch = ShardWatch(.init(shard: 1, addresses: ["a"]), first: 0, now: .zero)
            for call in watch.takeCalls(now: .zero) { watch.onAnswer(.success(input), from: call.target, now: .zero) }
            guard let status = watch.status else { return require(watch.topics.all.isEmpty, "topics need a status") }
            _ = status.digest
            require(status.shard == 1 && status.leader != nil, "only a status of this shard with a leader counts")
            require(status.topicsDigest == watch.topics.digest, "the topics belong to the status")
            require(watch.topics.all.allSatisfy { $0.partitionCount > 0 }, "each topic has a queue")
        })
}
