import HoldfastBytes

/// Contents of one simulated file, in two versions: the bytes that reads return, and the bytes that are durable.
final class SimulatedDiskFile {
    static let sectorSize = 512
    static let blockSize = 4096

    private enum Change {
        case write(offset: Int, [UInt8])
        case resize(Int)
    }

    private var current: SparseBytes
    private var durable: SparseBytes
    /// Un-synced changes, oldest first.
    private var pending: [Change] = []
    /// Old bytes that the newest writes have overwritten, at most one sector of each. Used to simulate lost writes.
    private(set) var replaced: [(offset: Int, bytes: [UInt8])] = []
    private static let replacedLimit = 64
    /// Numbers of the unreadable blocks. A block becomes readable again when it is overwritten completely.
    private var unreadable: Set<Int> = []

    init(_ contents: SparseBytes = SparseBytes([])) {
        current = contents
        durable = contents
    }

    var size: Int { current.count }
    var contents: [UInt8] { current[0..<size] }
    var pendingCount: Int { pending.count }

    /// Copies the file; in the copy, everything is durable.
    func duplicate() -> SimulatedDiskFile {
        let copy = SimulatedDiskFile(current)
        copy.unreadable = unreadable
        return copy
    }

    private static func block(_ number: Int) -> Range<Int> { number * blockSize..<(number + 1) * blockSize }

    func loseBlock(_ number: Int) -> Bool {
        for case .write(let offset, let bytes) in pending
        where Self.block(number).overlaps(offset..<offset + bytes.count) { return false }
        let bytes = Self.block(number).clamped(to: 0..<size)
        damage { $0.replaceSubrange(bytes, with: repeatElement(0x5a, count: bytes.count)) }
        unreadable.insert(number)
        return true
    }

    func isReadable(_ bytes: Range<Int>) -> Bool { unreadable.allSatisfy { !Self.block($0).overlaps(bytes) } }

    /// Whether a write to `bytes` succeeds. It fails if it covers only a part of an unreadable block, because the
    /// system must read the rest of that block first.
    func isWritable(_ bytes: Range<Int>) -> Bool {
        unreadable.allSatisfy { !Self.block($0).overlaps(bytes) || Self.block($0).clamped(to: bytes) == Self.block($0) }
    }

    func read(offset: Int, count: Int) -> ByteSlice {
        guard offset < current.count else { return .empty }
        let available = min(count, current.count - offset)
        let storage = ByteStorage(capacity: available)
        current.copy(from: offset, to: UnsafeMutableRawBufferPointer(rebasing: storage.bytes[..<available]))
        return ByteSlice(storage: storage, lower: 0, count: available)
    }

    func write(offset: Int, _ bytes: [UInt8]) {
        let written = offset..<offset + bytes.count
        unreadable = unreadable.filter { Self.block($0).clamped(to: written) != Self.block($0) }
        recordReplaced(offset, bytes.count)
        change(.write(offset: offset, bytes))
    }

    private func recordReplaced(_ offset: Int, _ count: Int) {
        let end = min(offset + count, (offset / Self.sectorSize + 1) * Self.sectorSize, current.count)
        guard offset < end else { return }
        if replaced.count == Self.replacedLimit { replaced.removeFirst() }
        replaced.append((offset, current[offset..<end]))
    }

    func resize(_ size: Int) { change(.resize(size)) }

    private func change(_ change: Change) {
        SimulatedDiskFile.apply(change, to: &current)
        pending.append(change)
    }

    func sync() {
        for change in pending { SimulatedDiskFile.apply(change, to: &durable) }
        clearPending()
    }

    /// Forgets the pending changes without making them durable, as Linux does after a failed `fsync`. Reads still
    /// return the new bytes, but no later sync writes them.
    func clearPending() { pending.removeAll() }

    /// Simulates a power failure. Each sector reverts to its contents at a random moment since the last sync, and so
    /// does the file's size.
    func losePower(_ random: inout SimulationRandom) -> PowerLoss {
        guard !pending.isEmpty else {
            // After a failed sync, nothing is pending, but the changes are not durable: the power failure undoes them.
            current = durable
            return PowerLoss()
        }
        let mode = random.below(4)
        func moment() -> Int { mode == 0 ? 0 : mode == 1 ? pending.count : random.below(pending.count + 1) }
        var survived = durable
        for change in pending.prefix(moment()) {
            if case .resize(let size) = change { SimulatedDiskFile.apply(.resize(size), to: &survived) }
        }
        // Number of sectors in each write, and how many of them were stored.
        var touched = [Int](repeating: 0, count: pending.count)
        var reached = touched
        for sector in touchedSectors() {
            let end = moment()
            for (number, change) in pending.enumerated() {
                guard let part = SimulatedDiskFile.part(of: change, in: sector) else { continue }
                touched[number] += 1
                if number >= end { continue }
                reached[number] += 1
                SimulatedDiskFile.apply(part, to: &survived)
            }
        }
        durable = survived
        current = survived
        clearPending()
        return PowerLoss(touched: touched, reached: reached)
    }

    private func touchedSectors() -> [Int] {
        var sectors: Set<Int> = []
        for case .write(let offset, let bytes) in pending where !bytes.isEmpty {
            let size = SimulatedDiskFile.sectorSize
            sectors.formUnion(offset / size...(offset + bytes.count - 1) / size)
        }
        return sectors.sorted()
    }

    private static func part(of change: Change, in sector: Int) -> Change? {
        guard case .write(let offset, let bytes) = change else { return nil }
        let lower = max(offset, sector * sectorSize)
        let upper = min(offset + bytes.count, (sector + 1) * sectorSize)
        return lower < upper ? .write(offset: lower, Array(bytes[(lower - offset)..<(upper - offset)])) : nil
    }

    /// Applies `change` to the stored bytes, to simulate damage. Unsynced writes are not affected, because they are
    /// still in memory. If the file has grown since the last sync, the durable version stays intact, because `change`
    /// may reach beyond its end.
    func damage(_ change: (inout [UInt8]) -> Void) {
        current.modify(change)
        for case .write(let offset, let bytes) in pending where offset + bytes.count <= current.count {
            SimulatedDiskFile.apply(.write(offset: offset, bytes), to: &current)
        }
        if durable.count >= current.count { durable.modify(change) }
        // A file that has lost its end no longer owns the blocks there, so a later write gets new ones.
        unreadable = unreadable.filter { Self.block($0).lowerBound < size }
    }

    private static func apply(_ change: Change, to target: inout SparseBytes) {
        switch change {
        case .resize(let size): target.resize(size)
        case .write(let offset, let bytes): target.write(bytes, at: offset)
        }
    }
}
