/// Compares a leader's disk with its followers' disks, one entry at a time. Only the difference counts: if all disks
/// are slow or busy, another leader would do no better.
struct DiskLatencyTracker {
    /// An entry is late if the leader's flush takes this many times as long as the majority's. Even an equally fast
    /// disk may take twice as long, if it has just begun a sync when the entry arrives.
    private static let lateFactor = 4
    /// Minimum flush time of a late entry, in milliseconds.
    private static let lateMilliseconds = 100

    /// Entry under observation. Times are in milliseconds since it was appended.
    private struct Sample {
        var index: UInt64 = 0
        var age = 0
        /// Time that a majority needed to flush the entry; nil until then.
        var majority: Int?

        var isLate: Bool { majority.map { age >= max(lateMilliseconds, $0 * lateFactor) } ?? false }

        mutating func tick(milliseconds: Int, majority flushed: UInt64) {
            age += milliseconds
            if majority == nil, flushed >= index { majority = age }
        }
    }

    private var sample = Sample()
    /// Sample for the last entry of the log. It replaces `sample` when the leader has flushed the entry in `sample`.
    private var newest = Sample()
    /// Time since the leader's disk was idle or flushed a sample in time, in milliseconds.
    private var busy = 0

    /// Time for which the leader's disk has been late without a break; 0 unless it is late now.
    var slowMilliseconds: Int { sample.isLate ? busy : 0 }

    /// Advances the samples by one tick. The arguments are log indexes: `last` is the end of the log, `own` is flushed
    /// on this node, and `majority` is flushed on a majority.
    mutating func tick(milliseconds: Int, last: UInt64, own: UInt64, majority: UInt64) {
        if newest.index != last { newest = Sample(index: last) }
        if own >= sample.index {
            if !sample.isLate || own >= last { busy = 0 }
            sample = newest
        }
        guard own < last else { return }
        busy += milliseconds
        sample.tick(milliseconds: milliseconds, majority: majority)
        newest.tick(milliseconds: milliseconds, majority: majority)
    }
}
