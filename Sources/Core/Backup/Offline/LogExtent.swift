import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode

/// Sizes of the entries that a replay has read, summed up for each MiB. A replay learns only at its end which entries
/// are still needed.
struct LogExtent {
    /// Size of a step, in bytes. It is that of the smallest segment.
    private static let stepBytes: UInt64 = 1 << 20
    /// Number of steps that one `IndexCheckpoint` covers at first.
    private static let stepsPerSeal = 16
    /// Number of offset index rows above which a replay seals them.
    private static let maximumRows = 200_000

    private var steps: [(last: UInt64, size: OfflineLog.Size)] = []
    /// Number of steps whose entries have no offset index in memory.
    private var sealedSteps = 0

    /// Adds the next entry. Returns whether it begins a step.
    @discardableResult mutating func add(_ entry: LogEntry) -> Bool {
        let isNew = steps.last.map { $0.size.bytes >= Self.stepBytes } ?? true
        if isNew { steps.append((entry.index, OfflineLog.Size())) }
        steps[steps.count - 1].last = entry.index
        steps[steps.count - 1].size.add(entry)
        return isNew
    }

    /// Adds the next entry before it is applied to `state`, and bounds the memory of that state's offset index. A node
    /// does so after each segment, but a replay may apply an hour of traffic.
    ///
    /// A small index stays, because a checkpoint keeps all its entries in the new log while one of them is needed.
    mutating func add(_ entry: LogEntry, sealing state: inout Broker) {
        guard add(entry), steps.count % Self.stepsPerSeal == 1, state.indexSize.rows > Self.maximumRows else { return }
        let live = size(from: state.lowestLiveIndex ?? entry.index)
        let limit = CheckpointLimit(maximum: NodeSettings().maximumIndexCheckpoints, logBytes: Int64(live.bytes))
        while sealedSteps + Self.stepsPerSeal < steps.count {
            sealedSteps += Self.stepsPerSeal
            state.seal(through: steps[sealedSteps - 1].last, limit: limit)
        }
    }

    /// Size of the entries from `first` on, and of up to one step before it.
    func size(from first: UInt64) -> OfflineLog.Size {
        steps[steps.lowerBound { $0.last < first }...].reduce(into: OfflineLog.Size()) { $0.add($1.size) }
    }
}
