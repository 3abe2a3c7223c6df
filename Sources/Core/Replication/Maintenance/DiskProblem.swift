import HoldfastBytes
import HoldfastPorts

/// Disk work of a node that does not succeed. Each problem is an alarm.
package enum DiskProblem: Equatable, Sendable {
    case writesStalled(Duration)
    case readsStalled(Duration)
    /// Live files are missing, and the attempt to write them again has failed.
    case filesMissing(DiskError)
    /// Live files were missing a short time ago. The path names one of them.
    case filesRewritten(String)
    case jobFails(BackgroundJob, DiskError)
    case jobStalled(BackgroundJob, Duration)
}
