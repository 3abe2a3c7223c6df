import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastSimulatedIO
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaGateway
@testable import HoldfastSimulator

struct SimulationTests {
    /// Plays a seed with the given choices. Returns the lines of its trace, and its result.
    private func transcript(_ seed: UInt64, _ choices: String) -> (lines: [String], result: SimulationResult) {
        final class Lines { var all: [String] = [] }
        let lines = Lines()
        let plan = SimulationPlan(seed: seed, fixing: choices)
        let result = Simulation(plan: plan) { lines.all.append("\($0) \($1) \($2) \($3)") }.run()
        return (lines.all, result)
    }

    @Test(.slow) func aSeedGivesTheSameRunAsItsPrintedPlanAndNoOtherSeed() {
        let plan = SimulationPlan(seed: 3, fixing: "fault-phase = 2000000; workloads = queues rocketmq")
        let first = transcript(3, "fault-phase = 2000000; workloads = queues rocketmq")
        #expect(first.result.violation == nil && first.result.events > 300)
        #expect(first.lines == transcript(3, plan.text).lines)
        #expect(first.result.eventHash != transcript(4, plan.text).result.eventHash)
    }

    @Test(.slow, arguments: [3, 5]) func unreachableHostsReturnAlsoWithNewAddresses(machines: Int) {
        let choices =
            "machines = \(machines); faults = unreachable-host new-address; frequent-faults =; features =; "
            + "workloads = queues; fault-phase = 6000000; fault-interval = 1000000"
        var coverage = Coverage()
        for seed in 1...4 as ClosedRange<UInt64> {
            let result = Simulation(plan: SimulationPlan(seed: seed, fixing: choices)).run()
            #expect(result.violation == nil, "seed \(seed)")
            coverage.add(result.coverage)
        }
        #expect(coverage[.unreachableHost] > 0 && coverage[.newAddress] > 0)
    }

    @Test(.slow) func aFormerAddressIsNoticedUntilTheLogHasTheNewOne() {
        let simulation = Simulation(plan: SimulationPlan(seed: 1, fixing: SimulationPlan.quiet))
        simulation.boot()
        _ = simulation.run(until: 2_000_000) { false }
        let moved = simulation.machines[1]
        simulation.crash(moved, .killed)
        moved.moves += 1
        simulation.start(moved)
        #expect(simulation.staleAddress == "node 1 still has the former address of node 2")
        #expect(simulation.wait { simulation.staleAddress })
        for machine in simulation.machines { machine.gateways?.abandon() }
        simulation.dropTimers()
    }

    @Test(.slow) func consumersUseFetchSessionsAndFollowers() {
        var metrics: [KafkaMetrics] = []
        let choices = SimulationPlan.quiet + "; fetch-sessions-and-racks = yes; consumers = 2; fault-phase = 2000000"
        for seed in 1...6 as ClosedRange<UInt64> {
            let simulation = Simulation(plan: SimulationPlan(seed: seed, fixing: choices))
            simulation.after(2_000_000) { [unowned simulation] in
                metrics += simulation.machines.compactMap { $0.kafka?.metrics }
            }
            #expect(simulation.run().violation == nil, "seed \(seed)")
        }
        #expect(metrics.contains { $0.incrementalFetches > 0 && $0.followerFetchedBytes > 0 })
    }
}

struct SimulatedTimeTests {
    @Test func eventsComeInOrderOfTimeThenOfArrival() {
        var queue = EventQueue()
        var random = SimulationRandom(seed: 5)
        var expected: [(time: UInt64, number: Int)] = []
        for number in 0..<500 {
            let time = UInt64(random.below(50))
            queue.add(.timer(number), at: time)
            expected.append((time, number))
        }
        expected.sort { ($0.time, $0.number) < ($1.time, $1.number) }
        for wanted in expected {
            guard let next = queue.pop(), case .timer(let number) = next.event else {
                Issue.record("the queue ended early")
                return
            }
            #expect(next.time == wanted.time && number == wanted.number)
        }
        #expect(queue.pop() == nil)
    }

    @Test func aDriftingClockNeverGoesBack() {
        let time = VirtualClock()
        let clock = MachineClock(time)
        var before = clock.now
        for drift in [100_000, -100_000, 0, 50_000] as [Int64] {
            clock.setDrift(drift)
            for _ in 0..<10 {
                time.microseconds += 1000
                #expect(clock.now > before)
                before = clock.now
            }
        }
        #expect(clock.simulatedDuration(1_000_000) < 1_000_000)
    }
}
