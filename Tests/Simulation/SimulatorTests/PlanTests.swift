import HoldfastTestTiers
import Testing

@testable import HoldfastSimulator

struct PlanTests {
    @Test func aFixedChoiceChangesNoOther() {
        let (drawn, fixed) = (SimulationPlan(seed: 5), SimulationPlan(seed: 5, fixing: "link-jitter = 77 # comment"))
        let changed = Set(fixed.text.split(separator: "\n")).subtracting(drawn.text.split(separator: "\n"))
        #expect(changed == ["link-jitter = 77"])
        #expect(fixed.latency.count == 78)
    }

    @Test func aListIsReplacedOrChanged() {
        #expect(SimulationPlan(seed: 5, fixing: "features = stream kafka").mixed.features == [.kafka, .stream])
        #expect(SimulationPlan(seed: 5, fixing: "features =").mixed.features.isEmpty)
        for seed in 1...20 as ClosedRange<UInt64> {
            let drawn = Set(SimulationPlan(seed: seed).mixed.features)
            let changed = SimulationPlan(seed: seed, fixing: "features = +pop -ttl").mixed.features
            #expect(Set(changed) == drawn.union([.pop]).subtracting([.timeToLive]))
        }
    }

    /// A stored plan must be valid with every seed.
    @Test(.slow) func allSeedsHaveTheSameChoices() throws {
        let stored = try StoredPlan(SimulationPlan(seed: 1).text)
        #expect(stored.seeds == 1...1)
        for seed in 2...100 as ClosedRange<UInt64> {
            #expect(Set(try StoredPlan(SimulationPlan(seed: seed).text).values.keys) == Set(stored.values.keys))
        }
    }

    @Test(arguments: [
        ("machine = 3", "no choice 'machine'"), ("machines = 4", "expected one of 3, 5"),
        ("producers = 9", "expected 1 to 4"), ("reliable-links = true", "expected yes or no"),
        ("faults = +lost-write", "'+lost-write' is no value for 'faults'"), ("machines", "not of the form"),
        ("seeds = 5..2", "no range of seeds"),
    ])
    func aMistakeIsNamed(text: String, words: String) {
        let error = #expect(throws: PlanError.self) { try SimulationPlan(seed: 1, try StoredPlan(text)) }
        #expect(error?.description.contains(words) == true)
    }

    @Test func fixedFaultsStayWithinWhatTheClusterSurvives() {
        let choices = "faults = helix bit-rot kill-one; frequent-faults =; async-flush-every = 0; workloads ="
        #expect(SimulationPlan(seed: 1, fixing: choices).faults == [.killOne, .helix])
    }
}
