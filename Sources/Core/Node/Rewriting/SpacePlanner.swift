import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore

/// Decides which old segments the leader empties. A *move* copies their live batches to the end of the log, so that the
/// segments can be deleted. The planner judges a move by the bytes that it really frees. A segment is *dense* if more
/// than `livePercent` of it is live. *Headroom* is the number of bytes that can be written until writes are blocked.
///
/// - Waiting makes a move cheaper, because more records die. So dense segments stay until space is *short*: the log has
///   more dead bytes than the disk has headroom.
/// - Segments before the first live batch count for nothing, because they are deleted without a move.
/// - Headers and tables that a move must write again are no gain.
/// - A move never ends in a segment that must stay: for a paused compaction, a follower or a backup.
/// - A move that is larger than the free space is made in steps. Each step frees the space for the next one.
/// - Segments that have only moved batches stay until another entry is written. So an idle cluster stops writing,
///   however wrong the estimates are. The continuous backup's entries do not count, because each move causes some.
struct SpacePlanner {
    /// State of the log, as a scan has found it.
    struct Survey {
        /// Last entry and size of each sealed segment, oldest first.
        var segments: [(last: UInt64, bytes: UInt64)]
        /// Estimated live bytes of each segment.
        var liveBytes: [Int64]
        /// See `LiveBytes.toEmptyBySegment`.
        var bytesToEmpty: [Int64]
        /// First and last entry of the log.
        var firstIndex: UInt64
        var lastIndex: UInt64
        /// First entry with batches that cannot move now.
        var firstPinned = UInt64.max
        /// See `LogHolds.ranges`.
        var holds: [Range<UInt64>] = []
        /// Like `holds`, but always includes the segments that the continuous backup has yet to upload. They cannot be
        /// deleted yet, so moving dense ones would only fill the disk.
        var denseHolds: [Range<UInt64>] = []
        /// Number of bytes that a move may write.
        var room = Int64.max
        /// See `DiskSpaceMonitor.headroom`.
        var headroom = Int64.max
        var areWritesBlocked = false
        /// Whether a disk quota is nearly used up. A queue's settled messages count for it until they are moved.
        var isQuotaUsedUp = false
        /// Whether a compaction is paused for lack of space, and can continue only in segments that are being emptied.
        /// The move is then planned however dense they are, because the compaction frees the space.
        var isAwaitedByCleaning = false
    }

    /// Maximum percentage of live bytes at which a move is made while space is short. So at most nine bytes are written
    /// to free one.
    static let shortLivePercent: Int64 = 90
    /// Approximate size of the header and the table of an entry with one batch.
    private static let entryOverheadBytes = 2 * Int64(LogStore.entryHeaderBytes)

    /// Whether the last `planMove` has found space short.
    private(set) var isShort = false
    /// Room that the last `planMove` would have needed for a useful move, in bytes; nil if it did not lack room.
    private(set) var wantedRoom: Int64?
    private let livePercent: Int
    private var lastMove: MoveRecord?
    private var overhead = MoveOverhead()
    /// Last entry of the segments that the last move should empty.
    private var lastEnd: UInt64 = 0
    /// The newest consecutive entries that only move batches, or belong to the continuous backup.
    private var movingEntries: Range<UInt64> = 0..<0

    init(livePercent: Int) { self.livePercent = livePercent }

    /// Chooses the next move. Returns the last entry of the segments to empty; nil if no move is worth its bytes.
    mutating func planMove(_ log: Survey) -> UInt64? {
        wantedRoom = nil
        if lastMove?.lastIndex ?? 0 < log.firstIndex { lastMove = nil }
        let overheadBytes = overhead.bySegment(of: log)
        isShort = log.areWritesBlocked || log.isQuotaUsedUp || log.hasMoreDeadBytesThanHeadroom
        guard let first = log.liveBytes.firstIndex(where: { $0 > 0 }),
            let goal = goal(in: log, from: first, overheadBytes: overheadBytes), let last = step(in: log, first...goal)
        else { return nil }
        lastMove = MoveRecord(estimatedBytes: log.liveBytes[first...last].reduce(0) { $0.saturatingAdding($1) })
        lastEnd = log.segments[last].last
        return lastEnd
    }

    /// Records an entry with moved batches. `emptyingBytes` is their size if they belong to the planned move.
    mutating func onMoved(by index: UInt64, batchBytes: Int, overheadBytes: Int, emptyingBytes: Int?) {
        overhead.add(entry: index, batchBytes: batchBytes, overheadBytes: overheadBytes)
        onUpkeep(by: index)
        guard let emptyingBytes else { return }
        lastMove?.writtenBytes += Int64(emptyingBytes)
        lastMove?.lastIndex = index
    }

