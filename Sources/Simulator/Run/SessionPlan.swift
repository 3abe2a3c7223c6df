import HoldfastBytes
import HoldfastGatewayCore
import HoldfastSimulatedIO

/// Random parameters for the AMQP sessions of a run with queues.
struct SessionPlan: Sendable {
    /// Faults that most connections outlive.
    static let mildFaults: [FaultClass] = [.cutAtRequest, .cutAtRequest, .isolateFollower, .isolateLeader, .killOne]

    let seed: UInt64
    var timeouts = GatewaySettings().sessionTimeouts
    /// Share of the clients that wait for as long as their node runs.
    let patientPerMille: Int
    let hasOnlyMildFaults: Bool
    /// Whether the run has the fault `cutAtRequest`.
    let hasCuts: Bool
    let hasEchoClient: Bool
    let hasOutcomeClient: Bool
    let hasDeletionClients: Bool

    init(seed: UInt64) {
        var random = SimulationRandom(seed: seed ^ 0x7365_7373_696f_6e73)
        self.seed = random.next()
        // The default is longer than the wait at the end of a run.
        timeouts.publisher = .seconds(6)
        if random.chance(perMille: 700) {
            timeouts.claims = .milliseconds(random.pick([500, 1_500]))
            timeouts.block = .milliseconds(random.pick([500, 1_200]))
            timeouts.close = .milliseconds(random.pick([2_000, 5_000]))
            timeouts.publisher = .milliseconds(random.pick([1_500, 4_000]))
        }
        patientPerMille = random.pick([300, 800, 1_000])
        hasOnlyMildFaults = random.chance(perMille: 200)
        hasCuts = random.chance(perMille: 400)
        hasEchoClient = random.chance(perMille: 500)
        hasOutcomeClient = random.chance(perMille: 300)
        hasDeletionClients = random.chance(perMille: 150)
    }
}
