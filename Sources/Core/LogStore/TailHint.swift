import HoldfastBytes
import HoldfastPorts

/// Record of where the log ends, in the third block of the state file. The log itself cannot show that its last entries
/// are gone, because it then looks like a shorter log.
///
/// The hint is written after each append, but not synced. So it is exact after a process exit, and may be a few
/// seconds old after a power failure. A damaged hint counts as a loss.
struct TailHint: Equatable {
    static let offset: UInt64 = 8192
    /// The hint fills a block, so that the kernel need not read the block first.
    static let blockSize = 4096
    static let size = 60
    private static let padding = ByteSlice([UInt8](repeating: 0, count: blockSize - size))
    private static let magic: UInt32 = 0x4846_7431

    /// `LogState.epoch` at the time of the write. A later truncation limits `last`.
    var epoch: UInt32
    /// `LogState.sequence` at the time of the write. A later save makes `committed` void.
    var sequence: UInt64
    /// Last entry that the node may have acknowledged.
    var last: UInt64
    var committed: LogPoint
    /// `Disk.cacheIdentity` at the time of the write. The hint is exact as long as the machine has this boot id.
    var cacheIdentity: UInt64

    func encode() -> [ByteSlice] {
        var writer = ByteWriter(capacity: Self.size)
        writer.uint32(Self.magic)
        writer.uint32(epoch)
        writer.uint64(sequence)
        writer.uint64(last)
        writer.logPoint(committed)
        writer.uint64(cacheIdentity)
        writer.uint32(writer.withWrittenBytes { CRC32C.checksum($0) })
        return [writer.finish(), Self.padding]
    }

    static func decode(_ bytes: ByteSlice) -> TailHint? {
        guard bytes.count >= size, bytes.uint32(at: 0) == magic,
            bytes.uint32(at: size - 4) == CRC32C.checksum(bytes.slice(0, size - 4))
        else { return nil }
        return TailHint(
            epoch: bytes.uint32(at: 4), sequence: bytes.uint64(at: 8), last: bytes.uint64(at: 16),
            committed: LogPoint(index: bytes.uint64(at: 24), term: bytes.uint64(at: 32), chain: bytes.uint64(at: 40)),
            cacheIdentity: bytes.uint64(at: 48))
    }
}

extension LogStore {
    /// Last entry that was known to be committed while it was durable here. The log may have lost it.
    package var committed: LogPoint { state.committed }

    /// Number of committed entries after the log's end.
    package var lostCommitCount: UInt64 { committed.index - min(committed.index, lastIndex) }

    /// Notes that the entry with `index` and `term` is committed and durable. The next hint or save stores that.
    package func recordCommit(index: UInt64, term: UInt64) {
        guard index != committed.index || term != committed.term else { return }
        state.committed = LogPoint(index: index, term: term, chain: chain(at: index) ?? 0)
        isHintOutdated = true
    }

    /// Gives up the committed entries after the log's end, and enters `generation`. The next save stores both.
    package func acceptLossOfTail(generation: [UInt8]) {
        recordCommit(index: lastIndex, term: lastTerm)
        state.generation = generation
    }

    /// Stores `committed` without a sync, unless an append has done so.
    package func saveCommit() -> [DiskOperation] { isHintOutdated ? writeHint() : [] }

    func writeHint(isSynced: Bool = false) -> [DiskOperation] {
        isHintOutdated = false
        let hint = TailHint(
            epoch: state.epoch, sequence: state.sequence, last: last.index, committed: committed,
            cacheIdentity: disk.cacheIdentity)
        guard isSynced else { return [.hint(stateFile, offset: TailHint.offset, hint.encode())] }
        return [.write(stateFile, offset: TailHint.offset, hint.encode()), .sync(stateFile)]
    }
}
