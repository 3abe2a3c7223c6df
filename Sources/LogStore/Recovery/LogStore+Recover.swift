import HoldfastBytes
import HoldfastPorts

/// Second half of `LogStore.open`: repairs the problems that `LogExamination` has found. All calls block.
extension LogStore {
    func adoptSpares(_ examination: LogExamination) throws(LogStoreError) {
        var removals: [DiskOperation] = examination.obsolete.map { .remove(path($0)) }
        var highest: UInt64 = 0
        for entry in examination.spares {
            highest = max(highest, FileNames.number(of: entry.name, suffix: FileNames.spareSuffix) ?? 0)
            if entry.size >= settings.segmentBytes && spares.count < settings.spareSegments {
                let path = path(entry.name)
                let disk = disk
                let file = try onDisk { () throws(DiskFailure) in try disk.open(path, .readWrite) }
                spares.append(SpareSegment(file: file, name: entry.name))
            } else {
                removals.append(.remove(path(entry.name)))
            }
        }
        maintenance = MaintenanceState(after: highest)
        if !removals.isEmpty { try execute(removals + [.syncDirectory(directory)]) }
    }

    func adoptSegments(_ examination: LogExamination) throws(LogStoreError) {
        var chainBefore: UInt64?
        for found in examination.segments {
            let path = path(FileNames.segment(found.header.first))
            let disk = disk
            var header = found.header
            // A segment header that was rebuilt from its first entry does not name the segment before it.
            if header.previousChain == 0, let before = segments.last {
                header.previousFirst = before.first
                header.previousChain = chainBefore ?? 0
            }
            chainBefore = found.scan.lastChain
            let file = try onDisk { () throws(DiskFailure) in try disk.open(path, .readWrite) }
            let segment = Segment(file: file, header: header)
            segment.slots = found.scan.records.map { $0.slot }
            if let summary = found.scan.summary { release(segment, count: summary.count, lastChain: summary.lastChain) }
            segment.end = found.scan.end
            segment.hasSidecar = found.hasSidecar
            segment.hasRows = found.hasRows
            segment.isDamaged = !found.scan.damage.isEmpty
            if found.needsHeader {
                try execute([.write(file, offset: 0, [header.encode()]), .sync(file)])
            }
            segments.append(segment)
            addRuns(found)
        }
        damage = examination.damage
        last = examination.last
        lastIdentity = examination.lastIdentity
        if !segments.isEmpty, beginsAmidSegment { trim(from: firstIndex) }
    }

    private func addRuns(_ found: ExaminedSegment) {
        let summary = found.scan.summary ?? SegmentSummary(found.scan.records, first: found.header.first)
        for run in summary.runs where runs.last?.term != run.term { runs.append(run) }
    }

    /// Selects the newest snapshot that fits the log, and removes the others. The snapshot named in the state file may
    /// be newer than the last log entry, if the leader had not sent all entries yet. Any other snapshot from a peer is
    /// used only if the log has the entry at which it was taken.
    func chooseSnapshot(_ examination: inout LogExamination) throws(LogStoreError) {
        let choice = examination.choice()
        if let wrong = choice.contradicting {
            throw .inconsistent(path: wrong.path, what: "chain value of entry \(wrong.index) differs from the log's")
        }
        for dropped in choice.dropped {
            examination.note(dropped.path, "snapshot does not belong to this log; removed")
        }
        snapshot = choice.chosen
        if snapshot == nil && state.isResetting { throw missingSnapshot(examination) }
        if state.isResetting { try finishReset() }
        try removeOtherSnapshots(examination)
    }

    /// Error for a log whose first entries are deleted, if no usable snapshot covers them. Only a peer can send one.
    private func missingSnapshot(_ examination: LogExamination) -> LogStoreError {
        .missingSnapshot(
            directory: directory, logStart: max(state.logStart, state.begin.index + 1),
            what: examination.snapshots.isEmpty ? "there is no intact one" : "none of the intact ones fits")
    }

    /// Removes unused snapshots. Keeps damaged ones if no intact one has the state before the log's first entry.
    private func removeOtherSnapshots(_ examination: LogExamination) throws(LogStoreError) {
        var others = examination.snapshots.map { $0.metadata.path }.filter { $0 != snapshot?.path }
        let isStateKnown = snapshot != nil || max(state.logStart, state.begin.index + 1) == 1
        if isStateKnown {
            others += examination.damagedSnapshots
        } else {
            damagedSnapshots = examination.damagedSnapshots
        }
        if !others.isEmpty { try execute(others.map { .remove($0) } + [.syncDirectory(directory)]) }
    }

