import HoldfastBroker
import HoldfastBytes
import HoldfastTestTiers
import Testing

@testable import HoldfastSimulator

struct TenantTests {
    @Test(.slow) func theIntruderIsRefusedAndFillsHerQuotas() {
        let features = "features = kafka kafka-transaction half-message amqp grpc retry tenants"
        let choices = "machines = 3; faults =; frequent-faults =; workloads =; fault-phase = 4000000; " + features
        let result = Simulation(plan: SimulationPlan(seed: 1, fixing: choices)).run()
        #expect(result.violation == nil)
        #expect(result.coverage[.foreignIDRefused] > 0 && result.coverage[.quotaFilled] > 0)
    }

    @Test(arguments: [(8, 0, true), (9, 0, false), (8, 3, true), (8, 4, false)])
    func aQuotaIsHalfOfWhatIsFree(intruder: Int, other: Int, isAccepted: Bool) {
        var (limits, usage) = (ResourceLimits(), Tally<Principal>())
        limits[.topics] = 16
        usage.add(intruder, to: .user("eve"))
        usage.add(other, to: .user("shop"))
        let wrong = QuotaCheck.quotas(
            of: .topics, usage, limits, intruder: .user("eve"), others: [.user("shop")], piece: 1)
        #expect((wrong == nil) == isAccepted)
    }
}
