import HoldfastBytes
import HoldfastPorts

/// Reads and verifies the commands of a segment in order, to build an index file from them. All calls block.
package struct SegmentReader {
    package struct Command {
        package let index: UInt64
        package let payloadLength: Int
        let payloadOffset: UInt64
    }

    /// Bytes per read. More than most entries have, so that `prefix` finds the verified payload still in the buffer.
    private static let windowSize = 4 << 20

    private let segment: StoredSegment
    private let slots: ArraySlice<EntrySlot>
    private let file: DiskFile
    private var window: FileWindow
    private var position = 0
    /// Index of the entry read last; after a failure, index of the damaged entry.
    package var index: UInt64 { segment.first + UInt64(max(position, 1)) - 1 }

    package init(_ disk: any Disk, _ segment: StoredSegment) throws(DiskFailure) {
        self.segment = segment
        switch segment.slots {
        case .resident(let resident): slots = resident
        case .released(let released, let positions): slots = try released.readSlots(disk).all[positions]
        }
        file = try disk.open(segment.path, .readOnly)
        do throws(DiskFailure) {
            window = try FileWindow(disk, file, windowSize: Self.windowSize)
        } catch {
            disk.close(file)
            throw error
        }
    }

    package func close() { window.disk.close(file) }

    /// Reads the next command; nil at the end. Fails with `EBADMSG` at the first damaged entry.
    package mutating func next() throws(DiskFailure) -> Command? {
        while position < slots.count {
            let index = segment.first + UInt64(position)
            let slot = slots[slots.startIndex + position]
            position += 1
            guard slot.isPlaced, let bytes = try window.bytes(at: slot.headerOffset, count: EntryHeader.size),
                let header = EntryHeader.decode(bytes), header.index == index, header.chain == slot.chain,
                header.payloadLength == Int(slot.payloadLength)
            else { throw .badContents(segment.path, "entry \(index) is damaged") }
            let offset = slot.headerOffset + UInt64(EntryHeader.size)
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
    package mutating func prefix(_ count: Int, of command: Command) throws(DiskFailure) -> ByteSlice {
        let wanted = min(count, command.payloadLength)
        guard let bytes = try window.bytes(at: command.payloadOffset, count: wanted) else {
            throw .badContents(segment.path, "entry \(command.index) is cut short")
        }
        return bytes
    }
}
