import HoldfastBytes
import HoldfastPorts

extension LogExamination {
    /// Reads the headers of all segments, selects outdated files for removal, and checks that no segment is missing.
    mutating func findSegments(_ files: [DirectoryEntry]) throws(LogStoreError) {
        var found: [ExaminedSegment] = []
        let names = Set(files.map(\.name))
        for file in files {
            guard let first = FileNames.number(of: file.name, suffix: FileNames.segmentSuffix) else { continue }
            if first < state.logStart {
                obsolete.append(file.name)
                continue
            }
            found.append(try readHeader(first: first, size: file.size, names))
        }
        for (position, segment) in found.enumerated() {
            let isOldLog = segment.header.epoch < state.baseEpoch
            let isCutAway = state.isVoid(epoch: segment.header.epoch, index: segment.header.first) && position > 0
            if isOldLog || isCutAway {
                obsolete.append(FileNames.segment(segment.header.first))
            } else {
                segments.append(segment)
            }
        }
        let sealed = Set(segments.dropLast().map(\.header.first))
        for file in files {
            let number =
                FileNames.number(of: file.name, suffix: FileNames.sidecarSuffix)
                ?? FileNames.number(of: file.name, suffix: FileNames.rowsSuffix)
            if let number, !sealed.contains(number) { obsolete.append(file.name) }
        }
        // An index file of the last segment is outdated: it was written when later segments existed.
        if let active = segments.indices.last { segments[active].hasRows = false }
        try checkNoSegmentIsMissing()
    }

    private func checkNoSegmentIsMissing() throws(LogStoreError) {
        guard let lowest = segments.first else {
            if state.isResetting { return }
            throw .missingSegment(
                directory: directory, first: state.logStart, last: max(state.flushed.index, state.logStart))
        }
        if lowest.header.epoch > state.epoch {
            let path = path(FileNames.segment(lowest.header.first))
            let what = "the segment has epoch \(lowest.header.epoch), later than \(state.epoch) in \(FileNames.state)"
            throw .inconsistent(path: path, what: what)
        }
        if lowest.header.first != state.logStart {
            throw .missingSegment(directory: directory, first: state.logStart, last: lowest.header.first - 1)
        }
        for (left, right) in zip(segments, segments.dropFirst()) {
            let named = right.header.previousFirst
            if named != 0 && named != left.header.first {
                throw .missingSegment(directory: directory, first: named, last: right.header.first - 1)
            }
        }
    }

    /// Reads a segment header from one of its two copies. If both are damaged, rebuilds it from the first entry.
    private mutating func readHeader(
        first: UInt64, size: UInt64, _ names: Set<String>
    ) throws(LogStoreError) -> ExaminedSegment {
        let hasSidecar = names.contains(FileNames.sidecar(first))
        let hasRows = names.contains(FileNames.rows(first))
        let path = path(FileNames.segment(first))
        let disk = disk
        let (heads, entry) = try onDisk { () throws(DiskFailure) in
            let file = try disk.open(path, .readOnly)
            defer { disk.close(file) }
            var heads: [ByteSlice] = []
            for offset in [0, SegmentHeader.copyOffset] {
                heads.append(try disk.salvage(file, offset: offset, count: SegmentHeader.size).bytes)
            }
            let found = try disk.salvage(file, offset: SegmentHeader.regionSize, count: EntryHeader.size)
            return (heads, EntryHeader.decode(found.bytes, fallback: .noop))
        }
        for head in heads {
            let version = head.formatVersion(magic: SegmentHeader.magic, size: SegmentHeader.size)
            try requireVersion(SegmentHeader.version, found: version, path)
        }
        let copies = heads.map(SegmentHeader.decode)
        for (number, copy) in copies.enumerated() where copy == nil {
            note(path, "copy \(number) of the segment header is damaged")
        }
        let group = state.group
        if let header = copies.compactMap({ $0 }).first(where: { $0.first == first && $0.group == group }) {
            return ExaminedSegment(
                header: header, size: size, needsHeader: copies.contains { $0 != header }, hasSidecar: hasSidecar,
                hasRows: hasRows)
        }
        guard let entry, entry.index == first, entry.group == group else {
            throw .segmentDamaged(path: path)
        }
        note(path, "both copies of the segment header are damaged; rebuilt from the first entry")
        let header = SegmentHeader(
            group: group, first: first, salt: entry.salt, previousChain: 0, previous: entry.previous,
            epoch: entry.epoch, previousFirst: 0)
        return ExaminedSegment(
            header: header, size: size, needsHeader: true, hasSidecar: hasSidecar, hasRows: hasRows)
    }

