import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Random parameters of a run whose topics use tiered storage.
struct TieringPlan: Sendable {
    let seed: UInt64
    /// The local retention of the other workloads' topics.
    let localRetention: ConfigChange
    /// Some of `FaultClass.remoteSegmentFaults`.
    let faults: [FaultClass]
    private var writing = TieringSettings()
    private var reading = RemoteReadSettings()

    /// Draws the plan; nil if the run has no remote segments.
    init?(_ choices: PlanChoices) {
        seed = choices.seed("tiering")
        let milliseconds = choices.pickOptional("tiering.local-ms", [nil, 0, 300, 1_500])
        let bytes = choices.pick("tiering.local-bytes", [0, 500])
        localRetention =
            milliseconds.map { ConfigChange(name: "local.retention.ms", value: "\($0)") }
            ?? ConfigChange(name: "local.retention.bytes", value: "\(bytes)")
        faults = choices.subset("tiering.faults", of: FaultClass.remoteSegmentFaults, perMille: 500)
        writing.minimumSegmentBytes = choices.pick("tiering.least-pack-bytes", [1, 300, 1_000])
        writing.maximumSegmentBytes = choices.pick("tiering.pack-bytes", [1_024, 4_096, 16_384])
        writing.rowBytes = choices.pick("tiering.row-bytes", [1, 512, 4_096])
        writing.segmentsInFlight = choices.number("tiering.packs-in-flight", in: 1...3)
        writing.checkInterval = .milliseconds(choices.pick("tiering.check-ms", [200, 500]) as Int)
        reading.blockBytes = writing.maximumSegmentBytes / choices.pick("tiering.blocks-of-pack", [1, 4])
        reading.cacheBytes = choices.pick("tiering.cache-bytes", [32_768, 1 << 20])
        reading.blocksAhead = choices.pick("tiering.blocks-ahead", [0, 4])
        reading.waitTime = .milliseconds(choices.pick("tiering.wait-ms", [250, 5_000]) as Int)
        reading.retryPause = .milliseconds(100)
        reading.keepTime = .milliseconds(60)
        guard choices.flag("backup.tiering", perMille: 750) else { return nil }
    }

    func configure(_ settings: inout NodeSettings) {
        settings.tiering = writing
        settings.remoteReading = reading
    }
}
