import HoldfastBytes
import HoldfastPorts

extension LogStore {
    /// Appends entries to the log. They are durable when the operations are finished. An entry that does not fit into
    /// the segment begins a new one if a spare file is ready. Otherwise, the segment grows: a large file costs little,
    /// but waiting for a spare file would block the event loop.
    package func append(_ entries: [LogEntry]) -> [DiskOperation] {
        let operations = add(entries, isSynced: true).operations
        hasUnsyncedWrites = false
        return operations
    }

    /// Appends entries without a sync; a later `sync` or `append` makes them durable. The state file first records that
    /// there may be such entries. If a new segment begins, everything is synced, and `isSynced` is true.
    package func write(_ entries: [LogEntry]) -> (operations: [DiskOperation], isSynced: Bool) {
        let stateWrites = markUnsynced()
        let (operations, isSynced) = add(entries, isSynced: false)
        hasUnsyncedWrites = !isSynced
        return (stateWrites + operations, isSynced)
    }

    package func sync() -> [DiskOperation] {
        hasUnsyncedWrites = false
        let active = segments[segments.count - 1]
        return writeMark(of: active) + [.sync(active.file)]
    }

    private func add(_ entries: [LogEntry], isSynced: Bool) -> (operations: [DiskOperation], isSynced: Bool) {
        var isSynced = isSynced
        var operations = addMissingMark()
        let previous = last.index
        var batch = beginBatch(capacity: copiedBytes(of: entries[...]))
        for (number, entry) in entries.enumerated() {
            guard entry.index == last.index + 1 && entry.term >= last.term else {
                fatalError("LogStore: entry (\(entry.index), \(entry.term)) after (\(last.index), \(last.term))")
            }
            let span = EntryHeader.span(payloadLength: entry.payloadLength)
            if needsRoll(for: span), let spare = spares.take() {
                // Sync the old segment only if it has unsynced writes. If it has none, its file may be deleted or
                // recycled before the sync runs.
                if !batch.isEmpty {
                    operations += batch.finish(mark: writeMark(of: segments[segments.count - 1]))
                } else if hasUnsyncedWrites {
                    operations += sync()
                }
                isSynced = true
                batch = roll(to: spare, capacity: copiedBytes(of: entries[number...]))
            }
            add(entry, to: &batch)
        }
        operations += batch.finish(isSynced: isSynced, mark: writeMark(of: segments[segments.count - 1]))
        // The loss of a whole file must show after a power failure, too. So the first hint for a segment is synced.
        operations += writeHint(isSynced: segments.count > 1 && segments[segments.count - 1].first > previous)
        return (operations, isSynced)
    }

    private func beginBatch(capacity: Int) -> WriteBatch {
        let active = segments[segments.count - 1]
        return WriteBatch(
            file: active.file, start: active.end, capacity: capacity, copyThreshold: settings.copyThreshold)
    }

    /// Size of the buffer into which headers and small payloads are copied, in bytes.
    private func copiedBytes(of entries: ArraySlice<LogEntry>) -> Int {
        var total = 0
        for entry in entries {
            total += EntryHeader.size + EntryHeader.alignment
            for slice in entry.payload where slice.count <= settings.copyThreshold { total += slice.count }
        }
        return min(total, 4 << 20)
    }

    private func needsRoll(for span: UInt64) -> Bool {
        let active = segments[segments.count - 1]
        return !active.positions.isEmpty && (active.mustRoll || active.end + span > settings.segmentBytes)
    }

    /// Begins a new segment in `spare`. The file is renamed last, so that every segment file has a valid header.
    private func roll(to spare: SpareFile, capacity: Int) -> WriteBatch {
        let segment = Segment(file: spare.file, header: nextSegmentHeader())
        segments.append(segment)
        var batch = WriteBatch(
            file: spare.file, start: 0, capacity: capacity, copyThreshold: settings.copyThreshold,
            renameOperations: renameOperations(from: spare, to: segment))
        batch.append(segment.header.encode())
        return batch
    }

    func renameOperations(from spare: SpareFile, to segment: Segment) -> [DiskOperation] {
        [.rename(from: path(spare.name), to: path(segment.name)), .syncDirectory(directory)]
    }

    func nextSegmentHeader() -> SegmentHeader {
        SegmentHeader(
            group: settings.group, first: last.index + 1, salt: entropy(), previousChainChecksum: last.chain,
            previous: lastIdentity, epoch: state.epoch, previousFirst: segments.last?.first ?? 0,
            hasMark: marksTail)
    }

    private func add(_ entry: LogEntry, to batch: inout WriteBatch) {
        let active = segments[segments.count - 1]
        let header = EntryHeader(
            salt: active.header.salt, index: entry.index, term: entry.term, kind: entry.kind,
            timestamp: entry.timestamp, flushedMark: flushedIndex, chain: entry.chain,
            payloadLength: entry.payloadLength, payloadChecksum: entry.payloadChecksum, previous: lastIdentity,
            epoch: state.epoch, group: settings.group)
        active.append(header, at: batch.end)
        batch.append(header, payload: entry.payload)
        active.end = batch.end
        if entry.term != runs.last?.term {
            runs.append(LogTermRun(term: entry.term, first: entry.index))
        }
        last = LogPoint(index: entry.index, term: entry.term, chain: entry.chain)
        lastIdentity = EntryIdentity(
            term: entry.term, payloadLength: entry.payloadLength, payloadChecksum: entry.payloadChecksum, isKnown: true)
    }
}
