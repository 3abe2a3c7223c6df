import HoldfastBytes
import HoldfastNode

/// Random parameters of a run's continuous backup and of its bucket.
struct BackupPlan: Sendable {
    let seed: UInt64
    private(set) var settings = BackupSettings()
    /// Maximum number of objects in a page of a list.
    let pageSize: Int
    let faults: [FaultClass]
    /// Whether the bucket is silent during the whole recovery phase.
    let isDownInRecovery: Bool
    /// Nil if no topic uses tiered storage.
    let tiering: TieringPlan?

    init(_ choices: PlanChoices) {
        seed = choices.seed("backup")
        settings.uploadInterval = .milliseconds(choices.pick("backup.upload-ms", [200, 500, 1_000]) as Int)
        settings.baseBackupInterval = .milliseconds(choices.pick("backup.base-ms", [1_000, 2_000, 5_000]) as Int)
        settings.keepTime = .milliseconds(choices.pick("backup.keep-ms", [500, 3_000, 600_000]) as Int)
        settings.partBytes = choices.pick("backup.part-bytes", [8_192, 65_536, 1 << 20])
        settings.listLag = .milliseconds(300)
        pageSize = choices.pick("backup.page-size", [7, 50, 1_000])
        faults = choices.subset("backup.faults", of: FaultClass.bucketFaults, perMille: 500)
        isDownInRecovery = choices.flag("backup.down-in-recovery", perMille: 500)
        tiering = TieringPlan(choices)
    }
}
