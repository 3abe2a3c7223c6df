import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastSimulatedIO

/// Random parameters of a run's consumer groups. Times without a unit in their name are in microseconds.
package struct GroupPlan: Sendable {
    package let seed: UInt64
    package var groups: Int
    package var partitions: Int
    /// Number of members of a group. When the process of a member ends, another one can replace it.
    package var memberCount: Int
    /// Share of members that are static (KIP-345).
    package var staticPerMille: Int
    /// Protocol of the first members: true for the classic one, false for that of KIP-848.
    package var beginsClassic: Bool
    package var sessionMilliseconds: Int
    package var rebalanceMilliseconds: Int
    package var initialDelayMilliseconds: Int
    package var heartbeatInterval: UInt64
    /// Mean time between two changes, such as the crash or the replacement of a member.
    package var changeInterval: UInt64
    package var writeInterval: UInt64
    /// Mean time in which a member processes one fetch.
    package var processingTime: UInt64
    /// Share of processes that commit offsets in transactions (KIP-447).
    package var transactionalPerMille: Int
    /// Share of KIP-848 processes that subscribe by a pattern.
    package var patternPerMille: Int
    /// Share of rebalances in which a member is slow to give up partitions (KIP-848).
    package var slowRevocationPerMille: Int
    /// Share of transactions that stay open for a while before they end.
    package var lingeringPerMille: Int
    package var hasStandaloneCommitters: Bool
    /// Whether existing members keep the old protocol when new members use the other one.
    package var mixesProtocols: Bool

    /// Draws the plan for a seed. Returns nil if the seed's run has no consumer groups.
    package init?(seed: UInt64) {
        var random = SimulationRandom(seed: seed ^ 0x6772_6f75_7073)
        guard random.chance(perMille: 350) else { return nil }
        self.seed = random.next()
        groups = random.chance(perMille: 700) ? 1 : 2
        partitions = 1 + random.below(6)
        memberCount = 2 + random.below(3)
        staticPerMille = random.pick([0, 300, 700])
        beginsClassic = random.chance(perMille: 500)
        sessionMilliseconds = 600 + random.below(1400)
        rebalanceMilliseconds = 400 + random.below(2000)
        initialDelayMilliseconds = random.pick([0, 0, 100, 300])
        // Heartbeats must be frequent, because the coordinator removes members that learn of a rebalance too late.
        heartbeatInterval = min(
            UInt64(sessionMilliseconds).converted(from: .milliseconds, to: .microseconds) / random.between(3...8),
            UInt64(rebalanceMilliseconds).converted(from: .milliseconds, to: .microseconds) / 3)
        changeInterval = random.between(150_000...1_500_000)
        writeInterval = random.between(30_000...250_000)
        processingTime = random.between(10_000...150_000)
        transactionalPerMille = random.pick([0, 0, 400])
        patternPerMille = random.pick([0, 0, 300])
        // Draw new parameters last, so that existing seeds keep their values for the older parameters.
        slowRevocationPerMille = random.pick([0, 700])
        lingeringPerMille = random.pick([0, 300])
        hasStandaloneCommitters = random.chance(perMille: 700)
        mixesProtocols = random.chance(perMille: 500)
    }

    func configure(_ settings: inout GroupSettings) {
        settings.minimumSessionMilliseconds = 100
        settings.consumerSessionMilliseconds = sessionMilliseconds
        settings.consumerHeartbeatMilliseconds = Int(Duration.microseconds(heartbeatInterval).wholeMilliseconds)
        settings.initialRebalanceDelayMilliseconds = initialDelayMilliseconds
    }
}
