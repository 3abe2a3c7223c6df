import HoldfastBytes
import HoldfastPorts

/// Reads and verifies the commands of a segment in order, to build the offset index from them. All calls block.
package struct SegmentReader {
    package struct Command {
        package let index: UInt64
        package let payloadLength: Int
        let payloadOffset: UInt64
    }

    /// Bytes per read. Larger than most entries, so that `prefix` finds the verified payload still in the buffer.
    private static let windowSize = 4 << 20

    private let segment: StoredSegment
    private let positions: ArraySlice<EntryPosition>
    private let disk: any Disk
    private let file: DiskFile
    private var window: FileWindow
    private var readCount = 0
    /// Index of the entry read last; after a failure, index of the damaged entry.
    package var index: UInt64 { segment.first + UInt64(max(readCount, 1)) - 1 }

    package init(_ disk: any Disk, _ segment: StoredSegment) throws(DiskError) {
        self.disk = disk
        self.segment = segment
        switch segment.positions {
        case .resident(let resident): positions = resident
        case .released(let released, let numbers): positions = try released.readPositions(disk).all[numbers]
        }
        file = try disk.open(segment.path, .readOnly)
        do throws(DiskError) {
            window = try FileWindow(disk, file, windowSize: Self.windowSize)
        } catch {
            disk.close(file)
            throw error
        }
    }

    package func close() { disk.close(file) }

    /// Reads the next command; nil at the end. Fails with `EBADMSG` at the first damaged entry.
    package mutating func next() throws(DiskError) -> Command? {
        while readCount < positions.count {
            let index = segment.first + UInt64(readCount)
            let position = positions[positions.startIndex + readCount]
            readCount += 1
            guard position.isKnown, let bytes = try window.bytes(at: position.headerOffset, count: EntryHeader.size),
                let header = EntryHeader.decode(bytes), header.index == index, header.chain == position.chain,
                header.payloadLength == Int(position.payloadLength)
            else { throw .badContents(segment.path, "entry \(index) is damaged") }
            let offset = position.headerOffset + UInt64(EntryHeader.size)
            // Verify all of the payload, not only its start: nobody would notice an index made from damaged bytes.
            guard try window.checksum(at: offset, count: header.payloadLength) == header.payloadChecksum else {
                throw .badContents(segment.path, "payload of entry \(index) is damaged")
            }
            if header.kind.isCommand {
                return Command(index: index, payloadLength: header.payloadLength, payloadOffset: offset)
            }
        }
        return nil
    }

    /// First `count` bytes of the payload, or all of it if it is shorter.
    package mutating func prefix(_ count: Int, of command: Command) throws(DiskError) -> ByteSlice {
        let wanted = min(count, command.payloadLength)
        guard let bytes = try window.bytes(at: command.payloadOffset, count: wanted) else {
            throw .badContents(segment.path, "entry \(command.index) is truncated")
        }
        return bytes
    }
}
