import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastSimulatedIO
import HoldfastTestTiers
import Testing

@testable import HoldfastSimulator

/// A campaign plays a hundred thousand runs in one process, so each run must free its memory.
struct MemoryTests {
    @Test(
        .slow,
        arguments: [
            "workloads = transactions groups compaction upgrade", "workloads = queues dedup", "workloads = rocketmq",
            "workloads = backup; backup.tiering = yes",
        ])
    func aFinishedRunIsFreed(_ workloads: String) throws {
        let features = Feature.allCases.filter { ![.fault, .asyncFlush, .rejectPublish].contains($0) }
        let choices =
            "\(workloads); fault-phase = 2000000; features = " + features.map(\.rawValue).joined(separator: " ")
        weak var node: Node?
        weak var gateway: KafkaGateway?
        weak var gateways: GatewayHub?
        weak var disk: SimulatedDisk?
        do {
            let simulation = Simulation(plan: SimulationPlan(seed: 1, fixing: choices))
            // The end of the run takes the gateways from their hubs.
            var hadGateway = false
            simulation.after(1_000_000) { [unowned simulation] in
                gateway = simulation.machines.first { $0.isUp }?.kafka
                hadGateway = gateway != nil
            }
            _ = simulation.run()
            let machine = try #require(simulation.machines.first { $0.isUp })
            (node, gateways, disk) = (machine.node, machine.gateways, machine.disk)
            #expect(node != nil && hadGateway && gateways != nil && disk != nil)
        }
        #expect(node == nil && gateway == nil && gateways == nil && disk == nil)
    }
}
