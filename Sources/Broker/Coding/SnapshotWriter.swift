import HoldfastBytes

/// Collects a snapshot in chunks of about 1 MiB. One growing buffer would be copied each time it is full.
struct SnapshotWriter {
    static let pieceBytes = 1 << 20

    /// True if the snapshot contains the indexes of partitions, which differ from node to node.
    let hasIndex: Bool
    private(set) var pieces: [ByteSlice] = []
    var writer = ByteWriter(capacity: 4096)

    init(hasIndex: Bool) { self.hasIndex = hasIndex }

    mutating func breakIfFull() {
        if writer.count >= Self.pieceBytes { endPiece() }
    }

    mutating func list(_ elements: [some Coded]) {
        writer.write(UInt32(elements.count))
        for element in elements {
            element.encode(into: &writer)
            breakIfFull()
        }
    }

    mutating func finish() -> [ByteSlice] {
        endPiece()
        return pieces
    }

    private mutating func endPiece() {
        pieces.append(writer.finish())
    }
}
