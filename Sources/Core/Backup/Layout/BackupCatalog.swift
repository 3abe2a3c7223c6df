import HoldfastBroker

/// The restorable ranges of a timeline, judged by the names of its objects. A restore must still verify their bytes.
package struct BackupCatalog: Sendable {
    /// The entries that a reader takes from a part. The part may have more.
    package struct Piece: Equatable, Sendable {
        package let part: BackupListing.Part
        package let entries: ClosedRange<UInt64>
    }

    /// Entries at each of which the cluster can be restored. Times are in milliseconds since 1970.
    package struct RestorableRange: Equatable, Sendable {
        package let entries: ClosedRange<UInt64>
        package let firstMs: Int64
        package let lastMs: Int64
    }

    /// Entries that no part has, from the oldest base backup on.
    package struct Hole: Equatable, Sendable {
        package enum Kind: Sendable {
            /// The entries were stored, and a restore needs them. An object is lost.
            case damage
            /// The cluster deleted the entries before it could upload them, and continued the backup after them.
            case gap
            /// A later part has arrived, and this one has not yet.
            case unfinished
        }

        package let entries: ClosedRange<UInt64>
        package let kind: Kind
    }

    /// One of the clusters that have written to the timeline. There are several only if volumes were cloned.
    package struct Branch: Equatable, Sendable {
        /// Last writer of the cluster.
        package let writer: WriterID
        /// Last entry that the writer has stored, and its time in milliseconds since 1970.
        package let last: UInt64
        package let lastMs: Int64
    }

    package let timeline: TimelineID
    /// Ascending by writer. With more than one, the operator must choose.
    package let branches: [Branch]
    /// The base backups with a manifest, ascending by `last`. One may lack a piece of its state, or entries.
    package let baseBackups: [BackupListing.Base]
    /// Objects with a `RemovalList`, ascending.
    package let removals: [BackupListing.Part]
    /// All stored entries, each once, ascending.
    package let pieces: [Piece]
    /// Ascending, like `holes`.
    package private(set) var ranges: [RestorableRange] = []
    package private(set) var holes: [Hole] = []

    /// `branch` is the writer of one of the `branches`; nil for the last one.
    package init(_ listing: BackupListing, branch: WriterID? = nil) {
        timeline = listing.timeline
        let ends = Self.ends(of: listing)
        branches = ends.indices.filter { $0 + 1 == ends.count || ends[$0].last >= ends[$0 + 1].writer.index }
            .map { ends[$0] }
        // If a writer has uploaded entries at or beyond the next writer's index, the two belong to different clones.
        // Unless that writer is the chosen `branch`, use its objects only up to the entry after which the next writer
        // took over.
        var limits: [WriterID: UInt64] = [:]
        for (end, next) in zip(ends, ends.dropFirst()) where end.writer != branch && end.last >= next.writer.index {
            limits[end.writer] = listing.writers.first { $0.id == next.writer }?.after ?? 0
        }
        func limit(_ writer: WriterID) -> UInt64 { writer > branch ?? writer ? 0 : limits[writer] ?? .max }
        let parts = listing.parts.filter { $0.name.first <= limit($0.name.writer) }
        baseBackups = listing.baseBackups.filter { $0.manifestSize != nil && $0.name.last <= limit($0.name.writer) }
            .sorted { $0.name.last < $1.name.last }
        removals = listing.removals.filter { $0.name.last <= limit($0.name.writer) }
        pieces = Self.cover(
            parts.map { Piece(part: $0, entries: $0.name.first...min($0.name.last, limit($0.name.writer))) })
        findRanges()
        findHoles(parts.filter { $0.name.last <= limit($0.name.writer) }.map(\.name.stored))
    }

    /// The pieces that have `entries`, cut to them. Holes are left out.
    package func pieces(of entries: ClosedRange<UInt64>) -> [Piece] {
        pieces.filter { $0.entries.overlaps(entries) }
            .map { Piece(part: $0.part, entries: $0.entries.clamped(to: entries)) }
    }

    /// The last base backup from which the cluster can be restored at `entry`; nil if `entry` is in none of the
    /// `ranges`.
    package func base(forEntry entry: UInt64) -> BackupListing.Base? {
        let runs = runs
        return baseBackups.last { $0.name.last <= entry && Self.end(of: $0, runs)?.entry ?? 0 >= entry }
    }

    /// The last stored entry of each writer, ascending by writer.
    private static func ends(of listing: BackupListing) -> [Branch] {
        var ends: [WriterID: Branch] = [:]
        for name in listing.parts.lazy.map(\.name) where name.last > ends[name.writer]?.last ?? 0 {
            ends[name.writer] = Branch(writer: name.writer, last: name.last, lastMs: name.timeMs)
        }
        return ends.values.sorted { $0.writer < $1.writer }
    }

    /// Chooses a part for each entry: that of the latest writer, and then the one that reaches farthest.
    private static func cover(_ all: [Piece]) -> [Piece] {
        var waiting = all.sorted { $0.entries.lowerBound < $1.entries.lowerBound }[...]
        var chosen: [Piece] = []
        var open: [Piece] = []
        var next: UInt64 = 0
        while !open.isEmpty || !waiting.isEmpty {
            if open.isEmpty, let first = waiting.first { next = max(next, first.entries.lowerBound) }
            while let piece = waiting.first, piece.entries.lowerBound <= next {
                if piece.entries.upperBound >= next { open.append(piece) }
                waiting.removeFirst()
            }
            let best = open.max {
                ($0.part.name.writer, $0.entries.upperBound) < ($1.part.name.writer, $1.entries.upperBound)
            }
            guard let best else { continue }
            chosen.append(Piece(part: best.part, entries: next...best.entries.upperBound))
            next = best.entries.upperBound + 1
            open.removeAll { $0.entries.upperBound < next }
        }
        return chosen
    }

    private typealias Run = (entries: ClosedRange<UInt64>, lastMs: Int64)

    /// The longest ranges of consecutive stored entries, ascending.
    private var runs: [Run] {
        var runs: [Run] = []
        for piece in pieces {
            var first = piece.entries.lowerBound
            if let last = runs.last, last.entries.upperBound + 1 == first {
                first = runs.removeLast().entries.lowerBound
            }
            runs.append((first...piece.entries.upperBound, piece.part.name.timeMs))
        }
        return runs
    }

    /// The last entry that can be restored from `base`; nil if there is none.
    private static func end(of base: BackupListing.Base, _ runs: [Run]) -> (entry: UInt64, timeMs: Int64)? {
        guard base.missing == nil else { return nil }
        let name = base.name
        if let run = runs.first(where: { $0.entries.contains(name.first) }), run.entries.upperBound >= name.last {
            return (run.entries.upperBound, run.lastMs)
        }
        return name.first > name.last ? (name.last, name.timeMs) : nil
    }

    private mutating func findRanges() {
        let runs = runs
        for base in baseBackups {
            guard let end = Self.end(of: base, runs), end.entry > ranges.last?.entries.upperBound ?? 0 else { continue }
            var start = (entry: base.name.last, timeMs: base.name.timeMs)
            if let last = ranges.last, last.entries.upperBound >= start.entry {
                start = (last.entries.lowerBound, ranges.removeLast().firstMs)
            }
            ranges.append(RestorableRange(entries: start.entry...end.entry, firstMs: start.timeMs, lastMs: end.timeMs))
        }
    }

    /// `claims` are the `PartName.stored` of the parts.
    private mutating func findHoles(_ claims: [Range<UInt64>]) {
        guard let oldest = baseBackups.map(\.name.first).min() else { return }
        var ends: [UInt64: UInt64] = [:]
        for claim in claims { ends[claim.lowerBound] = max(ends[claim.lowerBound] ?? 0, claim.upperBound) }
        var needed = OffsetRanges()
        for name in baseBackups.map(\.name) {
            let start = ends.keys.filter { $0 <= name.first }.max()
            needed.insert(Int64(name.first)..<Int64(max(name.last + 1, start.flatMap { ends[$0] } ?? 0)))
        }
        var absent = OffsetRanges()
        absent.insert(Int64(oldest)..<Int64(max(oldest, pieces.last?.entries.lowerBound ?? 0)))
        for range in needed.ranges { absent.remove(range) }
        for run in runs {
            let stored = Int64(run.entries.lowerBound)..<Int64(run.entries.upperBound) + 1
            needed.remove(stored)
            absent.remove(stored)
        }
        let lastStart = max(ends.keys.max() ?? 0, baseBackups.last?.name.first ?? 0)
        func entries(_ range: Range<Int64>) -> ClosedRange<UInt64> {
            UInt64(range.lowerBound)...UInt64(range.upperBound - 1)
        }
        holes = needed.ranges.map { Hole(entries: entries($0), kind: .damage) }
        holes += absent.ranges.map { Hole(entries: entries($0), kind: $0.lowerBound < lastStart ? .gap : .unfinished) }
        holes.sort { $0.entries.lowerBound < $1.entries.lowerBound }
    }
}
