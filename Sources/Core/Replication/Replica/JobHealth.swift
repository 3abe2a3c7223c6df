import HoldfastBytes
import HoldfastPorts

/// Finds the background jobs that keep failing, from their outcomes alone. Times are those since the node's start.
struct JobHealth {
    /// A job keeps failing after this many failures, if they span `minimumSpan`.
    private static let minimumFailures = 3
    private static let minimumSpan = Duration.seconds(10)
    /// Time without a failure after which a success counts. A job may fail for one file and succeed for all others.
    private static let recoveryTime = Duration.seconds(15)
    /// Time after which the failures of a job that has not run again are forgotten.
    private static let expiryTime = Duration.minutes(10)

    private struct Streak {
        let first: Duration
        let last: Duration
        let count: Int
        let failure: DiskError
        var hasSucceeded = false

        func isOver(at now: Duration) -> Bool { now - last >= (hasSucceeded ? recoveryTime : expiryTime) }
    }

    private var streaks: [BackgroundJob: Streak] = [:]

    mutating func onSuccess(of job: BackgroundJob) { streaks[job]?.hasSucceeded = true }

    mutating func onFailure(_ failure: DiskError, of job: BackgroundJob, now: Duration) {
        let earlier = streaks[job].flatMap { $0.isOver(at: now) ? nil : $0 }
        streaks[job] = Streak(
            first: earlier?.first ?? now, last: now, count: (earlier?.count ?? 0) + 1, failure: failure)
    }

    /// The last failure of `job`; nil unless the job keeps failing.
    func lastingFailure(of job: BackgroundJob, now: Duration) -> DiskError? {
        guard let streak = streaks[job], !streak.isOver(at: now), streak.count >= Self.minimumFailures,
            streak.last - streak.first >= Self.minimumSpan
        else { return nil }
        return streak.failure
    }
}
