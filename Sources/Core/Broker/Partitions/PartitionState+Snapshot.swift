import HoldfastBytes

extension PartitionState {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(logStartOffset, endOffset, offsetIndexDigest.value, leaderEpochs)
        producers.encode(into: &snapshot)
        transactions.encode(into: &snapshot)
        snapshot.writer.write(generation, storedBefore, cleaning, hasEmptyBatches, committedEnd)
        snapshot.writer.write(importState, since: .second)
        snapshot.list(remoteSegments)
        snapshot.writer.write(UInt8(moved.count))
        for run in moved {
            snapshot.writer.int64(run.endOffset)
            if snapshot.hasIndex { run.index.encode(into: &snapshot) }
        }
        if snapshot.hasIndex { index.encode(into: &snapshot) }
        snapshot.endChunkIfFull()
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init()
        logStartOffset = try reader.int64()
        endOffset = try reader.int64()
        if logStartOffset < 0 || endOffset < logStartOffset { throw .badValue("log start offset", logStartOffset) }
        offsetIndexDigest = StateDigest(value: try reader.uint64())
        leaderEpochs = try reader.read()
        producers = try ProducerTable(from: &reader)
        transactions = try PartitionTransactions(from: &reader, end: endOffset)
        generation = try reader.uint64()
        if generation > UInt64(Int64.max) { throw .badValue("replacements", -1) }
        storedBefore = try reader.read()
        cleaning = try reader.read()
        hasEmptyBatches = try reader.read()
        committedEnd = try reader.int64()
        importState = try reader.read(since: .second, else: nil)
        try restoreRemoteSegments(from: &reader)
        let start = try restoreMoved(from: &reader)
        index = try PartitionIndex(from: &reader, end: endOffset)
        try Self.require(index, from: start, end: endOffset)
        try requireBytes()
    }

    /// Restores `moved` from a snapshot. Returns the offset at which the moved runs end and the last run begins.
    private mutating func restoreMoved(from reader: inout ByteReader) throws(DecodeError) -> Int64 {
        let count = try reader.uint8()
        if count > MovedRun.maximum { throw .badValue("moved runs", Int64(count)) }
        var start = localStartOffset
        for _ in 0..<count {
            let end = try reader.int64()
            if end <= start || end >= endOffset { throw .badValue("end of a moved run", end) }
            let run = MovedRun(index: try PartitionIndex(from: &reader, end: end), endOffset: end)
            try Self.require(run.index, from: start, end: end)
            moved.append(run)
            start = end
        }
        return start
    }

    /// Throws if the partition's size in bytes might not fit into an `Int64`.
    private func requireBytes() throws(DecodeError) {
        let limit = (Int64.max - remoteByteCount) / Int64(runCount)
        for number in 0..<runCount where run(number).byteCount > limit {
            throw .badValue("bytes of a run", run(number).byteCount)
        }
    }

    /// Throws unless the index contains all offsets from `start` to `end`.
    private static func require(_ index: PartitionIndex, from start: Int64, end: Int64) throws(DecodeError) {
        let firstIndexed = index.checkpoints.first?.baseOffset ?? index.first?.baseOffset ?? end
        if firstIndexed > start || index.isEmpty != (start == end) {
            throw .badValue("first indexed offset", firstIndexed)
        }
    }
}
