import HoldfastLogStore
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastNode

/// The identity of a data directory, which is kept in two copies.
@Suite struct IdentityTests {
    private var settings = NodeSettings()

    init() { settings.log.segmentBytes = 16 * 1024 }

    @Test(arguments: NodeIdentity.fileNames) func oneOfTwoCopiesMayBeLost(_ name: String) throws {
        let cluster = try SimulatedCluster(count: 3, seed: 1, settings: settings)
        let disk = cluster.members[0].disk
        cluster.crash(cluster.members[0], losesPower: false)
        let before = try Node.readIdentity(disk)
        #expect(before.findings.isEmpty)
        let harm: [() throws -> Void] = [
            { disk.flip(name, byte: 20, mask: 1) }, { disk.loseBlock(0, of: name) }, { try disk.remove(name) },
        ]
        for damage in harm {
            try damage()
            let found = try Node.readIdentity(disk)
            #expect(found.identity == before.identity && found.findings.map(\.file) == [name])
            #expect(try Node.readIdentity(disk).findings.isEmpty)
        }
        disk.losePower()
        #expect(try Node.readIdentity(disk).findings.isEmpty)
    }

    @Test func withoutEitherCopyThereIsNoStart() throws {
        let cluster = try SimulatedCluster(count: 3, seed: 1, settings: settings)
        let disk = cluster.members[0].disk
        for name in NodeIdentity.fileNames { disk.flip(name, byte: 20, mask: 1) }
        #expect { _ = try Node.readIdentity(disk) } throws: { error in
            if case NodeError.badIdentity = error { true } else { false }
        }
        disk.loseBlock(0, of: NodeIdentity.fileNames[1])
        #expect { _ = try Node.readIdentity(disk) } throws: { error in
            if case NodeError.disk = error { true } else { false }
        }
        for name in NodeIdentity.fileNames { try disk.remove(name) }
        #expect { _ = try Node.readIdentity(disk) } throws: { error in
            if case NodeError.notFormatted = error { true } else { false }
        }
    }
}