    /// Records an entry that makes no batch obsolete: a move, or a command of the continuous backup.
    mutating func onUpkeep(by index: UInt64) {
        movingEntries = (movingEntries.upperBound == index ? movingEntries.lowerBound : index)..<index + 1
    }

    /// Position of the segment through which emptying gains most; nil if it gains too little everywhere.
    private func goal(in log: Survey, from first: Int, overheadBytes: [Int64]) -> Int? {
        if log.isAwaitedByCleaning { return log.segments.count - 1 }
        let isIdle = movingEntries.upperBound > log.lastIndex
        var live = Int64(0)
        var allowed = (usual: Int64(0), dense: Int64(0))
        var best: (position: Int, surplus: Int64)?
        for position in first..<log.segments.count {
            let segment = log.segments[position]
            if segment.last >= log.firstPinned { break }
            let start = position == 0 ? log.firstIndex : log.segments[position - 1].last + 1
            if isIdle, start >= movingEntries.lowerBound { break }
            live = live.saturatingAdding(log.liveBytes[position])
            let usual = Int64(segment.bytes) * Int64(livePercent) / 100
            let dense = Self.denseAllowance(bytes: segment.bytes, entries: segment.last + 1 - start)
            allowed.usual += usual - overheadBytes[position]
            allowed.dense += max(usual, dense) - overheadBytes[position]
            let isDense = isShort && !log.denseHolds.contains { $0.contains(segment.last) }
            let surplus = (isDense ? allowed.dense : allowed.usual) - corrected(live)
            if surplus >= best?.surplus ?? 0, !log.isHeld(position) { best = (position, surplus) }
        }
        return best?.position
    }

    /// Number of bytes that a move may write in order to free a segment while space is short. The headers of entries
    /// alone justify a move only if they take a quarter of the segment.
    private static func denseAllowance(bytes: UInt64, entries: UInt64) -> Int64 {
        let contents = Int64(bytes) - Int64(LogStore.segmentHeaderBytes)
        return max(contents * 3 / 4, (contents - Int64(entries) * entryOverheadBytes) * shortLivePercent / 100)
    }

    /// Position of the last one of `segments` that the next step empties. A step over several segments takes at most
    /// half of the room, because followers free their space later. It also leaves three quarters of the
    /// headroom to the producers.
    private mutating func step(in log: Survey, _ segments: ClosedRange<Int>) -> Int? {
        let first = segments.lowerBound
        // While writes are blocked, there is space for only one step at a time. Wait until the segments of the previous
        // step are deleted. If that step has not emptied them, repeat it.
        if log.areWritesBlocked, first > 0 { return nil }
        let end = log.areWritesBlocked && lastEnd >= log.segments[first].last ? lastEnd : .max
        var bytes: Int64 = 0
        var last: Int?
        for position in segments where log.segments[position].last <= end {
            bytes = bytes.saturatingAdding(log.bytesToEmpty[position])
            let size = corrected(bytes)
            if size > (position == first ? log.room : log.room / 2) {
                if last == nil { wantedRoom = position == first ? size : size.saturatingAdding(size) }
                break
            }
            if last != nil, !log.areWritesBlocked, size > log.headroom / 4 { break }
            if !log.isHeld(position) { last = position }
        }
        return last
    }

    private func corrected(_ estimate: Int64) -> Int64 { lastMove?.corrected(estimate) ?? estimate }
}

extension SpacePlanner.Survey {
    /// Number of bytes by which the live records can still grow. Moves turn dead bytes into headroom, but holds can
    /// delay them. So dead bytes count for at most the headroom.
    var roomToGrow: Int64 {
        let dead = zip(segments, liveBytes).reduce(Int64(0)) { $0.saturatingAdding(Int64($1.0.bytes) - $1.1) }
        return headroom.saturatingAdding(min(max(dead, 0), headroom))
    }

    /// Segments before the first live batch count as headroom, because they are about to be deleted.
    fileprivate var hasMoreDeadBytesThanHeadroom: Bool {
        let dead = zip(segments, liveBytes).map { Int64($0.bytes) - $1 }
        let first = liveBytes.prefix { $0 == 0 }.count
        return dead[first...].reduce(0) { $0.saturatingAdding($1) }
            > headroom.saturatingAdding(dead[..<first].reduce(0, +))
    }

    fileprivate func isHeld(_ position: Int) -> Bool { holds.contains { $0.contains(segments[position].last) } }
}
