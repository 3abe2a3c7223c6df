import HoldfastBytes

/// Result of reading a file on a disk that may be damaged. Blocks that the disk cannot read any more are skipped.
package struct Salvage {
    /// Size in bytes of the blocks that the operating system reads. A block can be read completely or not at all.
    package static let blockSize: UInt64 = 4096
    private static let filler: UInt8 = 0xa5
    /// Number of attempts to read a block: a failing device often returns it at a later attempt.
    fileprivate static let attempts = 3

    /// The bytes read. Filler bytes replace the unreadable blocks, so that every checksum over them fails.
    package let bytes: ByteSlice
    /// Unreadable blocks, as ranges of offsets in the file, ascending.
    package let lost: [Range<UInt64>]
    /// Error of the last unreadable block; nil if all blocks were read.
    package let failure: DiskError?

    fileprivate static func filler(_ count: Int) -> ByteSlice { ByteSlice([UInt8](repeating: filler, count: count)) }
}

extension FileReader {
    /// Like `read`, but continues after unreadable blocks (`EIO`), and returns filler bytes for them.
    package func salvage(_ file: DiskFile, offset: UInt64, count: Int) throws(DiskError) -> Salvage {
        do {
            return Salvage(bytes: try read(file, offset: offset, count: count), lost: [], failure: nil)
        } catch {
            guard error.isUnreadable else { throw error }
        }
        let end = min(offset + UInt64(count), try size(file))
        var writer = ByteWriter(capacity: count)
        var lost: [Range<UInt64>] = []
        var failure: DiskError?
        var next = offset
        while next < end {
            let block = next..<min((next / Salvage.blockSize + 1) * Salvage.blockSize, end)
            do {
                writer.bytes(try read(file, block, attempts: Salvage.attempts))
            } catch {
                guard error.isUnreadable else { throw error }
                writer.bytes(Salvage.filler(block.count))
                lost.append(block)
                failure = error
            }
            next = block.upperBound
        }
        return Salvage(bytes: writer.finish(), lost: lost, failure: failure)
    }

    private func read(_ file: DiskFile, _ block: Range<UInt64>, attempts: Int) throws(DiskError) -> ByteSlice {
        do {
            return try read(file, offset: block.lowerBound, count: block.count)
        } catch {
            guard error.isUnreadable, attempts > 1 else { throw error }
        }
        return try read(file, block, attempts: attempts - 1)
    }
}

extension Disk {
    /// Overwrites the unreadable blocks that overlap `range`. Otherwise, a later write to a part of a block would fail.
    package func reclaim(_ file: DiskFile, _ range: Range<UInt64>) throws(DiskError) {
        let size = Salvage.blockSize
        let end = min((range.upperBound + size - 1) / size * size, try self.size(file))
        var next = range.lowerBound / size * size
        while next < end {
            let count = min(end - next, 1 << 20)
            for block in try salvage(file, offset: next, count: Int(count)).lost {
                try write(file, offset: block.lowerBound, [Salvage.filler(Int(size))])
            }
            next += count
        }
    }
}
