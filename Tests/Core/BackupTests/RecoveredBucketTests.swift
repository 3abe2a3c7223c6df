import HoldfastBackup
import HoldfastBroker
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@Suite struct RecoveredBucketTests {
    @Test(.slow) func aRecoveredClusterBeginsItsOwnTimelineAndLeavesTheOldOneAlone() throws {
        let rig = try BucketRig()
        try rig.produce(3)
        rig.cluster.run(milliseconds: 500)
        let old = try rig.timeline().id
        let before = rig.bucket.names.filter { $0.hasPrefix(old.prefix) }
        let settings = rig.cluster.settings
        let recovered = SimulatedCluster(empty: 3, seed: 2, settings: settings, clock: rig.cluster.clock)
        for member in recovered.members {
            let entropy = SeededEntropy(seed: UInt64(member.number))
            let disk = rig.cluster.member(1).disk.duplicate(seed: 1)
            let identity = NodeIdentity(
                cluster: ClusterID(high: 8, low: 9), node: member.id, membership: Membership(voters: [1, 2, 3]))
            try SurvivingNode(disk, settings: settings.log, entropy: entropy).image
                .install(on: member.disk, as: identity, settings: settings.log, entropy: entropy)
        }
        try rig.start(recovered)
        let new = try rig.timeline(of: recovered).id
        #expect(new != old && rig.bucket.names.filter { $0.hasPrefix(old.prefix) } == before)
        #expect(try rig.restoredOffsets(rig.catalog(new)) == [3])
    }
}
