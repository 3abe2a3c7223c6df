import HoldfastBytes

/// Number of uncommitted bytes that the cluster commits within a target time. It is learnt from the commit times of
/// entries, as delay-based congestion control learns a window (TCP Vegas).
///
/// There are two targets. A small write waits for the whole window, so the `shared` one is short. Each sync has a fixed
/// cost, so bulk writes need the longer `bulk` one to fill a disk.
///
/// A target is a multiple of the base time: the commit time of a small entry in an idle log. So distant nodes and
/// slow syncs do not limit throughput. A log that is never idle hides the base time, so a probe measures it (as in
/// BBR's ProbeRTT): bulk writes pause, and the leader commits an empty entry.
struct CommitWindow {
    /// A period lasts this many base times, and at least `minimumPeriod`. It has at most one probe.
    private static let baseTimesPerPeriod = 100
    private static let minimumPeriod = Duration.seconds(1)

    /// Sizes of the two windows, in bytes.
    private(set) var shared: Int
    private(set) var bulk: Int
    private let limits: ClosedRange<Int>
    private let minimumTarget: Duration
    /// Shortest commit time of this period and of the two periods before it; nil for a period without a sync.
    private var shortest: [Duration?] = [nil, nil, nil]
    /// Minimum of `shortest`.
    private var baseTime: Duration?
    private var periodEnd = Instant.zero
    /// Whether a small entry has had the log to itself in this period.
    private var hasIdleSample = false

    init(_ settings: NodeSettings) {
        shared = min(settings.minimumWindowBytes, settings.maximumUncommittedBytes)
        bulk = shared
        limits = shared...settings.maximumUncommittedBytes
        minimumTarget = settings.commitTarget
    }

    private var sharedTarget: Duration { max(minimumTarget, (baseTime ?? .zero) * 2) }

    /// On ext4, the sync of a large write takes three disk operations, and that of a small write only one. Twenty base
    /// times make that cost negligible. Between distant nodes, the base time is mostly the round trip, and five do.
    private var bulkTarget: Duration {
        let base = baseTime ?? .zero
        return max(minimumTarget, base * 5, min(base * 20, .milliseconds(100)))
    }

    /// Whether the period is over, but has not shown the base time.
    func needsProbe(at now: Instant) -> Bool { !hasIdleSample && now >= periodEnd }

    /// Learns from an entry whose commit has taken `time`. `backlog` is its size plus that of the uncommitted entries
    /// before it, in bytes.
    mutating func onCommit(backlog: Int, time: Duration) {
        shared = adapt(shared, to: sharedTarget, backlog: backlog, time: time)
        bulk = max(adapt(bulk, to: bulkTarget, backlog: backlog, time: time), shared)
    }

    private func adapt(_ bytes: Int, to target: Duration, backlog: Int, time: Duration) -> Int {
        let target = target.wholeNanoseconds
        let time = max(time.wholeNanoseconds, 1)
        let estimate = Int(Int128(backlog) * Int128(min(target, 2 * time)) / Int128(time))
        let new = time <= target ? max(bytes, estimate) : bytes - max(bytes - estimate, 0) / 4
        return min(max(new, limits.lowerBound), limits.upperBound)
    }

    /// Learns the base time from an entry whose commit has included a sync.
    mutating func onSync(time: Duration, wasIdle: Bool, at now: Instant) {
        shortest[0] = min(shortest[0] ?? time, time)
        baseTime = min(baseTime ?? time, time)
        hasIdleSample = hasIdleSample || wasIdle
        guard hasIdleSample, now >= periodEnd else { return }
        shortest = [nil] + shortest.dropLast()
        baseTime = shortest.compactMap { $0 }.min()
        periodEnd = now + max(Self.minimumPeriod, (baseTime ?? time) * Self.baseTimesPerPeriod)
        hasIdleSample = false
    }
}
