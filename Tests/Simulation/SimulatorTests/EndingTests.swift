import HoldfastTestTiers
import Testing

@testable import HoldfastSimulator

/// The checks I24 to I26 in a short run without faults.
@Suite struct EndingTests {
    @Test(.slow, arguments: Ending.allCases, ["", "backup; backup.tiering = no", "backup; backup.tiering = yes"])
    func spaceIsFreedAndTheLogRests(ending: Ending, workloads: String) {
        let choices =
            "machines = 3; faults =; frequent-faults =; features =; workloads = \(workloads); link-bandwidth = none; "
            + "fault-phase = 1000000; segment-bytes = 16384; rewrite-check-ms = 100; ending = \(ending)"
        let simulation = Simulation(plan: SimulationPlan(seed: 1, fixing: choices))
        let violation = simulation.run().violation
        #expect(violation == nil)
        let starts = simulation.machines.map(\.incarnation)
        #expect(starts.allSatisfy { $0 > 1 }, "the ending has restarted the nodes")
    }
}
