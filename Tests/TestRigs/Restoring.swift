import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode

extension SimulatedCluster {
    /// Reads a copy of the disk of a node.
    func survivor(_ id: UInt32 = 1) throws -> SurvivingNode {
        try SurvivingNode(member(id).disk.duplicate(seed: 1), settings: settings.log, entropy: SeededEntropy(seed: 4))
    }

    /// Stops all nodes, and makes them initial voters of a new cluster with `image`. `seed` decides their incarnations.
    func restore(_ image: ClusterImage, seed: UInt64 = 1) throws {
        let entropy = SeededEntropy(seed: seed)
        for member in members {
            crash(member, losesPower: false)
            let identity = NodeIdentity(
                cluster: ClusterID(high: 8, low: 9), node: member.id,
                membership: Membership(voters: members.map(\.id.rawValue)))
            try image.install(on: member.disk, as: identity, settings: settings.log, entropy: entropy)
        }
    }
}
