import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// A chunk of a snapshot file, as a peer sent it (`PeerFrame.snapshotPart`).
struct SnapshotPart {
    let term: UInt64
    let source: Position
    let offset: UInt64
    let total: UInt64
    let bytes: ByteSlice
}

struct SnapshotTransfer {
    enum Purpose {
        /// The log will be replaced by one that begins after the offered entry. `chain` is this entry's chain checksum.
        case restart(SnapshotOffer, chain: UInt64)
        /// The log will leave out damaged entries up to `through`. The peer's log begins after `base`, and its
        /// snapshot must cover entry `asOf`.
        case skipDamage(through: UInt64, base: LogPoint, asOf: UInt64)
        /// The state before the log's first entry is lost. A snapshot that covers entry `asOf` will replace it.
        case replaceState(asOf: UInt64)
        /// The disk is too full for the entries that free the segments up to `through`. The snapshot frees them, too.
        case freeSpace(through: UInt64)
    }

    let number: UInt64
    let purpose: Purpose
    let peer: NodeID
    /// The last entry that the snapshot covers; nil until the first chunk has arrived.
    fileprivate(set) var source: Position?
    /// Number of bytes stored so far.
    fileprivate(set) var received: UInt64 = 0
    /// Size of the whole snapshot file, in bytes.
    fileprivate(set) var total: UInt64 = 0
    fileprivate var isStoring = false
    /// False if the transfer was aborted. Its state is kept, because the next transfer may resume it.
    fileprivate(set) var isActive = true
    /// Ticks since the last chunk was asked for, or since a part of it has arrived.
    fileprivate var waiting = 0

    /// Lowest log index that an acceptable snapshot must cover.
    var minimumIndex: UInt64 {
        switch purpose {
        case .restart(let offer, _): offer.position.index
        case .skipDamage(_, _, let index), .replaceState(let index), .freeSpace(let index): index
        }
    }
}

/// Fetches a state snapshot chunk by chunk. A broken transfer resumes where it stopped.
struct SnapshotDownload {
    enum Action {
        case request(PeerFrame, of: NodeID)
        case store(SnapshotPart, transfer: UInt64)
        /// The file is complete. Verify and install it.
        case install(SnapshotTransfer, Position)
        /// The transfer is aborted. Raft may offer or accept another one.
        case abort(NodeID)
    }

    /// Timeout for one chunk: a peer may never reply, although its link is up.
    private static let timeout = Duration.seconds(5)

    private let chunkBytes: UInt32
    private(set) var transfer: SnapshotTransfer?
    /// Number of transfers begun since the process started.
    private(set) var count: UInt64 = 0
    /// Chain checksum of the log entry that the leader's newest snapshot offer names.
    var offeredChainChecksum: UInt64 = 0

    init(chunkBytes: Int) { self.chunkBytes = UInt32(chunkBytes) }

    var isActive: Bool { transfer?.isActive ?? false }

    mutating func begin(_ purpose: SnapshotTransfer.Purpose, from peer: NodeID) -> Action {
        count += 1
        var next = SnapshotTransfer(number: count, purpose: purpose, peer: peer)
        if let earlier = transfer, let source = earlier.source, source.index >= next.minimumIndex {
            next.source = source
            next.received = earlier.received
            next.total = earlier.total
        }
        return request(next)
    }

    private mutating func request(_ current: SnapshotTransfer) -> Action {
        transfer = current
        transfer?.waiting = 0
        let frame = PeerFrame.snapshotRead(
            snapshot: current.source?.index ?? current.minimumIndex, offset: current.received, length: chunkBytes)
        return .request(frame, of: current.peer)
    }

    mutating func onPart(_ part: SnapshotPart, from peer: NodeID) -> Action? {
        guard var current = transfer, current.isActive, current.peer == peer, !current.isStoring else { return nil }
        // This chunk is stored already. It was requested twice, because the first reply was late.
        if current.source == part.source, part.offset < current.received { return nil }
        let isExpected = current.source == nil || current.source == part.source
        guard part.total > 0, isExpected, part.offset == current.received, part.source.index >= current.minimumIndex,
            !part.bytes.isEmpty, part.offset <= part.total, UInt64(part.bytes.count) <= part.total - part.offset
        else { return discardProgress() }
        current.source = part.source
        current.total = part.total
        current.isStoring = true
        transfer = current
        return .store(part, transfer: current.number)
    }

    /// Called when a chunk was stored. `size` is the current size of the file; nil if the disk refused the chunk.
    mutating func onStored(_ size: UInt64?, transfer number: UInt64) -> Action? {
        guard var current = transfer, current.number == number, let source = current.source else { return nil }
        guard let size else { return discardProgress() }
        current.isStoring = false
        current.received = size
        transfer = current
        guard current.isActive else { return nil }
        guard size >= current.total else { return request(current) }
        transfer = nil
        return .install(current, source)
    }

    /// Aborts the transfer, and discards all received data. The next transfer starts from the beginning.
    private mutating func discardProgress() -> Action? {
        guard let peer = transfer?.peer else { return nil }
        transfer?.source = nil
        transfer?.received = 0
        return interrupt(from: peer)
    }

    /// Aborts a transfer from `peer`, which is unreachable. The next transfer may continue it.
    mutating func interrupt(from peer: NodeID) -> Action? {
        guard let current = transfer, current.isActive, current.peer == peer else { return nil }
        transfer?.isActive = false
        return .abort(peer)
    }

    /// Restarts the timeout, because a part of a chunk has arrived from `peer`.
    mutating func onContact(with peer: NodeID) { if transfer?.peer == peer { transfer?.waiting = 0 } }

    mutating func tick(milliseconds: Int) -> Action? {
        guard let current = transfer, current.isActive, !current.isStoring else { return nil }
        transfer?.waiting += 1
        return .milliseconds(current.waiting * milliseconds) >= Self.timeout ? interrupt(from: current.peer) : nil
    }
}
