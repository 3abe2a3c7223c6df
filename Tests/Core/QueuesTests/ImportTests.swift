import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

struct ImportTests {
    private let rig: QueueRig
    private let plan: ImportPlan

    init() throws {
        rig = try QueueRig { $0.stepsPerTurn = 1_000 }
        plan = ImportPlan(try rig.manager, queueCount: 0)
        for number in 0..<150 {
            let name = rig.name(ByteString("q\(number)"))
            _ = try plan.add(QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: [:]))
        }
    }

    @Test(.slow) func theNextLeaderCarriesOutAStoredPlan() throws {
        let manager = try rig.manager
        plan.commit { _ in }
        manager.flush()
        manager.close(notifiesWaiters: false)
        rig.cluster.settle()
        #expect(try rig.replica.broker.queueCount == 0 && rig.replica.broker.lastImport.remaining == 150)
        try rig.changeLeader()
        rig.cluster.run(milliseconds: 3_000)
        let broker = try rig.replica.broker
        #expect(broker.queueCount == 150 && !broker.lastImport.isRunning && broker.lastImport.failed == 0)
    }

    @Test(.slow) func aConflictAfterTheCheckIsReported() throws {
        try rig.declare("q7", ["x-max-length": .int32(1)])
        try rig.ask { plan.commit($1) }
        rig.cluster.run(milliseconds: 3_000)
        let broker = try rig.replica.broker
        #expect(broker.queueCount == 150 && !broker.lastImport.isRunning && broker.lastImport.failed == 1)
    }
}
