import HoldfastBytes

/// The offsets from the log start to the local start are in remote segments. All later ones are in the log.
extension PartitionState {
    /// The *local start*: the first offset that the nodes' disks have. Without remote segments, it is the log start.
    package var localStartOffset: Int64 { remoteSegments.last?.endOffset ?? logStartOffset }

    /// The remote segment that has `offset`; nil if the offset is deleted, or in the log.
    package func remoteSegment(holding offset: Int64) -> RemoteSegment? {
        guard offset >= logStartOffset, offset < localStartOffset else { return nil }
        return remoteSegments[remoteSegments.lowerBound { $0.endOffset <= offset }]
    }

    /// The first remote segment that may have a record at or after `offset` with this timestamp or a later one.
    package func remoteSegment(reaching timestamp: Int64, from offset: Int64) -> RemoteSegment? {
        remoteSegments[remoteSegments.lowerBound { $0.endOffset <= offset }...].first { $0.maxTimestamp >= timestamp }
    }

    /// Whether `offset` is in a remote segment, and is known to have only a transaction marker or an aborted record.
    package func isRemoteGap(at offset: Int64) -> Bool {
        offset >= committedEnd && remoteSegment(holding: offset) != nil
    }

    /// Moves the oldest local records to `segment`. Returns an error if the remote segment does not continue the
    /// partition. `generation` is from before the leader read the batches.
    mutating func add(_ segment: RemoteSegment, generation: UInt64) -> BrokerError? {
        // A move changes no batch. Only a compaction makes a remote segment stale.
        if generation != self.generation, cleaning.begun > segment.baseOffset { return .staleReplacement }
        let start = localStartOffset
        // A deletion during the upload may have cut the first remote segment. Its other records are still right.
        let continues = remoteSegments.isEmpty ? segment.baseOffset <= start : segment.baseOffset == start
        guard continues, segment.endOffset > start, segment.endOffset <= lastStableOffset else {
            return .offsetOutOfRange(logStart: start, end: lastStableOffset)
        }
        var segment = segment
        segment.storedIndex = min(segment.storedIndex, storedBefore.index(before: segment.endOffset) ?? .max)
        remoteSegments.append(segment)
        remoteByteCount += Int64(segment.byteCount)
        trimIndexes(before: segment.endOffset)
        return nil
    }

    /// Removes the remote segments that end at or before `offset`.
    mutating func trimRemoteSegments(before offset: Int64) {
        let count = remoteSegments.lowerBound { $0.endOffset <= offset }
        guard count > 0 else { return }
        for segment in remoteSegments[..<count] { remoteByteCount -= Int64(segment.byteCount) }
        remoteSegments.removeFirst(count)
    }

    /// Reads `remoteSegments` from a snapshot. The log start and the end offset must be set.
    mutating func restoreRemoteSegments(from reader: inout ByteReader) throws(DecodeError) {
        remoteSegments = try reader.read()
        guard let first = remoteSegments.first else { return }
        guard (first.baseOffset..<first.endOffset).contains(logStartOffset), localStartOffset <= endOffset,
            remoteSegments.isAscending({ $0.endOffset == $1.baseOffset })
        else { throw .badValue("offsets of remote segments", first.baseOffset) }
        remoteByteCount = remoteSegments.reduce(0) { $0 + Int64($1.byteCount) }
    }
}
