import HoldfastBytes

/// Settings of the continuous backup. They have no effect on a node without an `ObjectStore`.
package struct BackupSettings: Sendable {
    /// Interval at which the leader uploads new entries. A failed request is first retried after this time.
    package var uploadInterval = Duration.seconds(1)
    /// Interval between two base backups, between two sweeps, and between two tests of a follower's access.
    package var baseBackupInterval = Duration.hours(1)
    /// Time for which each entry stays restorable.
    package var keepTime = Duration.hours(48)
    /// Age of the oldest change that cannot be restored, from which there is an alarm.
    package var alarmAge = Duration.seconds(60)
    /// Time for which a list may lack a new object.
    package var listLag = Duration.seconds(10)
    /// Maximum size of a part or of a piece of a state, in bytes. A part may exceed it by one entry.
    package var partBytes = 16 << 20
    /// Maximum number of objects that a sweep takes into memory, besides the needed remote segments. In a larger
    /// timeline, it sweeps the oldest ones.
    package var sweepObjects = 2_000_000

    package init() {}
}
