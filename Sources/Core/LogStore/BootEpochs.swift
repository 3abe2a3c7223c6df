import HoldfastBytes

/// Boot epochs of this node and of its peers; each start of a process begins one. They reveal a node that runs from an
/// older copy of its data: a peer then remembers a boot epoch that the node does not know. See "Old copies" in
/// `Replication.md`.
package struct BootEpochs: Equatable, Sendable {
    package struct Start: Equatable, Sendable {
        package let number: UInt32
        /// Random value that tells apart boot epochs with the same number: a node restored from a copy reuses numbers.
        package let tag: UInt32
    }

    struct PeerEpoch: Equatable, Sendable {
        /// Random id of the peer's data directory.
        let directory: UInt64
        let start: Start
    }

    /// Maximum length of each of the lists `own` and `peerEpochs`.
    static let capacity = 32

    /// This node's latest boot epochs, oldest first.
    private(set) var own: [Start] = []
    /// Newest known boot epoch of each peer, ordered by the time of the last change.
    private(set) var peerEpochs: [PeerEpoch] = []

    package init() {}

    /// Number of this node's newest boot epoch; 0 before the first.
    var newestNumber: UInt32 { own.last?.number ?? 0 }

    /// Whether `start` is one of this node's boot epochs. Also true if it is older than all that are kept.
    package func includes(_ start: Start) -> Bool { own.contains(start) || start.number < own.first?.number ?? 0 }

    /// Newest known boot epoch of the peer with this data directory; nil if none is known.
    package func newest(of directory: UInt64) -> Start? { peerEpochs.first { $0.directory == directory }?.start }

    /// Begins a new boot epoch. `lost` is a boot epoch of this node that only a peer remembers. The new epoch is
    /// numbered after it, so that `includes(lost)` becomes true.
    package mutating func add(tag: UInt64, after lost: Start? = nil) {
        let last = max(newestNumber, lost?.number ?? 0)
        own = lost == nil ? own.suffix(Self.capacity - 1) : []
        own.append(Start(number: last + 1, tag: UInt32(truncatingIfNeeded: tag)))
    }

    /// Remembers the newest boot epoch of a peer. If the peer runs from an old copy, the remembered epoch is kept, so
    /// that the copy is detected again after a restart.
    package mutating func remember(_ peer: BootEpochs, of directory: UInt64) {
        guard let start = peer.own.last else { return }
        if let known = newest(of: directory), known == start || !peer.includes(known) { return }
        peerEpochs = peerEpochs.filter { $0.directory != directory }.suffix(Self.capacity - 1)
        peerEpochs.append(PeerEpoch(directory: directory, start: start))
    }
}

/// Byte layout: count u8, own boot epochs; count u8, for each peer its directory u64 and a boot epoch. A boot epoch is
/// number u32, tag u32.
extension BootEpochs {
    package init(reading reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try Self.count(&reader)) { own.append(try Start(reading: &reader)) }
        for _ in 0..<(try Self.count(&reader)) {
            peerEpochs.append(PeerEpoch(directory: try reader.uint64(), start: try Start(reading: &reader)))
        }
    }

    private static func count(_ reader: inout ByteReader) throws(DecodeError) -> Int {
        let count = Int(try reader.uint8())
        guard count <= capacity else { throw .badValue("number of starts", Int64(count)) }
        return count
    }

    package func encode(into writer: inout ByteWriter) {
        writer.uint8(UInt8(own.count))
        for start in own { start.encode(into: &writer) }
        writer.uint8(UInt8(peerEpochs.count))
        for peerEpoch in peerEpochs {
            writer.uint64(peerEpoch.directory)
            peerEpoch.start.encode(into: &writer)
        }
    }
}

extension BootEpochs.Start {
    fileprivate init(reading reader: inout ByteReader) throws(DecodeError) {
        self.init(number: try reader.uint32(), tag: try reader.uint32())
        // A node needs centuries to reach this limit, and additions to smaller numbers cannot overflow.
        guard number <= Int32.max else { throw .badValue("start number", Int64(number)) }
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.uint32(number)
        writer.uint32(tag)
    }
}
