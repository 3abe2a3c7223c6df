import HoldfastBytes

/// The offsets from the log start to the local start are in packs. All later ones are in the log.
extension PartitionState {
    /// The *local start*: the first offset that the nodes' disks have. Without packs, it is the log start.
    package var localStartOffset: Int64 { packs.last?.endOffset ?? logStartOffset }

    /// The pack that has `offset`; nil if the offset is deleted, or in the log.
    package func pack(holding offset: Int64) -> Pack? {
        guard offset >= logStartOffset, offset < localStartOffset else { return nil }
        return packs[packs.lowerBound { $0.endOffset <= offset }]
    }

    /// The first pack that may have a record at or after `offset` with this timestamp or a later one.
    package func pack(reaching timestamp: Int64, from offset: Int64) -> Pack? {
        packs[packs.lowerBound { $0.endOffset <= offset }...].first { $0.maxTimestamp >= timestamp }
    }

    /// Whether `offset` is in a pack, and is known to have only a transaction marker or an aborted record.
    package func isPackedGap(at offset: Int64) -> Bool { offset >= committedEnd && pack(holding: offset) != nil }

    /// Moves the oldest local records to `pack`. Returns an error if the pack does not continue the partition.
    /// `generation` is from before the leader read the batches.
    mutating func add(_ pack: Pack, generation: UInt64) -> BrokerError? {
        // A move changes no batch. Only a compaction makes a pack stale.
        if generation != self.generation, cleaning.begun > pack.baseOffset { return .staleReplacement }
        let start = localStartOffset
        // A deletion during the upload may have cut the first pack. Its other records are still right.
        let continues = packs.isEmpty ? pack.baseOffset <= start : pack.baseOffset == start
        guard continues, pack.endOffset > start, pack.endOffset <= lastStableOffset else {
            return .offsetOutOfRange(logStart: start, end: lastStableOffset)
        }
        var pack = pack
        pack.storedIndex = min(pack.storedIndex, storedBefore.index(before: pack.endOffset) ?? .max)
        packs.append(pack)
        remoteByteCount += Int64(pack.byteCount)
        trimIndexes(before: pack.endOffset)
        return nil
    }

    /// Removes the packs that end at or before `offset`.
    mutating func trimPacks(before offset: Int64) {
        let count = packs.lowerBound { $0.endOffset <= offset }
        guard count > 0 else { return }
        for pack in packs[..<count] { remoteByteCount -= Int64(pack.byteCount) }
        packs.removeFirst(count)
    }

    /// Reads `packs` from a snapshot. The log start and the end offset must be set.
    mutating func restorePacks(from reader: inout ByteReader) throws(DecodeError) {
        packs = try reader.read()
        guard let first = packs.first else { return }
        guard (first.baseOffset..<first.endOffset).contains(logStartOffset), localStartOffset <= endOffset,
            packs.isAscending({ $0.endOffset == $1.baseOffset })
        else { throw .badValue("offsets of packs", first.baseOffset) }
        remoteByteCount = packs.reduce(0) { $0 + Int64($1.byteCount) }
    }
}
