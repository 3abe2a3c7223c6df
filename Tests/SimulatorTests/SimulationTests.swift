import HoldfastBytes
import HoldfastNode
import HoldfastSimulatedIO
import Testing

@testable import HoldfastKafkaGateway
@testable import HoldfastSimulator

struct SimulationTests {
    /// Plays a seed. Returns the lines of its trace, and its result.
    private func transcript(
        _ seed: UInt64, _ change: (inout SimulationPlan) -> Void = { $0.safetyPhase = 2_000_000 }
    ) -> (lines: [String], result: SimulationResult) {
        final class Lines { var all: [String] = [] }
        let lines = Lines()
        var plan = SimulationPlan(seed: seed)
        change(&plan)
        let result = Simulation(plan: plan) { lines.all.append("\($0) \($1) \($2) \($3)") }.run()
        return (lines.all, result)
    }

    @Test(arguments: [UInt64(3), 21, 34, 1_000_001, 2_000_000, 2_000_002])
    func theSameSeedGivesTheSameRun(seed: UInt64) {
        let first = transcript(seed)
        let second = transcript(seed)
        #expect(first.lines == second.lines)
        #expect(first.result.eventHash == second.result.eventHash)
        #expect(first.result.violation == nil)
        #expect(first.result.events > 300)
    }

    @Test func consumersUseFetchSessionsAndFollowers() {
        var metrics: [KafkaMetrics] = []
        for seed in stride(from: UInt64(2_000_002), to: 2_000_100, by: 10) {
            let simulation = Simulation(plan: SimulationPlan(seed: seed))
            simulation.after(4_000_000) { [unowned simulation] in
                metrics += simulation.machines.compactMap { $0.kafka?.metrics }
            }
            #expect(simulation.run().violation == nil, "seed \(seed)")
        }
        #expect(metrics.contains { $0.incrementalFetches > 0 && $0.followerFetchedBytes > 0 })
    }

    /// Members join, leave and lose their disks. At the end they are what the operator was told.
    @Test func aClusterSurvivesChangesOfItsMembers() {
        let change = { (plan: inout SimulationPlan) in
            plan.faults = FaultClass.membershipFaults + [.transferToMember, .powerOne]
            plan.faultInterval = 150_000
            plan.safetyPhase = 8_000_000
        }
        var coverage = Coverage()
        for seed in 1...8 as ClosedRange<UInt64> {
            let first = transcript(seed, change)
            #expect(first.result.violation == nil)
            coverage.add(first.result.coverage)
            if seed < 3 { #expect(first.lines == transcript(seed, change).lines) }
        }
        for fault in FaultClass.membershipFaults + [.memberReturned, .transferToMember] {
            #expect(coverage[fault] > 0, "\(fault)")
        }
    }

    /// Damage and lost disks may hit only a minority of the current voters, also when these change.
    @Test(arguments: [UInt64(1), 2, 3, 4]) func damageHitsAMinorityOfTheCurrentVoters(seed: UInt64) {
        let result = transcript(seed) { plan in
            plan.machines = 3
            plan.faults = FaultClass.membershipFaults + [.damagedLog, .staleSector]
            plan.faultInterval = 150_000
            plan.safetyPhase = 10_000_000
        }.result
        #expect(result.violation == nil)
        #expect(result.coverage[.damagedLog] + result.coverage[.staleSector] > 0)
    }

    /// Members of consumer groups and leaders change. At the end each group is stable.
    @Test func groupsBecomeStableAfterChanges() {
        let change = { (plan: inout SimulationPlan) in
            plan.faults = [.transferToMember, .killOne]
            plan.faultInterval = 800_000
            plan.safetyPhase = 8_000_000
            plan.groups?.changeInterval = 300_000
            plan.groups?.transactionalPerMille = 300
            plan.groups?.staticPerMille = 500
            plan.groups?.slowRevocationPerMille = 700
            plan.groups?.lingeringPerMille = 300
            plan.groups?.hasStandaloneCommitters = true
        }
        let seeds = (1...60 as ClosedRange<UInt64>).filter { GroupPlan(seed: $0) != nil }.prefix(8)
        var coverage = Coverage()
        for (position, seed) in seeds.enumerated() {
            let first = transcript(seed, change)
            #expect(first.result.violation == nil)
            coverage.add(first.result.coverage)
            if position < 2 { #expect(first.lines == transcript(seed, change).lines) }
        }
        for event in FaultClass.groupEvents { #expect(coverage[event] > 0, "\(event)") }
    }

    /// Seeds without groups must not depend on what groups draw.
    @Test func aSeedWithoutGroupsHasDefaultGroupSettings() {
        let plans = (1...40 as ClosedRange<UInt64>).map { SimulationPlan(seed: $0) }
        #expect(plans.contains { $0.groups != nil } && plans.contains { $0.groups == nil })
        for plan in plans where plan.groups == nil {
            #expect(plan.settings.tasks.offsetRetentionMilliseconds == LeaderTaskSettings().offsetRetentionMilliseconds)
        }
    }

    @Test func differentSeedsGiveDifferentRuns() {
        #expect(transcript(1).result.eventHash != transcript(2).result.eventHash)
    }

    /// `cluster/test` also runs them in the release build, where Raft does not check its invariants after every call.
    @Test(arguments: 0..<LinkGraphRun.count) func everyLinkGraphIsSafeAndServesWhereItCan(number: Int) {
        #expect(LinkGraphRun(number: number).run() == nil)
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
