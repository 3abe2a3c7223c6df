import HoldfastBytes

/// Truncation of all entries above index `after`. Recovery ignores headers above that index if their epoch is below
/// `epoch`.
struct Truncation: Equatable, Sendable {
    var epoch: UInt32
    var after: UInt64
}

/// Contents of the state file, `term-and-vote`: Raft's hard state (paper, figure 2), and metadata for recovery.
///
/// The file has two slots, at 0 and 4096. Each save writes and syncs the first, then the second, with equal contents.
/// If each save wrote only one slot, in turns, damage could bring back an old vote:
/// 1. The node votes for node 2 in term 5. Slot 0 has this vote; slot 1 still has the state of term 4.
/// 2. Slot 0 is damaged, and the node restarts with slot 1.
/// 3. Node 3 asks for a vote in term 5 and gets it: the second vote in one term.
struct LogState: Equatable, Sendable {
    static let slotOffsets: [UInt64] = [0, 4096]
    static let slotSize = 1536
    /// Zeros that fill the rest of a slot's disk block. Writing whole blocks spares the kernel from reading each block
    /// first.
    static let padding = ByteSlice([UInt8](repeating: 0, count: 4096 - slotSize))
    static let magic: UInt32 = 0x4846_7631
    static let version: UInt32 = 6
    static let maximumTruncations = 32
    static let maximumLaterMembers = 16
    static let maximumGenerationBytes = 128

    var group: UInt32 = 0
    var sequence: UInt64 = 0
    var term: UInt64 = 0
    var vote: UInt32?
    var epoch: UInt32 = 0
    /// Value of `epoch` after the last reset. Segments with a lower one belong to a log that a snapshot has replaced.
    var baseEpoch: UInt32 = 0
    /// Index of the last snapshot that `LogStore.reset`, `begin` or `adopt` installed; 0 if none.
    var adoptedSnapshot: UInt64 = 0
    /// True while a reset is under way: the first segment of the new log may not exist yet.
    var isResetting = false
    /// First index of the oldest segment that must exist. Earlier segments were deleted.
    var logStart: UInt64 = 1
    /// Entry after which the log begins, if that is inside the first segment; otherwise index 0. The segment's entries
    /// up to this one are ignored: some are damaged, and no node needs them.
    var begin: LogPoint = .zero
    /// Last entry known to be durable when this state was saved.
    var flushed: LogPoint = .zero
    /// Latest truncations, ascending by `epoch` and by `after`.
    var truncations: [Truncation] = []
    /// Id of the machine's boot (`Disk.cacheIdentity`) in which entries were written without a sync; 0 if all entries
    /// are synced. Another id at startup means that these entries may be lost.
    var unsyncedCacheIdentity: UInt64 = 0
    /// Number of times that the node may have lost acknowledged entries.
    var lossCount: UInt64 = 0
    var bootEpochs = BootEpochs()
    /// True if no peer has seen the current boot epoch. The next start then reuses it: otherwise, a restart loop would
    /// evict the boot epochs by which peers recognise an old copy.
    var isBootEpochUnseen = false
    /// Creation time of the state file as seen at the last start; 0 if unknown. A different time reveals a restored
    /// copy.
    var creationTime: UInt64 = 0
    /// True if the directory may be an older copy, and the node has not learned the cluster's term yet.
    var isOldCopy = false
    /// See `LogStore.lossTerm`.
    var lossTerm: UInt64 = 0
    /// See `LogStore.committed`.
    var committed: LogPoint = .zero
    /// See `LogStore.generation`.
    var generation: [UInt8] = []
    /// See `LogStore.isKnownCopy`.
    var isKnownCopy = false
    /// See `LogStore.laterMembers`.
    var laterMembers: [UInt32] = []
    /// See `LogStore.hasDiverged`.
    var hasDiverged = false

    mutating func recordOldCopy() {
        isOldCopy = true
        lossTerm = .max
        recordLoss()
    }

    /// Records a possible loss. No acknowledged entry has a higher term than the saved one.
    mutating func recordLoss() {
        lossTerm = max(lossTerm, term, 1)
        lossCount += 1
    }

    /// Records a truncation after entry `index`. New entries get a higher epoch, to distinguish them from removed ones.
    mutating func recordTruncation(after index: UInt64) {
        epoch += 1
        truncations.removeAll { $0.after >= index }
        truncations.append(Truncation(epoch: epoch, after: index))
        if truncations.count > LogState.maximumTruncations { truncations.removeFirst() }
    }

    /// Whether an entry header is stale: a truncation or a reset has removed its entry, or its epoch is in the future.
    func isStale(epoch: UInt32, index: UInt64) -> Bool {
        if epoch > self.epoch || epoch < baseEpoch { return true }
        for truncation in truncations where epoch < truncation.epoch && index > truncation.after { return true }
        return false
    }

