import HoldfastLogStore
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastTestRigs

@Suite struct SpoolTailTests {
    @Test(arguments: [1, 2] as [UInt64]) func aSpoolCutsAtMostOneCommittedEntryByItself(lost: UInt64) throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        settings.isStandalone = true
        let cluster = try SimulatedCluster(count: 1, seed: 1, settings: settings)
        let member = cluster.member(1)
        try Writer(cluster).produce(["a", "b", "c"])
        let log = try #require(member.node).replica.log
        try #require(cluster.run(until: { log.committed.index == log.lastIndex }))
        cluster.run(milliseconds: 50)
        let (path, kept) = try member.place(of: log.lastIndex - lost)
        cluster.crash(member, losesPower: false)
        member.disk.damage(path) { $0.removeSubrange((Int(kept.payloadOffset) + kept.payloadLength + 8)...) }
        let survivor = try cluster.survivor()
        try #require(survivor.lostCommitCount == lost, "\(survivor.image.last) of \(log.lastIndex) entries are left")
        if lost > 1 {
            for _ in 0..<2 { #expect(throws: NodeError.self) { try cluster.start(member) } }
            try cluster.restore(survivor.image)
        }
        try cluster.start(member)
        #expect(cluster.run(until: { cluster.leader != nil }))
    }
}
