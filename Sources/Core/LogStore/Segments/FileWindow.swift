import HoldfastBytes
import HoldfastPorts

/// Buffered reader of a file. Unreadable blocks (`EIO`) are replaced by filler bytes, which no checksum matches.
package struct FileWindow {
    private let disk: any FileReader
    let file: DiskFile
    let size: UInt64
    private let windowSize: Int
    private var buffer = ByteSlice.empty
    private var start: UInt64 = 0
    /// Offset at which the last unreadable block ends, and the error; nil if all blocks so far were readable.
    private(set) var unreadable: (end: UInt64, failure: DiskError)?

    init(_ disk: any Disk, _ file: DiskFile, windowSize: Int = 1 << 20) throws(DiskError) {
        self.init(disk, file, end: try disk.size(file), windowSize: windowSize)
    }

    /// Creates a reader that treats the file as if it ended at offset `end`.
    package init(_ disk: any FileReader, _ file: DiskFile, end: UInt64, windowSize: Int) {
        self.disk = disk
        self.file = file
        self.windowSize = windowSize
        size = end
    }

    /// Reads `count` bytes at `offset`; nil if the file is too short.
    package mutating func bytes(at offset: UInt64, count: Int) throws(DiskError) -> ByteSlice? {
        guard offset <= size, UInt64(count) <= size - offset else { return nil }
        if offset < start || offset + UInt64(count) > start + UInt64(buffer.count) {
            let wanted = min(UInt64(max(count, windowSize)), size - offset)
            let found = try disk.salvage(file, offset: offset, count: Int(wanted))
            if let failure = found.failure, let last = found.lost.last {
                unreadable = (max(last.upperBound, unreadable?.end ?? 0), failure)
            }
            buffer = found.bytes
            start = offset
        }
        guard offset + UInt64(count) <= start + UInt64(buffer.count) else { return nil }
        return buffer.slice(Int(offset - start), count)
    }

    /// CRC-32C of `count` bytes at `offset`; nil if the file is too short.
    package mutating func checksum(at offset: UInt64, count: Int) throws(DiskError) -> UInt32? {
        guard offset <= size, UInt64(count) <= size - offset else { return nil }
        var sum: UInt32 = 0
        var done = 0
        while done < count {
            let step = min(count - done, bufferedCount(from: offset + UInt64(done)) ?? windowSize)
            guard let part = try bytes(at: offset + UInt64(done), count: step) else { return nil }
            sum = CRC32C.checksum(part, continuing: sum)
            done += step
        }
        return sum
    }

    private func bufferedCount(from offset: UInt64) -> Int? {
        guard offset >= start, offset < start + UInt64(buffer.count) else { return nil }
        return buffer.count - Int(offset - start)
    }

    /// Whether header and payload of entry `index` are intact at `position`.
    mutating func holds(_ position: EntryPosition, index: UInt64) throws(DiskError) -> Bool {
        guard let bytes = try bytes(at: position.headerOffset, count: EntryHeader.size),
            let header = EntryHeader.decode(bytes), header.index == index, header.chain == position.chain,
            header.payloadLength == Int(position.payloadLength)
        else { return false }
        return try checksum(at: position.headerOffset + UInt64(EntryHeader.size), count: header.payloadLength)
            == header.payloadChecksum
    }
}
