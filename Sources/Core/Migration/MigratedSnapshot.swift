import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastReplication

/// A snapshot file, converted from version 1 to version 2. `LogStore`'s page has the layout. The chunks with the state
/// are copied as they are, with any damage.
struct MigratedSnapshot {
    private static let magic: UInt32 = 0x4846_7031
    private static let headerBytes = 72
    private static let copyBytes = 1 << 20

    private let disk: any Disk
    private let source: DiskFile
    /// New bytes before the first chunk.
    private let head: [ByteSlice]
    /// Offset in `source` from which the bytes are copied.
    private let rest: UInt64

    /// Reads the head of `source`. Fails unless the file has an intact header of version 1.
    ///
    /// The old build deleted entries that its snapshot still refers to, once a later entry had freed them. So the new
    /// snapshot needs the log from `logStart` on, whatever its state says.
    init?(_ source: DiskFile, on disk: any Disk, logStart: UInt64) throws(DiskError) {
        let old = try disk.salvage(source, offset: 0, count: Self.headerBytes).bytes
        guard old.formatVersion(magic: Self.magic, size: Self.headerBytes) == 1 else { return nil }
        self.disk = disk
        self.source = source
        let length = Int(min(old.uint32(at: 52), 1 << 20))
        let stored = try disk.salvage(source, offset: UInt64(Self.headerBytes), count: length).bytes
        var header = ByteWriter()
        header.bytes(old)
        guard CRC32C.checksum(stored) == old.uint32(at: 56),
            case .success(let membership) = Result(catching: { try Self.convert(configurations: stored) })
        else {
            // A wrong checksum tells the node that the snapshot is damaged, and not of an unknown version.
            header.patch(~old.uint32(at: 4), at: 4)
            head = [header.finish()]
            rest = UInt64(Self.headerBytes)
            return
        }
        var body = ByteWriter()
        body.uint64(min(logStart, old.uint64(at: 16) &+ 1))
        body.bytes(membership)
        header.patch(UInt32(membership.count), at: 52)
        header.patch(body.withWrittenBytes { CRC32C.checksum($0) }, at: 56)
        header.sealHeader(version: 2)
        head = [header.finish(), body.finish()]
        rest = UInt64(Self.headerBytes + length)
    }

    func write(to target: DiskFile) throws(DiskError) {
        try disk.write(target, offset: 0, head)
        let start = UInt64(head.reduce(0) { $0 + $1.count })
        for offset in stride(from: rest, to: try disk.size(source), by: Self.copyBytes) {
            let bytes = try disk.salvage(source, offset: offset, count: Self.copyBytes).bytes
            try disk.write(target, offset: start + offset - rest, [bytes])
        }
    }

    private static func convert(configurations bytes: ByteSlice) throws(DecodeError) -> ByteSlice {
        var reader = ByteReader(bytes)
        var entries: [ConfigurationLog.Entry] = []
        for _ in 0..<(try reader.uint16()) {
            let index = try reader.uint64()
            entries.append(
                .init(index: index, configuration: try GroupConfiguration(reading: &reader, isMigrated: true)))
        }
        try reader.requireEnd()
        return SnapshotCodec.encode(entries)
    }
}
