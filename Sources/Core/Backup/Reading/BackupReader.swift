import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts

/// Thrown if intact entries of a timeline do not form one log.
struct ForeignEntryError: Error, CustomStringConvertible {
    let index: UInt64
    let object: String

    var description: String { "the backup is damaged: entry \(index) in \(object) belongs to another timeline" }
}

/// Reads the base backups and entries of one timeline, and checks them. It never changes the store. All calls block.
///
/// The cluster may sweep the timeline meanwhile, so a missing object makes the reader list again. It takes the entries
/// of a damaged part from other parts if it can.
package final class BackupReader {
    /// Maximum number of consecutive missing entries that a restore can leave out.
    private static let maximumHole: UInt64 = 1 << 26

    package private(set) var catalog: BackupCatalog
    /// One sentence for each damaged or missing object that was met so far.
    package private(set) var problems: [String] = []
    /// Gets the index of the next entry, and of the last entry of this reading.
    package var onProgress: (UInt64, UInt64) -> Void = { _, _ in }
    /// Formats a time in milliseconds since 1970 for an error.
    package var timeText: (Int64) -> String = { "@\($0)" }

    let downloads: Downloads
    /// All listed objects, with those that the catalog leaves out.
    private(set) var listing: BackupListing
    /// Parts whose bytes were all checked, and are right.
    private(set) var intactParts: Set<PartName> = []
    private(set) var damagedParts: [PartName] = []
    private let branch: WriterID?
    private var objects: [StoredObject]
    /// Names of the missing and damaged objects that the catalog leaves out.
    private var excluded: Set<ByteString> = []
    private var knownProblems: Set<ByteString> = []

    init(_ downloads: Downloads, _ timeline: TimelineID, objects: [StoredObject], branch: WriterID?) {
        self.downloads = downloads
        self.objects = objects
        self.branch = branch
        listing = BackupListing(timeline, objects)
        catalog = BackupCatalog(listing, branch: branch)
    }

    /// Lets `meter` end the copying of downloaded parts.
    package func limitCopies(by meter: CopyMeter) { downloads.meter = meter }

    /// Removes the copies of all downloaded parts.
    package func removeCopies() throws { try downloads.removeCopies() }

    func name(_ object: BackupObject) -> String { object.name(in: catalog.timeline) }

    func report(_ problem: String) {
        if knownProblems.insert(ByteString(problem)).inserted { problems.append(problem) }
    }

    func reportMissing(_ entries: ClosedRange<UInt64>) {
        let range = Int64(entries.lowerBound)..<Int64(entries.upperBound) + 1
        let named = LogDamage.words([range], singular: "entry", plural: "entries")
        report("missing: the object with \(named) in \(catalog.timeline.partsPrefix)")
    }

    /// Takes back the problems after the first `count`.
    func keepProblems(_ count: Int) {
        problems.removeLast(problems.count - count)
        knownProblems = Set(problems.map { ByteString($0) })
    }

    func listAgain() throws {
        objects = try downloads.store.list(prefix: catalog.timeline.prefix)
        listing = BackupListing(catalog.timeline, objects)
        catalog = catalog(without: excluded)
    }

    /// Leaves an object out of the catalog.
    func exclude(_ name: String) {
        excluded.insert(ByteString(name))
        catalog = catalog(without: excluded)
    }

    /// Reports the parts whose listed size is wrong, and leaves them out of the catalog. A restore does not call this,
    /// because it can use their remaining entries.
    package func excludeTruncatedParts() {
        for part in listing.parts where !part.hasRightSize {
            report("damaged: the object \(name(.part(part.name)))")
            excluded.insert(ByteString(name(.part(part.name))))
        }
        catalog = catalog(without: excluded)
    }

    private func catalog(without names: Set<ByteString>) -> BackupCatalog {
        BackupCatalog(
            BackupListing(catalog.timeline, objects.filter { !names.contains(ByteString($0.name)) }), branch: branch)
    }

    // MARK: Base backups

    /// Reads a base backup. Returns nil, and reports why, if it is damaged or incomplete.
    func read(_ base: BackupListing.Base) throws -> (manifest: BackupManifest, state: Broker)? {
        guard let manifest = try manifest(of: base) else { return nil }
        return try state(of: base, manifest).map { (manifest, $0) }
    }

    /// Reads the manifest of a base backup. Returns nil, and reports why, if it is damaged or missing.
    func manifest(of base: BackupListing.Base) throws -> BackupManifest? {
        let object = name(.manifest(base.name))
        guard let bytes = try downloads.read(object, before: []) else {
            report("missing: the object \(object)")
            return nil
        }
        try BackupManifest.requireKnownVersion(bytes)
        let manifest: BackupManifest
        do {
            manifest = try BackupManifest(decoding: bytes)
        } catch {
            report("damaged: the object \(object) (\(error))")
            return nil
        }
        guard manifest.describes(base.name) else {
            report("damaged: the object \(object) describes another base backup")
            return nil
        }
        return manifest
    }

    /// Reads the state of a base backup. Returns nil, and reports why, if it is damaged or incomplete.
    func state(of base: BackupListing.Base, _ manifest: BackupManifest) throws -> Broker? {
        let all = base.pieces.map { name(.state(base.name, offset: $0.lowerBound)) }
        var names = all[...]
        var previous: String?
        var writer = ByteWriter()
        while writer.count < manifest.stateLength {
            let object = name(.state(base.name, offset: UInt64(writer.count)))
            guard names.popFirst() == object, let bytes = try downloads.read(object, before: names) else {
                report("missing: the object \(object)" + (previous.map { "; or \($0) is damaged" } ?? ""))
                return nil
            }
            previous = object
            writer.bytes(bytes)
        }
        let bytes = writer.finish()
        guard bytes.count == manifest.stateLength, CRC32C.checksum(bytes) == manifest.stateChecksum else {
            report("damaged: the state in \(all.joined(separator: ", "))")
            return nil
        }
        return try Broker(snapshot: bytes)
    }

    // MARK: Entries

    /// Passes the entries of `range` to `body`, in order. A missing entry is passed as a damaged one. `anchor` is the
    /// last entry of a base backup. The checksum chain is fully verified only when the call returns.
    func forEachEntry(in range: Range<UInt64>, anchor: LogPoint, _ body: (SalvagedEntry) throws -> Void) throws {
        if range.isEmpty { return }
        let last = range.upperBound - 1
        var next = range.lowerBound
        var chain = next == anchor.index + 1 ? anchor.chain : nil
        var term = next > anchor.index ? anchor.term : 1
        func skip(to end: UInt64) throws {
            guard end - next <= Self.maximumHole else {
                throw BackupError("the entries \(next) to \(end - 1) are missing. \(advice(before: next))")
            }
            while next < end {
                try body(SalvagedEntry(withoutHeaderAt: next, term: term))
                chain = next == anchor.index ? anchor.chain : nil
                if next == anchor.index { term = anchor.term }
                next += 1
            }
        }
        var unread = next
        var plan = catalog.pieces(of: unread...last)[...]
        while let piece = plan.popFirst() {
            onProgress(piece.entries.lowerBound, last)
            guard let entries = try entries(of: piece, before: plan) else {
                plan = catalog.pieces(of: unread...last)[...]
                continue
            }
            if unread < piece.entries.lowerBound { reportMissing(unread...piece.entries.lowerBound - 1) }
            unread = piece.entries.upperBound + 1
            for found in entries where found.entry.index >= next {
                let entry = found.entry
                try skip(to: entry.index)
                guard chain.map(entry.continues) ?? true, entry.term >= term,
                    entry.term <= (entry.index > anchor.index ? 1 << 62 : anchor.term),
                    entry.index != anchor.index || entry.chain == anchor.chain
                else { throw ForeignEntryError(index: entry.index, object: name(.part(piece.part.name))) }
                try body(found)
                next = entry.index + 1
                chain = entry.chain
                term = entry.term
            }
        }
        if unread <= last { reportMissing(unread...last) }
        try skip(to: last + 1)
    }

    /// Reads the entries of a piece; from a damaged part, those that can be salvaged. Returns nil if the caller must
    /// ask the catalog again and retry, for example because the part is missing or other parts can replace it.
    private func entries(of piece: BackupCatalog.Piece, before upcoming: ArraySlice<BackupCatalog.Piece>) throws
        -> [SalvagedEntry]?
    {
        let part = piece.part.name
        let object = name(.part(part))
        let names = upcoming.lazy.map { [self] in name(.part($0.part.name)) }
        guard let bytes = try downloads.read(object, before: names, isKept: true) else {
            excluded.insert(ByteString(object))
            try listAgain()
            return nil
        }
        let all = BackupPart.find(in: bytes)
        let found = all.filter { piece.entries.contains($0.entry.index) }
        if Self.areIntact(found, piece.entries) {
            if Self.isWhole(part, all, byteCount: bytes.count) { intactParts.insert(part) }
            return found
        }
        if try downloads.removeEarlierCopy(of: object) { return nil }
        if damagedParts.contains(part) { return found }
        damagedParts.append(part)
        report("damaged: the object \(object)")
        let others = catalog(without: excluded.union([ByteString(object)])).pieces(of: piece.entries)
        guard others.reduce(0, { $0 + $1.entries.count }) == piece.entries.count else { return found }
        exclude(object)
        return nil
    }

    /// Whether an object of `byteCount` bytes, in which `entries` were found, is exactly the part.
    static func isWhole(_ part: PartName, _ entries: [SalvagedEntry], byteCount: Int) -> Bool {
        entries.reduce(0) { $0 + $1.entry.wireSize } == byteCount && areIntact(entries, part.first...part.last)
    }

    private static func areIntact(_ entries: [SalvagedEntry], _ range: ClosedRange<UInt64>) -> Bool {
        entries.count == range.count && zip(entries, range).allSatisfy { $0.isIntact && $0.entry.index == $1 }
    }

    // MARK: Removals

    /// The newest deletions and purges, at most `limit`, ascending.
    package func removals(limit: Int) throws -> [Removal] {
        var found: Set<Removal> = []
        var names = catalog.removals.reversed().map { name(.removals($0.name)) }[...]
        while found.count < limit, let object = names.popFirst() {
            // The sweep deletes old lists.
            guard let bytes = try downloads.read(object, before: names) else { continue }
            do {
                found.formUnion(try RemovalList.decode(bytes))
            } catch {
                report("damaged: the object \(object)")
            }
        }
        return found.sorted { ($0.entry, $0.name, $0.kind.rawValue) < ($1.entry, $1.name, $1.kind.rawValue) }
            .suffix(limit)
    }
}