    /// Collects facts about all entries. Reads a segment only if its index file (sidecar) is missing or damaged.
    mutating func scanSegments(_ files: [DirectoryEntry]) throws(LogStoreError) {
        let firstResident = firstResident
        for position in segments.indices {
            let isLast = position == segments.count - 1
            let next = isLast ? nil : segments[position + 1].header
            let first = segments[position].header.first
            let isReleased = next.map { $0.first <= firstResident } == true && first > state.begin.index
                && (position == 0 || segments[position - 1].scan.damage.isEmpty)
            if let next, let scan = try readSidecar(segments[position], next: next, isReleased: isReleased) {
                segments[position].scan = scan
            } else {
                if next != nil && usesSidecars && segments[position].hasSidecar {
                    let sidecar = FileNames.sidecar(segments[position].header.first)
                    obsolete.append(sidecar)
                    note(path(sidecar), "sidecar does not match its segment; the segment is read instead")
                }
                segments[position].hasSidecar = segments[position].hasSidecar && !usesSidecars
                segments[position].scan = try scan(position, limit: next.map { $0.first - 1 })
                let scan = segments[position].scan
                try requireKnownKind(scan.unknownKind, path(FileNames.segment(first)))
                if !isLast, segments[position].hasSidecar { try compareSidecar(position) }
                if isReleased, scan.damage.isEmpty {
                    segments[position].scan.summary = SegmentSummary(scan.records, first: first)
                    segments[position].scan.records = []
                }
            }
            if let failure = segments[position].scan.unreadable?.failure {
                note(path(FileNames.segment(segments[position].header.first)), failure.description)
            }
            if let next, next.previousChain != 0, segments[position].scan.lastChain == nil {
                segments[position].scan.lastChain = next.previousChain
            }
            for range in segments[position].scan.damage where range.last > state.begin.index {
                note(path(range.segment), "\(range)")
            }
        }
    }

    /// Index of the first entry whose slot is needed in memory. A snapshot of this log proves that all earlier entries
    /// are committed: `choice` selects that snapshot or a newer one.
    private var firstResident: UInt64 {
        guard !state.isResetting, let active = segments.last,
            let snapshot = snapshots.last(where: { isOwn($0) || isAdopted($0) })
        else { return 0 }
        return min(snapshot.metadata.index, settings.firstResident(activeFrom: active.header.first))
    }

    /// Reads the index file, or only its summary. Nil unless it fits the segment's size and the next segment's header.
    private func readSidecar(
        _ segment: ExaminedSegment, next: SegmentHeader, isReleased: Bool
    ) throws(LogStoreError) -> SegmentScan? {
        guard usesSidecars && segment.hasSidecar && next.previousChain != 0 else { return nil }
        let sidecar = Sidecar(
            directory: directory, header: segment.header, count: Int(clamping: next.first - segment.header.first),
            lastChain: next.previousChain)
        return try onDisk { () throws(DiskFailure) in
            guard let summary = try sidecar.readSummary(disk), summary.end > SegmentHeader.regionSize,
                summary.end <= segment.size, let records = isReleased ? [] : try sidecar.readAll(disk)
            else { return nil }
            return SegmentScan(
                records: records, summary: isReleased ? summary : nil, end: summary.end, lastChain: summary.lastChain)
        }
    }

    private mutating func compareSidecar(_ position: Int) throws(LogStoreError) {
        let (header, scan) = (segments[position].header, segments[position].scan)
        let chain = scan.lastChain ?? segments[position + 1].header.previousChain
        let sidecar = Sidecar(directory: directory, header: header, count: scan.count, lastChain: chain)
        let records = try onDisk { [disk] () throws(DiskFailure) in try sidecar.readAll(disk) }
        // Skip entries before the log's beginning. They may be damaged, and the log ignores them.
        let passed = Int(max(state.begin.index + 1, header.first) - header.first)
        segments[position].isSidecarWrong = records?.dropFirst(passed) != scan.records.dropFirst(passed)
    }

    private func scan(_ position: Int, limit: UInt64?) throws(LogStoreError) -> SegmentScan {
        let segment = segments[position]
        let path = path(FileNames.segment(segment.header.first))
        let disk = disk
        let state = state
        let mark = max(state.flushed.index, newestOwnSnapshot?.index ?? 0)
        try requireRoom(for: limit ?? mark, in: segment, path)
        var chainBefore: UInt64? = segment.header.previousChain
        if chainBefore == 0 && segment.header.first > 1 {
            chainBefore = position > 0 ? segments[position - 1].scan.lastChain : nil
        }
        return try onDisk { () throws(DiskFailure) in
            let file = try disk.open(path, .readOnly)
            defer { disk.close(file) }
            var scanner = try SegmentScanner(
                disk, file, header: segment.header, chainBefore: chainBefore, state: state, limit: limit, mark: mark)
            return try scanner.run()
        }
    }

    /// Throws if the entries of `segment` up to `last` would not even fit into the largest segment file. Then `last`
    /// must be wrong, and recovery would need too much memory for so many entries. The size of this segment's file is
    /// no limit, because the file may have been cut short.
    private func requireRoom(for last: UInt64, in segment: ExaminedSegment, _ path: String) throws(LogStoreError) {
        let size = segments.reduce(LogStoreSettings().segmentBytes) { max($0, $1.size) }
        let room = size / UInt64(EntryHeader.size)
        guard last >= segment.header.first, last - segment.header.first >= room else { return }
        throw .inconsistent(path: path, what: "the segment should have entries through \(last), more than fit into it")
    }

