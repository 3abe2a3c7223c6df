import HoldfastLogStore
import HoldfastPorts

/// State of the scrubber, which reads the whole log repeatedly to find damage, and compares it with other voters' logs.
struct Scrub {
    private(set) var next: UInt64 = 0
    /// Last entry to check in this pass over the log. Newer entries are left to the next pass, or the pass might never
    /// end.
    private var end: UInt64 = 0
    var isBusy = false
    /// Voters whose chain checksum differed from this node's when the two were last compared.
    private var differing: Set<NodeID> = []

    /// The next job of this pass over the log. Nil if the pass is over; the next call then begins a new one.
    mutating func nextJob(_ log: LogStore, maximumBytes: Int) -> ScrubJob? {
        let job = log.scrubJob(from: next, through: end, maximumBytes: maximumBytes)
        next = job?.next ?? log.firstIndex
        if job == nil { end = log.flushedIndex }
        return job
    }

    /// Compares chain checksums at a committed entry. A node that differs from a majority of the voters stops.
    mutating func compareChain(
        _ own: UInt64, with other: UInt64, of peer: NodeID, at index: UInt64, voters: Int
    ) -> [ReplicaAction] {
        guard own != other else {
            differing.remove(peer)
            return []
        }
        var actions: [ReplicaAction] = []
        if differing.insert(peer).inserted { actions.append(.report(.chainDiffers(peer, index: index))) }
        if differing.count >= voters / 2 + 1 {
            actions.append(.stop(.divergence(index: index, chainBefore: own, chainSent: other)))
        }
        return actions
    }
}

/// Compares the index files of a sealed segment with their checksums.
struct IndexCheck {
    let isSegmentIndexIntact: Bool
    let isOffsetIndexIntact: Bool

    init(_ disk: any Disk, of segment: StoredSegment, _ formats: OwnerFormats) {
        // A file that is gone or unreadable is rebuilt, like a damaged one.
        isSegmentIndexIntact =
            !segment.hasSegmentIndex
            || Result { try LogStore.isSegmentIndexIntact(disk, of: segment) }.value == true
        isOffsetIndexIntact =
            !segment.hasOffsetIndex || Result { try formats.isOffsetIndexIntact(disk, segment) }.value == true
    }
}
