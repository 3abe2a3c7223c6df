import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts

/// The file `term-and-vote`, converted from version 5 to version 6. `LogStore`'s page has the layout.
struct MigratedStateFile {
    private static let magic: UInt32 = 0x4846_7631
    private static let slotBytes = 1536
    private static let blockBytes = 4096
    private static let hintOffset: UInt64 = 8192

    /// Index of the first entry of the log.
    let logStart: UInt64

    private let disk: any Disk
    private let path: String
    private let slot: ByteSlice
    /// Offsets of the two slots. The slot that was read comes last, so that a torn write leaves one intact.
    private let offsets: [UInt64]
    /// The tail hint; nil if it is damaged, or converted already.
    private let hint: ByteSlice?

    /// Reads the file, which an interrupted migration may have converted in part. Fails if it has no intact slot
    /// of these versions.
    init?(in directory: String, on disk: any Disk) throws(DiskError) {
        guard try disk.list(directory).contains(where: { $0.name == "term-and-vote" }) else { return nil }
        self.disk = disk
        path = directory + "/term-and-vote"
        let file = try disk.open(path, .readOnly)
        defer { disk.close(file) }
        var slots: [(offset: UInt64, bytes: ByteSlice, logStart: UInt64)] = []
        for offset in [0, UInt64(Self.blockBytes)] {
            let bytes = try disk.salvage(file, offset: offset, count: Self.slotBytes).bytes
            guard let version = bytes.formatVersion(magic: Self.magic, size: Self.slotBytes), (5...6).contains(version),
                case .success(let (converted, start)) = Result(catching: {
                    try Self.convert(bytes, isOld: version == 5)
                })
            else { continue }
            slots.append((offset, converted, start))
        }
        guard let newest = slots.max(by: { $0.bytes.uint64(at: 12) < $1.bytes.uint64(at: 12) }) else { return nil }
        slot = newest.bytes
        logStart = newest.logStart
        offsets = [UInt64(Self.blockBytes) - newest.offset, newest.offset]
        hint = Self.convert(hint: try disk.salvage(file, offset: Self.hintOffset, count: 52).bytes)
    }

    func write() throws(DiskError) {
        let file = try disk.open(path, .readWrite)
        defer { disk.close(file) }
        for (offset, bytes) in offsets.map({ ($0, slot) }) + (hint.map { [(Self.hintOffset, $0)] } ?? []) {
            let padding = ByteSlice([UInt8](repeating: 0, count: Self.blockBytes - bytes.count))
            try disk.write(file, offset: offset, [bytes, padding])
            try disk.sync(file)
        }
    }

    private static func convert(_ slot: ByteSlice, isOld: Bool) throws(DecodeError) -> (ByteSlice, logStart: UInt64) {
        var old = ByteReader(slot)
        var new = ByteWriter(capacity: slotBytes)
        // The fields through the number of losses: 96 bytes, 12 for each truncation, and 16 more.
        new.bytes(try old.bytes(96 + 12 * Int(slot.uint32(at: 92)) + 16))
        let isRejoining = isOld ? try old.uint32() == 1 : false
        let begin = try old.logPoint()
        let logStart = max(slot.uint64(at: 52), begin.index &+ 1)
        guard isOld else { return (slot, logStart) }
        new.logPoint(begin)
        // The creation time and two flags.
        new.bytes(try old.bytes(16))
        try BootEpochs(reading: &old).encode(into: &new)
        // Version 6 rejoins as long as it has a term of lost entries.
        let lossTerm = try old.uint64()
        new.uint64(isRejoining ? max(lossTerm, 1) : 0)
        new.logPoint(try old.logPoint())
        // The term of an accepted loss gives way to the generation. All nodes begin in the first one, which is empty.
        try old.skip(8)
        new.uint8(0)
        new.uint8(try old.uint8())
        let memberCount = try old.uint8()
        new.uint8(memberCount)
        new.bytes(try old.bytes(4 * Int(memberCount)))
        new.zeros(slotBytes - new.count)
        new.sealHeader(version: 6)
        return (new.finish(), logStart)
    }

    /// Adds the boot id to an intact old hint. It is unknown, so recovery judges the log as after a power failure.
    private static func convert(hint old: ByteSlice) -> ByteSlice? {
        guard old.count == 52, old.uint32(at: 48) == CRC32C.checksum(old.slice(0, 48)) else { return nil }
        var new = ByteWriter()
        new.bytes(old.slice(0, 48))
        new.uint64(0)
        new.uint32(new.withWrittenBytes { CRC32C.checksum($0) })
        return new.finish()
    }
}
