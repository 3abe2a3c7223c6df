import HoldfastBroker
import HoldfastLogStore
import HoldfastPorts

/// Decides when this node takes its next snapshot. Keeps track of the peers that fetch the newest one.
struct SnapshotSchedule {
    /// Timeout after which a peer that requests no chunk no longer counts as fetching the snapshot.
    private static let fetchTimeoutMilliseconds = 1_000
    /// Shorter timeout for a peer that has requested only the first chunk: it may never request the second.
    private static let firstChunkTimeoutMilliseconds = 200
    /// Maximum number of snapshot intervals by which a peer's download delays the next snapshot.
    private static let servingIntervals = 10
    /// The log grows by this many times the size of a snapshot before the next one is due. A larger factor would save
    /// few writes, and a start would have to apply more entries.
    private static let sizeFactor = 8
    /// Maximum size in bytes of a snapshot that does not lengthen the interval to the next one.
    private static let smallBytes: UInt64 = 1 << 20
    /// Space that an entry takes in the log besides its payload, in bytes.
    private static let entryBytes = 96

    private let intervalBytes: Int
    private let intervalEntries: UInt64
    private let tickMilliseconds: Int

    private(set) var isWriting = false
    /// A state whose last entries are not durable here yet. It is written as a snapshot when they are.
    var ahead: (index: UInt64, state: Broker)?
    /// Payload bytes applied since the newest snapshot was taken.
    private var bytesSince = 0
    private var lastIndex: UInt64
    /// File size of the newest snapshot, in bytes; 0 if there is no intact one.
    var newestBytes: UInt64
    /// Peers that have begun to fetch the snapshot at `index`, and whether its file was checked for damage since.
    private var begun: (index: UInt64, peers: Set<NodeID>, isChecked: Bool) = (0, [], false)
    /// Tick until which the newest snapshot is kept for a peer that fetches it.
    private var servedUntil = 0
    /// Earliest tick at which the leader may take another snapshot for a peer with damage (see `renewForDamagedPeer`).
    var nextRenewal = 0

    init(_ settings: NodeSettings, newest: SnapshotMetadata?) {
        intervalBytes = settings.snapshotIntervalBytes
        intervalEntries = UInt64(settings.snapshotIntervalEntries)
        tickMilliseconds = settings.tickMilliseconds
        lastIndex = newest?.index ?? 0
        newestBytes = newest?.fileSize ?? 0
    }

    mutating func onApplied(payloadBytes: Int) { bytesSince += payloadBytes }

    /// Marks the interval as elapsed. A large snapshot, or a peer that fetches it, still delays the next one.
    mutating func expedite() { bytesSince = max(bytesSince, intervalBytes) }

    func isDue(applied: UInt64, tick: Int) -> Bool {
        guard bytesSince >= intervalBytes || applied - lastIndex >= intervalEntries else { return false }
        return hasGrown(times: 1, applied: applied) && !isServing(applied: applied, tick: tick)
    }

    /// Whether the log has grown by `times` the amount that the newest snapshot's size requires (`sizeFactor`).
    private func hasGrown(times: Int, applied: UInt64) -> Bool {
        guard newestBytes > Self.smallBytes else { return true }
        return bytesSince + Int(applied - lastIndex) * Self.entryBytes >= Int(newestBytes) * Self.sizeFactor * times
    }

    mutating func begin(at index: UInt64) {
        isWriting = true
        ahead = nil
        restart(at: index)
    }

    mutating func end() { isWriting = false }

    /// Counts bytes and entries from the snapshot at `index`, which is now the newest one.
    mutating func restart(at index: UInt64) {
        lastIndex = index
        bytesSince = 0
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

    /// Keeps the newest snapshot for some more time, unless the peer asks only for the first chunk repeatedly.
    mutating func onServed(from offset: UInt64, tick: Int) {
        if offset == 0, tick < servedUntil { return }
        let time = offset == 0 ? Self.firstChunkTimeoutMilliseconds : Self.fetchTimeoutMilliseconds
        servedUntil = tick + time / tickMilliseconds
    }

    /// Returns true if the snapshot should be checked: `peer` has begun to fetch it before, and may have found damage.
    mutating func onBegun(_ index: UInt64, by peer: NodeID) -> Bool {
        if begun.index != index { begun = (index, [], false) }
        guard !begun.peers.insert(peer).inserted, !begun.isChecked else { return false }
        begun.isChecked = true
        return true
    }
}
