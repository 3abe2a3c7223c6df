/// Compares a leader's disk with its followers' disks, one entry at a time. Only the difference counts: if all disks
/// are slow or busy, another leader would do no better.
struct DiskPace {
    /// An entry is late if the leader needs this many times as long for it as a majority. Among equal disks, one may
    /// need twice as long: it has just begun a sync when the entry arrives.
    private static let lateFactor = 4
    /// An entry is never late before this time.
    private static let lateMilliseconds = 100

    /// Entry under observation, its age, and its age when a majority had flushed it, in milliseconds.
    private var sample: (index: UInt64, age: Int, majority: Int?)?
    /// Total age of the late entries that were observed directly before `sample`, in milliseconds.
    private var lateBefore = 0

    /// Time for which the leader's disk has been late without a break; 0 unless it is late now.
    var slowMilliseconds: Int {
        guard let sample, let majority = sample.majority,
            sample.age >= max(Self.lateMilliseconds, majority * Self.lateFactor)
        else { return 0 }
        return lateBefore + sample.age
    }

    /// Takes the indexes of the last entry, of the last one flushed here, and of the last one flushed by a majority.
    mutating func tick(milliseconds: Int, last: UInt64, own: UInt64, majority: UInt64) {
        if var current = sample, own < current.index {
            guard current.index <= last else {
                // The next entry is not there yet. An idle disk ends the series of late entries.
                if own == last { lateBefore = 0 }
                return
            }
            current.age += milliseconds
            if current.majority == nil, majority >= current.index { current.majority = current.age }
            sample = current
        } else {
            lateBefore = slowMilliseconds
            // The age of earlier entries is unknown.
            sample = (last + 1, 0, nil)
        }
    }
}
