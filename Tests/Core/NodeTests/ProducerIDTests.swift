import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastTestRigs

/// Producers that keep running while their cluster is replaced.
struct ProducerIDTests {
    private final class Outcome: CommitWaiter {
        var result: ApplyResult?

        func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
            if case .applied(let applied) = outcome { result = applied }
        }
    }

    private static let allocation = Command.producers(.allocate(bumping: nil))
    private static let initialization = Command.transactions(
        .initialize(name: "payer", timeoutMilliseconds: 60_000, expected: nil))

    private func start(seed: UInt64, from image: ClusterImage? = nil) throws -> SimulatedCluster {
        var settings = NodeSettings()
        settings.log.segmentBytes = 64 << 10
        let cluster = try SimulatedCluster(count: 1, seed: seed, settings: settings)
        if let image {
            try cluster.restore(image)
            try cluster.start(cluster.members[0])
        }
        try #require(cluster.run(until: { cluster.leader != nil }))
        return cluster
    }

    private func image(of cluster: SimulatedCluster) throws -> ClusterImage {
        let disk = cluster.members[0].disk.duplicate(seed: 1)
        return try SurvivingNode(disk, settings: cluster.settings.log, entropy: SeededEntropy(seed: 4)).image
    }

    private func run(_ command: Command, in cluster: SimulatedCluster) throws -> ApplyResult? {
        let leader = try #require(cluster.leader?.node?.replica.leader)
        let outcome = Outcome()
        if case .transactions(.end(let end)) = command {
            _ = leader.endTransaction(end, waiter: outcome, ticket: 0)
        } else {
            _ = leader.propose(command, waiter: outcome, ticket: 0)
        }
        try #require(cluster.run(until: { outcome.result != nil }))
        return outcome.result
    }

    private func producer(_ command: Command, in cluster: SimulatedCluster) throws -> ProducerIdentity {
        guard case .producer(let producer) = try run(command, in: cluster) else { throw TestError("no producer id") }
        return producer
    }

    @Test(arguments: [allocation, initialization]) func newAndRestoredClustersAssignOtherIDs(command: Command) throws {
        let original = try start(seed: 1)
        _ = try producer(command, in: original)
        let backup = try image(of: original)
        let clusters = try [
            original, start(seed: 2), start(seed: 3), start(seed: 4, from: backup), start(seed: 5, from: backup),
        ]
        #expect(Set(try clusters.map { try producer(command, in: $0).id }).count == clusters.count)
    }

    /// A node cannot know whether it runs on a copy of its volume, or whether its log has lost its end.
    @Test func aRestartBeginsANewSeriesAndKeepsTheOldIDs() throws {
        let cluster = try start(seed: 1)
        let first = try producer(Self.allocation, in: cluster)
        #expect(try producer(Self.allocation, in: cluster).id == first.id + 1)
        cluster.crash(cluster.members[0], losesPower: false)
        try cluster.start(cluster.members[0])
        try #require(cluster.run(until: { cluster.leader != nil }))
        #expect(abs(try producer(Self.allocation, in: cluster).id - first.id) > 1_000_000)
        let bumped = try producer(.producers(.allocate(bumping: first)), in: cluster)
        #expect(bumped == ProducerIdentity(id: first.id, epoch: 1))
    }

    @Test func aRestoredClusterFencesTheProducerOfAnOpenTransaction() throws {
        let original = try start(seed: 1)
        let old = try producer(Self.initialization, in: original)
        let addition = Command.transactions(.add(name: "payer", producer: old, partitions: [], group: "g"))
        #expect(try run(addition, in: original) == .done)
        let backup = try image(of: original)
        var ids: Set = [old.id]
        for seed in UInt64(2)...3 {
            let restored = try start(seed: seed, from: backup)
            #expect(try run(addition, in: restored) == .refused(.producerFenced))
            let open = try #require(restored.leader?.node?.replica.broker.transaction(named: "payer"))
            let abort = TransactionEnd(name: "payer", producer: open.producer, commits: false, next: .bump)
            ids.insert(try producer(.transactions(.end(abort)), in: restored).id)
        }
        #expect(ids.count == 3)
    }
}
