import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Decides when this node takes its next snapshot. Keeps track of the peers that fetch the newest one.
struct SnapshotSchedule {
    /// Timeout after which a peer that requests no chunk no longer counts as fetching the snapshot.
    private static let fetchTimeout = Duration.seconds(1)
    /// Shorter timeout for a peer that has requested only the first chunk: it may never request the second.
    private static let firstChunkTimeout = Duration.milliseconds(200)
    /// Maximum number of snapshot intervals by which a peer's download delays the next snapshot.
    private static let servingIntervals = 10
    /// Log growth between two snapshots, as a multiple of the last snapshot's size. A larger factor would save few
    /// writes, and would make a restart replay more entries.
    private static let sizeFactor = 8
    /// Size in bytes up to which a snapshot is exempt from `sizeFactor`, and so does not delay the next snapshot.
    private static let smallBytes: UInt64 = 1 << 20
    /// Average rate at which snapshots are written only to free segments, in bytes per millisecond.
    private static let demandRate: UInt64 = 1 << 10
    /// Space that an entry takes in the log besides its payload, in bytes.
    private static let entryBytes = 96

    private let intervalBytes: Int
    private let intervalEntries: UInt64
    private let tickMilliseconds: Int

    private(set) var isWriting = false
    /// State that waits to be written as a snapshot until the entries through `index` are durable on this node.
    var ahead: (index: UInt64, state: any ReplicatedState)?
    /// Payload bytes applied since the newest snapshot was taken.
    private var bytesSince = 0
    private var lastIndex: UInt64
    /// File size of the newest snapshot, in bytes; 0 if there is no intact one.
    var newestBytes: UInt64
    /// Peers that have started to download the snapshot at `index`. `isChecked` is true once a repeated download has
    /// triggered a check of the file.
    private var begun: (index: UInt64, peers: Set<NodeID>, isChecked: Bool) = (0, [], false)
    /// Tick until which the newest snapshot is kept for a peer that fetches it.
    private var servedUntil = 0
    /// Tick at which this process began its last snapshot; nil before the first.
    private var lastTick: Int?
    /// Whether the next snapshot is due however little the log has grown, because it frees segments.
    var isDemanded = false

    init(_ settings: ReplicationSettings, newest: SnapshotMetadata?) {
        intervalBytes = settings.snapshotIntervalBytes
        intervalEntries = UInt64(settings.snapshotIntervalEntries)
        tickMilliseconds = settings.tickMilliseconds
        lastIndex = newest?.index ?? 0
        newestBytes = newest?.fileSize ?? 0
    }

    mutating func onApplied(payloadBytes: Int) { bytesSince += payloadBytes }

    /// Makes the next snapshot due early. It is still delayed if the last snapshot was large, or if a peer is fetching
    /// that snapshot.
    mutating func expedite() { bytesSince = max(bytesSince, intervalBytes) }

    /// Whether enough time has passed since the last snapshot: about a second for each megabyte of its size.
    func isAffordable(at tick: Int) -> Bool {
        lastTick.map { UInt64((tick - $0) * tickMilliseconds) >= newestBytes / Self.demandRate } ?? true
    }

    func isDue(applied: UInt64, tick: Int) -> Bool {
        if isDemanded { return !isServing(applied: applied, tick: tick) }
        guard bytesSince >= intervalBytes || applied - lastIndex >= intervalEntries else { return false }
        return hasGrown(times: 1, applied: applied) && !isServing(applied: applied, tick: tick)
    }

    /// Whether the log has grown by at least `times * sizeFactor` times the newest snapshot's size. Always true after a
    /// small snapshot.
    private func hasGrown(times: Int, applied: UInt64) -> Bool {
        guard newestBytes > Self.smallBytes else { return true }
        return bytesSince + Int(applied - lastIndex) * Self.entryBytes >= Int(newestBytes) * Self.sizeFactor * times
    }

    mutating func begin(at index: UInt64, tick: Int) {
        isWriting = true
        lastTick = tick
        ahead = nil
        restart(at: index)
    }

    mutating func end() { isWriting = false }

    /// Counts bytes and entries from the snapshot at `index`, which is now the newest one.
    mutating func restart(at index: UInt64) {
        lastIndex = index
        bytesSince = 0
        isDemanded = false
    }

    // MARK: Serving peers

    /// Whether a peer is fetching the newest snapshot, so that the next one should wait. With each new snapshot, the
    /// peer must begin again, and might never finish.
    func isServing(applied: UInt64, tick: Int) -> Bool {
        guard tick < servedUntil else { return false }
        guard hasGrown(times: Self.servingIntervals, applied: applied) else { return true }
        return bytesSince / Self.servingIntervals < intervalBytes
            && (applied - lastIndex) / UInt64(Self.servingIntervals) < intervalEntries
    }

    /// Postpones the next snapshot, because a peer has requested the chunk at `offset`. Repeated requests for the first
    /// chunk do not extend the delay.
    mutating func onServed(from offset: UInt64, tick: Int) {
        if offset == 0, tick < servedUntil { return }
        let time = offset == 0 ? Self.firstChunkTimeout : Self.fetchTimeout
        servedUntil = tick + Int(time.wholeMilliseconds) / tickMilliseconds
    }

    /// Records that `peer` starts to download the snapshot at `index`. Returns true, once per snapshot, if a peer
    /// starts over: the file may be damaged, and should be checked.
    mutating func onBegun(_ index: UInt64, by peer: NodeID) -> Bool {
        if begun.index != index { begun = (index, [], false) }
        guard !begun.peers.insert(peer).inserted, !begun.isChecked else { return false }
        begun.isChecked = true
        return true
    }
}
