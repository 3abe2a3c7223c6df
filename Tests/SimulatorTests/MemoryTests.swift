import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastSimulatedIO
import Testing

@testable import HoldfastSimulator

/// A campaign plays a hundred thousand runs in one process, so each run must free its memory.
struct MemoryTests {
    @Test(
        arguments: [1, 2, 3, 1_000_001, 1_000_003, 1_000_035, 2_000_000, 2_000_002, 2_000_010, 6_000_008] as [UInt64])
    func aFinishedRunIsFreed(_ seed: UInt64) throws {
        weak var node: Node?
        weak var gateway: KafkaGateway?
        weak var gateways: GatewayHub?
        weak var disk: SimulatedDisk?
        do {
            let simulation = Simulation(plan: SimulationPlan(seed: seed))
            _ = simulation.run()
            let machine = try #require(simulation.machines.first { $0.isUp })
            (node, gateway, gateways, disk) = (machine.node, machine.kafka, machine.gateways, machine.disk)
            #expect(node != nil && gateway != nil && gateways != nil && disk != nil)
        }
        #expect(node == nil && gateway == nil && gateways == nil && disk == nil)
    }
}
