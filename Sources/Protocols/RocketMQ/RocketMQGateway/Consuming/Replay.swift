/// Decides which offsets a C++ consumer may commit while it gets messages again after a rewind (see `Rewinds`).
///
/// That client does not lower its offset at a rewind. It computes the offset only when it finishes a batch: the lowest
/// unfinished message, or else the end of all that it has ever read. Suppose that it has read up to 100, and is rewound
/// to 40. Once 40 to 99 are served again, its old offset 100 looks right, although it may still be working on them. If
/// one of them failed again, a commit of 100 would skip it.
///
/// An offset up to `end` therefore counts only with one of two proofs:
///
/// 1. The offset differs from the one in the previous pull, so the client has computed it anew. It is also not beyond
///    the position of that pull, so the client had received all messages before it.
/// 2. The client has answered a *probe*. The node sends a response without messages, whose next offset is a *marker*
///    such as 2^60 + 100. The client adopts that offset only if it has no unfinished messages. So if its next pull
///    commits the marker, everything before 100 is finished.
struct Replay {
    /// Distance of a marker from the consumer's real position. No partition reaches such an offset.
    static let markerDistance: Int64 = 1 << 60

    /// Highest offset that the client may have kept from before the rewind.
    private(set) var end: Int64
    /// Whether `end` is final. A node that is behind does not know how far the client may have read at other nodes.
    private(set) var isEndKnown: Bool
    /// Highest offset that is proven.
    private(set) var proven: Int64
    /// Position and offset to commit of the previous pull.
    private var previous: (position: Int64, commit: Int64)

    /// Begins at `start`. `earlier` is the connection's replay that has not ended yet.
    init(from start: Int64, to end: Int64, commit: Int64, after earlier: Replay?) {
        self.end = max(end, earlier?.end ?? 0)
        isEndKnown = earlier?.isEndKnown ?? true
        proven = min(start, earlier?.proven ?? .max)
        previous = (proven, commit)
    }

    /// The position of a consumer that pulls at `offset`, which may be a marker.
    static func position(_ offset: Int64) -> Int64 { offset % markerDistance }

    /// The marker for a probe at `position`. It differs from `commit`, which may be the marker of an earlier probe.
    static func marker(at position: Int64, unlike commit: Int64) -> Int64 {
        position + (commit == position + markerDistance ? 2 : 1) * markerDistance
    }

    func allowsCommit(of offset: Int64) -> Bool { offset <= proven || isEndKnown && offset > end }

    /// Whether a consumer that has read everything up to `position` needs a probe.
    func needsProbe(at position: Int64) -> Bool { position > proven && (position <= end || !isEndKnown) }

    mutating func awaitEnd() { isEndKnown = false }

    mutating func onEndKnown(_ offset: Int64) {
        end = max(end, offset)
        isEndKnown = true
    }

    /// Advances `proven` if the pull has one of the two proofs. Call it only for a pull that skips no message. Returns
    /// false when the replay has ended.
    mutating func onPull(at offset: Int64, commit: Int64) -> Bool {
        let position = Self.position(offset)
        if offset != position, commit == offset { proven = max(proven, position) }
        if commit != previous.commit, commit <= previous.position { proven = max(proven, commit) }
        previous = (position, commit)
        return !isEndKnown || proven < end && !(commit > end && commit <= position)
    }
}