    /// Completes a reset that was interrupted when the last process ended.
    private func finishReset() throws(LogStoreError) {
        if segments.isEmpty {
            last = state.flushed
            lastIdentity = EntryIdentity(term: last.term, payloadLength: 0, payloadChecksum: 0, isKnown: false)
            let header = nextSegmentHeader()
            let disk = disk
            let directory = directory
            let size = settings.segmentBytes
            let file = try onDisk { () throws(DiskFailure) in
                try LogStore.createSegment(disk, directory: directory, header: header, size: size)
            }
            segments = [Segment(file: file, header: header)]
        }
        state.isResetting = false
    }

    /// Makes the recovered log durable. Starts a new segment if no entry can be added to the last one.
    func settle(_ examination: LogExamination) throws(LogStoreError) {
        let final = examination.segments.last
        // Bytes that cannot be read now may be readable later. The truncation ensures that they never count as entries.
        let isCut = final?.scan.isCut == true || examination.lostEnd != nil
        if let final, let active = segments.last { try rewriteTail(of: active, final.scan) }
        if isCut { state.cut(after: last.index) }
        try execute([.sync(segments[segments.count - 1].file), .syncDirectory(directory)])
        let point = last
        state.unsyncedIn = 0
        let isNews = state.flushed != point || state != examination.state
        if isNews { try execute(saveState()) }
        if isCut { try renewHeaderOfEmptied(segments[segments.count - 1]) }
        if final?.scan.missingThrough != nil { try startSegmentAfterLoss() }
    }

    /// Writes all entries again that may not be on disk, so that the next sync covers them. A sync alone is not enough:
    /// after a failed one, the kernel may treat pages as written although they are not.
    private func rewriteTail(of segment: Segment, _ scan: SegmentScan) throws(LogStoreError) {
        let from = scan.mark < segment.first ? 0 : Int(scan.mark - segment.first) + 1
        let end = segment.end
        let start = segment.slots.dropFirst(from).first { $0.isPlaced }?.headerOffset ?? end
        let disk = disk
        try onDisk { () throws(DiskFailure) in
            if let unreadable = scan.unreadable, unreadable.end > start {
                try disk.reclaim(segment.file, start..<unreadable.end)
            }
            try disk.copy(segment.file, start..<max(start, end), to: segment.file, at: start)
        }
    }

    /// Gives an empty segment the current epoch. With its old epoch, the next start would take it for a truncated
    /// segment, and would remove it with all its new entries.
    private func renewHeaderOfEmptied(_ segment: Segment) throws(LogStoreError) {
        guard segment.slots.isEmpty, segment.header.epoch < state.epoch else { return }
        segment.header.epoch = state.epoch
        try execute([.write(segment.file, offset: 0, [segment.header.encode()]), .sync(segment.file)])
    }

    /// Starts a new segment. The end of the last one is missing, so the right offset for the next entry is unknown.
    private func startSegmentAfterLoss() throws(LogStoreError) {
        let header = nextSegmentHeader()
        let disk = disk
        let directory = directory
        let size = settings.segmentBytes
        let file = try onDisk { () throws(DiskFailure) in
            try LogStore.createSegment(disk, directory: directory, header: header, size: size)
        }
        segments.append(Segment(file: file, header: header))
    }

    func recoveredLog(_ examination: LogExamination) throws(LogStoreError) -> RecoveredLog {
        let start = max(firstIndex, (snapshot?.index ?? 0) + 1)
        var configurations: [(index: UInt64, payload: ByteSlice)] = []
        for found in examination.segments {
            for (position, record) in found.scan.records.enumerated() where record.kind == .configuration {
                let index = found.header.first + UInt64(position)
                guard index >= firstIndex, !isDamaged(index) else { continue }
                if let payload = try configuration(at: index) { configurations.append((index, payload)) }
            }
        }
        return RecoveredLog(
            term: state.term, vote: state.vote, snapshot: snapshot, firstIndex: firstIndex, last: last, runs: runs,
            configurations: configurations, damaged: damage,
            missingState: snapshot == nil && firstIndex > 1 ? missingSnapshot(examination) : nil,
            findings: examination.findings,
            replay: LogReplay(disk, directory: directory, segments: segments, from: start, through: last.index))
    }

    /// Payload of the configuration entry `index`. If it is damaged, records the damage and returns nil.
    private func configuration(at index: UInt64) throws(LogStoreError) -> ByteSlice? {
        var reader = LogReplay(disk, directory: directory, segments: segments, from: index, through: index)
        do {
            return try reader.next().map { $0.payload.first ?? .empty }
        } catch {
            guard case .damaged = error, noteDamage(index) else { throw error }
            return nil
        }
    }
}
