import HoldfastLogStore
import HoldfastPorts
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastTestRigs

/// One backup is restored twice: for a drill, and for real. Node 3 still has the data of the drill.
private struct Story {
    let cluster: SimulatedCluster
    let writer: Writer

    /// `drilled` are the nodes that run in the drill.
    init(drilled: [UInt32] = [1, 2, 3]) throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        cluster = try SimulatedCluster(count: 3, seed: 1, settings: settings)
        writer = try Writer(cluster)
        try writer.produce(["backup"])
        let image = try cluster.survivor().image
        try cluster.restore(image, seed: 1)
        // The drill gets a higher term and a longer log than the real cluster will have.
        for round in 0..<3 {
            try start(drilled)
            try writer.produce(["drill \(round)"])
            for member in cluster.members { cluster.crash(member, losesPower: false) }
        }
        let left = cluster.member(3).disk.duplicate(seed: 1)
        try cluster.restore(image, seed: 2)
        cluster.member(3).disk.restore(left, asImage: true)
    }

    func start(_ ids: [UInt32]) throws {
        for id in ids { try cluster.start(cluster.member(id)) }
        try #require(cluster.run(until: { cluster.leader != nil }))
    }

    func requireRealClusterGoesOn(with values: [String]) throws {
        cluster.run(milliseconds: 3_000)
        try writer.produce(["later"])
        #expect(cluster.member(1).fault == nil && cluster.member(2).fault == nil)
        #expect(try writer.readAll(at: try #require(cluster.leader), cluster) == values + ["later"])
    }
}

@Suite struct SecondRestoreTests {
    @Test(arguments: [false, true]) func theLeftNodeStopsAndTheMajorityGoesOn(isThereFirst: Bool) throws {
        let story = try Story()
        try story.start(isThereFirst ? [3, 1, 2] : [1, 2])
        try story.writer.produce(["real"])
        if !isThereFirst { try story.start([3]) }
        try story.requireRealClusterGoesOn(with: ["backup", "real"])
        guard case .wrongDataDirectory = story.cluster.member(3).fault else {
            Issue.record("node 3 has not stopped: \(String(describing: story.cluster.member(3).fault))")
            return
        }
    }

    @Test func theLeftNodeFormsNoMajorityWithANewOne() throws {
        let story = try Story()
        let cluster = story.cluster
        for id: UInt32 in [3, 1] { try cluster.start(cluster.member(id)) }
        #expect(!cluster.run(until: { cluster.leader != nil }, limit: 5_000))
        #expect(cluster.member(1).node?.connectedPeers == [])
        try story.start([2])
        try story.requireRealClusterGoesOn(with: ["backup"])
    }

    /// Node 3 knows no other directory for node 1, so only node 2 shows that it is foreign.
    @Test(arguments: [[3, 1, 2], [2, 1, 3]] as [[UInt32]]) func aNodeThatMissedTheDrillStaysWithTheNewOnes(
        order: [UInt32]
    ) throws {
        let story = try Story(drilled: [2, 3])
        try story.start(order)
        try story.requireRealClusterGoesOn(with: ["backup"])
    }
}
