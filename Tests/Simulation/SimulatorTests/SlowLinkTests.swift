import HoldfastNode
import HoldfastTestTiers
import Testing

@testable import HoldfastSimulator

struct SlowLinkTests {
    private static let load = "; producers = 2; value-bytes = 1500; produce-interval = 50000; fault-phase = 3000000"

    @Test(arguments: [1, 2, 3] as [UInt64]) func fullLinksCauseNoElection(seed: UInt64) {
        let choices = SimulationPlan.quiet + Self.load + "; link-bandwidth = 4; one-thin-machine = no"
        let violation = Simulation(plan: SimulationPlan(seed: seed, fixing: choices)).run().violation
        #expect(violation == nil)
    }

    @Test(.slow) func anElectionWithoutAFaultIsAViolation() {
        let simulation = Simulation(plan: SimulationPlan(seed: 1, fixing: SimulationPlan.quiet + Self.load))
        simulation.after(2_000_000) { [unowned simulation] in
            if let leader = simulation.machines.first(where: \.isLeader) { simulation.crash(leader, .killed) }
        }
        let violation = simulation.run().violation
        #expect(violation?.hasPrefix("I21") == true)
    }

    @Test func aLeaderWhoseLargePacketsAreDroppedIsReplaced() throws {
        let simulation = Simulation(plan: SimulationPlan(seed: 1, fixing: SimulationPlan.quiet + Self.load))
        simulation.boot()
        _ = simulation.run(until: 2_000_000) { false }
        let leaders = simulation.machines.filter(\.isLeader).map(\.number)
        let leader = try #require(leaders.first)
        for other in 0..<3 where other != leader { simulation.dropLargePackets(from: leader, to: other) }
        let isReplaced = simulation.run(until: 5_000_000) {
            simulation.machines.contains { $0.isLeader && $0.number != leader }
        }
        #expect(isReplaced)
    }
}
