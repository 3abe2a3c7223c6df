import HoldfastBroker
import HoldfastPorts

/// Events of the continuous backup that the server logs for the operator.
package enum BackupEvent: Equatable, Sendable {
    /// `reason` says why the previous timeline has ended; nil if there was none.
    case timelineBegun(TimelineID, reason: BackupTimeline.Break?)
    case baseBackupStored(BaseBackup)
    /// These entries were deleted before they were uploaded.
    case gap(ClosedRange<UInt64>)
    /// A sweep has found that the described object is missing.
    case missing(String)
    case swept(deleted: Int, merged: Int)
    /// A request has failed, after all earlier ones had succeeded or had failed in another way.
    case failing(ObjectStoreError)
    /// Requests succeed again.
    case working
}

extension BackupTimeline.Break {
    /// The event as a sentence for the operator.
    package var text: String {
        switch self {
        case .gap: "entries were deleted before they were uploaded"
        case .clone:
            "another cluster, which is running from copies of these volumes, is writing to the previous timeline"
        case .damage: "the bucket is missing objects of the previous timeline, or has damaged them"
        }
    }
}
