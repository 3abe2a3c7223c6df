import HoldfastBytes
import HoldfastGatewayCore
import HoldfastQueueSessions
import HoldfastSimulatedIO

/// Random parameters for the AMQP sessions of a run.
struct SessionPlan: Sendable {
    let seed: UInt64
    var timeouts = GatewaySettings().sessionTimeouts
    /// Mean time for which a channel stays open, in microseconds.
    let channelLifetime: UInt64
    /// Share of the clients that wait for as long as their node runs.
    let patientPerMille: Int
    /// Whether a run with the feature `amqp` has a `JobWorker`.
    let hasWorker: Bool
    /// Whether a run with AMQP clients has a `LogShipper`.
    let hasShipper: Bool
    // Only runs with a `QueuePlan` have these clients.
    let hasEchoClient: Bool
    let hasOutcomeClient: Bool
    let hasPromptClient: Bool
    let hasDeletionClients: Bool
    let hasRedeclaringClient: Bool
    let hasMultiChannelClient: Bool

    init(_ choices: PlanChoices) {
        seed = choices.seed("sessions")
        var short = timeouts
        short.claims = .milliseconds(choices.pick("sessions.claims-ms", [500, 1_500]))
        short.block = .milliseconds(choices.pick("sessions.block-ms", [500, 1_200]))
        short.close = .milliseconds(choices.pick("sessions.close-ms", [2_000, 5_000]))
        short.publisher = .milliseconds(choices.pick("sessions.publisher-ms", [1_500, 4_000]))
        // The default is longer than the wait at the end of a run.
        timeouts.publisher = .seconds(6)
        if choices.flag("sessions.short-timeouts", perMille: 700) { timeouts = short }
        channelLifetime = choices.pick("sessions.channel-lifetime", [200_000, 1_000_000, 4_000_000])
        patientPerMille = choices.pick("sessions.patient-per-mille", [300, 800, 1_000])
        hasWorker = choices.flag("sessions.worker", perMille: 400)
        hasShipper = choices.flag("sessions.shipper", perMille: 800)
        // In most runs, a node crashes before a longer timeout has ended the shipper's session.
        if choices.flag("sessions.early-close", perMille: 500), hasShipper {
            timeouts.block = .milliseconds(500)
            timeouts.close = .milliseconds(800)
        }
        hasEchoClient = choices.flag("sessions.echo-client", perMille: 500)
        hasOutcomeClient = choices.flag("sessions.outcome-client", perMille: 300)
        hasPromptClient = choices.flag("sessions.prompt-client", perMille: 400)
        hasDeletionClients = choices.flag("sessions.deletion-clients", perMille: 150)
        hasRedeclaringClient = choices.flag("sessions.redeclaring-client", perMille: 300)
        hasMultiChannelClient = choices.flag("sessions.multi-channel-client", perMille: 300)
    }
}
