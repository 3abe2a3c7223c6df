import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// Stored bytes that are sent to a consumer as they are, from memory or from a file.
package enum StoredBytes {
    case memory(ByteSlice)
    case file(DiskFile, offset: UInt64, length: Int)

    package var length: Int {
        switch self {
        case .memory(let slice): slice.count
        case .file(_, _, let length): length
        }
    }
}

/// Result of reading stored ranges for a client: where their bytes are, and which ranges cannot be sent.
package final class StoredRead {
    private let ranges: [StoredRange]
    private var found: [StoredBytes] = []
    /// For each range, the array index in `found` after its last piece. A range without pieces was deleted or is
    /// damaged.
    private var ends: [Int] = []
    /// Ranges on disk, which must be verified before the response is sent.
    var onDisk: [FileRange] = []
    /// Entries on disk that cannot be sent: they are damaged, or were deleted meanwhile.
    var unreadable: Set<UInt64> = []

    init(_ ranges: [StoredRange]) { self.ranges = ranges }

    /// Adds the base offset of a shared batch, which is its first field. Returns the part of the range that remains.
    private func appendBaseOffset(of range: StoredRange) -> StoredRange {
        guard range.isShared else { return range }
        var writer = ByteWriter(capacity: 8)
        var rest = range
        writer.int64(range.baseOffset)
        rest.position = range.position + writer.count
        rest.length = range.length - writer.count
        found.append(.memory(writer.finish()))
        return rest
    }

    func append(_ payload: [ByteSlice], of range: StoredRange) {
        let range = appendBaseOffset(of: range)
        var skip = range.position
        var wanted = range.length
        for piece in payload {
            if wanted == 0 { break }
            if skip >= piece.count {
                skip -= piece.count
                continue
            }
            let length = min(wanted, piece.count - skip)
            found.append(.memory(piece.slice(skip, length)))
            wanted -= length
            skip = 0
        }
        guard wanted == 0 else { fatalError("entry is \(wanted) bytes short of a stored range") }
        ends.append(found.count)
    }

    func append(_ location: EntryLocation, of range: StoredRange) {
        let rest = appendBaseOffset(of: range)
        onDisk.append(FileRange(range: range, entry: location, piece: found.count))
        let offset = location.payloadOffset + UInt64(rest.position)
        found.append(.file(location.file, offset: offset, length: rest.length))
        ends.append(found.count)
    }

    /// Sends ranges from the memory in which they were verified.
    func keep(_ verified: FileRange.Verification) {
        // The piece of a shared batch lacks the base offset.
        for (piece, bytes) in verified.kept {
            found[piece] = .memory(bytes.dropFirst(bytes.count - found[piece].length))
        }
    }

    /// Adds the bytes of a range in a remote segment; nil if they cannot be read now.
    func append(remote bytes: ByteSlice?) {
        if let bytes { found.append(.memory(bytes)) }
        ends.append(found.count)
    }

    func appendNothing() { ends.append(found.count) }

    /// Copies the pieces of each buffer of which the read needs less than a quarter. Otherwise a client that does not
    /// take its response would keep much more memory than the response counts for. `RemoteSegmentCache` limits its own
    /// loans.
    func copySparsePieces() {
        var used: [ObjectIdentifier: Int] = [:]
        forEachSmallPiece { used[ObjectIdentifier($1.storage), default: 0] += $1.count }
        guard !used.isEmpty else { return }
        forEachSmallPiece { number, slice in
            guard used[ObjectIdentifier(slice.storage), default: 0] < slice.storage.capacity / 4 else { return }
            found[number] = .memory(slice.detached())
        }
    }

    private func forEachSmallPiece(_ body: (Int, ByteSlice) -> Void) {
        for position in ranges.indices where ranges[position].remotePartition == nil {
            for number in (position == 0 ? 0 : ends[position - 1])..<ends[position] {
                guard case .memory(let slice) = found[number], slice.count < slice.storage.capacity / 4 else {
                    continue
                }
                body(number, slice)
            }
        }
    }

    /// Bytes of the ranges with the array indexes `positions`, up to the first range that cannot be sent. Nil if the
    /// very first range cannot be sent.
    package func pieces(of positions: Range<Int>) -> [StoredBytes]? {
        var pieces: [StoredBytes] = []
        for position in positions {
            let first = position == 0 ? 0 : ends[position - 1]
            if first == ends[position] || isUnreadable(position) {
                return position == positions.lowerBound ? nil : pieces
            }
            for piece in found[first..<ends[position]] { append(piece, to: &pieces) }
        }
        return pieces
    }

    private func isUnreadable(_ position: Int) -> Bool {
        !unreadable.isEmpty && unreadable.contains(ranges[position].index)
    }

    private func append(_ piece: StoredBytes, to pieces: inout [StoredBytes]) {
        if case .file(let file, let offset, let length) = piece, case .file(file, let start, let before)? = pieces.last,
            start + UInt64(before) == offset
        {
            pieces[pieces.count - 1] = .file(file, offset: start, length: before + length)
        } else {
            pieces.append(piece)
        }
    }
}
