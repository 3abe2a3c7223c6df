import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Random parameters of a run whose topics keep their old records in the bucket.
struct TieringPlan: Sendable {
    let seed: UInt64
    /// The local retention of the other workloads' topics.
    let localRetention: ConfigChange
    /// Some of `FaultClass.packFaults`.
    let faults: [FaultClass]
    private var writing = TieringSettings()
    private var reading = PackReadSettings()

    /// Draws the plan; nil if the run has no packs.
    init?(_ choices: PlanChoices) {
        seed = choices.seed("tiering")
        let milliseconds = choices.pickOptional("tiering.local-ms", [nil, 0, 300, 1_500])
        let bytes = choices.pick("tiering.local-bytes", [0, 500])
        localRetention =
            milliseconds.map { ConfigChange(name: "local.retention.ms", value: "\($0)") }
            ?? ConfigChange(name: "local.retention.bytes", value: "\(bytes)")
        faults = choices.subset("tiering.faults", of: FaultClass.packFaults, perMille: 500)
        writing.minimumPackBytes = choices.pick("tiering.least-pack-bytes", [1, 300, 1_000])
        writing.maximumPackBytes = choices.pick("tiering.pack-bytes", [1_024, 4_096, 16_384])
        writing.rowBytes = choices.pick("tiering.row-bytes", [1, 512, 4_096])
        writing.packsInFlight = choices.number("tiering.packs-in-flight", in: 1...3)
        writing.checkInterval = .milliseconds(choices.pick("tiering.check-ms", [200, 500]) as Int)
        reading.blockBytes = writing.maximumPackBytes / choices.pick("tiering.blocks-of-pack", [1, 4])
        reading.cacheBytes = choices.pick("tiering.cache-bytes", [32_768, 1 << 20])
        reading.blocksAhead = choices.pick("tiering.blocks-ahead", [0, 4])
        reading.waitTime = .milliseconds(choices.pick("tiering.wait-ms", [250, 5_000]) as Int)
        reading.retryPause = .milliseconds(100)
        reading.keepTime = .milliseconds(60)
        guard choices.flag("backup.tiering", perMille: 750) else { return nil }
    }

    func configure(_ settings: inout NodeSettings) {
        settings.tiering = writing
        settings.packReading = reading
    }
}