    /// Newest snapshot that this node took of the present log. It proves that all entries up to its index were durable
    /// here. A snapshot from a peer, or from before a reset, proves nothing about this log.
    var newestOwnSnapshot: SnapshotMetadata? { snapshots.last { isOwn($0) }?.metadata }

    func isOwn(_ snapshot: ExaminedSnapshot) -> Bool {
        !snapshot.isReceived && snapshot.metadata.baseEpoch == state.baseEpoch
    }

    /// Whether this is the snapshot that `reset`, `begin` or `adopt` took into use last, according to the state file.
    func isAdopted(_ snapshot: ExaminedSnapshot) -> Bool {
        state.adoptedSnapshot > 0 && snapshot.metadata.index == state.adoptedSnapshot
    }

    /// Whether log and snapshot have the same chain checksum at the snapshot's index; nil if the log's is lost.
    func fits(_ snapshot: SnapshotMetadata) -> Bool? {
        for (number, segment) in segments.enumerated() {
            if snapshot.index + 1 == segment.header.first {
                let named = segment.header.previousChain
                let known = number == 0 ? (named == 0 ? nil : named) : segments[number - 1].scan.lastChain
                return known.map { $0 == snapshot.chain }
            }
            guard snapshot.index >= segment.header.first else { return false }
            let offset = snapshot.index - segment.header.first
            guard offset < UInt64(segment.scan.records.count) else { continue }
            let record = segment.scan.records[Int(offset)]
            return record.slot.isPlaced ? record.chain == snapshot.chain : nil
        }
        return false
    }

    /// Selects the snapshot to start from. Also reports newer ones that belong to other logs or contradict this log.
    func choice() -> SnapshotChoice {
        var choice = SnapshotChoice()
        for candidate in snapshots.reversed() {
            let metadata = candidate.metadata
            let isAdopted = isAdopted(candidate)
            if state.isResetting {
                if isAdopted { return choice.choosing(metadata) }
                continue
            }
            if metadata.index + 1 < state.logStart || metadata.index < state.begin.index { continue }
            let isOfThisLog = isAdopted || isOwn(candidate)
            let fits = metadata.index > last.index ? isAdopted : fits(metadata) ?? isOfThisLog
            if fits { return choice.choosing(metadata) }
            if isOfThisLog {
                choice.contradicting = metadata
                return choice
            }
            choice.dropped.append(metadata)
        }
        return choice
    }

    /// If a damaged range extends across the log's beginning, `state.begin`, moves the beginning back to the start of
    /// the first segment: such a range can only be repaired as a whole.
    mutating func checkBeginning() {
        let begin = state.begin.index
        guard segments.contains(where: { $0.scan.damage.contains { $0.first <= begin && begin < $0.last } }) else {
            return
        }
        state.begin = .zero
    }

    var lostEnd: DiskFailure? { segments.last?.scan.lostEnd }

    /// Determines the last entry of the log.
    mutating func checkEnd() throws(LogStoreError) {
        guard let final = segments.last else {
            last = LogPoint(index: state.logStart - 1, term: 0, chain: 0)
            return
        }
        let index = final.header.first + UInt64(final.scan.records.count) - 1
        if let record = final.scan.records.last {
            last = LogPoint(index: index, term: record.term, chain: record.chain)
            lastIdentity = record.identity
        } else {
            last = LogPoint(index: index, term: final.header.previous.term, chain: final.header.previousChain)
            lastIdentity = final.header.previous
        }
        if final.scan.isCut {
            note(path(FileNames.segment(final.header.first)), "torn tail cut after entry \(index)")
        }
        if lostEnd != nil {
            let file = path(FileNames.segment(final.header.first))
            note(file, "entries after \(index) may be lost: the end of the file cannot be read")
        }
        guard final.scan.missingThrough != nil else { return }
        if index == state.flushed.index {
            last = state.flushed
        } else if let own = newestOwnSnapshot, own.index == index {
            last = own.point
        }
        segments[segments.count - 1].scan.nameLast(last)
        // The header of the next segment repeats this identity, so that later starts know the term.
        lastIdentity = EntryIdentity(term: last.term, payloadLength: 0, payloadChecksum: 0, isKnown: false)
    }
}

extension SegmentScan {
    /// Adds what the state file or a snapshot tells about the last entry, which is missing in the segment.
    /// The chain checksum of `point` is 0 if neither knows it. A later entry must then prove the copy.
    mutating func nameLast(_ point: LogPoint) {
        guard !records.isEmpty, !damage.isEmpty else { return }
        records[records.count - 1].term = point.term
        damage[damage.count - 1].chainAfter = point.chain == 0 ? nil : point.chain
        damage[damage.count - 1].identity = EntryIdentity(
            term: point.term, payloadLength: 0, payloadChecksum: 0, isKnown: false)
        lastChain = damage[damage.count - 1].chainAfter
        lastTerm = point.term
    }
}
