import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore

extension BackupReader {
    /// Reads every object of the timeline, and applies the entries after each base backup. Of the remote segments, it
    /// reads those of the last entry. Afterwards, `problems` names all damaged and missing objects. Returns the
    /// manifest of the newest intact base backup.
    package func verify() throws -> BackupManifest? {
        try requireBaseBackup()
        let baseBackups = catalog.baseBackups
        var newest: (manifest: BackupManifest, state: Broker?)?
        var checked: Range<UInt64> = 0..<0
        var end: LogPoint?
        for (number, base) in baseBackups.enumerated() {
            let known = problems.count
            if let (manifest, state) = try read(base) {
                if let end, end.index == manifest.last.index, end != manifest.last {
                    report("damaged: the object \(name(.manifest(base.name))) belongs to another timeline")
                }
                let start = checked.contains(base.name.first) ? checked.upperBound : base.name.first
                let limit = baseBackups.dropFirst(number + 1).first?.name.last ?? .max
                let entries = start..<max(start, min(reach(of: base.name), limit) + 1)
                let result = try replay(entries, on: state, after: manifest.last)
                checked = base.name.first..<entries.upperBound
                newest = (manifest, result.state)
                end = result.end
            }
            guard problems.count > known else { continue }
            // A base backup may expire while it is being read.
            try listAgain()
            if listing.base(base.name)?.manifestSize == nil { keepProblems(known) }
        }
        try checkNewestParts()
        try checkOtherParts()
        _ = try removals(limit: .max)
        if let state = newest?.state, let timeline = state.backups.timeline, timeline.id == catalog.timeline {
            try checkBaseBackups(of: timeline)
            try checkRemoteSegments(of: state)
        }
        return newest?.manifest
    }

    /// Checks entries, and applies those after `anchor`. State and end are nil if an entry is damaged.
    private func replay(_ entries: Range<UInt64>, on base: Broker, after anchor: LogPoint) throws
        -> (state: Broker?, end: LogPoint?)
    {
        var state = base
        var end = anchor
        var isIntact = true
        var extent = LogExtent()
        do {
            try forEachEntry(in: entries, anchor: anchor) { found in
                let entry = found.entry
                isIntact = isIntact && found.isIntact
                guard isIntact, entry.index > anchor.index else { return }
                extent.add(entry, sealing: &state)
                end = LogPoint(index: entry.index, term: entry.term, chain: entry.chain)
                try RepairedLog.adoptLevel(of: entry, in: &state)
                guard entry.kind.isCommand else { return }
                var changes = BrokerChanges()
                _ = try state.apply(
                    index: entry.index, term: entry.term, timestamp: entry.timestamp,
                    payload: entry.payload.first ?? .empty, changes: &changes)
            }
        } catch let error as ForeignEntryError {
            report("damaged: entry \(error.index) in the object \(error.object) belongs to another timeline")
            isIntact = false
        }
        return isIntact ? (state, end) : (nil, nil)
    }

    private func checkNewestParts() throws {
        func end() -> UInt64 {
            max(catalog.pieces.last?.entries.upperBound ?? 0, catalog.baseBackups.last.map { reach(of: $0.name) } ?? 0)
        }
        guard let mark = mark(beyond: end()) else { return }
        // The parts may have arrived during the list.
        try listAgain()
        guard mark > end() else { return }
        report("missing: the objects with the entries \(end() + 1) to \(mark) in \(catalog.timeline.partsPrefix)")
    }

    /// Checks the parts that no restore would read today, such as those that a larger part covers.
    private func checkOtherParts() throws {
        var parts = listing.parts.map(\.name).filter { !intactParts.contains($0) }[...]
        while let part = parts.popFirst() {
            let upcoming = parts.lazy.map { [self] in name(.part($0)) }
            // The sweep deletes such parts.
            guard let bytes = try downloads.read(name(.part(part)), before: upcoming) else { continue }
            if !Self.isWhole(part, BackupPart.find(in: bytes), byteCount: bytes.count) {
                report("damaged: the object \(name(.part(part)))")
            }
        }
    }

    /// Checks that the base backups that the log names exist. Those before the oldest listed one may have expired
    /// since.
    private func checkBaseBackups(of timeline: BackupTimeline) throws {
        let isMissing = { [self] (base: BaseBackup) in
            base.last > catalog.baseBackups.first?.name.last ?? 0 && listing.base(base)?.manifestSize == nil
        }
        guard timeline.baseBackups.map(\.base).contains(where: isMissing) else { return }
        try listAgain()
        for base in timeline.baseBackups.map(\.base) where isMissing(base) {
            report("missing: the object \(name(.manifest(base)))")
        }
    }
}
