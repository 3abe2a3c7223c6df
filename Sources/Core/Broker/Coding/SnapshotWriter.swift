import HoldfastBytes

/// Collects a snapshot in chunks of about 1 MiB. One growing buffer would be copied each time it is full.
struct SnapshotWriter {
    static let chunkBytes = 1 << 20

    /// True if the snapshot contains the offset indexes of partitions, which differ from node to node.
    let hasIndex: Bool
    private(set) var pieces: [ByteSlice] = []
    /// Checksum of the finished chunks. Only a writer without indexes has one, and that writer keeps no chunks.
    private(set) var checksum = StateChecksum()
    var writer: ByteWriter

    init(hasIndex: Bool, level: ClusterLevel = .highest) {
        self.hasIndex = hasIndex
        writer = ByteWriter(capacity: 4096, level: level)
    }

    mutating func endChunkIfFull() {
        if writer.count >= Self.chunkBytes { endChunk() }
    }

    mutating func list(_ elements: [some BinaryCodable]) {
        writer.write(UInt32(elements.count))
        for element in elements {
            element.encode(into: &writer)
            endChunkIfFull()
        }
    }

    /// Adds bytes that never change, without a copy.
    mutating func share(_ bytes: ByteSlice) {
        if writer.count > 0 { endChunk() }
        add(bytes)
    }

    mutating func finish() -> [ByteSlice] {
        endChunk()
        return pieces
    }

    private mutating func endChunk() {
        let chunk = writer.finish()
        add(chunk)
    }

    private mutating func add(_ chunk: ByteSlice) {
        if hasIndex { pieces.append(chunk) } else { checksum.add(chunk) }
    }
}
