import HoldfastBroker

/// The plan of a *sweep*: which objects of a timeline are garbage, which are missing, and which parts to merge.
package struct BackupSweep: Sendable {
    /// Manifests of the base backups that are not kept. All must be deleted before any of `garbage`, so that no reader
    /// takes an expired base backup for a damaged one.
    package private(set) var manifests: [BackupObject] = []
    package private(set) var garbage: [BackupObject] = []
    /// Describes the first thing that a kept base backup lacks; nil if nothing is missing.
    package private(set) var damage: String?
    /// Whether an object is missing that a restore needs to get from the newest base backup to the *mark*: the last
    /// entry that is known to have been uploaded (`BackupTimeline.mark`).
    package private(set) var isNewestDamaged = false
    /// Whether a lagging list may explain the `damage`; false if parts with a wrong size explain all of it.
    private(set) var mayBeLate = false
    /// The objects of the newest base backup; nil if it is incomplete, or if a gap follows it.
    private(set) var newest: BackupListing.Base?
    /// The parts that stay and end at the mark or before, ascending.
    private(set) var settled: [BackupListing.Part] = []
    /// The parts in `settled` that contain all entries of another part, which is therefore garbage. They must be read
    /// and verified before that garbage is deleted.
    private(set) var covering: Set<PartName> = []

    /// Plans the sweep of a cluster's timeline. `state` must be from before the list began.
    package init(_ listing: BackupListing, _ state: BackupTimeline) {
        self.init(listing, keeping: state.baseBackups, from: state.threshold, mark: state.mark, writer: state.writer)
    }

    /// Keeps `baseBackups` with their entries, all entries from `threshold` on, and the object of `writer`. The entries
    /// of a base backup without an `end` must be there through `mark`.
    package init(
        _ listing: BackupListing, keeping baseBackups: [KeptBaseBackup], from threshold: UInt64, mark: UInt64,
        writer: WriterID
    ) {
        var needed = OffsetRanges()
        needed.insert(Self.entries(threshold, through: 1 << 62))
        for kept in baseBackups { needed.insert(Self.entries(kept.base.first, through: kept.end ?? 1 << 62)) }
        func isNeeded(_ part: PartName) -> Bool {
            let entries = Self.entries(part.first, through: part.last)
            return needed.ranges.contains { $0.overlaps(entries) }
        }
        let names = Set(baseBackups.map(\.base))
        for base in listing.baseBackups where !names.contains(base.name) {
            // A former leader's upload of this manifest may still be in flight. Keep the state, or the manifest would
            // describe a base backup that cannot be restored.
            if base.manifestSize == nil, base.name.writer < writer, base.name.last > baseBackups.last?.base.last ?? .max
            {
                continue
            }
            // The writer may still log a base backup that it has begun after the newest one.
            let newest = baseBackups.last?.base
            if base.name.writer == writer, newest?.writer != writer || base.name.counter > newest?.counter ?? 0 {
                continue
            }
            if base.manifestSize != nil { manifests.append(.manifest(base.name)) }
            garbage += base.pieces.map { .state(base.name, offset: $0.lowerBound) }
        }
        garbage += (listing.parts.map(\.name).filter { !isNeeded($0) }).map { .part($0) }
        garbage += (listing.removals.map(\.name).filter { !isNeeded($0) }).map { .removals($0) }
        garbage += listing.probes.map { .probe($0) }
        dropCovered(listing.parts.filter { isNeeded($0.name) && $0.name.last <= mark && $0.hasRightSize })
        let active = Set(listing.parts.map(\.name.writer) + listing.baseBackups.map(\.name.writer))
        for old in listing.writers where old.id < writer && !active.contains(old.id) {
            garbage.append(.writer(old.id, after: old.after))
        }
        findDamage(listing, baseBackups, mark: mark)
    }

    /// Ranges of at least four consecutive small parts, each of which fits one part of `partBytes`. None begins before
    /// the entry `first`.
    func merges(from first: UInt64, partBytes: Int) -> [ClosedRange<UInt64>] {
        var groups: [(entries: ClosedRange<UInt64>, bytes: UInt64, count: Int)] = []
        for part in settled where part.name.first >= first && part.size < partBytes / 16 {
            if let group = groups.last, group.entries.upperBound + 1 >= part.name.first,
                group.bytes + part.size <= partBytes
            {
                let entries = group.entries.lowerBound...max(group.entries.upperBound, part.name.last)
                groups[groups.count - 1] = (entries, group.bytes + part.size, group.count + 1)
            } else {
                groups.append((part.name.first...part.name.last, part.size, 1))
            }
        }
        return groups.filter { $0.count >= 4 }.map(\.entries)
    }

    private static func entries(_ first: UInt64, through last: UInt64) -> Range<Int64> {
        Int64(first)..<Int64(max(first, last + 1))
    }

    /// Marks a part as garbage if another part of the same or a later writer has all its entries. Ties are always
    /// broken the same way, so of two equal parts, two sweeps never delete one each.
    private mutating func dropCovered(_ parts: [BackupListing.Part]) {
        let sorted = parts.sorted {
            ($0.name.first, $1.name.last, $1.name.writer, $1.name.counter)
                < ($1.name.first, $0.name.last, $0.name.writer, $0.name.counter)
        }
        var farthest: PartName?
        for part in sorted {
            if let farthest, farthest.last >= part.name.last, farthest.writer >= part.name.writer {
                garbage.append(.part(part.name))
                covering.insert(farthest)
                continue
            }
            settled.append(part)
            if part.name.last >= farthest?.last ?? 0 { farthest = part.name }
        }
    }

    private mutating func findDamage(_ listing: BackupListing, _ baseBackups: [KeptBaseBackup], mark: UInt64) {
        let truncated = listing.parts.filter { !$0.hasRightSize }.map(\.name)
        var stored = OffsetRanges()
        for part in listing.parts where part.hasRightSize {
            stored.insert(Self.entries(part.name.first, through: part.name.last))
        }
        for kept in baseBackups {
            var absent = OffsetRanges()
            absent.insert(Self.entries(kept.base.first, through: kept.end ?? mark))
            for range in stored.ranges { absent.remove(range) }
            let object = (listing.base(kept.base) ?? BackupListing.Base(name: kept.base)).missing
            let problem =
                object.map { "the object \($0.name(in: listing.timeline))" }
                ?? Array(absent.ranges).first.map { "the part with entries \($0.lowerBound) to \($0.upperBound - 1)" }
            for part in truncated { absent.remove(Self.entries(part.first, through: part.last)) }
            if object != nil || !absent.isEmpty { mayBeLate = true }
            damage = damage ?? problem
            isNewestDamaged = problem != nil && kept.end == nil
            newest = problem == nil && kept.end == nil ? listing.base(kept.base) : nil
        }
    }
}