    func encode() -> ByteSlice {
        var writer = ByteWriter(capacity: LogState.slotSize)
        writer.uint32(LogState.magic)
        writer.uint32(0)
        writer.uint32(LogState.version)
        writer.uint64(sequence)
        writer.uint32(group)
        writer.uint32(vote == nil ? 0 : 1)
        writer.uint64(term)
        writer.uint32(vote ?? 0)
        writer.uint32(epoch)
        writer.uint32(baseEpoch)
        writer.uint32(isResetting ? 1 : 0)
        writer.uint64(logStart)
        writer.logPoint(flushed)
        writer.uint64(adoptedSnapshot)
        writer.uint32(UInt32(truncations.count))
        for truncation in truncations {
            writer.uint32(truncation.epoch)
            writer.uint64(truncation.after)
        }
        writer.uint64(unsyncedCacheIdentity)
        writer.uint64(lossCount)
        writer.logPoint(begin)
        writer.uint64(creationTime)
        writer.uint32(isOldCopy ? 1 : 0)
        writer.uint32(isBootEpochUnseen ? 1 : 0)
        bootEpochs.encode(into: &writer)
        writer.uint64(lossTerm)
        writer.logPoint(committed)
        writer.uint8(UInt8(generation.count))
        for byte in generation { writer.uint8(byte) }
        writer.uint8(isKnownCopy ? 1 : 0)
        writer.uint8(UInt8(laterMembers.count))
        for member in laterMembers { writer.uint32(member) }
        writer.uint8(hasDiverged ? 1 : 0)
        writer.bytes([UInt8](repeating: 0, count: LogState.slotSize - writer.count))
        writer.patch(writer.withWrittenBytes { CRC32C.checksum(UnsafeRawBufferPointer(rebasing: $0[8...])) }, at: 4)
        return writer.finish()
    }

    static func decode(_ slice: ByteSlice) -> LogState? {
        guard slice.formatVersion(magic: magic, size: slotSize) == version else { return nil }
        do {
            var reader = ByteReader(slice.slice(12, slotSize - 12))
            return try decodeFields(&reader)
        } catch {
            return nil
        }
    }

    private static func decodeFields(_ reader: inout ByteReader) throws(DecodeError) -> LogState {
        var state = LogState()
        state.sequence = try reader.uint64()
        state.group = try reader.uint32()
        let hasVote = try reader.uint32()
        state.term = try reader.uint64()
        let vote = try reader.uint32()
        state.vote = hasVote == 1 ? vote : nil
        state.epoch = try reader.uint32()
        state.baseEpoch = try reader.uint32()
        state.isResetting = try reader.uint32() == 1
        state.logStart = try reader.uint64()
        state.flushed = try reader.logPoint()
        state.adoptedSnapshot = try reader.uint64()
        let count = Int(try reader.uint32())
        try reader.requireElements(count, minimumSize: 12)
        for _ in 0..<count {
            let truncation = Truncation(epoch: try reader.uint32(), after: try reader.uint64())
            let previous = state.truncations.last
            // Reject a truncation with an epoch above the current epoch: it would make newly written entries stale,
            // too.
            let follows = previous.map { $0.epoch < truncation.epoch && $0.after < truncation.after } ?? true
            guard follows && truncation.epoch <= state.epoch else {
                throw .badValue("truncation epoch", Int64(truncation.epoch))
            }
            state.truncations.append(truncation)
        }
        state.unsyncedCacheIdentity = try reader.uint64()
        state.lossCount = try reader.uint64()
        state.begin = try reader.logPoint()
        state.creationTime = try reader.uint64()
        state.isOldCopy = try reader.uint32() == 1
        state.isBootEpochUnseen = try reader.uint32() == 1
        state.bootEpochs = try BootEpochs(reading: &reader)
        state.lossTerm = try reader.uint64()
        state.committed = try reader.logPoint()
        let generationBytes = try reader.uint8()
        guard generationBytes <= maximumGenerationBytes else { throw .badValue("generation", Int64(generationBytes)) }
        for _ in 0..<generationBytes { state.generation.append(try reader.uint8()) }
        state.isKnownCopy = try reader.uint8() == 1
        let memberCount = try reader.uint8()
        guard memberCount <= maximumLaterMembers else { throw .badValue("later members", Int64(memberCount)) }
        for _ in 0..<memberCount { state.laterMembers.append(try reader.uint32()) }
        state.hasDiverged = try reader.uint8() == 1
        guard state.baseEpoch <= state.epoch, state.logStart > 0 else {
            throw .badValue("base epoch", Int64(state.baseEpoch))
        }
        return state
    }
}

extension ByteWriter {
    package mutating func logPoint(_ point: LogPoint) {
        uint64(point.index)
        uint64(point.term)
        uint64(point.chain)
    }
}

extension ByteReader {
    package mutating func logPoint() throws(DecodeError) -> LogPoint {
        LogPoint(index: try uint64(), term: try uint64(), chain: try uint64())
    }
}
