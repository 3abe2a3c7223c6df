import HoldfastBroker
import HoldfastPorts

/// Events of the continuous backup that the server logs for the operator.
package enum BackupEvent: Equatable, Sendable {
    /// `reason` says why the previous history has ended; nil if there was none.
    case historyBegun(HistoryID, reason: BackupHistory.Break?)
    case baseStored(BackupBase)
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

extension BackupHistory.Break {
    /// The event as a sentence for the operator.
    package var text: String {
        switch self {
        case .gap: "entries were deleted before they were uploaded"
        case .clone: "another cluster, which runs from copies of these volumes, writes to the previous history"
        case .damage: "the bucket lacks objects of the previous history, or has damaged them"
        }
    }
}
